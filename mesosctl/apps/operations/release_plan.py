"""Plans a release: the deployment of the apps, pods and groups in a user's files. Nothing is changed here.

`app apply` and `app run` first work out the changes, with the help of `DesiredTree`. `complete_plan` then has Marathon
validate the changes in a dry run, whose result is a `Verdict`. `release.py` sends the plan to Marathon.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import field, replace

from msgspec import structs

from mesosctl.apps.definitions.files import Definition, file_warnings, list_group_members
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.secrets import find_outdated_secrets
from mesosctl.apps.operations import admission
from mesosctl.apps.operations.default_network import add_default_network
from mesosctl.apps.operations.plans import AppsPlan, ChangeKind, SpecChange, add_verdict
from mesosctl.apps.operations.secret_undo import SecretUndo
from mesosctl.apps.operations.trashed_data import TrashedData
from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.clients.marathon import MarathonClient
from mesosctl.errors import RefusedError, UsageError
from mesosctl.shared.marathon_model.answers.verdict import Change, GainedAndLost, Verdict
from mesosctl.support.frozen import frozen
lazy from mesosctl.shared.marathon_model import make_absolute, parent

_KINDS_WITH_ARTICLE = {"app": "an app", "pod": "a pod", "group": "a group"}


@frozen(kw_only=True)
class GroupChange:
    """A group that a release must list, because it is new and empty or because its dependencies change.

    Marathon creates all other groups automatically, together with their apps.
    """

    id: str
    before: tuple[str, ...] | None
    """The group's current dependencies, or None if the group is new."""
    after: tuple[str, ...]


@frozen(kw_only=True)
class ReleasePlan(AppsPlan):
    groups: tuple[GroupChange, ...] = ()
    old_secrets: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The names of the changed secrets whose old values are still in use, by the id of the app that is not
    restarted.
    """
    secret_undo: SecretUndo = SecretUndo()
    """The changed secrets that the restarted apps will get. If the release fails, these secrets may be the cause."""
    places: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The hostnames of the agents on which an app or pod must start, by id.

    `mesosctl volume restore` has put the data for the app's volumes on these agents.
    """

    @property
    def released(self) -> list[SpecChange]:
        """The changes that are deployed: creations, updates and scalings."""
        return self.select_changes(ChangeKind.CREATE, ChangeKind.UPDATE, ChangeKind.SCALE)


class DesiredTree:
    """The definitions in the user's files, together with the definitions that Marathon has stored.

    A file may define a group with further apps, pods and groups inside. Each of these, at any depth, is a "member".
    `members` lists the members in the files, and `present` has Marathon's members by id.

    The constructor raises UsageError if an id is defined twice. It raises RefusedError if an id would change its kind,
    for example from an app to a pod.
    """

    def __init__(
        self,
        marathon: MarathonClient,
        definitions: Sequence[Definition],
        accepted: Collection[str] = (),
        *,
        creates_only: bool = False,
    ) -> None:
        root = marathon.group("/")
        self.present = {member.id: member for member in list_group_members(root)}
        self.versions = specs.collect_versions(root)
        self.warnings = file_warnings(definitions)
        self.members: list[Definition] = []
        for member in (member for definition in definitions for member in definition.members):
            stored = self.present[member.id].body if member.id in self.present else None
            body, warnings = add_default_network(member.body, stored, accepted, creates_only=creates_only)
            self.members.append(replace(member, body=body))
            self.warnings += warnings
        self.groups = [member for member in self.members if member.is_group]
        self.specs = _index_by_id(self.members)
        """The apps and pods in the files, by id."""
        for member in self.members:
            self._refuse_conflict(member)

    def find_group_changes(self) -> Iterator[GroupChange]:
        """Yield a change for each group in the files that the release must list."""
        for group in self.groups:
            before = read_group_dependencies(self.present[group.id]) if group.id in self.present else None
            after = read_group_dependencies(group)
            is_new_and_empty = before is None and not any(is_below(member.id, group.id) for member in self.members)
            if after != (before or ()) or is_new_and_empty:
                yield GroupChange(id=group.id, before=before, after=after)

    def _refuse_conflict(self, member: Definition) -> None:
        """Raise RefusedError if the member's id, or the id of a group above it, is already used by another kind.

        For example, the pod `/shop/web` is refused if `/shop/web` is an app, and also if `/shop` is an app.
        """
        id, kind = member.id, member.kind
        while id != "/":
            for other in (self.present.get(id), self.specs.get(id)):
                if other and other.kind != kind:
                    fix = "choose another id"
                    if id in self.present:
                        fix += f", or first: mesosctl app destroy {f'--group {id}' if other.is_group else id}"
                    what = f"{id} is {_KINDS_WITH_ARTICLE[other.kind]}, and cannot become {_KINDS_WITH_ARTICLE[kind]}"
                    raise RefusedError(what, where=member.source, fix=fix)
            id, kind = parent(id), "group"


def plan_creation(member: Definition) -> SpecChange:
    wants_zero_instances = specs.stated_instances(member.body) == 0
    return SpecChange(
        id=member.id, kind=ChangeKind.CREATE, after=member.body, wants_zero_instances=wants_zero_instances
    )


def complete_plan[AnyRelease: ReleasePlan](
    plan: AnyRelease,
    tree: DesiredTree,
    connection: ClusterConnection,
    *,
    command: str,
    force: bool,
    accepted: Collection[str],
    changes_to_validate: Sequence[SpecChange],
) -> AnyRelease:
    """Complete a plan that has only `changes` and `groups`, by adding Marathon's verdict and the warnings.

    `changes_to_validate` are sent to Marathon's dry run. The verdict lists likely `mistakes` in the definitions, which
    stop the command unless their codes are in `accepted`, the values of `--accept`. If the verdict forbids the release,
    the returned plan has the error in `refusal`.
    """
    stored = (tree.present[member.id].body for member in tree.members if member.id in tree.present)
    admission.refuse_doubts(tree.members, stored, accepted, command=command)

    pruned = tuple(change.id for change in plan.select_changes(ChangeKind.DESTROY))
    change = Change(
        groups=tuple(_select_groups_to_check(tree, plan.groups)),
        apps=tuple(change.after for change in changes_to_validate if not specs.is_pod(change.after)),
        pods=tuple(change.after for change in changes_to_validate if specs.is_pod(change.after)),
        removals=pruned,
        force=force,
    )
    sources = {member.id: member for member in tree.members}
    plan = add_verdict(plan, connection, change, command=command, accepted=accepted, sources=sources)
    plan = replace(plan, verdict=_clear_unsent_consequences(plan.verdict, plan.select_changes(ChangeKind.NONE)))
    if plan.refusal:
        return replace(plan, warnings=tree.warnings)

    # `mesosctl volume restore` puts an app's data into the "trash", an agent's folder for data that no volume uses. The
    # data waits there until the app starts on that agent. Report a mistake if a new app would start without its data,
    # for example on another agent.
    trashed = TrashedData.fetch(connection, plan.released, accepted)
    verdict = structs.replace(plan.verdict, mistakes=(*plan.verdict.mistakes, *trashed.find_mistakes()))
    plan = replace(
        plan, verdict=verdict, refusal=admission.make_refusal_error(verdict, accepted, sources, command=command)
    )
    if plan.refusal:
        return replace(plan, warnings=tree.warnings)

    restarted = [change.id for change in plan.select_changes(ChangeKind.UPDATE)]
    not_restarted = [
        change.id for change in plan.select_changes(ChangeKind.NONE, ChangeKind.SCALE) if change.before.get("secrets")
    ]
    old_secrets = find_outdated_secrets(connection.marathon, not_restarted) if not_restarted else {}
    return replace(
        plan,
        pending=bool(plan.released or plan.groups or pruned),
        warnings=(
            *tree.warnings,
            *_warn_of_suspended_apps(connection, plan),
            *_warn_of_old_secrets(connection, old_secrets),
            *trashed.describe_unrestored(connection.format_command),
        ),
        old_secrets=old_secrets,
        places=trashed.choose_agents(),
        secret_undo=SecretUndo.plan(connection.marathon, restarted),
    )


def _clear_unsent_consequences(verdict: Verdict, unchanged: Sequence[SpecChange]) -> Verdict:
    """Return the verdict without the consequences that it predicts for unchanged apps.

    The dry run assumes that every definition is sent, and may predict, for example, that an app loses a service port.
    But an app that matches its file is not sent, so nothing happens to that app.
    """
    ids = {change.id for change in unchanged}
    consequences = tuple(
        structs.replace(effect, action="none", restarts=0, ports=GainedAndLost()) if effect.id in ids else effect
        for effect in verdict.consequences
    )
    return structs.replace(verdict, consequences=consequences)


def _select_groups_to_check(tree: DesiredTree, changes: Sequence[GroupChange]) -> Iterator[Spec]:
    """Yield the definitions of the groups that Marathon's dry run must check.

    A group is left out if it does not change and has no fields besides its id, its subgroups and its dependencies.
    Nothing about such a group changes, but the dry run would still demand permission to change it.
    """
    changed = {change.id: change.after for change in changes}
    for group in tree.groups:
        own_fields = {name: value for name, value in group.body.items() if name not in ("groups", "dependencies")}
        if group.id in changed:
            yield {**own_fields, "dependencies": list(changed[group.id])}
        elif own_fields.keys() != {"id"}:
            yield own_fields


def _warn_of_suspended_apps(connection: ClusterConnection, plan: ReleasePlan) -> Iterator[str]:
    """Yield a warning for each unchanged app that stays at zero instances although its file does not ask for zero.

    Changed apps get the same warning later, in the report on their deployment.
    """
    for change in plan.select_changes(ChangeKind.NONE):
        if specs.instances_of(change.before) == 0 and not change.wants_zero_instances:
            scale = connection.format_command(f"scale {change.id} 1")
            yield f"{change.id} stays suspended, because its file sets no instances; to start it, run: {scale}"


def _warn_of_old_secrets(connection: ClusterConnection, old_secrets: Mapping[str, Sequence[str]]) -> Iterator[str]:
    for id, names in old_secrets.items():
        restart = connection.format_command(f"restart {id}")
        yield f"{id} still runs with the old value of the secret {', '.join(names)}; for the new one, run: {restart}"


def _index_by_id(members: Sequence[Definition]) -> dict[str, Definition]:
    """Return the apps and pods by id. Raise UsageError if two have the same id."""
    desired: dict[str, Definition] = {}
    for member in members:
        if member.is_group:
            continue
        if member.id in desired:
            sources = " and ".join(dict.fromkeys((desired[member.id].source, member.source)))
            raise UsageError(f"{member.id} is defined twice, in {sources}", fix="remove one; nothing was changed")
        desired[member.id] = member
    return desired


def read_group_dependencies(group: Definition) -> tuple[str, ...]:
    """Return a group's dependencies as sorted absolute ids."""
    listed = group.body.get("dependencies") or []
    if not isinstance(listed, list):
        raise UsageError(f"the dependencies of {group.id} must be a list of ids", where=group.source)
    return tuple(sorted({make_absolute(str(target), group.id) for target in listed}))


def is_below(id: str, group: str) -> bool:
    return id.startswith(group.rstrip("/") + "/")
