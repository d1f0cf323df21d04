"""What the spec of the inventory generates: the reference page, and a document that has every key."""

from collections.abc import Iterator

from mesosctl.inventory.key_reference import describe_defaults, list_inner_sections
from mesosctl.inventory.spec import INVENTORY
from mesosctl.inventory.spec_lists import LISTS
from mesosctl.inventory.yaml_text import format_flow
from mesosctl.model.host import HOST
from mesosctl.settings.section import Section, Variants

HEADER = """\
# Keys of the inventory

This page lists every key of `inventory.yaml`. For examples, see
[Describe your cluster in the inventory](../inventory.md). To look up one key in a terminal, run
`mesosctl explain KEY`. The page is generated from `mesosctl/inventory/spec.py`.

- A dot stands for nesting, so `ssh.user` is written as `ssh: {user: admin}`.
- A default is [left out](defaults.md#defaults-that-are-left-out) if the cluster cannot support it.
- Write a password as `env:NAME` or `file:PATH`. `$NAME` is not expanded.
- You can write any list as a single value, or as text with commas: `containerizers: docker,mesos`.
- In the lists of hosts, entries with the same address and SSH port are one host, so its name and user are needed once.
- Those lists also accept a service's own address. `masters` accepts `10.0.0.11:5050`. `zookeepers` accepts
  `zk://10.0.0.11:2181,10.0.0.12:2181/mesos`, or `10.0.0.11:2333:3222` to set the peer and election ports.
"""
HOSTS = {
    "node1": {"address": "192.0.2.11", "roles": ("zookeeper", "master", "marathon"), "zookeeper_id": 1},
    "node2": {"address": "192.0.2.12", "roles": ("zookeeper", "master", "marathon"), "zookeeper_id": 2},
    "node3": {"address": "192.0.2.13", "roles": ("zookeeper", "master", "marathon"), "zookeeper_id": 3},
    "node4": {"address": "192.0.2.14", "roles": ("agent",)},
    "node5": {"address": "192.0.2.15", "roles": ("agent",)},
}


def reference() -> str:
    """A table for the single values of the top level, and one for each section."""
    values = [key for key in INVENTORY.keys.values() if not list_inner_sections(key)]
    parts = [HEADER, table("Top level", "", [row(key.name, key) for key in values])]
    described = {}
    for key in INVENTORY.keys.values():
        if key not in values and key.name != "no_proxy":
            note = f" Written as {key.kind.note}." if isinstance(key.kind, Variants) else ""
            short = f" It can also be {key.kind.note}." if isinstance(key.kind, Section) and key.kind.note else ""
            parts.append(table(f"`{key.name}`", key.doc + note + short, list(rows_below(key.name, key, described))))
    return "\n".join(parts)


def rows_below(path, key, described) -> Iterator[str]:
    """`described` has the path at which each section was first listed."""
    for infix, section in list_inner_sections(key):
        if section in described:
            continue
        described[section] = path
        for inner in section.keys.values():
            inner_path = f"{path}{infix}{inner.name}"
            is_like_host_key = path == "host_settings" and getattr(HOST.keys.get(inner.name), "doc", "") == inner.doc
            yield (
                f"| `{inner_path}` |  | As `hosts.NAME.{inner.name}`. |" if is_like_host_key else row(inner_path, inner)
            )
            yield from rows_below(inner_path, inner, described)


def row(path, key):
    meaning = [key.doc]
    if key.kind.note:
        meaning.append(f"({key.kind.note})")
    if key.synonyms:
        meaning.append(f"Also {', '.join(f'`{word}`' for word in key.synonyms)}.")
    if key.example:
        meaning.append(f"Example: `{key.example}`")
    cells = (f"`{path}`", "<br>".join(describe_defaults(path, key)), " ".join(meaning))
    return f"| {' | '.join(cell.replace('|', '&#124;') for cell in cells)} |"


def table(title, text, rows):
    intro = [text, ""] if text else []
    return "\n".join([f"## {title}", "", *intro, "| key | default | meaning |", "| --- | --- | --- |", *rows, ""])


def every_key() -> str:
    """An inventory with `hosts` in which every key has the value that its field declares."""
    lines = ["name: demo", "hosts:"]
    for name, values in HOSTS.items():
        keys = [key for key in HOST.keys.values() if name == "node1" or key.name in values]
        lines += [f"  {name}:", *(f"    {key.name}: {format_flow(values.get(key.name, key.default))}" for key in keys)]
    for key in INVENTORY.keys.values():
        if key.name not in ("name", "hosts", *LISTS.values()):
            lines += with_default(key, "")
    return "\n".join(lines) + "\n"


def with_default(key, indent) -> Iterator[str]:
    if isinstance(key.kind, Section) and not key.optional:
        yield f"{indent}{key.name}:"
        for inner in key.kind.keys.values():
            yield from with_default(inner, indent + "  ")
    else:
        yield f"{indent}{key.name}: {key.example if key.required else format_flow(key.default)}"
