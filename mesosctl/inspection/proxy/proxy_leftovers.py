"""Finds the settings that keep an older proxy for programs which mesosctl does not configure, such as npm or Java."""

import re
from collections.abc import Iterator

from mesosctl.facts.proxy import ProxyOverride
from mesosctl.facts.proxy_overrides import OTHER_READER, CandidateFile
from mesosctl.model import Cluster
from mesosctl.tasks.proxy.overrides import shell_syntax
from mesosctl.tasks.proxy.overrides.syntax import VARIABLE

_ADDRESS = re.compile(
    r"""
    (?<![\w.-]) (?P<key>[\w.-]*proxy) ["']? [ ]*[=:][ ]* ["']?
    (?: \w+:// | (?=\S+:\d) )                 # without a scheme, only a port shows that the value is an address
    (?: [^\s"']*@ )?                          # credentials
    (?P<host>[\w.-]+|\[[\w:]+\]) (?: :(?P<port>\d+) )?
    """,
    re.VERBOSE | re.IGNORECASE,
)
_JAVA_ADDRESS = re.compile(
    r"(?P<key>(?P<scheme>https?)\.proxyHost) *= *(?P<host>[\w.-]+)(?=.*?(?P=scheme)\.proxyPort *= *(?P<port>\d+))?",
    re.DOTALL,
)


def find_leftovers(cluster: Cluster, file: CandidateFile) -> Iterator[ProxyOverride]:
    """Yield one warning that lists a file's unmanaged settings with another proxy than the inventory's."""
    kind = file.kinds[0]
    if kind.startswith("shell"):
        text = "\n".join(shell_syntax.list_exported_variables(file.text))
    elif kind in ("environment", "systemd", OTHER_READER):
        text = re.sub(r"(?m)^[ \t]*[#;].*", "", file.text)
    else:
        return

    keys = []
    for match in (*_ADDRESS.finditer(text), *_JAVA_ADDRESS.finditer(text)):
        is_managed = kind != OTHER_READER and re.fullmatch(VARIABLE, match["key"])
        # GOPROXY is a mirror of Go's modules.
        is_no_proxy = re.search(r"(?i)(no[_-]?|^go)proxy$", match["key"])
        if not (is_managed or is_no_proxy or _is_declared(cluster, match["host"], match["port"])):
            keys.append(match["key"])

    if keys:
        yield ProxyOverride(
            tool="profile",
            path=file.path,
            message=f"{file.path} keeps another proxy in {', '.join(dict.fromkeys(keys))}",
            fix="mesosctl does not manage these settings; change them yourself before that proxy is shut down",
        )


def _is_declared(cluster: Cluster, host: str, port: str | None) -> bool:
    urls = filter(None, (cluster.proxy.http, cluster.proxy.https, cluster.proxy.ftp))
    return any(url.host.lower() == host.strip("[]").lower() and port in (None, str(url.port)) for url in urls)
