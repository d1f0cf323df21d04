"""Implements `mesosctl reset`, which undoes everything that mesosctl changed on the hosts.

A reset lists its steps in the order of a bootstrap, and then reverts them from last to first. It reverts each resource
of these steps. To revert a `Command`, the host runs the command's `revert` script if its `check` script succeeds. The
`apply` script is never run, so the commands in this module set it to `false`.

In that reversed order, the agents first stop their tasks. Then the services stop, their data is deleted if `--data` was
given, and the software is uninstalled. The operator's SSH key is removed near the end. mesosctl keeps *notes* on each
host, which list what it has changed there. The notes are deleted last, if everything that they list has been undone.

If the data is kept, the secrets that are needed to use the data are kept too. These are the masters' copy of the
passwords, and the key that encrypts the apps' secrets. The cluster can then be installed again from any machine.

The ordinary steps undo only what the inventory declares now. `_list_leftovers` adds what remains from a host's former
roles and settings.
"""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from mesosctl import tasks
from mesosctl.clients.trash import Holdings
from mesosctl.engine.limit import Limit
from mesosctl.engine.step import Step
from mesosctl.errors import RefusedError, UsageError
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.model.report import Report
from mesosctl.operations import workflow
from mesosctl.operations.access.operator_key import find_locked_out_hosts
from mesosctl.operations.agents.workloads_at_risk import list_holdings_at_risk
from mesosctl.operations.base import Impact, Operation, Outcome, Plan, plan_steps
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.setup import first_container
from mesosctl.operations.storage import mounted_folders
from mesosctl.problems import Problem, refusals
from mesosctl.resources.program import STATE_DIR, format_entries
from mesosctl.resources.purposes import with_purpose
from mesosctl.resources.types import Block, Command, Directory, File, FileReverted, Packages, Resource, ServiceRemoved
from mesosctl.support.text import host_list
from mesosctl.tasks import Stage, identity, selinux
from mesosctl.tasks.component import Component
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.docker import containers, removal
from mesosctl.tasks.marathon import secret_keys
from mesosctl.tasks.packages import extra
from mesosctl.tasks.packages.tools import KEPT_ON_RESET
from mesosctl.tasks.record import cache, revision
from mesosctl.tasks.ssh import accounts
from mesosctl.tasks.status import majority
from mesosctl.tasks.zookeeper.members import get_server_data

# The stages that only a reset has.
TASKS = Stage("tasks", "Tasks of the agents", ())
FORMER_SERVICES = Stage("former", "Services of removed roles", ())
LEFTOVERS = Stage("earlier", "Remaining files and folders", ())
RELEASES = Stage("releases", "Releases of Mesos", ())
DATA = Stage("data", "Data and logs", ())
NOTES = Stage("notes", "mesosctl's records on the host", ())

_LEFTOVERS_PURPOSE = Purpose(
    Topic.CLUSTER, undo="remove mesosctl's remaining files and empty folders", lists_commands=True
)

KEY_KEPT_NOTE = "the operator's key was kept, because mesosctl could not log in without it"
_KEY_REMOVAL_ADVICE = "To remove the key with a login by password, run `reset` again with -k (--ask-password)"


@dataclass(frozen=True, slots=True, kw_only=True)
class ResetPlan(Plan):
    keep_access: frozenset[str]
    """The hosts that keep the operator's SSH key, because there is no other way to log in to them."""
    holdings: Sequence[Holdings] = ()
    """For each agent, its volumes and the tasks that will be stopped."""


@dataclass(kw_only=True)
class Reset(Operation[ResetPlan, Outcome]):
    """The operation that uninstalls the cluster from the selected hosts. With `data`, it also deletes the data."""

    data: bool
    action = "reset"
    # With `--accept`, a secured cluster can be reset even if this machine lacks its certificates and passwords.
    works_without_vault = True

    def plan(self, context: ClusterReader) -> ResetPlan:
        refuse_quorum_loss(context.cluster, context.limit)
        keep_access = find_locked_out_hosts(context)

        data_clause = ", and delete the data" if self.data else ""
        question = f"To undo all this{data_clause}, type the name of the cluster"

        keep_secrets = not self.data and _covers_whole_ensemble_with_data(context)
        reset_steps = build_steps(context.limit, data=self.data, keep_access=keep_access, keep_secrets=keep_secrets)
        plan = plan_steps(context, reset_steps, question, revert=True)
        holdings = list_holdings_at_risk(context) if context.limit.stages is None else ()
        # The operator has to confirm by typing the cluster's name.
        plan = replace(plan, answer=context.cluster.name)
        return ResetPlan(**plan.fields(), keep_access=keep_access, holdings=holdings)

    def check(self, plan: ResetPlan, context: ClusterReader) -> None:
        refuse_mounted_folders(context, data=self.data)
        if self.data:
            refusals.refuse(_check_orphaned_tasks(context), context.accepted, command="reset --data")

    def preview(self, plan: ResetPlan, context: ClusterReader) -> ResetPlan:
        plan = super().preview(plan, context)
        if plan.report:
            _note_kept_keys(plan.report, plan.keep_access)
        return plan

    def impact(self, plan: ResetPlan, context: ClusterReader) -> Impact:
        """Return which hosts leave and which apps are interrupted.

        mesosctl normally checks after an operation that the other apps still work (`checks_apps_afterwards`). That
        check is skipped if the reset covers only some stages, or if it includes a host of ZooKeeper, a master or
        Marathon.
        """
        hosts = context.limit.hosts
        if context.limit.stages is not None or any(host.is_server for host in hosts):
            return Impact(checks_apps_afterwards=False)
        interrupted_apps = {task.app for agent in plan.holdings for task in agent.tasks}
        return Impact(leaving=[host.name for host in hosts], interrupted=interrupted_apps)

    def apply(self, plan: ResetPlan, context: ClusterWriter) -> Outcome:
        # The plan lists the steps in the order in which they are undone, but `apply_steps` reverses them itself.
        report = context.apply_steps(plan.steps[::-1], revert=True, diff=context.diff, release_locks=True)
        _note_kept_keys(report, plan.keep_access)
        # Once the whole cluster is gone, delete this machine's copy of the cluster record, which lists its members.
        if context.selects_all_hosts and context.limit.stages is None and not report.failed:
            cache.delete_record(context.cluster)
        return Outcome(report=report)


def refuse_mounted_folders(context: ClusterReader, *, data: bool) -> None:
    """Raise RefusedError if something is mounted in a folder that a reset of the selected hosts would delete.

    A data or log folder may itself be a mount, because only the services' entries in it are deleted.
    """
    stages = context.limit.stages
    if stages is not None and "packages" not in stages:
        return

    def build_query(host: Host, facts: Facts) -> str:
        lines = [f'for path in {STATE_DIR}/*/; do list_mounts "$path"; done']
        lines += [f"list_mounts {shlex.quote(path)}" for path, _ in sorted(facts.releases)]
        if data:
            for path, folder in _find_data_folders(context.cluster, host, facts).items():
                lines.append(f'{_select_entries(path, folder)}own_entries {shlex.quote(path)} "$entries" list_mounts')
        return "\n".join(lines)

    refusals.refuse(mounted_folders.find_refusals(context, build_query), context.accepted)


def _check_orphaned_tasks(context: ClusterReader) -> list[Problem]:
    """Return a refusal if deleting the data would orphan tasks or volumes on agents that `--limit` leaves out.

    That happens if all ZooKeeper servers are selected. Their data describes the whole cluster, including the agents
    that are not selected. A refusal stops the reset, unless the operator overrides it with `--accept`.
    """
    cluster, selected = context.cluster, {host.name for host in context.limit.hosts}
    servers = [host.name for host in cluster.with_role(Role.ZOOKEEPER)]
    unselected_agents = [host for host in cluster.with_role(Role.AGENT) if host.name not in selected]
    if not (servers and unselected_agents and selected.issuperset(servers)):
        return []

    with context.on(*unselected_agents).open_run() as run:
        run.gather()
    in_use: list[str] = []
    for host in unselected_agents:
        facts = run.facts.get(host.name)
        if not facts or facts.mesos.tasks or facts.mesos.volume_paths:  # an agent that does not answer may have some
            in_use.append(host.name)
    if not in_use:
        return []

    what = f"this would delete all apps, although any tasks or volumes on {host_list(in_use, 60)} would stay"
    fix = "reset the whole cluster, or move the server to another host: mesosctl replace HOST NEW=ADDRESS"
    return [Problem("last-server", tuple(servers), what, fix, may_be_accepted=True)]


def _covers_whole_ensemble_with_data(context: ClusterReader) -> bool:
    """Return whether the reset covers a whole ZooKeeper ensemble that has data.

    Only such a reset leaves the cluster's secrets on the hosts, together with the data. If the cluster keeps running on
    other servers, a departing host must not keep the secrets.
    """
    cluster = context.cluster
    servers = cluster.with_role(Role.ZOOKEEPER)
    if any(host not in context.limit.hosts for host in servers):
        return False

    server_facts = [context.facts[host.name] for host in servers if host.name in context.facts]
    # A server that lists more members than the inventory belongs to a larger ensemble.
    is_whole_ensemble = all(len(facts.zookeeper.peers) <= len(servers) for facts in server_facts)
    return is_whole_ensemble and any(get_server_data(cluster, facts).commits for facts in server_facts)


def _note_kept_keys(report: Report, hosts: frozenset[str]) -> None:
    """Note in the report that the operator's key was kept on these hosts. Hosts that have failed get no note."""
    for name in hosts - report.failures.keys():
        report.hosts[name].notes.append(f"{KEY_KEPT_NOTE}. {_KEY_REMOVAL_ADVICE}")


def build_steps(limit: Limit, *, data: bool, keep_access: frozenset[str], keep_secrets: bool = False) -> list[Step]:
    """Return the steps of a reset in the order of a bootstrap. The caller reverts them from last to first.

    `data` adds the step that deletes data and logs. `keep_access` lists the hosts that keep the operator's key, because
    there is no other way in. `keep_secrets` keeps the passwords and keys that belong to the data.

    Raises UsageError if `data` is combined with a selection of stages, because services that use the data might keep
    running.
    """
    if data and limit.stages is not None:
        raise UsageError("--data cannot be combined with stages", fix="leave the stages out of --limit")

    reverted = [_adjust_ssh_access(step, keep_access) for step in workflow.build_bootstrap_steps(limit)]

    def insert_before(stage_name: str, new_step: Step) -> None:
        stage_names = [step.stage.name for step in reverted]
        reverted.insert(stage_names.index(stage_name), new_step)

    if data:
        insert_before("zookeeper", Step(DATA, _list_data_deletions))

    if limit.stages is None:
        insert_before("packages", Step(LEFTOVERS, _list_leftovers))
        reverted = [
            Step(NOTES, _list_own_files),
            Step(RELEASES, _list_last_undone),
            *reverted,
            Step(FORMER_SERVICES, _list_former_services),
            Step(TASKS, _list_first_undone),
        ]

    if limit.stages is None or "packages" in limit.stages:
        reverted = [_adjust_docker(step, warns=step is reverted[-1]) for step in reverted]

    return list(map(_spare_secrets, reverted)) if keep_secrets else reverted


def refuse_quorum_loss(cluster: Cluster, limit: Limit) -> None:
    """Raise RefusedError if removing some ZooKeeper servers would leave the others without a quorum."""
    members = cluster.with_role(Role.ZOOKEEPER)
    staying = [host.name for host in members if host not in limit.hosts]
    if (limit.stages is None or "zookeeper" in limit.stages) and staying:
        needed = majority(len(members))
        if len(staying) < needed:
            raise RefusedError(
                f"{', '.join(staying)} would be left without a quorum: {needed} of {len(members)} servers are needed",
                fix="reset the whole cluster, or remove the servers from the inventory one at a time",
            )


def _adjust_ssh_access(step: Step, keep_access: frozenset[str]) -> Step:
    """Return a copy of `step` that removes the right SSH keys during a reset.

    Hosts in `keep_access` keep the operator's key. On the other hosts, the step also removes the cluster's keys from
    all accounts.
    """

    def resources(cluster: Cluster, host: Host, facts: Facts) -> Sequence[Resource]:
        declared = step.resources(cluster, host, facts)
        if host.name in keep_access:
            return [item for item in declared if not _is_operator_key(item)]
        if "ssh_keys" not in step.stage.components or not cluster.ssh_keys.manages_authorized_keys:
            return declared
        # The added resource removes the keys from all accounts. It comes first in the list, so it is undone last. The
        # order matters: the ordinary resource for our own account deletes the host's notes about our keys only if it
        # still finds those keys in place.
        return [accounts.build_cluster_key_removal(cluster), *declared]

    return Step(step.stage, resources)


def _adjust_docker(step: Step, *, warns: bool) -> Step:
    """Return a copy of `step` that spares an engine which the site uses. With `warns`, it also names what will end."""

    def resources(cluster: Cluster, host: Host, facts: Facts) -> Sequence[Resource]:
        adjusted = removal.adjust_resources(step.resources(cluster, host, facts), facts)
        return [*adjusted, *(removal.build_warnings(cluster, facts) if warns else ())]

    return Step(step.stage, resources)


def _spare_secrets(step: Step) -> Step:
    """Return a copy of `step` that keeps the key of the apps' secrets, and the host's copy of the passwords."""

    def resources(cluster: Cluster, host: Host, facts: Facts) -> Sequence[Resource]:
        spared = {item.id for item in secret_keys.resources(cluster, host, facts)}
        # The passwords are stored in the folder of notes, so that folder has to stay too.
        if facts.record.passwords:
            spared |= {revision.build_file_removal(revision.PASSWORDS).id, _make_notes_cleanup().id}
        return [item for item in step.resources(cluster, host, facts) if item.id not in spared]

    return Step(step.stage, resources)


def _is_operator_key(resource: Resource) -> bool:
    return isinstance(resource, Block) and resource.name == "operator"


class DataFolder(NamedTuple):
    """The names of the files and subfolders that the cluster's services write into one data or log folder."""

    entries: tuple[str, ...] = ()
    """The entries of all services that are declared or configured to use the folder."""
    in_use: tuple[str, ...] = ()
    """The entries of only those services that mesosctl has actually installed on the host."""


def _list_data_deletions(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources whose reversal deletes the services' data and logs, and the tasks' exited containers."""
    folders = [_make_folder_cleanup(path, folder) for path, folder in _find_data_folders(cluster, host, facts).items()]
    return [*folders, *containers.list_exited_container_cleanup(facts)]


def _find_data_folders(cluster: Cluster, host: Host, facts: Facts) -> dict[str, DataFolder]:
    """Return the data and log folders of all components, by path.

    Both the folders that the inventory declares and the folders that the host is configured with are included.
    """
    folders: dict[str, DataFolder] = {}

    def add(paths: Sequence[str], entries: tuple[str, ...], *, is_in_use: bool) -> None:
        for path in paths:
            known = folders.get(path, DataFolder())
            in_use = known.in_use + entries if is_in_use else known.in_use
            all_entries = known.entries + entries
            # `dict.fromkeys` removes duplicates and keeps the order.
            folders[path] = DataFolder(tuple(dict.fromkeys(all_entries)), tuple(dict.fromkeys(in_use)))

    for component in COMPONENTS:
        installed = component.service in facts.mesos.installed_services
        declared, present = component.folders(cluster, host), component.folders_in_use(facts)
        add(declared.data, component.entries.data, is_in_use=False)
        add(present.data, component.entries.data, is_in_use=installed)
        add((*present.logs, *declared.logs), component.entries.logs, is_in_use=installed)
    return folders


def _select_entries(path: str, folder: DataFolder) -> str:
    """Return a line of shell code that sets `entries` to the patterns of what a reset deletes in a folder.

    If the host's notes do not list the folder as ours, other programs may use the folder too. In that case, only the
    entries of installed services are deleted.
    """
    entries = shlex.quote(format_entries(folder.entries))
    in_use = shlex.quote(format_entries(folder.in_use))
    return f"if is_ours {shlex.quote(path)}; then entries={entries}; else entries={in_use}; fi\n"


def _make_folder_cleanup(path: str, folder: DataFolder) -> Command:
    """Return a resource whose reversal deletes what our services wrote into a folder.

    The folder itself is removed later, when its component is uninstalled.
    """
    quoted, select = shlex.quote(path), _select_entries(path, folder)
    # The scripts use shell functions that are defined on the host. `has_own_entries` tests whether any of the entries
    # exists, and `own_entries` calls `delete_entry` for each of them.
    return Command(
        name=f"the cluster's files in {path}",
        check=f'{select}has_own_entries {quoted} "$entries"',
        apply="false",
        revert=f'{select}own_entries {quoted} "$entries" delete_entry',
        purpose=Purpose(Topic.DATA, undo=f"delete the cluster's files in {path}"),
    )


def _list_first_undone(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that are undone first, while all services still run. Undoing them stops the agent's
    tasks, and protects the inventory's packages from all later stages.
    """
    resources = [item for component in _find_installed_components(facts) for item in component.before_reset(facts)]
    return [*resources, *extra.resources(cluster, host, facts)]


def _find_installed_components(facts: Facts) -> list[Component]:
    """Return the components that mesosctl has installed on a host, whatever its roles are now."""
    return [component for component in COMPONENTS if component.service in facts.mesos.installed_services]


def _list_former_services(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the services of roles that the host no longer has.

    These services are stopped before the others, because they may depend on the services of the host's present roles.
    """
    gone = (component for component in _find_installed_components(facts) if not host.has(component.role))
    return [ServiceRemoved(name=component.service, manager=facts.init) for component in gone]


def _list_leftovers(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the packages, releases, folders and files that earlier roles and settings may have left on a host.

    A resource is omitted if an ordinary stage already undoes it.
    """
    present = [
        item
        for name in ("packages", "configure")
        for item in tasks.resources_of(tasks.get_stage(name), cluster, host, facts)
    ]

    # Packages that the inventory no longer declares are removed, except those that the reset needs itself.
    own_packages = (item for item in present if isinstance(item, Packages) and not item.belongs_to_site)
    declared_packages = {name for item in own_packages for name in item.names}
    packages = tuple(
        name for name in facts.mesos.own_packages if name not in declared_packages and name not in KEPT_ON_RESET
    )
    resources: list[Resource] = [Packages(names=packages, manager=facts.package_manager)] if packages else []

    resources.append(ServiceRemoved(name="docker", manager=facts.init))
    resources += selinux.leftovers(cluster, host, facts)
    resources += [
        Directory(path=path, entries=folder.entries)
        for path, folder in _find_data_folders(cluster, host, facts).items()
    ]
    for component in COMPONENTS:
        resources += component.leftovers(cluster, host, facts)

    # Leave out what the ordinary stages undo. Their commands count only if they have a `revert`. The dict below removes
    # duplicates.
    undone_elsewhere = {item.id for item in present if not isinstance(item, Command) or item.revert}
    undone_elsewhere |= {
        item.id
        for component in COMPONENTS
        for item in tasks.resources_of(tasks.get_stage(component.stage), cluster, host, facts)
        if isinstance(item, File | FileReverted) or (isinstance(item, Command) and item.revert)
    }
    leftovers = {item.id: item for item in resources if item.id not in undone_elsewhere}
    return with_purpose(_LEFTOVERS_PURPOSE, leftovers.values())


def _list_last_undone(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that are undone after all components, once nothing needs them."""
    return [item for component in COMPONENTS for item in component.after_reset()]


def _list_own_files(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return mesosctl's own files on a host: its folder of notes, the host's identity and the cluster record."""
    return [
        _make_notes_cleanup(),
        identity.make_reset_resource(),
        first_container.MARK_REMOVAL,
        *map(revision.build_file_removal, revision.RESOURCE_NAMES),
    ]


def _make_notes_cleanup() -> Resource:
    """Return a resource whose reversal deletes the folder of notes, if every change in the notes is undone.

    The file `manifest` has a line for each change that is still in place. Unix accounts and the inventory's packages
    are never removed, so their lines do not count. The check therefore succeeds if the file has no other line.
    """
    return Command(
        name=f"folder {STATE_DIR}",
        check=f"[ -d {STATE_DIR} ] && ! grep -qsvE '^(user|site-package) ' {STATE_DIR}/manifest",
        apply="false",
        revert=f"delete_tree {STATE_DIR}",
        purpose=Purpose(Topic.DATA, undo=f"delete mesosctl's own records in {STATE_DIR}"),
    )
