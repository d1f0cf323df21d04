"""Derives the inventory's keys for the hosts' proxy from the files of each tool."""

from __future__ import annotations

import ipaddress
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from mesosctl.model import NoProxy, Role
from mesosctl.takeover.draft import Draft
from mesosctl.takeover.survey import Survey

ASSIGNED = re.compile(r"""\b(https?|ftp|no)_?proxy["']?\s*[=:]\s*["']?([^\s"',;]+(?:,\s*[^\s"',;]+)*)""", re.IGNORECASE)
"""A variable of a shell, a line of wgetrc or a drop-in of systemd, or a key of daemon.json."""
APT = re.compile(r"""Acquire::(https?|ftp)::Proxy\s+"([^"]+)\"""", re.IGNORECASE)
TOOLS = {
    "profile": r"/etc/profile\.d/.*|/etc/environment",
    "wget": r".*/\.?wgetrc",
    "docker": r"/etc/systemd/system/docker\.service\.d/.*|/etc/(sysconfig|default)/docker|/etc/docker/daemon\.json",
    "maven": r".*/settings\.xml",
    "git": r".*/\.?gitconfig",
    "packages": r"/etc/apt/.*|/etc/yum\.conf|/etc/dnf/dnf\.conf",
}
"""The tools of `proxy.tools`, and their files."""


class FoundSetting(NamedTuple):
    """A proxy setting in one file."""

    tool: str
    kind: str
    """`http`, `https`, `ftp` or `no`."""
    value: str


def describe(surveys: Mapping[str, Survey], draft: Draft) -> None:
    """Sets the keys below `proxy`, if any host uses one."""
    by_host = {host: list(_settings(survey)) for host, survey in surveys.items()}
    every = [setting for settings in by_host.values() for setting in settings]
    addresses = [setting for setting in every if setting.kind != "no"]
    if not addresses:
        return
    chosen = _most_common(addresses)
    for kind, address in chosen.items():
        draft.values.setdefault("proxy", {})[kind] = _without_login(address)
    _login(chosen, by_host, draft)
    _exceptions([setting.value for setting in every if setting.kind == "no"], draft)
    tools = {setting.tool for setting in addresses}
    if any(survey.sudo_keeps_proxy for survey in surveys.values()):
        tools.add("sudo")
    if off := {tool: False for tool in (*TOOLS, "sudo") if tool not in tools}:
        draft.values["proxy"]["tools"] = off
    for host, settings in by_host.items():
        _remark_other_proxies(host, settings, chosen, draft)
        _remark_unset_tools(host, settings, tools, draft)


def _most_common(addresses: Sequence[FoundSetting]) -> dict[str, str]:
    """The proxy that most files have, by scheme."""
    chosen = {}
    for kind in ("http", "https", "ftp"):
        if values := [setting.value for setting in addresses if setting.kind == kind]:
            chosen[kind] = Counter(values).most_common(1)[0][0]
    return chosen


def _remark_other_proxies(host: str, settings: Sequence[FoundSetting], chosen: Mapping[str, str], draft: Draft) -> None:
    for tool, kind, value in settings:
        if kind in chosen and value != chosen[kind]:
            proxy = _without_login(value)
            draft.remark(host, f"{tool} uses the proxy {proxy}, the inventory has one for all tools and hosts")


def _remark_unset_tools(host: str, settings: Sequence[FoundSetting], tools: set[str], draft: Draft) -> None:
    unset = tools - {"sudo"} - {setting.tool for setting in settings}
    if Role.AGENT not in draft.hosts[host]["roles"]:
        unset.discard("docker")
    if unset:
        names = ", ".join(sorted(unset))
        draft.remark(host, f"no proxy is set there for {names}: bootstrap will set it, as on other hosts")


def _settings(survey: Survey) -> Iterator[FoundSetting]:
    for path, content in survey.files.items():
        tool = next((tool for tool, pattern in TOOLS.items() if re.fullmatch(pattern, path)), "")
        if not tool:
            continue
        text = "\n".join(line for line in content.splitlines() if not re.match(r"\s*(#|;|//)", line))
        if tool == "maven":
            yield from _maven(text)
        elif tool == "git":
            yield from _git(text)
        elif tool == "packages":
            yield from _apt_and_dnf(text)
        elif path.endswith("daemon.json"):
            yield from _assignments(tool, text.replace("-proxy", "_proxy"))
        else:
            yield from _assignments(tool, text)


def _git(text: str) -> Iterator[FoundSetting]:
    for match in re.finditer(r"^\s*proxy\s*=\s*(\S+)", text, re.MULTILINE):
        yield FoundSetting("git", "http", _address(match[1]))


def _apt_and_dnf(text: str) -> Iterator[FoundSetting]:
    for match in APT.finditer(text):
        yield FoundSetting("packages", match[1].lower(), _address(match[2]))
    for match in re.finditer(r"^proxy\s*=\s*(\S+)", text, re.MULTILINE):
        yield FoundSetting("packages", "http", _address(match[1]))


def _assignments(tool: str, text: str) -> Iterator[FoundSetting]:
    for match in ASSIGNED.finditer(text):
        kind, value = match[1].lower(), match[2]
        if "$" not in value:  # otherwise it refers to another variable
            yield FoundSetting(tool, kind, value if kind == "no" else _address(value))


def _maven(text: str) -> Iterator[FoundSetting]:
    for proxy in re.findall(r"<proxy>(.*?)</proxy>", text, re.DOTALL):
        fields = dict(re.findall(r"<(\w+)>\s*([^<]*?)\s*</", proxy))
        if fields.get("active", "true") == "true" and "host" in fields:
            protocol = "https" if fields.get("protocol") == "https" else "http"
            yield FoundSetting("maven", protocol, _address(f"http://{fields['host']}:{fields.get('port', '8080')}"))


def _address(text: str) -> str:
    """The same address in one spelling."""
    text = text if "://" in text else f"http://{text}"
    return text if text.endswith("/") else f"{text}/"


def _without_login(address: str) -> str:
    return re.sub(r"://.*@", "://", address)


def _login(chosen: Mapping[str, str], by_host: Mapping[str, list[FoundSetting]], draft: Draft) -> None:
    for address in chosen.values():
        if match := re.search(r"://([^:@/]*)(:.*)?@", address):
            draft.values["proxy"]["username"] = match[1]
            if match[2]:
                host = next(
                    host for host, settings in by_host.items() if any(setting.value == address for setting in settings)
                )
                what = f"the password of {match[1]} at the proxy, as on {host}"
                draft.values["proxy"]["password"] = draft.secret("PROXY_PASSWORD", what)
            return


def _exceptions(lists: list[str], draft: Draft) -> None:
    """Names, domains and networks that are reached directly. The cluster's own hosts are added anyway."""
    words = dict.fromkeys(word.strip() for text in lists for word in text.split(",") if word.strip())
    hosts: list[str] = list(NoProxy().hosts)
    by_kind: dict[str, Any] = {"domains": [], "cidrs": []}
    own = {name for host, keys in draft.hosts.items() for name in (host, keys.get("address"))}
    for word in words:
        if "/" in word:
            try:
                by_kind["cidrs"].append(str(ipaddress.ip_network(word, strict=False)))
            except ValueError:
                draft.remark("", f"no_proxy has {word}, which is not a network")
        elif word.startswith((".", "*.")):
            by_kind["domains"].append(word.lstrip("*."))
        elif word not in own and word not in hosts:
            hosts.append(word)
    chosen = {name: tuple(dict.fromkeys(values)) for name, values in by_kind.items() if values}
    if tuple(hosts) != NoProxy().hosts:
        chosen["hosts"] = tuple(hosts)
    if chosen:
        draft.values["proxy"]["no_proxy"] = chosen
