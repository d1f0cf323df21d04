"""Changes the members or the TLS settings of a running ZooKeeper ensemble, without losing its quorum.

Servers are restarted one at a time. A joining server starts first and copies the data, without a vote. Then the other
servers are restarted with the new list of members, the leader last. A leaving server normally keeps serving until the
others have been restarted. If the leaving server is the leader, it first hands over the leadership, because the others
would not follow a leader that is missing from their list.

A server reads its list of members only when it starts. Each change therefore passes through three states:

    before    all servers run with the old list
    mixed     some servers have been restarted with the new list
    after     all servers run with the new list, and each has shown that it serves

Invariants:

- In the mixed state, any majority of the old list overlaps any majority of the new list. So there cannot be two leaders
  that both commit. `tasks.zookeeper.members` plans the changes so that this is true.
- A change begins only when the previous change is complete. With a third list in use, majorities might not overlap.
- No progress is recorded here. After an interruption, the next run of mesosctl plans from the servers' actual state.

TLS is switched on or off in phases, for a similar reason. A restarted server must still be able to talk to the servers
that are in the previous phase.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager

from mesosctl.engine.run import ApplyingRun
from mesosctl.engine.stage import StageRun
from mesosctl.model import Cluster, Role, TlsPhase
from mesosctl.model.report import Result, Status
from mesosctl.resources.program import STATE_DIR, Mode
from mesosctl.resources.types import Command, Resource
from mesosctl.tasks.status import majority
from mesosctl.tasks.zookeeper import configuration, service, tls
from mesosctl.tasks.zookeeper.members import MemberChange

STAGE = "zookeeper"
RESTART_REASONS = {
    TlsPhase.OFF: "without TLS",
    TlsPhase.ACCEPTED: "to accept TLS as well",
    TlsPhase.USED: "to use TLS among the servers",
    TlsPhase.REQUIRED: "to require TLS among the servers",
}
"""Why the servers restart in each phase of a TLS change, as a dry run reports it."""


def announce_member_changes(run: ApplyingRun, changes: Sequence[MemberChange]) -> None:
    """Add to the report of a dry run which servers will join or leave, and in what order."""
    for number, change in enumerate(changes, 1):
        names = ", ".join(_list_members(change.after))
        text = f"{'joins' if change.joins else 'leaves'}, step {number} of {len(changes)}; the members will be {names}"
        if change.host in run.report.hosts:
            result = Result(resource="ZooKeeper ensemble", status=Status.PENDING, message=text)
            run.stage_report(run.cluster.host(change.host), STAGE).results.append(result)


def change_members(run: ApplyingRun, cluster: Cluster, changes: Sequence[MemberChange], mode: Mode) -> Cluster:
    """Make the changes one after the other, and return the cluster with the resulting members.

    Each change adds or removes one server. If all changes succeed, the result is `cluster`, as the inventory declares
    it. If a server fails, the remaining changes are left to the next run.
    """
    for change in changes:
        if not _MembershipChange(run, change, mode).carry_out():
            # The server that was joining or leaving may not be serving. So the rest of the run uses the list of members
            # without that server.
            reached = change.before if change.joins else change.after
            _note_unfinished_change(run, change.host, reached)
            return reached
    return cluster


def change_tls(run: ApplyingRun, cluster: Cluster, phases: Sequence[TlsPhase], mode: Mode) -> bool:
    """Restart all servers once for each TLS phase, and return False if a server failed.

    A dry run only reports the restarts.
    """
    names = _list_members(cluster)
    for phase in phases:
        if not mode.write:
            result = Result(
                resource="ZooKeeper ensemble", status=Status.PENDING, message=f"restarts {RESTART_REASONS[phase]}"
            )
            for name in names:
                run.stage_report(cluster.host(name), STAGE).results.append(result)
            continue

        reconfiguration = _Reconfiguration(run, f"TLS {phase.name.lower()}", mode)
        if not reconfiguration.configure_servers(tls.with_phase(cluster, phase), names):
            for host in run.alive:
                run.report.hosts[host.name].notes.append(
                    "the run stopped while ZooKeeper's TLS was being changed: fix what failed, then run this again"
                )
            return False
    return True


def _note_unfinished_change(run: ApplyingRun, host: str, reached: Cluster) -> None:
    """After a failed change, note in the host's report which members the ensemble has now."""
    if host in run.report.hosts:
        names = ", ".join(_list_members(reached))
        run.report.hosts[host].notes.append(
            f"the ZooKeeper ensemble has the members {names} for now: fix what failed, then run this again"
        )


class _Reconfiguration:
    """Reconfigures ZooKeeper servers by adding stages to a run. `title` becomes part of the stages' names."""

    def __init__(self, run: ApplyingRun, title: str, mode: Mode) -> None:
        self._run = run
        self._title = title
        self._mode = mode

    def configure_servers(self, cluster: Cluster, names: Sequence[str]) -> bool:
        """Configure the servers in `names` for `cluster`, and start or restart them in a safe order.

        Servers that have failed earlier in the run are skipped. Returns False if all servers are skipped, or if a
        server fails now.
        """
        live_hosts = {name: cluster.host(name) for name in names if self._run.is_alive(name)}
        facts = self._run.facts
        resources = {
            name: [
                *configuration.resources(cluster, host, facts[name]),
                *service.resources(cluster, host, facts[name]),
            ]
            for name, host in live_hosts.items()
        }
        self._apply_stage(cluster, resources)

        # Check membership only once all servers have the new list. An earlier check could never pass: the first of two
        # servers has no quorum without the second, and a new server has no vote until the others know of it.
        if len(names) == len(_list_members(cluster)):
            self._apply_stage(cluster, {name: [_make_membership_check(cluster)] for name in live_hosts})

        # Restarts may have moved the leadership, so ask the servers again. The next step depends on who leads.
        self._refresh_facts(cluster, live_hosts)
        return bool(live_hosts) and all(map(self._run.is_alive, live_hosts))

    def _apply_stage(self, cluster: Cluster, resources: Mapping[str, Sequence[Resource]]) -> None:
        """Apply these resources, given by host name, restarting the servers in an order that keeps the quorum."""
        stage = StageRun(
            run=self._run, name=f"{STAGE} {self._title}", resources=resources, mode=self._mode, is_last=False
        )
        with self._use_cluster(cluster):
            stage.apply(quorum_role=Role.ZOOKEEPER)

    def _refresh_facts(self, cluster: Cluster, names: Collection[str]) -> None:
        hosts = [cluster.host(name) for name in names if self._run.is_alive(name)]
        with self._use_cluster(cluster):
            self._run.facts.update(self._run.facts_of(hosts))

    @contextmanager
    def _use_cluster(self, cluster: Cluster) -> Iterator[None]:
        """Temporarily replace the run's cluster by `cluster`, which has an intermediate list of members."""
        declared, self._run.cluster = self._run.cluster, cluster
        try:
            yield
        finally:
            self._run.cluster = declared


class _MembershipChange(_Reconfiguration):
    """Adds or removes one server, in an order that keeps the quorum."""

    def __init__(self, run: ApplyingRun, change: MemberChange, mode: Mode) -> None:
        super().__init__(run, str(change), mode)
        self._change = change

    def carry_out(self) -> bool:
        """Make the change, and return whether all servers take part in the ensemble afterwards."""
        before, after, host = self._change.before, self._change.after, self._change.host
        members = _list_members(before)
        # The old members need a quorum first: a new server can copy the data only from a leader.
        if not self._have_quorum(members) and not self.configure_servers(before, members):
            return False

        if self._change.joins:
            # The new server starts first. With one more member, the majority may be larger, as in going from 3 to 4.
            # Without the new server's vote, the old servers would lack that majority while one of them restarts.
            return self.configure_servers(after, [host]) and self.configure_servers(after, _list_members(after))

        staying = [name for name in members if name != host]
        # If the leaving server is unreachable, it can neither hand over the leadership nor be stopped. The other
        # servers only drop it from their lists.
        if not self._run.is_alive(host):
            return self.configure_servers(after, staying)

        if len(staying) == 2:
            # Going from three servers to two, stop the leaving server first. A server whose list has two members cannot
            # follow a leader whose list has three. If the leaving server kept running, the other two would keep writing
            # without the first restarted server. That server would fall behind, and the second restarted server could
            # not serve without it.
            return self._retire_server(host) and self.configure_servers(after, staying)

        # If the leaving server is the leader, it hands over the leadership first. A restarted server follows only a
        # leader that is on its new list, and would otherwise stay out of the quorum.
        if len(staying) > 1 and self._run.facts[host].zookeeper.mode == "leader":
            server = service.resources(before, before.host(host), self._run.facts[host])
            self._apply_stage(before, {host: [_make_handover_command(), *server]})
        # The leaving server is stopped last, because servers with the old list may need its vote while another server
        # restarts.
        return self.configure_servers(after, staying) and self._retire_server(host)

    def _have_quorum(self, members: Sequence[str]) -> bool:
        serving = [name for name in members if name in self._run.facts and self._run.facts[name].zookeeper.serves]
        return len(serving) >= majority(len(members))

    def _retire_server(self, name: str) -> bool:
        """Reconfigure the host so that it runs no ZooKeeper server, and return whether that succeeded."""
        after = self._change.after
        self._apply_stage(after, {name: configuration.resources(after, after.host(name), self._run.facts[name])})
        self._refresh_facts(after, [name])
        return self._run.is_alive(name)


def _list_members(cluster: Cluster) -> list[str]:
    return [host.name for host in cluster.with_role(Role.ZOOKEEPER)]


def _make_handover_command() -> Command:
    """Return a resource that makes ZooKeeper restart, so that the other servers elect another leader meanwhile.

    A `Command` is applied if its `check` fails, and then requests a restart of the services in `notify`. This command
    does nothing except request that restart. The check succeeds if a restart is pending already, which the file
    `dirty/zookeeper` shows.
    """
    return Command(
        name="leadership handover",
        check=f"[ -e {STATE_DIR}/dirty/zookeeper ]",
        apply="true",
        notify=("zookeeper",),
    )


def _make_membership_check(cluster: Cluster) -> Command:
    """Return a resource that waits until the server is a member of the quorum."""
    # ZooKeeper's `srvr` command prints a mode, such as leader or follower, only while the server is in a quorum.
    check = f"{service.build_srvr_command(cluster)} | grep -q '^Mode: '"
    # Repeat the check once a second, and exit with 0 as soon as it succeeds. After the last attempt, exit with 1.
    wait = f"for _ in $(seq {service.READY_TIMEOUT}); do ! {{ {check}; }} || exit 0; sleep 1; done"
    return Command(name="member of the ensemble", check=check, apply=f"{wait}; exit 1")
