"""Generates the end of docs/reference/mesos-fields.md from the runtime's tables of fields and flags."""

from collections import defaultdict

from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.flags.master import MasterFlags
from mesosctl.runtime.task_fields import FIELDS, Support
from mesosctl.settings.flag_values import ISOLATORS
from tests.helpers.repository.markdown import format_names, format_table, wrap


def render(is_full):
    yield "## Fields of TaskInfo, ExecutorInfo and ContainerInfo"
    yield format_table(("message", "fields", "support", "note"), iter_field_rows(is_full))

    for program, flags in (("master", MasterFlags), ("agent", AgentFlags)):
        yield f"## Flags of the {program}"
        yield f"Set flags in the inventory's `mesos.{program}.flags`."
        yield from render_names(flags.declarations(), flags.ACCEPTED, is_full)

    isolators = AgentFlags.ACCEPTED_VALUES["isolation"]
    yield "## Isolators"
    yield "An isolator limits or separates one resource of a task. The agent's flag `isolation` lists those to use."
    yield from render_names(ISOLATORS - isolators.keys(), isolators, is_full)


def iter_field_rows(is_full):
    for message, rules in FIELDS.items():
        alike = defaultdict(list)
        for name, rule in rules.items():
            if is_full or rule.support not in (Support.IMPLEMENTED, Support.HARMLESS):
                alike[rule.support, rule.note].append(name)
        for (support, note), names in alike.items():
            yield message.__qualname__, format_names(names), str(support), note


def render_names(implemented, ignored, is_full):
    """Yield a table of flags or isolators. `ignored` has an `IgnoredFlag` for each that is not implemented."""
    if not is_full:
        unsupported = sorted(name for name, flag in ignored.items() if not flag.is_harmless)
        yield wrap(f"These are unsupported: {format_names(unsupported)}.")
        return

    alike = defaultdict(list)
    for name, flag in sorted(ignored.items()):
        alike[flag.is_harmless, flag.reason].append(name)
    rows = [(format_names(sorted(implemented)), "implemented", "")] if implemented else []
    for (is_harmless, reason), names in sorted(alike.items()):
        rows.append((format_names(names), "harmless" if is_harmless else "unsupported", reason))
    yield format_table(("names", "support", "reason"), rows)
