"""Formats a `Draft` as the YAML of an inventory, for `mesosctl init --from`.

The draft was derived from the hosts of a cluster that was set up by hand. Each top-level key gets its description as a
comment. The draft's remarks are listed at the end.

An "unsurveyed" host was not contacted, and is known only from the configuration of other hosts.
"""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from mesosctl.errors import MesosctlError
from mesosctl.inventory.load import read_bytes
from mesosctl.inventory.spec import INVENTORY
from mesosctl.inventory.yaml_text import format_comment, format_flow
from mesosctl.model import DeclaredCluster
from mesosctl.model.old_defaults import NO_EDITION, list_missing_lines
from mesosctl.settings.reader import KeyPath
from mesosctl.takeover.cluster import UnsurveyedHost
from mesosctl.takeover.draft import Draft, keys_of

HEADER_COMMENT = """\
The inventory of a cluster that was set up by hand, read from its hosts by `mesosctl init --from`.
What is not here has its default; `mesosctl schema` has all keys. See what mesosctl would change with `mesosctl plan`.
"""

_HARMLESS_DEFAULTS = ("hardening.restrict_node_key", "hardening.protect_monitoring", "hardening.protect_zookeeper_root")
"""The defaults that concern only what mesosctl adds to the cluster."""

Line = tuple[KeyPath, str]
"""A pair of the path of a key, and the line of YAML that sets the key.

The path is empty for a comment or a blank line. It is used to find the key that has caused a validation error.
"""


def format_draft(draft: Draft, unsurveyed_hosts: Sequence[UnsurveyedHost], path: Path) -> str:
    """Return the text of a valid inventory, which the caller will write to `path`.

    The text is validated like any inventory. If a key causes an error, the key is removed from the draft, and a remark
    says why. This is repeated until the text is valid. Raise MesosctlError if the error is in a key that cannot be left
    out.
    """
    draft.values["secure"] = False  # the hosts' own credentials and certificates stay
    while True:
        lines = list(_format_lines(draft, unsurveyed_hosts))
        content = "\n".join(line for _, line in lines) + "\n"
        loaded = read_bytes(content.encode(), path, require_secrets=False)
        if loaded.cluster:
            _turn_off_defaults(draft, loaded.cluster)
            return "".join(f"{line}\n" for _, line in _format_lines(draft, unsurveyed_hosts)) + _format_remarks(draft)

        error = loaded.errors[0]
        key_path: KeyPath = ()
        if 0 < error.line <= len(lines):
            key_path, _ = lines[error.line - 1]
        if _is_essential(key_path):
            raise MesosctlError(
                f"these hosts do not yield a valid inventory: {error.message}",
                fix="list all hosts of the cluster: mesosctl init --from HOST...",
            )

        expected = f", expected {error.expected}" if error.expected else ""
        draft.remark("", f"{'.'.join(key_path)} cannot be taken over from the hosts: {error.message}{expected}")
        _remove_key(draft, key_path)


def _turn_off_defaults(draft: Draft, cluster: DeclaredCluster) -> None:
    """Add the keys whose defaults would change how the running cluster treats its tasks and clients."""
    for old in list_missing_lines(cluster, NO_EDITION):
        if old.key not in _HARMLESS_DEFAULTS:
            draft.put(tuple(old.key.split(".")), old.value)


def _is_essential(key_path: KeyPath) -> bool:
    """Return whether a key cannot be left out: a top-level key, a whole host, or a host's address or roles."""
    if len(key_path) < 2:
        return True
    section, _host_name, *path_within_host = key_path
    return section == "hosts" and path_within_host in ([], ["address"], ["roles"])


def _remove_key(draft: Draft, key_path: KeyPath) -> None:
    section: Any = draft.values
    if key_path[0] == "hosts":
        section = draft.hosts
        key_path = key_path[1:]

    for name in key_path[:-1]:
        section = section[name]
    del section[key_path[-1]]


def _format_lines(draft: Draft, unsurveyed_hosts: Sequence[UnsurveyedHost]) -> Iterator[Line]:
    """Yield the lines of the inventory, with the top-level keys in the order of the documentation."""
    yield from (((), f"# {line}") for line in HEADER_COMMENT.splitlines())
    values = {**draft.values, "hosts": draft.hosts}
    unsurveyed_names = {host.name for host in unsurveyed_hosts}

    for key in INVENTORY.keys.values():
        value = values.get(key.name, {})
        if value == {}:
            continue

        yield (), ""
        yield from (((), line) for line in format_comment(key.doc, indent=""))
        if key.name != "hosts":
            yield from _format_key((key.name,), value, indent="")
            continue

        yield ("hosts",), "hosts:"
        for name, keys in draft.hosts.items():
            if name in unsurveyed_names:
                yield (), "  # Not read: its roles are what the other hosts say."
            yield from _format_key(("hosts", name), keys, indent="  ")


def _format_key(key_path: KeyPath, value: Any, indent: str) -> Iterator[Line]:
    """Yield the lines of one key.

    The keys of a section are in the order of the documentation. Keys that are not documented come last.
    """
    if not isinstance(value, Mapping):
        yield key_path, f"{indent}{format_flow(key_path[-1])}: {format_flow(value)}"
        return
    yield key_path, f"{indent}{format_flow(key_path[-1])}:"

    documented = keys_of(key_path)
    names = sorted(value, key=lambda name: documented.index(name) if name in documented else len(documented))
    for name in names:
        yield from _format_key((*key_path, name), value[name], indent + "  ")


def _format_remarks(draft: Draft) -> str:
    """Return the draft's remarks as a YAML comment with a bulleted list, or "" if there are none."""
    if not draft.remarks:
        return ""
    lines = ["", "# What the hosts have, and this inventory does not say:"]
    for remark in draft.remark_lines:
        first, *rest = (line.removeprefix("# ") for line in format_comment(remark, indent=""))
        lines += [f"# - {first}", *(f"#   {line}" for line in rest)]
    return "\n".join(lines) + "\n"
