"""Implements `mesosctl app run`, which creates apps, pods and groups, and refuses to change existing ones.

Running the same definition again is harmless: if an app already exists and matches the definition, the command only
waits until the app is ready. `app apply` uses the same code for planning (`release_plan.py`) and for deploying
(`release.py`).
"""

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from mesosctl.apps.definitions.edit import with_port
from mesosctl.apps.definitions.files import Definition, Json, assign_id, define_command_app, read
from mesosctl.apps.definitions.variables import NO_VARIABLES, Variables
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.diff import format_old_and_new, list_differences, mask_secrets
from mesosctl.apps.operations.admission import add_lost_fields, make_refusal_error
from mesosctl.apps.operations.base import MarathonOperation
from mesosctl.apps.operations.docker_refusal import find_docker_refusal
from mesosctl.apps.operations.events import AppEvent, AppsOutcome, EmitAppEvent, Reached
from mesosctl.apps.operations.plans import ChangeKind, SpecChange, compare_specs
from mesosctl.apps.operations.release import AppsRelease
from mesosctl.apps.operations.release_plan import DesiredTree, ReleasePlan, complete_plan, plan_creation
from mesosctl.apps.operations.tracking import WaitOptions
from mesosctl.clients import specs
from mesosctl.errors import RefusedError, UsageError

_ARGUMENT_BY_SOURCE = {"standard input": "-", "the command line": "KEY=VALUE"}
"""The argument to show in a suggested command, for each source of definitions that is not a file."""


def read_definitions_to_run(
    files: Sequence[str],
    *,
    id: str | None,
    instances: int | None,
    cmd: str | None,
    image: str | None,
    port: int | None,
    cpus: float | None = None,
    mem: float | None = None,
    variables: Sequence[str] = (),
    file_variables: Variables = NO_VARIABLES,
) -> list[Definition]:
    """Return the definitions for `app run`, which are either read from `files` or built from `--cmd` and `--image`.

    The other options are applied to the result. `variables` are the values of `--env`, as `NAME=VALUE`, and
    `file_variables` those of `--var`. Raises UsageError if the options do not fit together.
    """
    has_exactly_one_source = bool(files) != bool(cmd or image)
    if not has_exactly_one_source:
        raise UsageError("pass either files, or --cmd or --image", fix="see: mesosctl example")
    if port and not image:
        fix = "add portMappings to the definition" if files else "let the command listen on $PORT0, which is free"
        raise UsageError("--port works only with --image", fix=fix)

    definitions = [definition for file in files for definition in read(file, file_variables)]
    if not definitions:
        definitions = [define_command_app(cmd, image)]
    if len(definitions) > 1 and (id is not None or instances is not None):
        raise UsageError("--id and --instances work with a single app, but there are several")

    first, *others = (assign_id(definition, id) for definition in definitions)
    if instances is not None and first.is_group:
        raise UsageError("--instances works with an app, but this is a group")
    body = with_port(first.body, port) if port else first.body
    if instances is not None:
        body = specs.with_instances(body, instances)

    if cpus is not None or mem is not None or variables:
        if others or first.kind != "app":
            raise UsageError("--cpus, --mem and --env work only with a single app", fix="set them in the definitions")
        body = _set_resources_and_variables(body, cpus=cpus, mem=mem, variables=variables)
    return [replace(first, body=body), *others]


def _set_resources_and_variables(app: Json, *, cpus: float | None, mem: float | None, variables: Sequence[str]) -> Json:
    """Return a copy of the app with the values of `--cpus`, `--mem` and `--env`. The app's other variables are kept."""
    app = dict(app)
    for name, amount in (("cpus", cpus), ("mem", mem)):
        if amount is not None and not math.isfinite(amount):
            raise UsageError(f"--{name} must be a finite number")
        if amount is not None:
            app[name] = amount

    for variable in variables:
        name, equals_sign, value = variable.partition("=")
        if not (name and equals_sign):
            # Do not quote the argument, because it may be a password.
            raise UsageError("--env needs a name and a value", fix="write it as in: --env MODE=production")
        # If the file's `env` is not a mapping, leave it as it is, so that Marathon reports it.
        existing = app.get("env") or {}
        app["env"] = {**existing, name: value} if isinstance(existing, dict) else existing
    return app


@dataclass(frozen=True, kw_only=True)
class RunApps(MarathonOperation[ReleasePlan, AppEvent, AppsOutcome]):
    """The operation that creates the apps, pods and groups in `definitions` that do not exist yet.

    A failed deployment is not rolled back.
    """

    definitions: Sequence[Definition]
    options: WaitOptions
    force: bool = False
    accepted: Sequence[str] = ()
    """The codes given to `--accept`."""
    container_port: int | None = None
    """The value of `--port`. The command fails if the app does not listen on this port."""

    def plan(self, connection: ClusterConnection) -> ReleasePlan:
        """Compare the definitions with what Marathon has stored, and plan to create what is missing.

        If an app, pod or group already exists with a different definition, the plan's `refusal` is set. The command
        then stops with that error.
        """
        tree = DesiredTree(connection.marathon, self.definitions, self.accepted, creates_only=True)
        changes = {
            id: _compare_with_existing(tree.present[id], desired) if id in tree.present else plan_creation(desired)
            for id, desired in tree.specs.items()
        }

        refusals = (_make_refusal(connection, tree, changes, definition) for definition in self.definitions)
        plan = ReleasePlan(
            changes=tuple(changes.values()),
            # Only new groups are sent. A group is new if its `before` is None.
            groups=tuple(group for group in tree.find_group_changes() if group.before is None),
            refusal=next(filter(None, refusals), None),
        )

        # Have Marathon validate the new definitions in a dry run. The result is stored in `plan.verdict`.
        created = plan.select_changes(ChangeKind.CREATE)
        plan = complete_plan(
            plan,
            tree,
            connection,
            command="app run",
            force=self.force,
            accepted=self.accepted,
            changes_to_validate=created,
        )

        # The dry run did not cover the definitions that already exist and match.
        verdict = add_lost_fields([change.after for change in plan.select_changes(ChangeKind.NONE)], plan.verdict)
        refusal = (
            plan.refusal
            or make_refusal_error(verdict, self.accepted, tree.specs, command="app run")
            or find_docker_refusal(connection, (change.after for change in created))
        )
        return replace(plan, verdict=verdict, refusal=refusal)

    def apply(self, plan: ReleasePlan, connection: ClusterConnection, emit: EmitAppEvent) -> AppsOutcome:
        """Deploy the new apps and pods, and then also wait for the apps and pods that already existed."""
        title = f"run {', '.join(definition.id for definition in self.definitions)}"
        release = AppsRelease(
            plan, connection, emit, self.options, title=title, force=self.force, rolls_back=False, creates_only=True
        )
        # Make the deployment fail unless the app listens on the port given with `--port`.
        if self.container_port:
            release.tracker.ports.require_port(self.definitions[0].id, self.container_port)

        release.deploy()
        if self.options.wait:
            release.await_unchanged(Reached.RUNNING, reports_working_apps=True)
        return release.tracker.conclude()


def _compare_with_existing(present: Definition, desired: Definition) -> SpecChange:
    """Return how the `desired` definition differs from the existing app or pod.

    Fields that `desired` omits are ignored.
    """
    change = compare_specs(present.body, desired.body, replaces_definition=False)
    return replace(change, wants_zero_instances=specs.stated_instances(desired.body) == 0)


def _make_refusal(
    connection: ClusterConnection, tree: DesiredTree, changes: dict[str, SpecChange], definition: Definition
) -> RefusedError | None:
    """Return the error for a definition that conflicts with what already exists, or None if there is no conflict."""
    lines = list(_describe_conflicts(tree, changes, definition))
    if not lines:
        return None
    source = _ARGUMENT_BY_SOURCE.get(definition.source, definition.source)
    arguments = f"apply {source}" if definition.is_group else f"update {definition.id} {source}"
    what = "\n  ".join([f"{definition.id} already exists with a different definition:", *lines])
    return RefusedError(what, fix=f"change it: {connection.format_command(arguments)}")


def _describe_conflicts(tree: DesiredTree, changes: dict[str, SpecChange], definition: Definition) -> Iterator[str]:
    """Yield a line for each difference between a definition and the apps, pods or groups that already exist."""
    # If the definition is a group that already exists, an app that the stored group lacks is a conflict. The root group
    # is exempt, because it always exists. A missing pod is never a conflict: Apache Marathon creates pods one by one,
    # so an interrupted command may have left some pods out.
    must_be_complete = definition.id != "/" and definition.id in tree.present
    groups = {group.id: group for group in tree.find_group_changes()}

    for member in definition.members:
        if member.is_group:
            group = groups.get(member.id)
            if group and group.before is not None:
                adds_dependencies = not set(group.after) <= set(group.before)
                if adds_dependencies:
                    yield f"the group {member.id} has other dependencies"
        elif changes[member.id].kind is ChangeKind.CREATE:
            if must_be_complete and not member.is_pod:
                yield f"there is no app {member.id}"
        else:
            prefix = f"{member.id} " if definition.is_group else ""
            for difference in list_differences(member.body, changes[member.id].before):
                name = difference.field
                stored, requested = {name: difference.now}, {name: difference.wanted}
                now, desired = format_old_and_new(mask_secrets(stored)[name], mask_secrets(requested, stored)[name])
                yield f"{prefix}{name}: {now} → {desired}"
