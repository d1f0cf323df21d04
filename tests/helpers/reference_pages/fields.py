"""Generates the end of docs/reference/fields.md from the descriptions in `mesosctl.apps.definitions.reference`."""

from collections import defaultdict

from mesosctl.apps.definitions.reference.apps import OLDER_APP_FIELDS
from mesosctl.apps.definitions.reference.entries import TOPICS, collect_entries, describe_inactive_fields, format_path
from mesosctl.runtime.flags.marathon import MarathonFlags
from tests.helpers.reference_pages.mesos_fields import render_names
from tests.helpers.repository.markdown import format_names, format_table, get_first_sentence, wrap

PROGRAM_PREFIXES = {"app": "container.", "job": "run.", "pod": "containers.", "group": ""}
INTRODUCTIONS = {
    "app": "",
    "job": "A job needs an `id` and `run`. `mesosctl job apply FILE` stores it, and `mesosctl job run ID` starts a run "
    "at once. `mesosctl example job` prints a whole one, and [Jobs](../jobs.md) has the commands.",
    "pod": "A pod is several programs that always run together on one agent, and share its network and their volumes, "
    "such as a server and its log shipper. Most people need only apps. mesosctl takes a definition with `containers` "
    "for a pod.",
    "group": "Groups come into being through the ids of their apps, so you rarely have to define one. Do so to keep "
    "several apps in one definition, or to let them all depend on something. mesosctl takes a definition with `apps`, "
    "`pods` or `groups` for a group.",
}


def render(is_full):
    for kind, introduction in INTRODUCTIONS.items():
        yield f"## {kind.capitalize()}s"
        yield wrap(introduction)
        if is_full:
            for topic in TOPICS[kind]:
                yield from render_topic(kind, topic)
        else:
            yield from render_overview(kind)

    yield "## Fields that are refused or ignored"
    yield format_table(("in", "field", "what happens"), iter_inactive_rows())

    yield "## Flags of Marathon"
    yield "`bin/start --help` lists the implemented flags. Mesosphere's other flags are accepted and have no effect."
    ignored = dict(MarathonFlags.ACCEPTED)
    for name, values in MarathonFlags.ACCEPTED_VALUES.items():
        ignored |= {f"{name} {value}": flag for value, flag in values.items()}
    yield from render_names((), ignored, is_full)


def render_overview(kind):
    """Yield a table of the outer fields, and of those in the part that describes the program. Others are only named."""
    topics = [topic for topic in TOPICS[kind] if topic is not OLDER_APP_FIELDS]
    entries = [collect_entries(kind)[field.path] for topic in topics for field in topic.fields]

    inner_names = defaultdict(list)
    for entry in entries:
        prefix = PROGRAM_PREFIXES[kind] if entry.path.startswith(PROGRAM_PREFIXES[kind]) else ""
        name, _, inner = entry.path.removeprefix(prefix).partition(".")
        default = f" (`{entry.default}`)" if entry.default else ""
        inner_names[prefix + name] += [f"`{format_path(inner)}`{default}"] if inner else []

    rows = []
    for path, names in inner_names.items():
        entry = collect_entries(kind)[path]
        unit = f" Unit: {entry.unit}." if entry.unit else ""
        contents = f" It has {', '.join(names)}." if names else ""
        default = "required" if entry.is_required else entry.default_in_words
        rows.append((f"`{format_path(path)}`", default, get_first_sentence(entry.meaning) + unit + contents))
    yield format_table(("field", "default", "meaning"), rows)

    if kind == "app":
        older = [field.path for field in OLDER_APP_FIELDS.fields if field.example]
        yield wrap(f"The forms of Marathon 1.4 and earlier work too, such as {format_names(older)}.")


def render_topic(kind, topic):
    """A field with an example gets a heading. The fields that share its example follow as a list."""
    yield f"### {topic.title}"
    yield wrap(topic.introduction)
    for field in topic.fields:
        entry = collect_entries(kind)[field.path]
        name = f"`{format_path(entry.path)}`"
        if field.example:
            yield f"#### {name}" if kind == "app" else f"#### {name} of a {kind}"
            yield from (entry.meaning, format_facts(entry), f"```yaml\n{entry.example}\n```")
        else:
            yield f"- {name}: {entry.meaning} {format_facts(entry)}"


def format_facts(entry):
    facts = f"Type: {entry.type_with_unit}."
    if entry.is_required:
        return f"{facts} Required."
    return f"{facts} Default: {entry.default_in_words}." if entry.default_in_words else facts


def iter_inactive_rows():
    for kind in TOPICS:
        paths_by_description = defaultdict(list)
        for path, description in sorted(describe_inactive_fields(kind).items()):
            paths_by_description[description].append(path)
        for description, paths in sorted(paths_by_description.items(), reverse=True):
            yield kind, format_names(paths), description
