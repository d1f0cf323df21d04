"""Decides which abilities of the baseline can be expected while a change has reached only some services."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field

from mesosctl.model import Role
from mesosctl.operations.regressions.baseline import Ability, Baseline, Kind
from mesosctl.operations.regressions.messages import COMPONENT_BY_ROLE
from mesosctl.operations.regressions.observer import Observer
from mesosctl.operations.regressions.services import ROLE_BY_SERVICE
from mesosctl.tasks.shared_settings import is_shared_change

_NEEDED_ROLES = {
    Role.ZOOKEEPER: (Role.ZOOKEEPER,),
    Role.MASTER: (Role.ZOOKEEPER, Role.MASTER),
    Role.AGENT: (Role.ZOOKEEPER, Role.MASTER),
    Role.MONITORING: (),
    **dict.fromkeys((Role.MARATHON, Role.NAMES, Role.INGRESS), (Role.ZOOKEEPER, Role.MASTER, Role.MARATHON)),
}
"""For each role, the servers that it cannot work without."""
_CONFIGURED_IN_OWN_STAGE = (Role.NAMES, Role.INGRESS, Role.MONITORING)


@dataclass
class Expectations:
    """Knows which services are stopped, and which still run with their old settings."""

    observer: Observer
    baseline: Baseline
    stages_ahead: Collection[str] = ()
    """The stages of the current run that have not been applied yet."""
    _stopped: set[tuple[Role, str]] = field(default_factory=set)

    def excuse_stopped_services(self) -> None:
        """Expect nothing of the services that somebody has stopped before the operation."""
        observer = self.observer
        for name, status in observer.statuses.items():
            # systemd reports `inactive` for a service that somebody has stopped, and not for one that has failed.
            if observer.context.facts[name].init == "systemd":
                stopped = (service for service in status.services if service.state == "inactive")
                self._stopped |= {(ROLE_BY_SERVICE[service.name], name) for service in stopped}

    def select_due(self, abilities: Iterable[Ability]) -> set[Ability]:
        """Return the abilities whose service, and all servers that it needs, have their new settings.

        A new password breaks a connection until both ends have it. To stop then would leave the connection broken.
        """
        cluster, unready_roles = self.observer.cluster, set()
        for role in (Role.ZOOKEEPER, Role.MASTER, Role.MARATHON):
            servers = [(role, host.name) for host in cluster.with_role(role)]
            # Only ZooKeeper is optional for the services that use it.
            is_gone = self._stopped.issuperset(servers) and (bool(servers) or role is not Role.ZOOKEEPER)
            if is_gone or any(self._has_old_settings(*server) for server in servers):
                unready_roles.add(role)

        due = set()
        for ability in abilities:
            service = (ability.role, ability.host)
            is_excused = service in self._stopped or (ability.host and self._has_old_settings(*service))
            if not is_excused and unready_roles.isdisjoint(_NEEDED_ROLES[ability.role]):
                due.add(ability)
        return due

    def is_meant_to_run(self, service: str, host: str) -> bool:
        """Return whether a service ran before the change, and has not been stopped by somebody since."""
        role = ROLE_BY_SERVICE.get(service)
        if not role or (role, host) in self._stopped:
            return False
        return Ability(role, Kind.RUNS, host) in self.baseline.abilities

    def awaits_restart(self, role: Role, host: str) -> bool:
        status = self.observer.statuses.get(host)
        return status is not None and COMPONENT_BY_ROLE[role].service in status.awaiting_restart

    def _has_old_settings(self, role: Role, host: str) -> bool:
        component = COMPONENT_BY_ROLE[role]
        if self.awaits_restart(role, host):
            return True
        if role in _CONFIGURED_IN_OWN_STAGE and component.stage in self.stages_ahead:
            return True

        # The operation does not know what it would change outside --limit.
        limit, files = self.observer.context.limit, self.baseline.changed_files
        if not any(is_shared_change(path, settings) for path, settings in files.items()):
            return False
        is_selected = any(selected.name == host for selected in limit.hosts) or host in self.baseline.changed_hosts
        return not is_selected or (limit.stages is not None and component.stage not in limit.stages)
