"""Derives the inventory's `proxy` section from the configuration files of hosts that were set up by hand.

This is part of `mesosctl init --from`.

`TOOLS` lists the programs that can use a proxy, such as git or wget. Each has the parsers for its own files.

The inventory has one proxy for all tools and hosts, so the most common proxy is chosen. Any other proxy becomes a
remark.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from itertools import product
from typing import NamedTuple
from urllib.parse import unquote

from mesosctl.model import NoProxy, ProxyTools
from mesosctl.settings.proxy_syntax import parse_no_proxy_entry
from mesosctl.takeover.draft import Draft
from mesosctl.takeover.survey import Survey
from mesosctl.tasks.proxy.configuration import TOOLS
from mesosctl.tasks.proxy.overrides.edits import find_line
from mesosctl.tasks.proxy.tools import sudo
from mesosctl.tasks.proxy.tools.settings import (
    BYPASS_LIST,
    Setting,
)

_SCHEMES = ("http", "https", "ftp")


class FoundSetting(NamedTuple):
    """A proxy setting in one file."""

    tool: str
    """The `switch` of the tool that the file belongs to."""
    kind: str
    """The scheme that the proxy is for (`http`, `https` or `ftp`), `no` for a `no_proxy` list, or `username`."""
    value: str


def draft_settings(surveys: Mapping[str, Survey], draft: Draft) -> None:
    """Set the keys below `proxy` in the draft, if any host uses a proxy."""
    by_host = {host: list(_find_settings(host, survey, draft)) for host, survey in surveys.items()}
    all_settings = [setting for settings in by_host.values() for setting in settings]
    addresses = [setting for setting in all_settings if setting.kind in _SCHEMES]
    if not addresses:
        return

    chosen = _choose_most_common(addresses)
    for kind, address in chosen.items():
        draft.values.setdefault("proxy", {})[kind] = _remove_credentials(address)
    _set_credentials(chosen, by_host, draft)
    _set_no_proxy([setting.value for setting in all_settings if setting.kind == BYPASS_LIST], draft)

    tools_in_use = {setting.tool for setting in addresses}
    sudo_keeps_proxy = any(survey.sudo_keeps_proxy for survey in surveys.values())
    _set_switches(tools_in_use, draft, sudo_keeps_proxy=sudo_keeps_proxy)

    for host, settings in by_host.items():
        _remark_other_proxies(host, settings, chosen, draft)
        _remark_unset_tools(host, settings, tools_in_use, draft)


def _set_switches(tools_in_use: set[str], draft: Draft, *, sudo_keeps_proxy: bool) -> None:
    """Set `proxy.tools`, so that mesosctl configures only the tools that already use a proxy on some host.

    A key is left out if it should be true and is true by default.
    """
    is_in_use = {tool.switch: tool.switch in tools_in_use for tool in TOOLS if tool.files}
    is_in_use[sudo.TOOL.switch] = sudo_keeps_proxy

    defaults = ProxyTools()
    switches: dict[str, bool] = {}
    for switch, is_on in is_in_use.items():
        is_already_on = is_on and getattr(defaults, switch)
        if not is_already_on:
            switches[switch] = is_on
    if switches:
        draft.values["proxy"]["tools"] = switches


def _choose_most_common(addresses: Sequence[FoundSetting]) -> dict[str, str]:
    """Return the proxy that most files have, by scheme."""
    chosen = {}
    for kind in _SCHEMES:
        if values := [setting.value for setting in addresses if setting.kind == kind]:
            chosen[kind] = Counter(values).most_common(1)[0][0]
    return chosen


def _remark_other_proxies(host: str, settings: Sequence[FoundSetting], chosen: Mapping[str, str], draft: Draft) -> None:
    for tool, kind, value in settings:
        if kind in chosen and _remove_credentials(value) != _remove_credentials(chosen[kind]):
            proxy = _remove_credentials(value)
            draft.remark(host, f"{tool} uses the proxy {proxy}, the inventory has one for all tools and hosts")


def _remark_unset_tools(host: str, settings: Sequence[FoundSetting], tools_in_use: set[str], draft: Draft) -> None:
    """Add a remark if a tool has a proxy on other hosts, but none on this host."""
    roles = draft.hosts[host]["roles"]
    tools_for_host = {tool.switch for tool in TOOLS if tool.role is None or tool.role in roles}
    unset = (tools_in_use & tools_for_host) - {setting.tool for setting in settings}
    if unset:
        names = ", ".join(sorted(unset))
        draft.remark(host, f"no proxy is set there for {names}: bootstrap will set it, as on other hosts")


def _find_settings(host: str, survey: Survey, draft: Draft) -> Iterator[FoundSetting]:
    """Yield the proxy settings in all files that were fetched from a host. Add a remark for each that is left out."""
    parsers = [(tool.switch, files) for tool in TOOLS for files in tool.files]
    for (path, text), (switch, files) in product(survey.files.items(), parsers):
        if not any(fnmatchcase(path, pattern) for pattern in files.paths_of_root):
            continue

        for setting in _drop_overwritten(files.parse(text), text):
            kind = "http" if setting.subject == "any" else setting.subject
            if kind == "password":
                continue
            if _is_computed(setting):
                place = f"{path}:{find_line(text, setting.key_span[0])}"
                key = text[slice(*setting.key_span)]
                draft.remark(host, f"{place}: {key} is left out, because a program or a condition decides its value")
            elif setting.value.lower() not in ("", "direct", "false", "_none_"):
                yield FoundSetting(
                    switch, kind, _normalize_address(setting.value) if kind in _SCHEMES else setting.value
                )


def _drop_overwritten(settings: Iterable[Setting], text: str) -> Iterable[Setting]:
    """Keep only the last assignment to each key in a file's text, and any known one before a computed one."""
    by_key = {(setting.subject, text[slice(*setting.key_span)], _is_computed(setting)): setting for setting in settings}
    return by_key.values()


def _is_computed(setting: Setting) -> bool:
    without_password = re.sub(r":[^/].*@", "", setting.value)
    return setting.is_program or bool(re.search(r"[$`]", without_password))


def _normalize_address(text: str) -> str:
    """Return an address with its scheme and a final slash, so that different spellings are equal."""
    text = text if "://" in text else f"http://{text}"
    return text if text.endswith("/") else f"{text}/"


def _remove_credentials(address: str) -> str:
    return re.sub(r"://.*@", "://", address)


def _set_credentials(chosen: Mapping[str, str], by_host: Mapping[str, list[FoundSetting]], draft: Draft) -> None:
    """Set `proxy.username` from the address of a chosen proxy, or from a tool's separate setting.

    A password is not written into the inventory. `proxy.password` refers to an environment variable instead.
    """
    servers = set(map(_remove_credentials, chosen.values()))
    logins = []
    for host, settings in by_host.items():
        for _, kind, value in settings:
            if _remove_credentials(value) in servers and (match := re.search(r"://([^:/]*)(:.*)?@", value)):
                logins.append((host, unquote(match[1]), bool(match[2])))
            elif kind == "username":
                logins.append((host, value, True))
    if not logins:
        return

    host, username, has_password = logins[0]
    draft.values["proxy"]["username"] = username
    if has_password:
        what = f"the password of {username} at the proxy, as on {host}"
        draft.values["proxy"]["password"] = draft.refer_to_secret("PROXY_PASSWORD", what)
    for other_host, other_name, _ in logins:
        if other_name != username:
            draft.remark(other_host, f"a tool logs in to the proxy as {other_name}, the inventory has one user for all")


def _set_no_proxy(lists: list[str], draft: Draft) -> None:
    """Set `proxy.no_proxy` from the tools' comma-separated lists of hosts, domains and networks.

    The cluster's own hosts are left out, because mesosctl always exempts them from the proxy. `NoProxy()` has the
    default entries, such as localhost.
    """
    words = dict.fromkeys(word for text in lists for word in re.findall(r"[^\s,;|]+", text))
    by_key: dict[str, list[str]] = {"domains": [], "cidrs": [], "hosts": list(NoProxy().hosts)}
    cluster_hosts = {name for host, keys in draft.hosts.items() for name in (host, keys.get("address"))}

    for word in words:
        if word in cluster_hosts:
            continue
        if entry := parse_no_proxy_entry(word):
            key, value = entry
            by_key[key].append(value)
        else:
            draft.remark("", f"no_proxy has {word}, which is not a name, a domain, an address or a network")

    for key, values in by_key.items():
        if values:
            draft.set(("proxy", "no_proxy", key), tuple(dict.fromkeys(values)))
