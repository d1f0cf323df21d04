"""Formats the `Draft` that `mesosctl init --from` has read from a cluster's hosts as the YAML of an inventory.

Each top-level key gets its description as a comment. The draft's remarks, which say what the hosts have that the
inventory does not express, are listed at the end. An "unsurveyed" host was not read, and is known only from the
configuration of other hosts.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from mesosctl.errors import MesosctlError
from mesosctl.inventory.load import read_bytes
from mesosctl.inventory.spec import INVENTORY
from mesosctl.inventory.yaml_text import format_comment, format_flow
from mesosctl.takeover.cluster import Other
from mesosctl.takeover.draft import Draft, Place, keys_of

HEAD = """\
The inventory of a cluster that was set up by hand, read from its hosts by `mesosctl init --from`.
What is not here has its default; `mesosctl schema` has all keys. See what mesosctl would change with `mesosctl plan`.
"""

Line = tuple[Place, str]
"""The path of the key that a line sets, and the line. The path is empty for a comment or a blank line."""


def format_draft(draft: Draft, others: Sequence[Other], path: Path) -> str:
    """Return the text of a valid inventory. `path` is the file for which it is meant.

    The text is validated. A key that causes an error is removed from the draft, with a remark that says why, until no
    error remains. Raise MesosctlError if the error is in a key that cannot be left out.
    """
    while True:
        lines = list(_format_lines(draft, others))
        content = "\n".join(line for _, line in lines) + "\n"
        errors = read_bytes(content.encode(), path, require_secrets=False).errors
        if not errors:
            return content + _format_remarks(draft)

        place = lines[errors[0].line - 1][0] if 0 < errors[0].line <= len(lines) else ()
        is_essential = len(place) < 2 or (place[0] == "hosts" and place[2:] in ((), ("address",), ("roles",)))
        if is_essential:
            raise MesosctlError(
                f"these hosts do not yield a valid inventory: {errors[0].message}",
                fix="list all hosts of the cluster: mesosctl init --from HOST...",
            )

        expected = f", expected {errors[0].expected}" if errors[0].expected else ""
        draft.remark("", f"{'.'.join(place)} cannot be taken over from the hosts: {errors[0].message}{expected}")
        _remove_key(draft, place)


def _remove_key(draft: Draft, place: Place) -> None:
    section: Any = draft.hosts if place[0] == "hosts" else draft.values
    for name in place[1:-1] if place[0] == "hosts" else place[:-1]:
        section = section[name]
    del section[place[-1]]


def _format_lines(draft: Draft, others: Sequence[Other]) -> Iterator[Line]:
    """Yield the lines of the inventory, with the top-level keys in the order of the documentation."""
    yield from (((), f"# {line}") for line in HEAD.splitlines())
    values = {**draft.values, "hosts": draft.hosts}
    unread = {other.name for other in others}

    for key in INVENTORY.keys.values():
        value = values.get(key.name)
        if value is None or value == {}:
            continue

        yield (), ""
        yield from (((), line) for line in format_comment(key.doc, ""))
        if key.name != "hosts":
            yield from _format_key((key.name,), value, "")
            continue

        yield ("hosts",), "hosts:"
        for name, keys in draft.hosts.items():
            if name in unread:
                yield (), "  # Not read: its roles are what the other hosts say."
            yield from _format_key(("hosts", name), keys, "  ")


def _format_key(place: Place, value: Any, indent: str) -> Iterator[Line]:
    """Yield the lines of one key. The keys of a section are in the order of the documentation, and unknown ones
    last.
    """
    if not isinstance(value, Mapping):
        yield place, f"{indent}{format_flow(place[-1])}: {format_flow(value)}"
        return
    yield place, f"{indent}{format_flow(place[-1])}:"
    documented = keys_of(place)
    for name, item in sorted(
        value.items(), key=lambda entry: documented.index(entry[0]) if entry[0] in documented else len(documented)
    ):
        yield from _format_key((*place, name), item, indent + "  ")


def _format_remarks(draft: Draft) -> str:
    """Return the draft's remarks as a YAML comment with a bulleted list, or "" if there are none."""
    if not draft.remarks:
        return ""
    lines = ["", "# What the hosts have, and this inventory does not say:"]
    for remark in draft.grouped:
        first, *rest = format_comment(remark, "")
        lines += [f"# - {first[2:]}", *(f"#   {line[2:]}" for line in rest)]
    return "\n".join(lines) + "\n"
