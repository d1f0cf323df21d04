"""Applies components on one host over an existing connection, once the playbook has passed the gate."""

from __future__ import annotations

import fcntl
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from mesosctl import tasks
from mesosctl.ansible import agent_logins, host_keys, masters
from mesosctl.ansible.gate import ACTION, Admission, Gate, advice_for_ansible
from mesosctl.engine import audit, lock, rolling, upload
from mesosctl.engine.gather import gather
from mesosctl.engine.host_program import Execute, HostProgram
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.record import read_cached
from mesosctl.model.report import Result, Status
from mesosctl.model.state import ClusterState
from mesosctl.operations import proxy_gate, record
from mesosctl.operations.dependents.listing import may_run
from mesosctl.operations.parts import package_removals
from mesosctl.operations.preparation import prepare_cluster_for_run
from mesosctl.operations.refusals import refuse
from mesosctl.operations.setup import proxy
from mesosctl.problems.accepted import Accepted
from mesosctl.resources.program import STATE_DIR, Mode
from mesosctl.resources.types import Command, Resource, Service, is_shared
from mesosctl.settings.mask import Mask
from mesosctl.support.text import host_list
from mesosctl.tasks import Effect, safety_checks
from mesosctl.tasks.components import removing_lost_roles
from mesosctl.tasks.identity import SERVERS
from mesosctl.tasks.mesos import logins
from mesosctl.tasks.mesos.service import AGENT
from mesosctl.tasks.record import cache, revision
from mesosctl.tasks.safety_checks import authority, identity
from mesosctl.tasks.safety_checks.check import SurveyedRun
from mesosctl.tasks.zookeeper import tls
from mesosctl.templates.filters import sh

LOCK_SECONDS = 1800
"""How long a host's lock lasts if its run disappears."""
FOR_ANY_HOST = frozenset({*tasks.stage("prepare").components, "socat"})
"""The components that a host outside the cluster can have. They give nobody access, and make it no member."""

Put = Callable[[Path, str], None]
"""Copies a file to a path of the host, which is root's there."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Done:
    """The result of applying components to a host."""

    results: tuple[Result, ...] = ()
    member: rolling.RollingMember = rolling.RollingMember("", restarts=False)  # noqa: RUF009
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
    requests_restart: bool = False
    """Only note on the host that the services have to restart, as a changed file does."""

    def of(self, resources: Sequence[Resource]) -> list[Resource]:
        chosen = [item for item in resources if self.shared is None or is_shared(item) is self.shared]
        if self.requests_restart:
            return [_restart_request(item.name) for item in chosen if isinstance(item, Service)]
        return [self._service(item) if isinstance(item, Service) else item for item in chosen]

    def _service(self, item: Service) -> Service:
        start = item.start or (self.start and not item.only_if_installed)
        return replace(item, start=start, ready=item.ready if self.wait else "")


def _restart_request(service: str) -> Command:
    is_noted = f"[ -e {sh(f'{STATE_DIR}/dirty/{service}')} ]"
    return Command(name=f"request to restart {service}", check=is_noted, apply="true", notify=(service,))


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """What a task asks for."""

    components: Sequence[str]
    mode: Mode
    step_timeout: int
    part: Part = Part()


@dataclass(frozen=True, slots=True, kw_only=True)
class HostComponents:
    """Applies components on the host that `execute` and `put` reach. Its methods raise MesosctlError."""

    gate: Gate
    name: str
    """In the cluster."""
    execute: Execute
    put: Put

    def apply(self, request: Request) -> Done:
        """Apply components to a host of the cluster."""
        admission, facts = self._judged()
        host = admission.cluster.host(self.name)
        has_record = record.configures(request.components) and self._gets_record(admission, host)
        if has_record and request.mode.write and not _keep_record(admission):
            self.gate.admission(instead_of=admission)
            return self.apply(request)

        cluster = self._for_components(admission, request.components, host)
        cluster = agent_logins.as_found(cluster, host, facts)
        if "ssh_keys" in request.components:
            cluster = host_keys.completed(cluster, self._host_keys(admission), self.execute)

        declared: list[Resource] = []
        if has_record and admission.next_record:
            cluster = replace(cluster, record=admission.next_record)
            declared += revision.resources(cluster, admission.next_record, host, facts, configures=True)
        declared += _resources(request.components, cluster, self.name, facts)

        if request.part.start and "mesos_agent_service" in request.components:
            request = replace(request, part=replace(request.part, start=self._may_start(admission, host, facts)))

        done = self._run(request, cluster, facts, package_removals.permitted(declared, facts))
        self._note_progress(request, admission, host, facts)
        return done

    def remove_lost_roles(self, request: Request) -> Done:
        """Remove the services of the roles that a host of the cluster does not have."""
        host = self.gate.admission().cluster.host(self.name)
        return self.apply(replace(request, components=removing_lost_roles(host)))

    def clean_up(self, request: Request, former: Host) -> Done:
        """Remove the cluster's services from a host that has left it. Without components, remove all of them."""
        cluster = self.gate.admission().cluster
        cluster = replace(cluster, hosts=(*cluster.hosts, former))
        facts = gather(cluster, former, self.execute)

        names = request.components or removing_lost_roles(former)
        declared = _resources(names, cluster, former.name, facts)
        return self._run(request, cluster, facts, declared)

    def apply_outside(self, request: Request, cluster: Cluster) -> Done:
        """Apply components of `FOR_ANY_HOST` to a host that is in this `cluster` only for the occasion."""
        host = cluster.host(self.name)
        facts = gather(cluster, host, self.execute)

        # It gets no certificates, so it does not matter which it has.
        accepted = Accepted(self.gate.accepted, waived=(authority.CLUSTER_SECURED,))
        checks = safety_checks.protecting({(name, Effect.INSTALL) for name in request.components if name != "socat"})
        survey = SurveyedRun(cluster=cluster, hosts=[host], facts={host.name: facts})
        with advice_for_ansible():
            refuse(identity.refusals(cluster, survey.facts, accepted))
            refuse(safety_checks.judge(checks, survey), accepted)
        if "proxy" in request.components:
            self.gate.memory.once("trial of the proxy", lambda: self._try_proxy(survey))

        return self._run(request, cluster, facts, _resources(request.components, cluster, host.name, facts))

    def _try_proxy(self, survey: SurveyedRun) -> bool:
        """Only one host tries: each attempt with a wrong password brings the account closer to being locked."""
        context = self.gate.context(survey.cluster, survey.hosts)
        context.survey.facts.update(survey.facts)
        with advice_for_ansible():
            proxy_gate.try_changed_settings(context)
        proxy.review(context, overrides=False)
        return True

    def _judged(self) -> tuple[Admission, Facts]:
        """The gate's verdict, and the host's present facts: earlier tasks may have changed them since the survey."""
        admission = self.gate.admission()
        facts = gather(admission.cluster, admission.cluster.host(self.name), self.execute)

        was_unreachable = self.name not in admission.packages
        if was_unreachable or _is_overtaken(admission, facts):
            admission = self.gate.admission(instead_of=admission)
        if self.name not in admission.packages:
            raise MesosctlError("it did not answer the survey, so it was not checked", fix="run the playbook again")
        return admission, replace(facts, packages=admission.packages[self.name])

    def _for_components(self, admission: Admission, names: Sequence[str], host: Host) -> Cluster:
        """The cluster with the keys and the software that these components take."""
        memory = self.gate.memory.within(admission.id)
        if "zookeeper" in names and host.has(Role.ZOOKEEPER):
            memory.put("ZooKeeper is configured", True)
        with_next_phase = bool(memory.get("ZooKeeper is configured"))

        def complete() -> Cluster:
            survey = self.gate.survey(admission)
            with _alone(admission.cluster, self.gate.writes):
                cluster = prepare_cluster_for_run(survey, names, store=self.gate.writes)
            return _with_tls_phase(cluster, survey.all_facts, with_next_phase=with_next_phase)

        return memory.once(f"cluster for {list(names)} {with_next_phase}", complete)

    def _gets_record(self, admission: Admission, host: Host) -> bool:
        """Only a server begins the record. Otherwise it could be lost with this machine, and the cluster's id too."""
        if host.roles & SERVERS:
            self.gate.memory.put("a server has the record", True)
        surveyed = admission.cluster.record
        return bool((surveyed and surveyed.revision) or self.gate.memory.get("a server has the record"))

    def _host_keys(self, admission: Admission) -> Mapping[str, str]:
        def read() -> Mapping[str, str]:
            unknown = [host for host in admission.cluster.hosts if not host.host_keys]
            reached = [host for host in unknown if host.name in admission.packages]
            return host_keys.own_keys(self.gate.context(admission.cluster, reached))

        return self.gate.memory.within(admission.id).once("host keys", read)

    def _may_start(self, admission: Admission, host: Host, facts: Facts) -> bool:
        """Whether the masters would let the agent register. Those that the playbook leaves out may not know it."""
        cluster, memory = admission.cluster, self.gate.memory.within(admission.id)
        if may_run(facts, AGENT) or not (host.has(Role.AGENT) and logins.agents_have_own(cluster)):
            return True
        if facts.mesos.logins.uses_shared:
            return True

        left_out = [master for master in cluster.with_role(Role.MASTER) if not memory.get(f"logins of {master.name}")]
        refusing = masters.refusing(self.gate.context(cluster, left_out), host)
        if refusing:
            self.gate.warn(
                f"The agent of {host.name} was installed but not started, because these masters have no login for it "
                f"yet: {host_list(refusing, 60)}. To start it, run the whole playbook without --limit"
            )
        return not refusing

    def _note_progress(self, request: Request, admission: Admission, host: Host, facts: Facts) -> None:
        """Note what the tasks of the agents have to know about a master."""
        if "mesos" in request.components and host.has(Role.MASTER):
            self.gate.memory.within(admission.id).put(f"logins of {host.name}", True)
        if request.mode.write and "mesos_master_service" in request.components:
            agent_logins.note_master(admission.cluster, host, facts)

    def _run(self, request: Request, cluster: Cluster, facts: Facts, declared: Sequence[Resource]) -> Done:
        resources, write = request.part.of(declared), request.mode.write
        program = HostProgram(
            self.name,
            resources,
            request.mode,
            mask=Mask(cluster),
            step_timeout=request.step_timeout,
            lock=lock.host_lock(cluster, self.gate.run_id, ACTION, LOCK_SECONDS) if write else None,
            unlock=True,
        )

        try:
            if write:
                lock.refuse_if_locked(cluster)  # its locks on the hosts would be taken over
                for archive in upload.missing(resources, facts):
                    self.put(archive.source, upload.path_of(archive))
            reader = program.run(self.execute)
        except MesosctlError as error:
            if write:
                self._audit(cluster, (), getattr(error, "cause", "refused"))
            raise

        results = tuple(reader.results.values())
        if write:
            self._audit(cluster, [result.resource for result in results if result.status is Status.CHANGED])
        for note in reader.notes:
            self.gate.warn(note)
        return Done(results=results, member=rolling.member(reader))

    def _audit(self, cluster: Cluster, changed: Sequence[str], failure: str = "") -> None:
        """Of the parts that changed nothing, only the first one of the playbook is entered in the audit log."""
        with _alone(cluster):
            if changed or failure or not self.gate.memory.get("audited"):
                audit.part(cluster, self.gate.run_id, self.name, Mask(cluster), changed, failure)
                self.gate.memory.put("audited", True)


def _resources(names: Sequence[str], cluster: Cluster, host: str, facts: Facts) -> list[Resource]:
    return [item for name in names for item in tasks.module_of(name).resources(cluster, cluster.host(host), facts)]


def _is_overtaken(admission: Admission, facts: Facts) -> bool:
    """Whether another run has changed the cluster since the survey."""
    stored, surveyed, planned = facts.record.copy, admission.cluster.record, admission.next_record
    return bool(stored and surveyed and stored.revision > surveyed.revision and stored != planned)


def _keep_record(admission: Admission) -> bool:
    """Cache the next revision before a server gets it. False if another one was cached since the survey."""
    cluster, planned = admission.cluster, admission.next_record
    with _alone(cluster):
        is_overtaken = read_cached(ClusterState(cluster.state_dir)) not in (admission.cached_record, planned)
        if planned and not is_overtaken:
            cache.keep(cluster, planned)
    return not is_overtaken


def _with_tls_phase(cluster: Cluster, facts: Mapping[str, Facts], *, with_next_phase: bool) -> Cluster:
    """A playbook restarts ZooKeeper once, so it takes a running ensemble only one phase towards its TLS."""
    cluster = tls.keep_current_phase(cluster, facts)
    phases = tls.phases(cluster, facts) if with_next_phase else []
    return tls.in_phase(cluster, phases[0]) if phases else cluster


@contextmanager
def _alone(cluster: Cluster, writes: bool = True) -> Iterator[None]:
    """Let one process at a time write to the cluster's state folder."""
    if not writes:
        yield
        return

    cluster.state_dir.mkdir(parents=True, exist_ok=True, mode=0o700)
    with (cluster.state_dir / "ansible.lock").open("a") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield
