"""Builds with CMake, such as Clusterd's, install mesos-master and mesos-agent in `bin`, those with autotools in `sbin`.

Links make the first kind look like the second, so that units, start scripts and checks know only one place.
"""

from __future__ import annotations

from mesosctl.resources.types import Command
from mesosctl.templates.filters import sh

_EACH = "for name in mesos-master mesos-agent; do path={prefix}/sbin/$name program={prefix}/bin/$name\n{body}\ndone"
_LACKS = '[ ! -e "$path" ] && [ -e "$program" ]'
_OURS = '[ -L "$path" ] && recorded "linked $path"'


def linked(prefix: str) -> Command:
    """A link for each program that is only in `bin`."""
    link = 'parents "$path" && record "linked $path" && ln -sfn "../bin/$name" "$path" || exit 1'
    return Command(
        name=_name(prefix),
        check=_each(prefix, f"if {_LACKS}; then exit 1; fi"),
        apply=_each(prefix, f"if {_LACKS}; then {link}; fi"),
    )


def all_links(prefix: str) -> Command:
    """Those links, so that they can be removed."""
    remove = 'rm "$path" && forget - "linked $path" && ascend - "$path" || exit 1'
    return Command(
        name=_name(prefix),
        check=_each(prefix, f"if {_OURS}; then exit 0; fi") + "; false",
        apply="false",
        revert=_each(prefix, f"if {_OURS}; then {remove}; fi"),
    )


def _each(prefix: str, body: str) -> str:
    return _EACH.format(prefix=sh(prefix), body=body)


def _name(prefix: str) -> str:
    return f"programs of {prefix}/bin in {prefix}/sbin"
