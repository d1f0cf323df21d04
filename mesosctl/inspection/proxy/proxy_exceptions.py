"""Examines a host's own exceptions from the proxy, such as an older no_proxy. They never make a command fail."""

import ipaddress
import re
from collections.abc import Iterable, Iterator
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.facts.proxy import ProxyOverride
from mesosctl.facts.proxy_overrides import CandidateFile, list_searched_tools
from mesosctl.inspection.proxy.proxy_leftovers import find_leftovers
from mesosctl.model import Cluster, Host
from mesosctl.support.addresses import is_address
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.proxy.overrides import bypass_lists, edits, former_files
from mesosctl.tasks.proxy.overrides.kinds import KINDS
from mesosctl.tasks.proxy.tools import maven
from mesosctl.tasks.proxy.tools.package_managers import list_apt_exceptions
from mesosctl.tasks.proxy.tools.settings import (
    Setting,
)

_OVERRIDDEN_KINDS = ("environment", "shell-early", "docker-unit-early")
_OVERRIDDEN_PATHS = ("/etc/bash.bashrc", "/etc/bashrc", "/etc/profile")
_NO_PROXY = re.compile(r"""\bno_?proxy["']?\s*[=:]\s*["']?([^\s"',;]+(?:,\s*[^\s"',;]+)*)""", re.IGNORECASE)


def list_kept_entries(cluster: Cluster, host: Host, files: Iterable[CandidateFile]) -> dict[str, set[str]]:
    """Return the destinations for which the host's own files make an exception, by tool and in lower case."""
    kept: dict[str, set[str]] = {}
    for file in files:
        if not edits.is_managed(cluster, host, file):
            continue
        entries = list(list_apt_exceptions(file.text)) if KINDS[file.kinds[0]].tool == "apt" else []
        for setting in bypass_lists.find_lists(replace(file, text=edits.read_original_text(file))):
            entries += bypass_lists.split_entries(setting.value.lower())
        for kind in file.kinds:
            kept.setdefault(KINDS[kind].tool, set()).update(entries)
    return kept


def find_warnings(cluster: Cluster, host: Host, files: Iterable[CandidateFile]) -> Iterator[ProxyOverride]:
    """Yield the lists that lack entries of mesosctl's, and the older proxies that the inventory does not replace."""
    for file in files:
        if edits.is_managed(cluster, host, file):
            yield from _find_incomplete_list(cluster, file)
            yield from _find_ftp_proxy(cluster, file)
            yield from find_leftovers(cluster, file)


def _find_incomplete_list(cluster: Cluster, file: CandidateFile) -> Iterator[ProxyOverride]:
    kind = KINDS[file.kinds[0]]
    for setting in bypass_lists.find_lists(file):
        missing = bypass_lists.list_missing_entries(cluster, file, setting.value)
        if not missing:
            continue

        obstacle = edits.explain_obstacle(cluster, file)
        if bypass_lists.extend_list(cluster, file, setting.value) == setting.value:
            obstacle = "the line would be too long for PAM"
        fix = f"mesosctl cannot add them, because {obstacle}" if obstacle else "`mesosctl proxy set` adds them"
        shown = bypass_lists.format_some(missing)
        message = f"{_locate(file, setting)} overrides no_proxy for {kind.readers}, and lacks {shown}"
        yield ProxyOverride(tool=kind.tool, path=file.path, message=message, fix=fix)
        return


def _find_ftp_proxy(cluster: Cluster, file: CandidateFile) -> Iterator[ProxyOverride]:
    kind, declared = KINDS[file.kinds[0]], edits.get_declared_value(cluster.proxy, "any")
    if cluster.proxy.ftp or kind.switch == "docker":
        return
    for setting in kind.find_settings(file.text):
        if setting.subject == "ftp" and ":" in setting.value and not edits.is_same_address(setting.value, declared):
            message = f"{_locate(file, setting)} keeps an older proxy for ftp, because the inventory declares none"
            fix = "if the hosts use ftp, set proxy.ftp and run `mesosctl proxy set`; otherwise remove that setting"
            yield ProxyOverride(tool=kind.tool, path=file.path, message=message, fix=fix)
            return


def _locate(file: CandidateFile, setting: Setting) -> str:
    return f"{file.path}:{edits.find_line(file.text, setting.key_span[0])}"


def find_lost_entries(cluster: Cluster, host: Host, facts: Facts) -> dict[str, list[str]]:
    """Return, by path, the entries that only an older no_proxy has, if mesosctl's list takes the place of that one."""
    texts: dict[str, str] = {}
    tools = list_searched_tools(cluster, host)
    if "docker" in tools:
        texts |= {path: text for path, text in facts.proxy_files.docker.items() if "mesosctl" not in text}
    for file in facts.proxy_overrides.files:
        if file.path in _OVERRIDDEN_PATHS or any(kind in _OVERRIDDEN_KINDS for kind in file.kinds):
            texts[file.path] = edits.read_original_text(file)

    # An earlier run, which may have been interrupted, has already replaced these files.
    for former in facts.proxy_overrides.former_files:
        if not former.present and ("profile" if former.is_profile else "docker") in tools:
            path = former.copy_path if former.copy else f"the former {former.path}"
            texts[path] = former_files.merge_site_texts(former)

    older_lists = maven.list_older_exceptions(cluster, facts)
    for path, text in texts.items():
        active_text = re.sub(r"(?im)^\s*[#;].*|\$\{?no_proxy\}?,?", "", text)
        values = [value for value in _NO_PROXY.findall(active_text) if "$" not in value]
        older_lists[path] = bypass_lists.split_entries(",".join(values))

    lost = {}
    for path, older_entries in older_lists.items():
        entries = dict.fromkeys(map(_convert_entry, older_entries))
        if uncovered := [entry for entry in entries if entry and not _is_covered(cluster, entry)]:
            lost[path] = uncovered
    return lost


def _convert_entry(entry: str) -> str:
    """Return an entry as the inventory spells it, or "" if it is no name, domain, address or network."""
    if name := re.fullmatch(r"\*?(\.?\w[\w.-]*)(?::\d+)?", entry):
        return name[1]
    try:
        return entry if is_address(entry) else str(ipaddress.ip_network(entry, strict=False))
    except ValueError:
        return ""


def _is_covered(cluster: Cluster, entry: str) -> bool:
    target = entry.removeprefix(".")
    is_listed = target in (*no_proxy.list_declared(cluster), cluster.names.network)
    return is_listed or no_proxy.covers(cluster, target)


def format_inventory_line(cluster: Cluster, entries: Iterable[str]) -> str:
    """Return the inventory's `no_proxy` with further entries."""
    declared = cluster.proxy.no_proxy
    domains = [f".{domain}" for domain in declared.domains]
    return f"no_proxy: {','.join(dict.fromkeys([*declared.hosts, *domains, *declared.cidrs, *entries]))}"
