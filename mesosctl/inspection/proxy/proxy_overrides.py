"""Finds *overrides*: settings on a host that take precedence over mesosctl's proxy settings, and differ from them.

One shell script reads the configuration files of tools such as apt, git, Docker and Maven. Environment variables can be
set in too many files to read them all. So a second script looks at the environments that a login shell, an SSH command
and a systemd unit really get.

In the inventory, `proxy.tools` has a boolean for each tool, which says whether mesosctl configures that tool. The
environment variables count as a tool with the name `profile`.

A file with an override belongs to the operator, so mesosctl reports the file and never changes it. Credentials are
compared, but never shown.
"""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Iterator
from dataclasses import asdict
from urllib.parse import unquote
from xml.etree import ElementTree

from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import render_script
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.proxy import ProxyOverride
from mesosctl.model import Cluster, Host, Proxy, Role
from mesosctl.tasks.common.proxy_url import extract_server, with_login
from mesosctl.tasks.proxy import agent, maven_settings, package_managers, shells
from mesosctl.tasks.proxy import docker as docker_proxy

VARIABLE_ASSIGNMENT = re.compile(r"""(?:^|[\s"'=])(https?|ftp)_proxy ?= ?["']?([^\s"';]*)""", re.IGNORECASE)
"""Matches an assignment such as `https_proxy=URL`, and captures the scheme and the value."""
APT_SETTING = re.compile(r'^Acquire::(https?|ftp)::Proxy "(.+)";$', re.IGNORECASE | re.MULTILINE)
"""Matches a proxy setting of apt, and captures the scheme and the value."""
TOOL_LABELS = {"profile": "login shells", "docker": "Docker", "maven": "Maven"}
"""The names of tools in messages, where they differ from the tools' keys in the inventory."""
ENVIRONMENT_LABELS = {"login": "login shells", "ssh": "SSH commands", "unit": "systemd's units"}
"""The words that messages use for each kind of environment."""


def gather(run: Run) -> dict[str, list[ProxyOverride]]:
    """Search the hosts that `run` is connected to, and return their overrides by host name.

    Hosts that do not answer are left out.
    """
    if not run.cluster.proxy.configured:
        return {}
    answers = ask(run, "proxy overrides", lambda host: build_program(run.cluster, host, with_environments=True))
    return {
        host.name: parse_overrides(run.cluster.proxy, answers[host.name]) for host in run.hosts if host.name in answers
    }


def build_program(cluster: Cluster, host: Host, root: str = "", *, with_environments: bool = False) -> str:
    """Return the shell program that prints the proxy settings which mesosctl has not written itself.

    `root` is a prefix for all paths that the program reads, and is normally empty. With `with_environments`, the
    program also prints the proxy variables that shells and systemd's units really get.
    """
    enabled_tools = asdict(cluster.proxy.tools)
    enabled_tools["docker"] = enabled_tools["docker"] and host.has(Role.AGENT)
    variables = {
        "root": root,
        "tools": " ".join(name for name, is_on in enabled_tools.items() if is_on),
        "users": " ".join(cluster.proxy.users),
        "profile": shells.PROFILE,
        "apt_conf": package_managers.APT_CONF,
        "drop_in": docker_proxy.DROP_IN,
    }

    text = render_script("inspection/proxy/proxy_overrides.sh", variables)
    if with_environments and cluster.proxy.tools.profile:
        text += agent.read_shell_functions() + render_script("inspection/proxy/proxy_environments.sh", {})
    return text


def parse_overrides(proxy: Proxy, answer: PrintedValues) -> list[ProxyOverride]:
    """Return the settings on a host that differ from the inventory's proxy, at most one for each file.

    `answer` has the lines that the shell program printed on the host, by their first word. The overrides from
    configuration files come first, followed by those from environment variables. A variable is left out if the file
    that sets it has already been reported.
    """
    # git has a single setting for all schemes. It is reported under the scheme "any".
    declared = {"http": proxy.http, "https": proxy.https, "ftp": proxy.ftp, "any": proxy.https or proxy.http}

    overrides = []
    for line in answer.all("override"):
        # A line has the file's kind (such as `apt`), its proxy settings in base64, and its path.
        kind, content, path = line.split(" ", 2)
        for scheme, value in _parse_settings(kind, base64.b64decode(content)):
            expected = with_login(proxy, declared.get(scheme.lower()))  # the declared URL with its credentials, or ""
            if expected and _normalize_address(value) != _normalize_address(expected):
                overrides.append(
                    _make_file_override("docker" if kind == "daemon.json" else kind, path, value, expected)
                )
                break

    from_environments: dict[str, ProxyOverride] = {}
    for line in answer.all("environment"):
        # A line has the kind of environment, NAME=VALUE in base64, and the path of the file that sets the variable. The
        # path is missing if the host could not find that file.
        kind, content, path = [*line.split(" ", 2), ""][:3]
        name, _, value = base64.b64decode(content).decode(errors="replace").partition("=")
        expected = with_login(proxy, declared.get(name.lower().removesuffix("_proxy")))

        differs = expected and _normalize_address(value) != _normalize_address(expected)
        is_reported = any(path == known.path for known in overrides)
        if differs and not is_reported:
            override = _make_environment_override(kind, path, name, _describe_difference(value, expected))
            from_environments.setdefault(path or kind, override)

    return [*overrides, *from_environments.values()]


def _parse_settings(kind: str, content: bytes) -> Iterator[tuple[str, str]]:
    """Yield the scheme and the proxy address of each setting in a file's content. `kind` selects the syntax."""
    text = content.decode(errors="replace")
    if kind == "apt":
        yield from APT_SETTING.findall(text)
    elif kind == "git":
        # The lines have the form `http.proxy VALUE`, and git uses the last line.
        yield "any", text.splitlines()[-1].partition(" ")[2]
    elif kind == "daemon.json":
        yield from _parse_daemon_json(text)
    elif kind == "maven":
        yield from _find_maven_overrides(content)
    else:
        # Ignore comments and aliases.
        lines = (line.partition(" #")[0] for line in text.splitlines() if not re.match(r"\s*(#|;|alias )", line))
        for line in lines:
            # Skip values with `$`, because we cannot know what the shell expands them to.
            yield from ((scheme, value) for scheme, value in VARIABLE_ASSIGNMENT.findall(line) if "$" not in value)


def _parse_daemon_json(text: str) -> list[tuple[str, str]]:
    """Return the scheme and the address of each proxy in Docker's daemon.json, or nothing if the file is invalid."""
    try:
        proxies = json.loads(text.removeprefix("\ufeff"))["proxies"]
        return [(scheme, str(value)) for scheme in ("http", "https") if (value := proxies.get(f"{scheme}-proxy"))]
    except (ValueError, LookupError, TypeError, AttributeError):
        return []


def _find_maven_overrides(content: bytes) -> list[tuple[str, str]]:
    """Return the scheme and the address of each proxy in Maven's settings.xml that is listed before mesosctl's proxy.

    Maven uses the first proxy that is listed for a scheme. If mesosctl has not added its proxy to the file yet, nothing
    counts as an override, because mesosctl will insert its proxy at the top.
    """
    try:
        proxies = maven_settings.active_proxies(content)
    except ElementTree.ParseError:
        return []
    return [
        (scheme, f"{first.get('host', '')}:{first.get('port', '8080')}")
        for scheme, (first, *others) in proxies.items()
        if any(other.get("id") in maven_settings.OUR_PROXY_IDS for other in others)
    ]


def _normalize_address(address: str) -> str:
    return unquote(address).removeprefix("http://").rstrip("/")


def _describe_difference(value: str, expected: str) -> str:
    """Describe how a setting differs from the declared address, without revealing credentials."""
    if value.upper() in ("", "DIRECT", "FALSE"):
        return "no proxy"
    return "another login" if extract_server(value) == extract_server(expected) else extract_server(value)


def _make_environment_override(kind: str, path: str, variable: str, difference: str) -> ProxyOverride:
    """Return the override for an environment variable.

    `kind` is a key of `ENVIRONMENT_LABELS`. `path` is the file that sets the variable, or "" if that file is unknown.
    """
    source = path or f"the variable {variable}"
    message = f"{source} overrides the inventory's proxy for {ENVIRONMENT_LABELS[kind]}: it sets {difference}"

    if kind != "unit":
        fix = f"remove the proxy settings from {'that file' if path else 'the start-up files of the shell'}"
    elif path:
        fix = "remove the proxy settings from that file, and run: systemctl daemon-reexec"
    else:
        fix = f"run on the host: systemctl unset-environment {variable}"

    return ProxyOverride(tool="profile", path=path, message=message, fix=fix)


def _make_file_override(tool: str, path: str, value: str, expected: str) -> ProxyOverride:
    """Return the override for a tool's configuration file that sets the proxy `value` in place of `expected`."""
    fix = "remove the proxy settings from that file"
    if tool == "docker":
        fix += ", then drain the host and restart Docker, which can end its containers"
    elif tool == "maven":
        fix = "`mesosctl proxy set` puts the inventory's proxy first again"
    difference = _describe_difference(value, expected)
    message = f"{path} overrides the inventory's proxy for {TOOL_LABELS.get(tool, tool)}: it sets {difference}"
    return ProxyOverride(tool=tool, path=path, message=message, fix=fix)
