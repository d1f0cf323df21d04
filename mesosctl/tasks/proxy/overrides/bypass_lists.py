"""Adds the cluster's hosts and the inventory's exceptions to an older no_proxy that wins over mesosctl's."""

import re
from collections.abc import Iterable, Sequence

from mesosctl.facts.proxy_overrides import CandidateFile
from mesosctl.model import Cluster
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.proxy.overrides.kinds import KINDS
from mesosctl.tasks.proxy.tools.settings import BYPASS_LIST, Remedy, Setting

_MAX_PAM_VALUE = 1000
"""Older versions of pam_env read /etc/environment with a buffer of 1024 bytes for a line."""


def find_lists(file: CandidateFile) -> list[Setting]:
    """Return the lists in a file that take the place of mesosctl's."""
    kind, lists = KINDS[file.kinds[0]], []
    for setting in kind.find_settings(file.text):
        is_unset = setting.remedy is Remedy.EMPTY and not setting.value
        loses_to_upper_case = kind.switch == "docker" and file.text[slice(*setting.key_span)] == "no_proxy"
        if setting.subject == BYPASS_LIST and not (is_unset or loses_to_upper_case):
            lists.append(setting)
    return lists


def split_entries(value: str) -> list[str]:
    """Return the entries of a list, which may still have its quotes."""
    return re.findall(r"""[^\s,="']+""", value)


def format_some(entries: Sequence[str]) -> str:
    return ", ".join(entries[:4]) + (f" and {len(entries) - 4} more" if entries[4:] else "")


def list_missing_entries(cluster: Cluster, file: CandidateFile, value: str) -> list[str]:
    """Return the entries of mesosctl's list that `value` lacks, beginning with those that the inventory declares."""
    present = set(split_entries(value))
    if present == {"*"}:
        return []

    is_for_docker = KINDS[file.kinds[0]].switch == "docker"
    ours = no_proxy.format_for_docker(cluster) if is_for_docker else no_proxy.format_for_environment(cluster)
    required = dict.fromkeys([*no_proxy.list_declared(cluster), *split_entries(ours)])
    return [entry for entry in required if entry not in present]


def extend_list(cluster: Cluster, file: CandidateFile, written: str) -> str:
    """Return a value, as it is written in the file, with the missing entries before any closing quote."""
    text, quote = (written[:-1], written[-1]) if written.endswith(("'", '"')) else (written, "")
    separator = "," if split_entries(text) and not text.endswith(",") else ""
    for entry in list_missing_entries(cluster, file, written):
        if "environment" in file.kinds and len(text) + len(entry) >= _MAX_PAM_VALUE:
            break
        text, separator = text + separator + entry, ","
    return text + quote


def remove_entries(written: str, entries: Iterable[str]) -> str:
    """Return a value, as it is written in the file, without one occurrence of each entry and its comma."""
    for entry in entries:
        whole_entry = rf"""(?<![^\s,="']){re.escape(entry)}(?![^\s,"'])"""
        written = re.sub(f",{whole_entry}|{whole_entry},?", "", written, count=1)
    return written
