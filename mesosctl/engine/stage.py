"""One stage of a run: the order in which its hosts go through it.

All at once; or one before the others, which follow in batches and stay unchanged if the first does not come up; or, for
the members of one service, one restart at a time (see `mesosctl.engine.rolling`). Services that belong to something
else, such as a Docker engine, restart in batches in every stage, after all hosts have the stage's other resources.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from mesosctl.engine import login_proof, rolling
from mesosctl.engine.run import Run
from mesosctl.model import Host, Role
from mesosctl.resources.program import RESTARTS, Mode
from mesosctl.resources.types import Resource, Service, is_shared
from mesosctl.support.frozen import frozen
from mesosctl.tasks.status import majority
from mesosctl.transport import TransportError


@frozen(kw_only=True)
class StageRun:
    """Resources by host name, in the order in which they are reached."""

    run: Run
    name: str
    resources: Mapping[str, Sequence[Resource]]
    mode: Mode
    last: bool
    """The hosts' locks are released in the same round trip."""

    def take(self, *, quorum_role: Role | None = None, rolling_role: Role | None = None, canary: bool = False) -> None:
        """Take the run's hosts through the stage.

        Hosts with the `quorum_role` are members of one voting service: they restart one at a time, and so do those with
        the `rolling_role`, which need no majority. With `canary` one host restarts before all others, which follow in
        batches.
        """
        shared = self._only(shared=True)
        if shared.resources and (self.mode.write or self.mode.revert):
            own = replace(self._only(shared=False), last=False)
            own.take(quorum_role=quorum_role, rolling_role=rolling_role, canary=canary)
            # Undoing a setting restarts what reads it, just as setting it does.
            shared = replace(shared, mode=replace(self.mode, revert=False))
            if self.mode.write:
                shared._in_batches(shared._hosts())
            else:
                shared._at_once(shared._hosts())
            return
        hosts = self._hosts()
        restarts = self.mode.write and not self.mode.revert
        role = quorum_role or rolling_role
        if role and restarts:
            self._in_turn(hosts, role, quorum=quorum_role is not None)
        elif canary and restarts and len(hosts) > 1:
            self._in_batches(hosts)
        else:
            self._at_once(hosts)

    def _at_once(self, hosts: Sequence[Host]) -> None:
        def apply(host: Host) -> None:
            resources = self.resources[host.name]
            with login_proof.around(self.run, host, self.name, resources if self.mode.write else ()):
                self.run.apply(host, self.name, resources, self.mode, unlock=self.last)

        for wave in login_proof.waves(self.run, hosts, self.resources) if self.mode.write else [hosts]:
            self.run.on_hosts(self.name, wave, apply)

    def _hosts(self) -> list[Host]:
        return [host for host in self.run.alive if self.resources.get(host.name)]

    def _only(self, *, shared: bool) -> StageRun:
        """The stage with only the restarts of services that belong to something else, or without them."""
        parts = {name: [item for item in items if is_shared(item) is shared] for name, items in self.resources.items()}
        return replace(self, resources={name: items for name, items in parts.items() if items})

    def _in_batches(self, hosts: Sequence[Host]) -> None:
        members = self._dry_run(hosts)
        for host in self.run.alive:
            if host.name in members and members[host.name].obstacle:
                self.run.fail(host, self.name, rolling.left_alone(members.pop(host.name).obstacle))
        failed = ""
        for batch in rolling.turns(members):
            turn = [host for host in self.run.alive if host.name in batch]
            ends_tasks = members[batch[0]].ends_tasks
            if failed:
                failure = rolling.tasks_spared(failed) if ends_tasks else rolling.held_back(failed)
                for host in turn:
                    self.run.fail(host, self.name, failure)
                continue
            if ends_tasks:
                self._with_apps(turn[0])
            else:
                self._at_once(turn)
            failed = self._did_not_come_back(batch, members)

    def _with_apps(self, host: Host) -> None:
        """Take a host through a restart that ends tasks. It fails if their apps do not recover."""
        if not self.run.watch_apps:
            self._at_once([host])
        elif failure := self.run.watch_apps(self.run, host, lambda: self._at_once([host])):
            self.run.fail(host, self.name, failure)

    def _in_turn(self, hosts: Sequence[Host], role: Role, *, quorum: bool) -> None:
        members = self._dry_run(hosts)
        self._ask_other_members(role, members)
        ensemble = len(self.run.cluster.with_role(role))
        mine = {host.name: host for host in hosts if self.run.is_alive(host.name)}
        together, one_by_one = rolling.order(members, majority(ensemble) if quorum else 0)
        self._at_once([mine[name] for name in together if name in mine])
        for name in mine.keys() & set(together):
            members[name] = replace(members[name], mode="follower" if self.run.is_alive(name) else "")
        failed = self._did_not_come_back([name for name in together if name in mine], members)
        for name in one_by_one:
            failure = rolling.held_back(failed) if failed else None
            if quorum and not failure:
                failure = rolling.unsafe(name, members, ensemble)
            if failure:
                self.run.fail(mine[name], self.name, failure)
                continue
            self._at_once([mine[name]])
            if not self.run.is_alive(name):
                members[name] = replace(members[name], mode="")
                failed = failed or name

    def _dry_run(self, hosts: Sequence[Host]) -> dict[str, rolling.RollingMember]:
        """A dry run that is not part of the report, in the order of the hosts."""
        members: dict[str, rolling.RollingMember] = {}

        def ask(host: Host) -> None:
            self.run.at(host, self.name)
            resources = rolling.deciding(self.resources[host.name])
            members[host.name] = rolling.member(self.run.dry_run(host, resources, RESTARTS))

        self.run.on_hosts(self.name, hosts, ask, told=False)
        return {host.name: members[host.name] for host in hosts if host.name in members}

    def _ask_other_members(self, role: Role, members: dict[str, rolling.RollingMember]) -> None:
        """Ask the members outside of this run's hosts what they are; one that cannot be asked does not serve."""
        items = [item for of_host in self.resources.values() for item in of_host]
        services = [item for item in items if isinstance(item, Service) and item.member]
        for host in self.run.cluster.with_role(role):
            if host.name in self.run.report.hosts or not services:
                continue
            try:
                dry_run = self.run.dry_run(host, services[:1], RESTARTS)
            except TransportError:
                continue
            members[host.name] = rolling.RollingMember(rolling.member(dry_run).mode, restarts=False)

    def _did_not_come_back(self, names: Sequence[str], members: Mapping[str, rolling.RollingMember]) -> str:
        """The first of these hosts whose restart failed, or ""."""
        return next((name for name in names if members[name].restarts and not self.run.is_alive(name)), "")
