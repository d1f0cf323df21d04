"""Tells the operator what a change has broken, which settings it changed, and where they are in place."""

import re
from collections.abc import Collection, Iterable, Iterator

from mesosctl.inventory.yaml_text import format_flow
from mesosctl.model import Role
from mesosctl.model.applied_settings import SettingChange
from mesosctl.model.report import HostFailure
from mesosctl.operations.regressions.baseline import OFFER_KINDS, Baseline, Faults, Kind
from mesosctl.operations.regressions.observer import Observer
from mesosctl.operations.stage_guard import NOT_CHECKED
from mesosctl.problems import Problem
from mesosctl.support.text import host_list, list_some, printable_line
from mesosctl.tasks.components import COMPONENTS

COMPONENT_BY_ROLE = {component.role: component for component in COMPONENTS}
LOST_SERVICE, LOST_APPS = "lost-service", "lost-apps"
_ID_BY_KIND = {
    **dict.fromkeys(OFFER_KINDS, "lost-offers"),
    Kind.LAUNCHES: "lost-launch",
    Kind.KEEPS_TASKS: "lost-tasks",
}
_CHANGED_SETTING = re.compile(r"""^[-+]\s*(?:--(\w+)|(?:export )?["']?([A-Za-z][\w.-]*)["']?(?:=[^=]|: ))""")
"""Matches the name in a diff's line such as `+export NAME=…`, `+ --NAME …` or `+ "NAME": …`."""


def find_setting_names(diff: str) -> set[str]:
    """Return the names of the settings that a file's diff adds, changes or removes."""
    # The last flag of a command and the last item of a list end differently, so an addition changes their lines too.
    lines = {re.sub(r'( \\| "\$@"|,)$', "", line) for line in diff.splitlines()[2:]}
    changed = (line for line in lines if not {f"-{line[1:]}", f"+{line[1:]}"} <= lines)
    return {match[1] or match[2] for line in changed if (match := _CHANGED_SETTING.match(line))}


def group_faults(faults: Faults) -> Iterator[tuple[Problem, Faults]]:
    """Yield a problem for each service and id, with the faults that it stands for.

    Likely causes come before their consequences, and a problem describes only the most basic of its faults.
    """
    groups: dict[tuple[Role, str], Faults] = {}
    roles, kinds = list(COMPONENT_BY_ROLE), list(Kind)
    roles.append(roles.pop(roles.index(Role.NAMES)))  # it starts before Marathon, but depends on it
    for ability in sorted(faults, key=lambda lost: (roles.index(lost.role), kinds.index(lost.kind), lost.host)):
        groups.setdefault((ability.role, _ID_BY_KIND.get(ability.kind, LOST_SERVICE)), {})[ability] = faults[ability]

    for (role, id), group in groups.items():
        first = next(iter(group))
        hosts = tuple(ability.host for ability in group if ability.host and ability.kind is first.kind)
        text = printable_line(f"{COMPONENT_BY_ROLE[role].service} {group[first]}")
        yield Problem(id, hosts, text, may_be_accepted=True), group


def make_failure(observer: Observer, baseline: Baseline, faults: Faults, failed_hosts: Collection[str]) -> HostFailure:
    """Return the failure for the `failed_hosts`, with the errors that the broken services have logged."""
    ids: list[str] = []
    lines: list[str] = []
    for problem, group in group_faults(faults):
        role = next(iter(group)).role
        hosts = problem.hosts or [host.name for host in observer.cluster.with_role(role)]
        has_own_words = problem.id != LOST_SERVICE or role in (Role.INGRESS, Role.NAMES)
        keeps_exiting = any(ability.kind is Kind.RUNS for ability in group)
        error = observer.fetch_error(COMPONENT_BY_ROLE[role], hosts) if keeps_exiting or not has_own_words else ""

        place = "" if set(hosts) == set(failed_hosts) else f"on {host_list(hosts, 40)}, "
        text = f"{place}{problem.text}" + (f"; its log says: {error}" if error else "")
        lines.append(f"Also, {text}" if lines else text)
        ids.append(problem.id)

    message = observer.run.mask("\n".join([*lines, *describe_change(observer, baseline)]))
    return HostFailure(cause=ids[0], message=message, fix=advise(observer.context.action, ids))


def make_unchecked_failure(observer: Observer, baseline: Baseline) -> HostFailure:
    """Return the failure of a run that has stopped because a check got no answer."""
    lines = [f"the run has stopped, because {observer.unanswered[0]}", *describe_change(observer, baseline)]
    return HostFailure(
        cause=NOT_CHECKED,
        message=observer.run.mask("\n".join(lines)),
        fix=f"correct that, and run this command again. To continue without the check, add --accept {NOT_CHECKED}",
    )


def describe_change(observer: Observer, baseline: Baseline) -> Iterator[str]:
    """Yield a line each about the changed files, the hosts that have them, and the inventory's old values."""
    files = sorted(baseline.changed_files.items(), key=lambda file: not file[1])
    changes = [f"{list_some(sorted(names), 'settings')} in {path}" if names else path for path, names in files]
    if changes:
        yield f"Changed since this last worked: {list_some(changes, 'files')}"
    if baseline.changed_hosts:
        hosts = host_list(sorted(baseline.changed_hosts), 60)
        yield f"The new files reached {hosts}. Until they are replaced, a service that restarts will read them."
    if observer.edit:
        yield f"The way back: {'; '.join(map(_describe_old_value, observer.edit))}"


def _describe_old_value(change: SettingChange) -> str:
    hosts = host_list(change.hosts, 40)
    if change.key.startswith("roles."):
        return f"{hosts} {'with' if change.old else 'without'} the role {change.key.removeprefix('roles.')}"
    setting = f"no {change.key}" if change.old is None else f"{change.key}: {format_flow(change.old)}"
    if change.is_hidden:
        setting = f"the previous value of {change.key}"
    return setting if change.is_everywhere else f"{setting} on {hosts}"


def advise(action: str, ids: Iterable[str]) -> str:
    """Return the ways out of a failed check: undoing the change, or accepting its losses."""
    undo = "undo the edit of the inventory, and run `mesosctl bootstrap`"
    if action == "upgrade":
        undo = "`mesosctl doctor` may show the cause"
    elif action.startswith("proxy"):
        undo = "restore the previous proxy with `mesosctl proxy set`, or undo an earlier edit with `mesosctl bootstrap`"
    options = " ".join(f"--accept {id}" for id in dict.fromkeys(ids))
    return f"{undo}. If you intend the loss, run this command again with {options}"
