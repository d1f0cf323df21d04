"""`app run`: creates apps, pods and groups, and refuses to change existing ones."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from mesosctl.clients import specs
from mesosctl.definitions.edit import with_port
from mesosctl.definitions.files import Definition, named, of_command, read
from mesosctl.errors import RefusedError, UsageError
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.inspection.apps.diff import contrast, differences, masked
from mesosctl.operations.apps.admission import with_lost_fields_of
from mesosctl.operations.apps.base import MarathonOperation
from mesosctl.operations.apps.events import AppEvent, AppsOutcome, EmitAppEvent, Reached
from mesosctl.operations.apps.plans import ChangeKind, SpecChange, compared
from mesosctl.operations.apps.release import AppsRelease
from mesosctl.operations.apps.release_plan import DesiredTree, ReleasePlan, completed, creation
from mesosctl.operations.apps.tracking import WaitOptions

_ARGUMENTS = {"standard input": "-", "the command line": "KEY=VALUE"}
"""What to type instead of a source that is not a file."""


def definitions_to_run(
    files: Sequence[str], *, id: str | None, instances: int | None, cmd: str | None, image: str | None, port: int | None
) -> list[Definition]:
    """The definitions that the arguments of `app run` stand for. Raises UsageError."""
    if bool(files) == bool(cmd or image):
        raise UsageError("pass either files, or --cmd or --image", fix="see: mesosctl example")
    if port and not image:
        fix = "add portMappings to the definition" if files else "let the command listen on $PORT0, which is free"
        raise UsageError("--port works only with --image", fix=fix)
    given = [definition for file in files for definition in read(file)] or [of_command(cmd, image)]
    if len(given) > 1 and (id is not None or instances is not None):
        raise UsageError("--id and --instances work with a single app, but there are several")
    first, *others = (named(definition, id) for definition in given)
    if instances is not None and first.is_group:
        raise UsageError("--instances works with an app, but this is a group")
    body = with_port(first.body, port) if port else first.body
    return [replace(first, body=body if instances is None else specs.with_instances(body, instances)), *others]


@dataclass(frozen=True, kw_only=True)
class RunApps(MarathonOperation[ReleasePlan, AppEvent, AppsOutcome]):
    definitions: Sequence[Definition]
    options: WaitOptions
    force: bool = False
    accepted: Sequence[str] = ()
    container_port: int | None = None
    """The value of `--port`. The release fails if nothing listens there."""

    def plan(self, connection: ClusterConnection) -> ReleasePlan:
        tree = DesiredTree(connection.marathon, self.definitions)
        changes = {
            id: _comparison(tree.present[id], member) if id in tree.present else creation(member)
            for id, member in tree.specs.items()
        }
        refusals = (_refusal(connection, tree, changes, definition) for definition in self.definitions)
        plan = ReleasePlan(
            changes=tuple(changes.values()),
            groups=tuple(group for group in tree.group_changes() if group.before is None),
            refusal=next(filter(None, refusals), None),
        )
        created = plan.of_kind(ChangeKind.CREATE)
        plan = completed(
            plan, tree, connection, command="app run", force=self.force, accepted=self.accepted, judged=created
        )
        matching = [change.after for change in plan.of_kind(ChangeKind.NONE)]
        return replace(plan, verdict=with_lost_fields_of(matching, plan.verdict))

    def apply(self, plan: ReleasePlan, connection: ClusterConnection, emit: EmitAppEvent) -> AppsOutcome:
        title = f"run {', '.join(definition.id for definition in self.definitions)}"
        release = AppsRelease(
            plan, connection, emit, self.options, title=title, force=self.force, rolls_back=False, creates_only=True
        )
        if self.container_port:
            release.tracker.ports.demand(self.definitions[0].id, self.container_port)
        release.deploy()
        if self.options.wait:
            release.await_unchanged(Reached.RUNNING, reports_all=True)
        return release.tracker.outcome


def _comparison(present: Definition, member: Definition) -> SpecChange:
    """Fields that the definition omits do not count."""
    change = compared(present.body, member.body, whole=False)
    return replace(change, asks_for_none=specs.stated_instances(member.body) == 0)


def _refusal(
    connection: ClusterConnection, tree: DesiredTree, changes: dict[str, SpecChange], definition: Definition
) -> RefusedError | None:
    lines = list(_conflicts(tree, changes, definition))
    if not lines:
        return None
    source = _ARGUMENTS.get(definition.source, definition.source)
    words = f"apply {source}" if definition.is_group else f"update {definition.id} {source}"
    what = "\n  ".join([f"{definition.id} already exists with a different definition:", *lines])
    return RefusedError(what, fix=f"change it: {connection.command(words)}")


def _conflicts(tree: DesiredTree, changes: dict[str, SpecChange], definition: Definition) -> Iterator[str]:
    """How what exists differs from a definition, a line each."""
    # The root always exists, and gets what it lacks. So does any group for its pods, which Marathon creates one by one.
    must_be_complete = definition.id != "/" and definition.id in tree.present
    groups = {group.id: group for group in tree.group_changes()}
    for member in definition.members:
        if member.is_group:
            group = groups.get(member.id)
            if group and group.before is not None and not set(group.after) <= set(group.before):
                yield f"the group {member.id} has other dependencies"
        elif changes[member.id].kind is ChangeKind.CREATE:
            if must_be_complete and not member.is_pod:
                yield f"there is no app {member.id}"
        else:
            owner = f"{member.id} " if definition.is_group else ""
            for field in differences(member.body, changes[member.id].before):
                now, desired = contrast(masked(field.now, field.now), masked(field.wanted, field.now))
                yield f"{owner}{field.field}: {now} → {desired}"
