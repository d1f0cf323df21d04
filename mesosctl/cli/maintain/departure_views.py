"""Prints the plans and results of `mesosctl remove` and `mesosctl replace`, which take a host out of the cluster."""

from dataclasses import asdict, dataclass

from mesosctl.cli.cluster_view import ClusterView, get_final_report
from mesosctl.cli.maintain.draining import build_moves_document, show_moves
from mesosctl.cli.output import restarts, versions
from mesosctl.cli.output.summary import choose_exit_code
from mesosctl.cli.output.tasks_and_volumes import build_holdings_document, format_killed_tasks
from mesosctl.cli.output.volume_moves import format_kept_volumes, format_volume_plan, make_volumes_document
from mesosctl.cli.screen import Fields, echo
from mesosctl.errors import ExitCode
from mesosctl.model import Cluster, Role
from mesosctl.operations.access.agent_logins import RevokedSecrets, find_revoked_secrets
from mesosctl.operations.base import Outcome
from mesosctl.operations.hosts.remove import Departure, Update
from mesosctl.operations.hosts.replace import Succession
from mesosctl.support.text import list_some


@dataclass
class RemoveView(ClusterView[Departure, Outcome]):
    """The view of `mesosctl remove`. `host` is the name of the host that leaves."""

    host: str

    def show_plan(self, plan: Departure, *, dry_run: bool) -> None:
        _show_departure(plan, self.cluster)
        _show_restarts(plan)
        _show_upgrade(plan, self.cluster)

    def show_outcome(self, plan: Departure, outcome: Outcome) -> None:
        _show_kept_volumes(plan, self.cluster)
        _show_departed(self.cluster, self.host, f"{self.host} has been removed")

    def document(self, plan: Departure | None, outcome: Outcome | None) -> Fields:
        return _build_departure_document(plan, self.cluster) if plan else {"host": self.host}


@dataclass
class ReplaceView(ClusterView[Succession, Outcome]):
    """The view of `mesosctl replace`. `old` is the name of the host that leaves."""

    old: str

    def show_plan(self, plan: Succession, *, dry_run: bool) -> None:
        """Print what will happen to the new host, and then what will happen to the old one."""
        host = plan.new
        echo(f"  {host.name} ({host.address}) will get the settings of {self.old}: {', '.join(sorted(host.roles))}")
        for key in _list_fingerprints(plan):
            echo(f"  {host.name} will be trusted by its SSH host key {key}")
        if host.has(Role.ZOOKEEPER):
            echo(f"  ZooKeeper: {host.name} will join as server {host.zookeeper_id}")

        _show_departure(plan.departure, self.cluster)
        _show_restarts(plan.departure)
        _show_restarts_of_successor(plan, self.cluster)
        _show_upgrade(plan.departure, self.cluster)

    def show_outcome(self, plan: Succession, outcome: Outcome) -> None:
        _show_kept_volumes(plan.departure, self.cluster)
        _show_departed(self.cluster, self.old, f"{plan.new.name} has replaced {self.old}")

    def document(self, plan: Succession | None, outcome: Outcome | None) -> Fields:
        if not plan:
            return {"host": self.old}
        host, keys = plan.new, _list_fingerprints(plan)
        new = {"host": host.name, "address": host.address, "zookeeper_id": host.zookeeper_id, "host_keys": keys}
        return {"new": new, **_build_departure_document(plan.departure, self.cluster)}


@dataclass
class FinishDepartureView(ClusterView[Update, Outcome]):
    """The view for finishing a `remove` or `replace` that was interrupted after the host had left the inventory."""

    host: str

    def show_plan(self, plan: Update, *, dry_run: bool) -> None:
        self.show_changes(plan, diffs=dry_run)
        _show_upgrade(plan, self.cluster)

    def show_outcome(self, plan: Update, outcome: Outcome) -> None:
        # `exposed_to` lists former hosts that have seen some of the current passwords. If this host is listed, those
        # passwords should be rotated.
        vault = self.cluster.vault
        needs_rotation = vault is not None and self.host in vault.exposed_to
        echo(f"\n{self.host} has been removed. Next: {_suggest_next_command(self.host, needs_rotation)}", wrap=True)

    def exit_code(self, plan: Update, outcome: Outcome | None) -> ExitCode:
        report = get_final_report(plan, outcome)
        return choose_exit_code(report) if report else ExitCode.OK

    def document(self, plan: Update | None, outcome: Outcome | None) -> Fields:
        return {"host": self.host}


def _list_fingerprints(plan: Succession) -> list[str]:
    """Return the fingerprints of the new host's SSH keys. mesosctl will trust these keys from now on."""
    return [scan.key.fingerprint for scan in plan.host_keys if scan.key]


def _build_departure_document(plan: Departure, cluster: Cluster) -> Fields:
    revoked = find_revoked_secrets(cluster, plan.host)
    return {
        "host": plan.host.name,
        "roles": sorted(plan.host.roles),
        "force": plan.force,
        "keeps_stopped": plan.keeps_stopped,
        "stranded_apps": plan.stranded_apps,
        "zookeeper_members": list(plan.zookeeper_members),
        **build_moves_document(plan.moves),
        **build_holdings_document(plan.holdings),
        **make_volumes_document(plan),
        "revoked": asdict(revoked) if revoked else None,
    }


def _show_departure(plan: Departure, cluster: Cluster) -> None:
    """Print what will happen to a host that leaves."""
    host, name = plan.host, plan.host.name
    _show_workloads(plan)

    if host.has(Role.ZOOKEEPER):
        echo(f"  ZooKeeper: {name} will leave; the members will be {', '.join(plan.zookeeper_members)}")
        if len(plan.zookeeper_members) == 2:
            echo("    two servers lose their quorum if either fails; add a third soon")
    if host.has(Role.INGRESS):
        echo(f"  {name} will no longer serve apps: take {host.address} out of their DNS records first")

    if plan.force:
        echo(f"  {name} will not be contacted; its tasks will be replaced immediately")
        _show_danger_of_running_twice(plan)
        _show_volume_folders(plan, cluster)
    else:
        data = "all logs and all other data" if plan.kept else "all data and logs"
        echo(f"  {name}: everything that mesosctl installed will be removed, with {data}")

    _show_revocation(name, find_revoked_secrets(cluster, host))
    lost = ", and its address added to lost_hosts, so that the other hosts ignore it" if plan.force else ""
    echo(f"  {cluster.path.name}: {name} will be deleted{lost}")


def _show_danger_of_running_twice(plan: Departure) -> None:
    """Tell the operator to switch a lost host off. Its agent keeps its tasks running while no master answers."""
    apps = "its apps" if plan.stranded_apps is None else list_some(plan.stranded_apps, "in all")
    danger = f"{apps} would run twice, and accept data in both places" if apps else "it keeps running whatever it ran"
    echo(f"  switch {plan.host.name} off first: if it is only cut off, {danger}", escape=True)


def _show_volume_folders(plan: Departure, cluster: Cluster) -> None:
    """Print where a lost host has its volumes, whose data may be newer than any backup."""
    if plan.force and plan.host.has(Role.AGENT) and (plan.volumes.losses or not plan.volumes.is_known):
        agent = cluster.agent(plan.host)
        folders = ", ".join([f"{agent.work_dir}/volumes/roles", *(disk.path for disk in agent.disks)])
        echo(f"  if {plan.host.name} returns, copy its volumes before you reinstall it; they are in {folders}")


def _show_restarts(plan: Update) -> None:
    for line in restarts.describe_restarts(plan.dry_runs):
        echo(f"  {line}")


def _show_restarts_of_successor(plan: Succession, cluster: Cluster) -> None:
    """Print the restarts that involve the new host.

    `_show_restarts` prints the restarts that dry runs on the hosts have predicted. A dry run cannot cover the new host.
    That host has no services yet, and mesosctl cannot even examine it until its SSH host key is trusted.
    """
    new, old = plan.new, plan.departure.host
    is_unexamined_agent = plan.host_keys and new.has(Role.AGENT)
    if is_unexamined_agent and cluster.proxy.configured and cluster.proxy.tools.docker:
        echo(f"  docker will restart on {new.name} for the proxy, if it already runs there")
    if not plan.departure.force:
        echo(
            f"  services may restart twice: when {new.name} joins, and when {old.name} leaves (then also on {new.name})"
        )


def _show_upgrade(plan: Update, cluster: Cluster) -> None:
    """Warn if reconfiguring the remaining hosts will also change the version of their software.

    `mesosctl upgrade` tries a new version on one host first (the canary), and can be rolled back. An upgrade that
    happens as a side effect has neither safeguard.
    """
    if not (upgrade := plan.upgrade):
        return

    # `always` prints these lines even if --output asks for JSON or YAML, because the document does not include the
    # versions.
    echo(
        "\nThis also changes the version of the cluster, without a canary and without a rollback.",
        wrap=True,
        always=True,
    )
    for line in versions.format_upgrade_changes(cluster, upgrade.dry_run, upgrade.before, packages={}):
        echo(line, wrap=True, always=True)
    echo("Services will restart one at a time. To have both, first run: mesosctl upgrade", wrap=True, always=True)


def _show_workloads(plan: Departure) -> None:
    """Print what will happen to the tasks and persistent volumes on the host that leaves."""
    host, name = plan.host, plan.host.name
    if plan.moves:
        show_moves(plan.moves, except_for=plan.volumes.moved_apps)
    elif host.has(Role.AGENT) and not plan.force:
        echo(f"  the agent of {name} is not registered: any tasks still running there will be killed")
    # The host is lost, and it is not known which volumes it had.
    elif host.has(Role.AGENT) and not plan.volumes.is_known:
        fate = "stay stopped until you restore them" if plan.keeps_stopped else "start with empty ones elsewhere"
        echo(f"  persistent volumes on {name} will be given up: their apps will {fate}")

    for line in (*format_killed_tasks(plan.unplanned_tasks), *format_volume_plan(plan)):
        echo(line)


def _show_revocation(name: str, revoked: RevokedSecrets | None) -> None:
    """Print which credentials of the leaving host will be revoked, and whether shared secrets need rotating."""
    if not revoked:
        return
    if what := _describe_revoked(revoked):
        echo(f"  {name}: {what} will be revoked")
    if revoked.needs_rotation:
        echo(f"  {name} held secrets that other hosts also use; they will stay valid until `secure --rotate`")


def _show_kept_volumes(plan: Departure, cluster: Cluster) -> None:
    """Print the volumes that could not be moved. Their data remain on the removed host."""
    if lines := list(format_kept_volumes(plan)):
        echo("\n" + "\n".join(lines))
    _show_volume_folders(plan, cluster)


def _show_departed(cluster: Cluster, name: str, result: str) -> None:
    """Print the credentials that were revoked, the line `result`, and what to do next.

    `cluster` describes the state before the operation, so it still includes the removed host `name`.
    """
    revoked = find_revoked_secrets(cluster, cluster.host(name))
    if revoked and (what := _describe_revoked(revoked)):
        echo(f"\n{name}: revoked {what}")
    echo(f"\n{result}. Next: {_suggest_next_command(name, revoked is not None and revoked.needs_rotation)}", wrap=True)


def _suggest_next_command(name: str, needs_rotation: bool) -> str:
    return (
        f"mesosctl secure --rotate, to revoke the other secrets that {name} held"
        if needs_rotation
        else "mesosctl status"
    )


def _describe_revoked(revoked: RevokedSecrets) -> str:
    """Return a phrase such as "the credential NAME and its certificate", or "" if nothing is revoked."""
    parts = []
    if revoked.credential:
        parts.append(f"the credential {revoked.credential}")
    if revoked.certificate:
        parts.append("its certificate")
    return " and ".join(parts)
