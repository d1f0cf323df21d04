"""Links mesos-master and mesos-agent into PREFIX/sbin if a build of Mesos has installed them in PREFIX/bin.

Builds made with autotools use `sbin`, and builds made with CMake, such as Clusterd's, use `bin`. With the links,
systemd units, start scripts and checks need to know only one place. Each link is recorded in the host's manifest of
what mesosctl has created, so that only those links are removed later.
"""

from mesosctl.resources.types import Command
from mesosctl.templates.filters import sh

_FOR_EACH_PROGRAM = (
    "for name in mesos-master mesos-agent; do path={prefix}/sbin/$name program={prefix}/bin/$name\n{body}\ndone"
)
"""A shell loop that runs `{body}` for both programs, with `$path` in `sbin` and `$program` in `bin`."""
_NEEDS_LINK = '[ ! -e "$path" ] && [ -e "$program" ]'
_IS_OUR_LINK = '[ -L "$path" ] && recorded "linked $path"'


def link_programs(prefix: str) -> Command:
    """Return the command that creates a link in `sbin` for each program that is only in `bin`."""
    link = 'parents "$path" && record "linked $path" && ln -sfn "../bin/$name" "$path" || exit 1'
    return Command(
        name=_format_resource_name(prefix),
        check=_loop_over_programs(prefix, f"if {_NEEDS_LINK}; then exit 1; fi"),
        apply=_loop_over_programs(prefix, f"if {_NEEDS_LINK}; then {link}; fi"),
    )


def build_link_removal(prefix: str) -> Command:
    """Return a command whose `revert` deletes the links that `link_programs` has created.

    mesosctl runs `revert` when it uninstalls Mesos. The command exists only for that, so its `apply` never runs.
    """
    remove = 'rm "$path" && forget - "linked $path" && ascend - "$path" || exit 1'
    return Command(
        name=_format_resource_name(prefix),
        check=_loop_over_programs(prefix, f"if {_IS_OUR_LINK}; then exit 0; fi") + "; false",
        apply="false",
        revert=_loop_over_programs(prefix, f"if {_IS_OUR_LINK}; then {remove}; fi"),
    )


def _loop_over_programs(prefix: str, body: str) -> str:
    return _FOR_EACH_PROGRAM.format(prefix=sh(prefix), body=body)


def _format_resource_name(prefix: str) -> str:
    return f"programs of {prefix}/bin in {prefix}/sbin"
