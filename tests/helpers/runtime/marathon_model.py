"""Shortcuts for tests that build and compare Marathon's definitions."""

from mesosctl.shared.marathon_model import (
    Group,
    InvalidJson,
    RunSpec,
    Setup,
    Violation,
    config_version,
    make_absolute,
    same_config,
)
from mesosctl.shared.marathon_model.group_parser import GroupForm, _apply_form
from mesosctl.shared.marathon_model.json_reader import read


def parse_group(raw: object, *, setup: Setup | None = None) -> Group:
    """Return the new group that the JSON defines. Raise InvalidJson or ValidationError if it is wrong."""
    form = read(raw, GroupForm)
    if form.id is None:
        raise InvalidJson(Violation("/id", "error.path.missing"))

    return _apply_form(Group(make_absolute(form.id)), form, setup or Setup())


def needs_restart(old: RunSpec, new: RunSpec) -> bool:
    """Return whether the old instances must be replaced, because the definition changed or a restart was requested."""
    return not same_config(old, new) or config_version(old) != config_version(new)


def only_scales(old: RunSpec, new: RunSpec) -> bool:
    """Return whether the number of instances changes, and nothing else."""
    return old.instances != new.instances and not needs_restart(old, new)
