"""Applies one stage to the hosts of a run, in an order that keeps the cluster available.

There are three orders:

- By default, all hosts are changed at once.
- One host, the canary, restarts its service first. The other hosts follow in batches, but only if the service has come
  up on the canary.
- The hosts of a replicated service, such as ZooKeeper, restart one at a time. These hosts are the service's "members".

mesosctl also changes the settings of other software, such as the Docker engine, and must then restart that software.
Such services are called "foreign". In every stage, the foreign services restart in batches, after all hosts have the
stage's other resources.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Protocol

from mesosctl.engine import login_proof, rolling
from mesosctl.engine.run import ApplyingRun
from mesosctl.model import Host, Role
from mesosctl.model.host import MAJORITY_ROLES
from mesosctl.model.report import HostFailure
from mesosctl.resources.program import Mode
from mesosctl.resources.types import Resource, Service, concerns_foreign_service
from mesosctl.support.frozen import frozen
from mesosctl.tasks.quorum import get_quorum
from mesosctl.tasks.status import majority
from mesosctl.transport import TransportError


class RestartWatch(Protocol):
    """Supervises a service that restarts in batches. Its methods get the names of the hosts that restart."""

    def order(self, names: Sequence[str]) -> Sequence[str]:
        """Return the hosts in the order in which they restart."""

    def admit(self, names: Sequence[str]) -> Sequence[str]:
        """Return the hosts of the next batch that may restart. The others are left as they are."""

    def confirm(self, names: Sequence[str]) -> None:
        """Check the hosts on which the service has come up."""


@frozen(kw_only=True)
class StageRun:
    """One stage of a run, with the resources to apply to each host."""

    run: ApplyingRun
    name: str
    resources: Mapping[str, Sequence[Resource]]
    """By host name, the host's resources in the order in which they are applied."""
    mode: Mode
    """Whether the hosts are changed (`write`) or only checked, and whether the resources are undone (`revert`)."""
    is_last: bool
    """Whether the run ends with this stage. If so, a host's lock is released as soon as the host has finished."""
    watch: RestartWatch | None = None

    def apply(self, *, quorum_role: Role | None = None, rolling_role: Role | None = None, canary: bool = False) -> None:
        """Apply the stage to all hosts of the run that have resources in this stage.

        If `quorum_role` or `rolling_role` is given, the hosts with that role restart one at a time. `quorum_role` adds
        a condition: a host restarts only while a quorum of the members is serving without that host. With `canary`,
        one host restarts before the others.
        """
        # Split the stage in two if it has foreign services, so that those services restart last.
        foreign_part = self._select_resources(foreign=True)
        if foreign_part.resources and (self.mode.write or self.mode.revert):
            main_part = replace(self._select_resources(foreign=False), is_last=False)
            main_part.apply(quorum_role=quorum_role, rolling_role=rolling_role, canary=canary)
            foreign_part._restart_foreign_services()
            return

        hosts = self._list_hosts()
        may_restart = self.mode.write and not self.mode.revert
        needs_canary = canary and (len(hosts) > 1 or self.watch is not None)
        role = quorum_role or rolling_role

        if may_restart and role:
            self._apply_one_at_a_time(hosts, role, needs_quorum=quorum_role is not None)
        elif may_restart and needs_canary:
            self._apply_in_batches(hosts)
        else:
            self._apply_at_once(hosts)

    def _restart_foreign_services(self) -> None:
        """Restart the foreign services in batches. In a dry run, check all hosts at once."""
        # Undoing a stage removes our settings from a foreign service, and the service must restart to notice that. So
        # the restarts themselves are applied normally, with `revert` off.
        restarts = replace(self, mode=replace(self.mode, revert=False), watch=None)
        if self.mode.write:
            restarts._apply_in_batches(self._list_hosts())
        else:
            restarts._apply_at_once(self._list_hosts())

    def _apply_at_once(self, hosts: Sequence[Host]) -> None:
        """Apply the stage to these hosts in parallel. `login_proof` guards against packages that break SSH logins."""

        def apply_to(host: Host) -> None:
            resources = self.resources[host.name]
            # A dry run changes no packages, so it needs no guard.
            guarded_resources = resources if self.mode.write else ()
            with login_proof.guard_ssh_login(self.run, host, self.name, guarded_resources):
                self.run.apply(host, self.name, resources, self.mode, unlock=self.is_last)

        # A library upgrade could break sshd. So if libraries may be upgraded, one host of each kind (same OS, same
        # upgrades) goes in a first wave. The similar hosts follow in a second wave.
        waves = login_proof.split_into_waves(self.run, hosts, self.resources) if self.mode.write else [hosts]
        for wave in waves:
            self.run.on_hosts(self.name, wave, apply_to)

    def _apply_in_batches(self, hosts: Sequence[Host]) -> None:
        """Apply the stage to a canary and then to batches of hosts, until a restart fails."""
        states = self._fetch_service_states(hosts)

        for host in self.run.alive:
            if host.name in states and states[host.name].obstacle:
                self.run.fail(host, self.name, rolling.make_unsafe_restart_failure(states.pop(host.name).obstacle))

        if self.watch:
            restarting = self.watch.order([name for name, state in states.items() if state.restarts])
            states = {name: states[name] for name in (*restarting, *states)}

        failed_host = ""
        for names in rolling.plan_restart_groups(states):
            batch = [host for host in self.run.alive if host.name in names]
            # A host whose restart stops its Mesos tasks is alone in its batch.
            ends_tasks = states[names[0]].ends_tasks

            if failed_host:
                failure = (
                    rolling.make_tasks_spared_failure(failed_host)
                    if ends_tasks or states[names[0]].restarts_alone
                    else rolling.make_held_back_failure(failed_host)
                )
                for host in batch:
                    self.run.fail(host, self.name, failure)
                continue

            if ends_tasks:
                self._apply_and_await_apps(batch[0])
            else:
                self._apply_batch(batch, restarting=[name for name in names if states[name].restarts])
            failed_host = self._find_failed_restart(names, states)

    def _apply_batch(self, hosts: Sequence[Host], restarting: Sequence[str]) -> None:
        admitted = self.watch.admit(restarting) if self.watch else restarting
        self._apply_at_once([host for host in hosts if host.name in admitted or host.name not in restarting])
        if self.watch:
            self.watch.confirm([name for name in admitted if self.run.is_alive(name)])

    def _apply_and_await_apps(self, host: Host) -> None:
        """Apply a restart that stops the host's Mesos tasks, and wait until the tasks' apps have recovered.

        The host fails if the apps do not recover. `run.watch_apps` is a function that calls our restart callback, and
        then does the waiting. `run.watch_apps` is None if there are no apps to wait for.
        """
        if not self.run.watch_apps:
            self._apply_at_once([host])
        elif failure := self.run.watch_apps(self.run, host, lambda: self._apply_at_once([host])):
            self.run.fail(host, self.name, failure)

    def _apply_one_at_a_time(self, hosts: Sequence[Host], role: Role, *, needs_quorum: bool) -> None:
        """Restart the members of one service in turn. Once a restart fails, the remaining members stay unchanged."""
        members = self._fetch_service_states(hosts)
        members |= self._fetch_states_outside_run(role)
        quorum = get_quorum(self.run.cluster, role)
        if role in MAJORITY_ROLES and (failure := self._check_quorum_can_form(role, members)):
            for host in self._list_hosts():
                self.run.fail(host, self.name, failure)
            return

        hosts_by_name = {host.name: host for host in hosts if self.run.is_alive(host.name)}

        # The members that are not serving or need no restart go first, all together.
        together, one_by_one = rolling.plan_restart_order(members, quorum.minimum if needs_quorum else 0)
        together = [name for name in together if name in hosts_by_name]
        self._apply_at_once([hosts_by_name[name] for name in together])

        # Update the states for the quorum check below.
        for name in together:
            member = members[name]
            members[name] = member.assume_applied() if self.run.is_alive(name) else replace(member, mode="")
        failed_host = self._find_failed_restart(together, members)

        for name in one_by_one:
            failure = rolling.make_held_back_failure(failed_host) if failed_host else None
            if needs_quorum and not failure:
                failure = rolling.check_quorum_for_restart(name, members, quorum)
            if failure:
                self.run.fail(hosts_by_name[name], self.name, failure)
                continue

            self._apply_at_once([hosts_by_name[name]])
            if not self.run.is_alive(name):
                members[name] = replace(members[name], mode="")
                failed_host = failed_host or name

    def _check_quorum_can_form(self, role: Role, members: Mapping[str, rolling.RollingMember]) -> HostFailure | None:
        """Return a failure if the service would wait in vain for members whose hosts have failed in this run."""
        service = self._find_replicated_service()
        if not service or not service.start or any(member.mode for member in members.values()):
            return None

        # A failed host still votes if its service runs, and so may a host that has reported no facts.
        names = [host.name for host in self.run.cluster.with_role(role)]
        failed = [name for name in names if name in self.run.report.failures and name in self.run.facts]
        absent = [name for name in failed if service.name not in self.run.facts[name].running]
        if len(names) - len(absent) >= majority(len(names)):
            return None
        return HostFailure(
            cause="quorum",
            message=f"{service.name} was not started: it needs {majority(len(names))} of {len(names)} servers, and "
            f"{', '.join(absent)} failed",
            fix=f"fix the failure of {', '.join(absent)}, and run this again",
        )

    def _find_replicated_service(self) -> Service | None:
        """Return the stage's service that has a `member` command, which prints whether a host leads or follows."""
        resources = [item for host_resources in self.resources.values() for item in host_resources]
        return next((item for item in resources if isinstance(item, Service) and item.member), None)

    def _fetch_service_states(self, hosts: Sequence[Host]) -> dict[str, rolling.RollingMember]:
        """Return the state of each host's service, including whether the service would restart.

        The result is keyed by host name, in the order of `hosts`. The states come from a dry run, whose results are not
        added to the report.
        """
        members: dict[str, rolling.RollingMember] = {}

        def ask(host: Host) -> None:
            # Begin the host's report for this stage, so that a failure is listed under it.
            self.run.stage_report(host, self.name)
            resources = rolling.select_restart_resources(self.resources[host.name])
            members[host.name] = rolling.read_member_state(self.run.dry_run(host, resources, only_restarts=True))

        self.run.on_hosts(self.name, hosts, ask, shown=False)
        return {host.name: members[host.name] for host in hosts if host.name in members}

    def _fetch_states_outside_run(self, role: Role) -> dict[str, rolling.RollingMember]:
        """Return the service's state on the hosts that have `role` but are not part of this run.

        Those hosts count for the quorum too. A host that cannot be reached is missing from the result, and so counts as
        not serving.
        """
        service = self._find_replicated_service()
        if not service:
            return {}

        members: dict[str, rolling.RollingMember] = {}
        for host in self.run.cluster.with_role(role):
            if host.name in self.run.report.hosts:
                continue
            try:
                answer = self.run.dry_run(host, [service], only_restarts=True)
            except TransportError:
                continue
            members[host.name] = rolling.RollingMember(rolling.read_member_state(answer).mode, restarts=False)
        return members

    def _find_failed_restart(self, names: Sequence[str], members: Mapping[str, rolling.RollingMember]) -> str:
        """Return the first of these hosts whose restart has failed, or "" if there is none."""
        return next((name for name in names if members[name].restarts and not self.run.is_alive(name)), "")

    def _list_hosts(self) -> list[Host]:
        """Return the hosts that have not failed and have resources in this stage."""
        return [host for host in self.run.alive if self.resources.get(host.name)]

    def _select_resources(self, *, foreign: bool) -> StageRun:
        """Return a copy of the stage with a part of its resources.

        With `foreign`, the copy has only the restarts of foreign services. Otherwise it has all the other resources.
        """
        revert = self.mode.revert
        selected: dict[str, list[Resource]] = {}
        for name, resources in self.resources.items():
            if matching := [item for item in resources if concerns_foreign_service(item, revert=revert) is foreign]:
                selected[name] = matching
        return replace(self, resources=selected)
