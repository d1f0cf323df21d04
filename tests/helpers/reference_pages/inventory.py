"""Generates the end of docs/reference/inventory.md from the spec of the inventory."""

from mesosctl.inventory.key_reference import describe_defaults, list_inner_sections
from mesosctl.inventory.spec import INVENTORY
from mesosctl.model.host import HOST
from mesosctl.settings.section import Section, Variants
from tests.helpers.repository.markdown import format_names, format_table, get_first_sentence, wrap

HEADER = ("key", "default", "meaning")


def render(is_full):
    """Yield a table for the single values of the top level, and one for each section."""
    values = [key for key in INVENTORY.keys.values() if not list_inner_sections(key)]
    yield "## Top level"
    yield format_table(HEADER, [make_row(key.name, key, is_full) for key in values])

    described = set()
    for section in INVENTORY.keys.values():
        if section in values or section.name == "no_proxy":
            continue
        keys = list(walk_keys(section.name, section, described))
        like_host = [key.name for path, key in keys if is_like_host_key(path, key)]
        rows = [make_row(path, key, is_full) for path, key in keys if not is_like_host_key(path, key)]

        yield f"## `{section.name}`"
        yield wrap(describe_section(section))
        yield format_table(HEADER, rows)
        if like_host:
            yield wrap(f"These keys are the same as in [`hosts`](#hosts): {format_names(like_host)}.")


def describe_section(key):
    if isinstance(key.kind, Variants):
        return f"{key.doc} Written as {key.kind.note}."
    if isinstance(key.kind, Section) and key.kind.note:
        return f"{key.doc} It can also be {key.kind.note}."
    return key.doc


def walk_keys(path, key, described):
    """Yield each key below `key` with its path, except those of the sections in `described`, which this extends."""
    for infix, section in list_inner_sections(key):
        if section in described:
            continue
        described.add(section)
        for inner in section.keys.values():
            inner_path = f"{path}{infix}{inner.name}"
            yield inner_path, inner
            yield from walk_keys(inner_path, inner, described)


def is_like_host_key(path, key):
    return path.startswith("host_settings") and getattr(HOST.keys.get(key.name), "doc", "") == key.doc


def make_row(path, key, is_full):
    meaning = describe_key(key) if is_full else get_first_sentence(key.doc)
    return f"`{path}`", "<br>".join(describe_defaults(path, key)), meaning


def describe_key(key):
    sentences = [key.doc]
    if key.kind.note:
        sentences.append(f"({key.kind.note})")
    if key.synonyms:
        sentences.append(f"Also {format_names(key.synonyms)}.")
    if key.example:
        sentences.append(f"Example: `{key.example}`")
    return " ".join(sentences)
