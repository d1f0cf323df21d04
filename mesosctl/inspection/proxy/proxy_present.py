"""The proxy that mesosctl has last written to a host, which a run may be about to replace."""

from __future__ import annotations

import re
from urllib.parse import unquote, urlsplit

from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.facts import Facts
from mesosctl.model import Host, Proxy, ProxyUrl, Secret
from mesosctl.tasks.proxy import agent, tools

_FILES = (tools.PROFILE, tools.APT_CONF, tools.DOCKER_DROP_IN, agent.CONTAINERS)
"""Our files that have the addresses with the login. Any of them may be switched off."""
_SETTING = re.compile(r"""\b(https?|ftp)(?:_proxy|::Proxy)[=:"' ]+(https?://[^\s"']+)""", re.IGNORECASE)
_PROGRAM = f"""grep -hs '://' {" ".join(_FILES)} | sed "s/^/$n setting /"\n"""


def is_written(facts: Facts) -> bool:
    return any(path in facts.ownership.paths for path in _FILES)


def gather(run: Run, host: Host) -> Proxy:
    """The addresses and the login; none if the host does not answer."""
    answers = ask(run, "present proxy", lambda host: _PROGRAM, hosts=[host])
    return read("\n".join(line for answer in answers.values() for line in answer.all("setting")))


def read(text: str) -> Proxy:
    urls: dict[str, ProxyUrl] = {}
    username = password = ""
    for scheme, address in reversed(_SETTING.findall(text)):  # the first file has the last word
        try:
            parts = urlsplit(address.replace("%%", "%"))  # systemd's escape
            urls[scheme.lower()] = ProxyUrl(parts.scheme, parts.hostname or "", parts.port or 80)
        except ValueError:
            continue  # edited by hand
        username, password = unquote(parts.username or ""), unquote(parts.password or "")
    return Proxy(
        http=urls.get("http"),
        https=urls.get("https"),
        ftp=urls.get("ftp"),
        username=username or None,
        password=Secret("the hosts' settings", password) if password else None,
    )
