"""Applies components on one host over an existing connection."""

from __future__ import annotations

import fcntl
import secrets
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from mesosctl import tasks
from mesosctl.ansible import agent_logins, new_cluster
from mesosctl.distribution import tarball
from mesosctl.engine import audit, lock, rolling, upload
from mesosctl.engine.claim_conflicts import with_occupants
from mesosctl.engine.gather import gather
from mesosctl.engine.host_program import Execute, HostProgram
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.facts import Facts
from mesosctl.inventory import edition_choice, naming
from mesosctl.model import Cluster, Host, Role, learned, origins
from mesosctl.model.report import Result, Status
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import OPERATOR
from mesosctl.operations import completion, record
from mesosctl.operations.agents import agent_changes
from mesosctl.operations.parts import package_removals
from mesosctl.operations.refusals import refuse
from mesosctl.problems.accepted import Accepted
from mesosctl.resources.program import Mode
from mesosctl.resources.types import Resource, Service, is_shared
from mesosctl.security import vault
from mesosctl.settings.mask import Mask
from mesosctl.tasks import safety_checks
from mesosctl.tasks.common import endpoint
from mesosctl.tasks.components import removing_lost_roles
from mesosctl.tasks.firewall import open_cluster
from mesosctl.tasks.identity import SERVERS
from mesosctl.tasks.proxy import advice as proxy_advice
from mesosctl.tasks.record import cache, revision
from mesosctl.tasks.safety_checks import identity, machines, membership
from mesosctl.tasks.safety_checks.check import SurveyedRun
from mesosctl.tasks.zookeeper import tls

LOCK_SECONDS = 1800
"""How long a host's lock lasts if its run disappears."""

Put = Callable[[Path, str], None]
"""Copies a file to a path of the host, which is root's there."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Done:
    """The result of applying components to a host."""

    results: tuple[Result, ...]
    notes: tuple[str, ...]
    member: rolling.RollingMember
    """The state of the host's service before the run."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Part:
    """Selects which of the components' resources are applied, and how their services start."""

    shared: bool | None = None
    """True: only restarts of services that belong to something else (Docker). False: all others. None: everything."""
    start: bool = False
    """Start services that bootstrap only enables."""
    wait: bool = True
    """Return once the services are ready. Off for members of a quorum that start together: each needs the others."""

    def of(self, resources: Sequence[Resource]) -> list[Resource]:
        chosen = [item for item in resources if self.shared is None or is_shared(item) is self.shared]
        return [self._service(item) if isinstance(item, Service) else item for item in chosen]

    def _service(self, item: Service) -> Service:
        start = item.start or (self.start and not item.only_if_installed)
        return replace(item, start=start, ready=item.ready if self.wait else "")


EVERYTHING = Part()


class HostComponents:
    """Applies components on one host. `execute` and `put` reach the host."""

    def __init__(
        self,
        read: Callable[[], Cluster],
        host: str,
        execute: Execute,
        put: Put,
        *,
        run_id: str = "",
        accepted: Collection[str] = (),
    ) -> None:
        """`read` reads the cluster's settings, `run_id` is that of the whole playbook, `accepted` has the ids of the
        refusals that the operator overrides. Raises MesosctlError if the settings are not valid, or the cluster
        has no such host."""
        self._accepted = Accepted(accepted)
        self._read = read
        self._cluster = read()
        self._run_id = run_id or f"ansible-{secrets.token_hex(3)}"
        self._host_name = host
        if not self._cluster.has_host(host):
            raise MesosctlError(
                f"the inventory has no host {host}",
                where=str(self._cluster.path),
                fix="use the same host names, or set mesosctl_host.name for each",
            )
        self._execute, self._put = execute, put
        self._notes: list[str] = []

    @property
    def _host(self) -> Host:
        return self._cluster.host(self._host_name)

    def apply(
        self, names: Sequence[str], *, write: bool, diff: bool, step_timeout: int, part: Part = EVERYTHING
    ) -> Done:
        """Apply the components; without `write` only report what would change.

        Raises MesosctlError if a step fails or would lose data.
        """
        try:
            done = self._apply(names, write=write, diff=diff, step_timeout=step_timeout, part=part)
        except MesosctlError as error:
            if write:
                self._record((), getattr(error, "cause", "refused"))
            raise
        if write:
            self._record([result.resource for result in done.results if result.status is Status.CHANGED])
        return done

    def remove_lost_roles(self, *, write: bool, diff: bool, step_timeout: int) -> Done:
        """Remove the services of roles that the host does not have."""
        names = removing_lost_roles(self._host)
        return self.apply(names, write=write, diff=diff, step_timeout=step_timeout)

    def _apply(self, names: Sequence[str], *, write: bool, diff: bool, step_timeout: int, part: Part) -> Done:
        if write:
            lock.refuse_if_locked(self._cluster)  # its locks on the hosts would be taken over
        facts = gather(self._cluster, self._host, self._execute)
        self._complete(facts)
        facts = self._check(names, facts, write=write)
        cluster = self._with_next_tls_phase(self._for_run(names, facts, write=write), names, facts)
        cluster = agent_logins.as_found(cluster, self._host, facts)
        declared = [item for name in names for item in tasks.module_of(name).resources(cluster, self._host, facts)]
        if cluster.record and record.configures(names):
            declared[:0] = revision.resources(cluster, cluster.record, self._host, facts, configures=True)
        resources = part.of(package_removals.permitted(declared, facts))
        if write:
            self._upload(resources, facts)
        program = HostProgram(
            self._host.name,
            resources,
            Mode(write=write, diff=diff),
            mask=Mask(cluster),
            step_timeout=step_timeout,
            lock=lock.host_lock(cluster, self._run_id, "ansible", LOCK_SECONDS) if write else None,
            unlock=True,
        )
        reader = program.run(self._execute)
        if write and "mesos_master_service" in names:
            agent_logins.note_master(cluster, self._host, facts)
        of_proxy = proxy_advice.warnings(cluster) + proxy_advice.login_notes(cluster) if "proxy" in names else []
        notes = (*self._notes, *of_proxy, *reader.notes)
        return Done(results=tuple(reader.results.values()), notes=notes, member=rolling.member(reader))

    def _survey(self, facts: Facts) -> SurveyedRun:
        return SurveyedRun(cluster=self._cluster, hosts=[self._host], facts={self._host.name: facts})

    def _complete(self, facts: Facts) -> None:
        """A role sees only one host, so what the others have told comes from the control machine's copy."""
        cluster = learned.applied(self._cluster, learned.read(ClusterState(self._cluster.state_dir)))
        self._cluster = new_cluster.with_edition(completion.completed(cluster, {self._host.name: facts}), facts)

    def _check(self, names: Sequence[str], facts: Facts, *, write: bool) -> Facts:
        """Raise RefusedError as the runner would. Returns the facts with the extras that the checks needed.

        A role cannot know which roles follow it. It makes the checks of all stages, so that a playbook is refused
        before its first change.
        """
        cluster, host = self._cluster, self._host
        refuse(identity.refusals(cluster, {host.name: facts}, self._accepted))
        if facts.record.copy:
            with _alone(cluster):
                self._complete(facts)  # another process may have cached a newer revision
                cache.refresh(self._cluster, {host.name: facts})
        refuse(machines.under_other_entries(cluster, {host.name: facts}, {}), self._accepted)
        refuse(membership.refusals(cluster, {host.name: facts}, {}), self._accepted)
        if write:
            with _alone(cluster):
                tarball.ensure(cluster)
        software = package_removals.SOFTWARE
        installed = replace(software, components=tuple(name for name in names if name in software.components))
        facts = package_removals.with_packages(cluster, host, facts, self._execute, installed)
        facts = with_occupants(cluster, host, facts, self._execute)
        refuse(safety_checks.judge(safety_checks.of_bootstrap(), self._survey(facts)), self._accepted)
        refuse(agent_changes.refusals_without_master(cluster, host, facts))
        return facts

    def _for_run(self, names: Sequence[str], facts: Facts, *, write: bool) -> Cluster:
        """Return the cluster with its name, its keys and the files to install, which are created if they are missing.

        Ansible handles several hosts in separate processes: one creates them while the others wait.
        """
        if write and (note := naming.claim(self._cluster)):
            self._notes.append(note)
        if write and self._cluster.origins.is_unnamed:
            self._cluster = self._read()  # another process may have been the one to name it
        with _alone(self._cluster):
            state = ClusterState(self._cluster.state_dir)
            if write and self._cluster.vault and vault.read(state) != self._cluster.vault:
                self._cluster = self._read()  # another process may have made its passwords
                self._notes += [] if state.secrets.exists() else [about_secrets(self._cluster)]
                self._complete(facts)
                vault.keep(self._cluster)
            if write:
                new_cluster.note(self._cluster, self._host, facts)
            self._complete(facts)  # with what other processes have learned meanwhile
            if write and (note := edition_choice.write(self._cluster, {self._host.name: facts})):
                self._notes.append(note)
            self._notes += origins.notes(self._cluster.origins.left_out)
            if not facts.enabled and (exposure := open_cluster.warning(self._cluster, is_new=True)):
                self._notes.append(exposure)
            if write:
                cache.remember(self._cluster)
            cluster = completion.for_run(self._survey(facts), names, store=write)
            return self._revised(cluster, names, facts, write=write) if record.configures(names) else cluster

    def _revised(self, cluster: Cluster, names: Sequence[str], facts: Facts, *, write: bool) -> Cluster:
        """Return the cluster with the record's next revision. It is cached first, so that all servers get the same."""
        if cluster.record and not cluster.record.revision and not self._host.roles & SERVERS:
            return cluster  # the servers may have a record that this machine has not seen, with another id
        # A role cannot tell which other hosts the playbook reaches, and the servers have their turn before the agents.
        everyone = [host.name for host in cluster.hosts]
        revised = record.next_revision(cluster, {self._host.name: facts}, names, write=write, reached=everyone)
        if revised and write:
            cache.keep(cluster, revised)
        return replace(cluster, record=revised)

    def _with_next_tls_phase(self, cluster: Cluster, names: Sequence[str], facts: Facts) -> Cluster:
        """A playbook restarts ZooKeeper once, so it takes a running ensemble only one phase towards its TLS."""
        if "zookeeper" not in names or not self._host.has(Role.ZOOKEEPER):
            return cluster
        own = {self._host.name: facts}
        if tls.is_declared(cluster) and (version := tls.old_version(cluster, own)):
            # The roles of the other hosts cannot know that they have to do without.
            raise RefusedError(
                f"ZooKeeper {version} is too old for TLS",
                where=self._host.name,
                fix=f"set zookeeper.tls to false, or set zookeeper.tarball to {tls.OLDEST} or later",
            )
        cluster = tls.as_found(cluster, own)
        phases = tls.phases(cluster, own)
        return tls.in_phase(cluster, phases[0]) if phases else cluster

    def _record(self, changed: Sequence[str], failure: str = "") -> None:
        """Enter the changes in the audit log. Of parts that changed nothing, only the first one of the playbook is
        entered."""
        with _alone(self._cluster) as last:
            if changed or failure or last.read_text() != self._run_id:
                audit.part(self._cluster, self._run_id, self._host.name, Mask(self._cluster), changed, failure)
                last.write_text(self._run_id)

    def _upload(self, resources: Sequence[Resource], facts: Facts) -> None:
        for archive in upload.missing(resources, facts):
            self._put(archive.source, upload.path_of(archive))


def about_secrets(cluster: Cluster) -> str:
    """What the operator has to know once a secured cluster has its secrets."""
    state = ClusterState(cluster.state_dir)
    pages = [("Marathon", Role.MARATHON, cluster.marathon.port), ("Mesos", Role.MASTER, cluster.mesos.master.port)]
    addresses = [
        f"{title} at https://{endpoint(host.address, port)}/"
        for title, role, port in pages
        for host in cluster.with_role(role)[:1]
    ]
    return (
        f"The cluster's certificate authority and passwords were created in {state.folder}, and exist only there. "
        "Keep that folder, or save it with `mesosctl state export`: every later run needs it. "
        f"Log in to {' and '.join(addresses)} as {OPERATOR}, with the password in {state.password}. "
        f"Browsers trust the pages once you import {state.authorities}."
    )


@contextmanager
def _alone(cluster: Cluster) -> Iterator[Path]:
    """Let one process at a time run the body. Yields the file that names the last playbook in the audit log."""
    cluster.state_dir.mkdir(parents=True, exist_ok=True, mode=0o700)
    path = cluster.state_dir / "ansible.lock"
    with path.open("a") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield path
