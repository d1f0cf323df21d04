"""Derives the inventory's `proxy` section from the configuration files of hosts that were set up by hand.

This is part of `mesosctl init --from`.

`TOOLS` lists the programs that can use a proxy, such as git or wget. Each has the parsers for its own files.

The inventory has one proxy for all tools and hosts, so the most common proxy is chosen. Any other proxy becomes a
remark.
"""

import ipaddress
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from itertools import product
from typing import Any, NamedTuple

from mesosctl.model import NoProxy, ProxyTools
from mesosctl.takeover.draft import Draft
from mesosctl.takeover.survey import Survey
from mesosctl.tasks.proxy.configuration import TOOLS
from mesosctl.tasks.proxy.tools import sudo
from mesosctl.tasks.proxy.tools.settings import (
    BYPASS_LIST,
    Setting,
)


class FoundSetting(NamedTuple):
    """A proxy setting in one file."""

    tool: str
    """The `switch` of the tool that the file belongs to."""
    kind: str
    """The scheme that the proxy is for (`http`, `https` or `ftp`), or `no` for a `no_proxy` list."""
    value: str


def draft_settings(surveys: Mapping[str, Survey], draft: Draft) -> None:
    """Set the keys below `proxy` in the draft, if any host uses a proxy."""
    by_host = {host: list(_find_settings(survey)) for host, survey in surveys.items()}
    all_settings = [setting for settings in by_host.values() for setting in settings]
    addresses = [setting for setting in all_settings if setting.kind != "no"]
    if not addresses:
        return

    chosen = _choose_most_common(addresses)
    for kind, address in chosen.items():
        draft.values.setdefault("proxy", {})[kind] = _remove_credentials(address)
    _set_credentials(chosen, by_host, draft)
    _set_no_proxy([setting.value for setting in all_settings if setting.kind == "no"], draft)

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
    for kind in ("http", "https", "ftp"):
        if values := [setting.value for setting in addresses if setting.kind == kind]:
            chosen[kind] = Counter(values).most_common(1)[0][0]
    return chosen


def _remark_other_proxies(host: str, settings: Sequence[FoundSetting], chosen: Mapping[str, str], draft: Draft) -> None:
    for tool, kind, value in settings:
        if kind in chosen and value not in (chosen[kind], _remove_credentials(chosen[kind])):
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


def _find_settings(survey: Survey) -> Iterator[FoundSetting]:
    """Yield the proxy settings in all files that were fetched from a host."""
    parsers = [(tool.switch, files) for tool in TOOLS for files in tool.files]
    for (path, text), (switch, files) in product(survey.files.items(), parsers):
        if not any(fnmatchcase(path, pattern) for pattern in files.paths_of_root):
            continue
        for setting in _drop_overwritten(filter(_is_literal, files.parse(text)), text):
            kind = "http" if setting.subject == "any" else setting.subject
            if kind == BYPASS_LIST:
                yield FoundSetting(switch, kind, setting.value)
            elif kind in ("http", "https", "ftp"):
                yield FoundSetting(switch, kind, _normalize_address(setting.value))


def _drop_overwritten(settings: Iterable[Setting], text: str) -> Iterable[Setting]:
    """Keep only the last assignment to each key in a file's text."""
    return {(setting.subject, text[slice(*setting.key_span)]): setting for setting in settings}.values()


def _is_literal(setting: Setting) -> bool:
    """Return whether a value can go into the inventory: it is not computed, and does not turn the proxy off."""
    is_computed = setting.is_program or re.search(r"[$`]", re.sub(r":[^/].*@", "", setting.value))  # without a password
    return not is_computed and setting.value.lower() not in ("", "direct", "false", "_none_")


def _normalize_address(text: str) -> str:
    """Return an address with its scheme and a final slash, so that different spellings are equal."""
    text = text if "://" in text else f"http://{text}"
    return text if text.endswith("/") else f"{text}/"


def _remove_credentials(address: str) -> str:
    return re.sub(r"://.*@", "://", address)


def _set_credentials(chosen: Mapping[str, str], by_host: Mapping[str, list[FoundSetting]], draft: Draft) -> None:
    """Set `proxy.username` from the first chosen proxy address that includes a user name.

    A password is not written into the inventory. `proxy.password` refers to an environment variable instead.
    """
    for address in chosen.values():
        match = re.search(r"://([^:@/]*)(:.*)?@", address)
        if not match:
            continue

        username, has_password = match[1], bool(match[2])
        draft.values["proxy"]["username"] = username
        if has_password:
            host = next(
                host for host, settings in by_host.items() if any(setting.value == address for setting in settings)
            )
            what = f"the password of {username} at the proxy, as on {host}"
            draft.values["proxy"]["password"] = draft.refer_to_secret("PROXY_PASSWORD", what)
        return


def _set_no_proxy(lists: list[str], draft: Draft) -> None:
    """Set `proxy.no_proxy` from the tools' comma-separated lists of hosts, domains and networks.

    The cluster's own hosts are left out, because mesosctl always exempts them from the proxy. `NoProxy()` has the
    default entries, such as localhost.
    """
    words = dict.fromkeys(word for text in lists for word in text.replace(",", " ").split())
    hosts: list[str] = list(NoProxy().hosts)
    by_kind: dict[str, Any] = {"domains": [], "cidrs": []}
    cluster_hosts = {name for host, keys in draft.hosts.items() for name in (host, keys.get("address"))}

    for word in words:
        if "/" in word:
            try:
                by_kind["cidrs"].append(str(ipaddress.ip_network(word, strict=False)))
            except ValueError:
                draft.remark("", f"no_proxy has {word}, which is not a network")
        elif word.startswith((".", "*.")):
            by_kind["domains"].append(word.lstrip("*."))
        elif word not in cluster_hosts and word not in hosts:
            hosts.append(word)

    no_proxy = {name: tuple(dict.fromkeys(values)) for name, values in by_kind.items() if values}
    if tuple(hosts) != NoProxy().hosts:
        no_proxy["hosts"] = tuple(hosts)
    if no_proxy:
        draft.values["proxy"]["no_proxy"] = no_proxy
