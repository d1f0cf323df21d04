"""Joins the descriptions of fields with their types, and describes the fields that have no effect or are refused."""

import textwrap
from dataclasses import dataclass
from functools import cache

from mesosctl.apps.definitions.forms import ANY_NAME, Kind, describe_type, get_form, has_free_names, walk_fields
from mesosctl.apps.definitions.reference.apps import APP_TOPICS, GROUP_TOPICS, OLDER_APP_FIELDS
from mesosctl.apps.definitions.reference.description import Topic
from mesosctl.apps.definitions.reference.jobs import JOB_TOPICS
from mesosctl.apps.definitions.reference.pods import POD_TOPICS
from mesosctl.shared.marathon_model import field_table
from mesosctl.shared.marathon_model.field_table import Ignored, OwnRole, ReadOnly, RefusedField, Treatment

TOPICS: dict[Kind, tuple[Topic, ...]] = {
    "app": (*APP_TOPICS, OLDER_APP_FIELDS),
    "job": JOB_TOPICS,
    "pod": POD_TOPICS,
    "group": GROUP_TOPICS,
}
"""The descriptions of all fields that work. The kinds of definition that most people need come first."""


@dataclass(frozen=True, slots=True)
class Entry:
    """Everything that the reference says about a field that works. `Field` explains the attributes that it shares."""

    path: str
    meaning: str
    type_in_words: str
    has_free_names: bool
    """Whether the value is a mapping whose names the user chooses, such as `env`."""
    unit: str
    is_required: bool
    """Whether the mapping that contains the field must have it."""
    default: str
    if_omitted: str
    example: str
    """The field's own example, or else the example of an earlier field that also shows this one."""

    @property
    def type_with_unit(self) -> str:
        return f"{self.type_in_words}, in {self.unit}" if self.unit else self.type_in_words

    @property
    def default_in_words(self) -> str:
        """What applies if the field is left out. It is "" if nothing takes the field's place."""
        parts = [f"`{self.default}`" if self.default else "", self.if_omitted]
        return "; ".join(filter(None, parts))


@cache
def collect_entries(kind: Kind) -> dict[str, Entry]:
    """Return the entry of each field that works, by its path and in the order of the reference page."""
    declarations = dict(walk_fields(get_form(kind)))
    entries = {}
    example = ""
    for topic in TOPICS[kind]:
        for field in topic.fields:
            declaration = declarations[field.path]
            example = textwrap.dedent(field.example).strip() or example
            entries[field.path] = Entry(
                path=field.path,
                meaning=field.meaning,
                type_in_words=describe_type(declaration.type),
                has_free_names=has_free_names(declaration.type),
                unit=field.unit,
                # The parser lets an update leave out the id, but a whole definition needs one.
                is_required=declaration.required or field.path == "id",
                default=field.default,
                if_omitted=field.if_omitted,
                example=example,
            )
    return entries


@cache
def describe_inactive_fields(kind: Kind) -> dict[str, str]:
    """Return a description for each field that Marathon knows, but refuses or ignores. The keys are the paths."""
    treatments = field_table.INACTIVE_JOB_FIELDS if kind == "job" else field_table.TABLES[kind]
    descriptions = {path: _describe_treatment(treatment) for path, treatment in treatments.items()}
    return {path: description for path, description in descriptions.items() if description}


def _describe_treatment(treatment: Treatment) -> str:
    """Return why a field does nothing, or "" if the field works."""
    match treatment:
        case RefusedField(message, works_on_apache_mesos):
            return f"Refused: {message}." + (" It works on Apache Mesos." if works_on_apache_mesos else "")
        case OwnRole():
            return "Refused, unless it is `*` or Marathon's `--mesos_role`. All tasks run in that Mesos role."
        case Ignored(reason):
            return f"Ignored. {reason}"
        case ReadOnly():
            return "Read-only. Marathon adds it when it shows a definition, and ignores it in yours."
    return ""


def format_path(path: str) -> str:
    """Return a path as users see it: `env.*.secret` becomes `env.NAME.secret`."""
    return path.replace(ANY_NAME, "NAME")
