"""Applies components to one host, over the connection of an Ansible task.

Names in the code use "login" for an agent's credential.
"""

import fcntl
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from mesosctl import tasks
from mesosctl.ansible import agent_logins, masters
from mesosctl.ansible.gate import ACTION, Admission, Gate, advice_for_ansible
from mesosctl.engine import audit, lock, rolling, upload
from mesosctl.engine.gather import gather
from mesosctl.engine.host_program import Execute, HostProgram
from mesosctl.engine.run import Run
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.host import RECORD_KEEPER_ROLES
from mesosctl.model.record import read_cached
from mesosctl.model.report import Result, Status
from mesosctl.model.state import ClusterState
from mesosctl.operations import port_filters, proxy_gate, record
from mesosctl.operations.dependents.listing import may_run
from mesosctl.operations.parts import package_removals
from mesosctl.operations.preparation import prepare_cluster_for_run
from mesosctl.operations.setup import proxy
from mesosctl.problems.accepted import Accepted
from mesosctl.problems.refusals import refuse
from mesosctl.resources.program import STATE_DIR, Mode
from mesosctl.resources.types import Command, Resource, Service, concerns_foreign_service
from mesosctl.settings.mask import Mask
from mesosctl.support.text import host_list
from mesosctl.tasks import Effect, safety_checks
from mesosctl.tasks.components import list_removal_modules
from mesosctl.tasks.mesos import logins
from mesosctl.tasks.mesos.service import AGENT
from mesosctl.tasks.proxy.overrides.commands import allow_disabling, is_new_with_overrides
from mesosctl.tasks.record import cache, revision
from mesosctl.tasks.safety_checks import authority, identity
from mesosctl.tasks.safety_checks.check import SurveyedRun
from mesosctl.tasks.zookeeper import tls
from mesosctl.templates.filters import sh
from mesosctl.transport.configuration.endpoint import Endpoints

LOCK_SECONDS = 1800
"""How long the lock on a host lasts if the playbook dies without releasing it."""
COMPONENTS_FOR_ANY_HOST = frozenset({*tasks.get_stage("prepare").components, "socat"})
"""The components that may be applied to a host outside the cluster.

These components give the host no access to the cluster, and do not make it a member.
"""

CopyToHost = Callable[[Path, str], None]
"""A function that copies a local file to a path on the host, where root will own it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AppliedComponents:
    """The result of applying components to a host."""

    results: tuple[Result, ...] = ()
    member: rolling.RollingMember = rolling.RollingMember("", restarts=False)  # noqa: RUF009
    """What a rolling restart needs to know about the service that these components run on the host.

    It describes the state before the change, such as whether the service was the leader.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class ApplyOptions:
    """Selects which of the components' resources a task applies, and how their services start."""

    shared: bool | None = None
    """A filter for the restarts of services that are shared with other software, such as Docker.

    True selects only those restarts, False selects all other resources, and None selects everything.
    """
    start: bool = False
    """Whether to start the services that would otherwise only be enabled at boot."""
    wait: bool = True
    """Whether to wait until the services are ready.

    This is False when, for example, all ZooKeeper servers start together, since none becomes ready without the others.
    """
    requests_restart: bool = False
    """Whether to apply nothing, and only mark the services as needing a restart.

    A change to a service's configuration file sets the same mark.
    """

    def select_resources(self, resources: Sequence[Resource]) -> list[Resource]:
        """Return the resources that `shared` selects, with the other options applied to their services."""
        chosen = [item for item in resources if self.shared is None or concerns_foreign_service(item) is self.shared]
        if self.requests_restart:
            return [_make_restart_request(item.name) for item in chosen if isinstance(item, Service)]
        return [self._adjust_service(item) if isinstance(item, Service) else item for item in chosen]

    def _adjust_service(self, service: Service) -> Service:
        """Return the service with the options `start` and `wait` applied.

        `start` does not affect a shared service such as Docker, which is recognized by its flag `only_if_installed`. A
        service's `ready` is its readiness test, so an empty `ready` means not to wait.
        """
        start = service.start or (self.start and not service.only_if_installed)
        return replace(service, start=start, ready=service.ready if self.wait else "")


def _make_restart_request(service: str) -> Command:
    """Return a resource that does nothing but mark a service as needing a restart.

    The mark is a file on the host. If the `check` finds no mark, the no-op `true` runs and counts as a change. `notify`
    then creates the mark.
    """
    is_marked = f"[ -e {sh(f'{STATE_DIR}/dirty/{service}')} ]"
    return Command(name=f"request to restart {service}", check=is_marked, apply="true", notify=(service,))


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """The components that an Ansible task wants applied, and how."""

    components: Sequence[str]
    mode: Mode
    """Whether to write or only make a dry run, and whether to show diffs."""
    step_timeout: int
    part: ApplyOptions = ApplyOptions()
    """Which part of the components' resources to apply, and how to start the services."""


@dataclass(frozen=True, slots=True, kw_only=True)
class HostComponents:
    """Applies components to one host. The methods report failures by raising MesosctlError."""

    gate: Gate
    """Runs the safety checks. `gate.memory` is a key-value store that all tasks of the playbook share."""
    name: str
    """The host's name in the cluster, which may differ from its name in Ansible."""
    execute: Execute
    """Runs a shell script on the host."""
    put: CopyToHost
    """Copies a file to the host."""

    def apply(self, request: Request) -> AppliedComponents:
        """Apply components to a host of the cluster. If the record has a new revision, deliver that revision too.

        If another playbook or mesosctl command has changed the record since the survey, the safety checks are repeated
        first.
        """
        admission, facts = self._get_admission_and_facts()
        host = admission.cluster.host(self.name)
        # The record is only delivered by a task whose components make the host a member of the cluster.
        gets_record = record.makes_hosts_members(request.components) and self._may_get_record(admission, host)
        if gets_record and request.mode.write and not _cache_next_record(admission):
            # This machine's copy of the record has changed since the survey, so repeat the checks and start over.
            self.gate.get_admission(instead_of=admission)
            return self.apply(request)

        filter_results: list[Result] = []
        if admission.filter_update and record.makes_hosts_members(request.components):
            filter_results = self._update_filters_once(request, admission, admission.filter_update)

        cluster = self._prepare_cluster(admission, request.components, host)
        # An agent that uses the shared credential must keep it until every master accepts the agent's own.
        cluster = agent_logins.keep_shared_login_if_needed(cluster, host, facts)

        resources: list[Resource] = []
        if gets_record and admission.next_record:
            cluster = replace(cluster, record=admission.next_record)
            # With `configures=True`, the stored passwords are updated too, and a host that must not have the record or
            # the passwords loses its copy.
            resources += revision.resources(cluster, admission.next_record, host, facts, configures=True)
        resources += _collect_resources(request.components, cluster, self.name, facts)

        if request.part.start and "mesos_agent_service" in request.components:
            request = replace(request, part=replace(request.part, start=self._may_start_agent(admission, host, facts)))

        # The survey has predicted which conflicting packages the package manager will remove. Permit those removals.
        applied = self.apply_resources(
            request, cluster, facts, package_removals.allow_predicted_removals(resources, facts)
        )
        self._remember_updated_master(request, admission, host, facts)
        return replace(applied, results=(*filter_results, *applied.results))

    def remove_lost_roles(self, request: Request) -> AppliedComponents:
        """Remove the services of the cluster roles (master, agent, and so on) that a host no longer has."""
        host = self.gate.get_admission().cluster.host(self.name)
        removal_components = list_removal_modules(host)
        return self.apply(replace(request, components=removal_components))

    def clean_up(self, request: Request, former_member: Host) -> AppliedComponents:
        """Apply the components that remove the cluster's services from a host that has left the cluster.

        If the request lists no components, all of the cluster's services are removed.
        """
        cluster = self.gate.get_admission().cluster
        cluster = replace(cluster, hosts=(*cluster.hosts, former_member))
        facts = gather(cluster, former_member, self.execute)

        names = request.components or list_removal_modules(former_member)
        resources = _collect_resources(names, cluster, former_member.name, facts)
        return self.apply_resources(request, cluster, facts, resources)

    def apply_outside(self, request: Request, cluster: Cluster) -> AppliedComponents:
        """Run the safety checks for a host that is not a member, and then apply the requested components to the host.

        The components must be among `COMPONENTS_FOR_ANY_HOST`. The caller has added the host to `cluster`, without any
        role, because resources can only be computed for a host that the cluster lists.
        """
        host = cluster.host(self.name)
        facts = gather(cluster, host, self.execute)

        # The safety check `CLUSTER_SECURED` refuses a run if a host's existing certificates do not match the inventory.
        # Skip that check, because this host will get no certificates.
        accepted = Accepted(self.gate.accepted, waived=(authority.CLUSTER_SECURED,))
        checks = safety_checks.select_checks({(name, Effect.INSTALL) for name in request.components if name != "socat"})
        survey = SurveyedRun(cluster=cluster, hosts=[host], facts={host.name: facts})
        with advice_for_ansible():
            refuse(identity.find_refusals(cluster, survey.facts, accepted))
            refuse(safety_checks.run_checks(checks, survey), accepted)
        if "proxy" in request.components:
            # The first host may have had no reason to test the proxy, so the hosts with older settings get a test too.
            reason = " for older settings" if is_new_with_overrides(cluster, host, facts) else ""
            if self.gate.memory.once(f"trial of the proxy{reason}", lambda: self._test_proxy(survey)):
                facts = allow_disabling(facts)

        return self.apply_resources(
            request, cluster, facts, _collect_resources(request.components, cluster, host.name, facts)
        )

    def _update_filters_once(
        self, request: Request, admission: Admission, update: port_filters.FilterUpdate
    ) -> list[Result]:
        """Update the port filters of all hosts. The first task does that and gets the results, and the others wait."""
        cluster, memory = admission.cluster, self.gate.memory.within(admission.id)
        context = self.gate.make_context(cluster, update.hosts)
        results: list[Result] = []

        def update_host(run: Run, host: Host) -> None:
            def execute(program: str, on_line: Callable[[str], None]) -> None:
                run.connection(host).run(program, on_line, timeout=run.options.host_timeout)

            facts = run.facts[host.name]
            applied = replace(self, name=host.name, execute=execute).apply_resources(
                replace(request, part=ApplyOptions()), cluster, facts, update.step.resources(cluster, host, facts)
            )
            results.extend(replace(result, resource=f"{host.name}: {result.resource}") for result in applied.results)

        def update_all() -> bool:
            with context.open_run() as run:
                run.gather()
                run.on_hosts(update.step.stage.name, run.alive, partial(update_host, run))
            port_filters.warn_of_missed_hosts(run.report.failures, context)
            return True

        memory.once("port filters", update_all)
        return results

    def _test_proxy(self, survey: SurveyedRun) -> bool:
        """Test the HTTP proxy from this host, and raise MesosctlError if the test fails.

        The caller wraps this method in `gate.memory.once`, so that only one host makes the test. Otherwise a wrong
        password would be tried many times, and the proxy might lock the account. Return whether older proxy settings
        may be disabled.
        """
        context = self.gate.make_context(survey.cluster, survey.hosts)
        context.survey.facts.update(survey.facts)
        with advice_for_ansible():
            proxy_gate.check_changed_proxy_settings(context)
        proxy.print_proxy_warnings(context)
        return bool(context.survey.may_disable_overrides)

    def _get_admission_and_facts(self) -> tuple[Admission, Facts]:
        """Return the admission and the host's current facts.

        The facts are gathered again, because earlier tasks may have changed the host since the survey. The safety
        checks are repeated if the host did not answer the survey, or if another playbook or mesosctl command has
        changed the cluster in the meantime.
        """
        admission = self.gate.get_admission()
        facts = gather(admission.cluster, admission.cluster.host(self.name), self.execute)

        # `admission.packages` has a key for each host that answered the survey.
        was_unreachable = self.name not in admission.packages
        if was_unreachable or _has_record_changed(admission, facts):
            admission = self.gate.get_admission(instead_of=admission)
        if self.name not in admission.packages:
            raise MesosctlError("its facts could not be gathered, so it was not checked", fix="run the playbook again")
        if self.name in admission.may_disable_overrides:
            facts = allow_disabling(facts)
        return admission, replace(facts, packages=admission.packages[self.name])

    def _prepare_cluster(self, admission: Admission, component_names: Sequence[str], host: Host) -> Cluster:
        """Return the cluster, completed with the keys and the software that the named components need.

        The result is computed once and shared between hosts.

        The returned cluster also has ZooKeeper's TLS settings. Turning on TLS takes several phases, and each playbook
        run advances by one phase. That advance happens when the first task configures a ZooKeeper server. Earlier tasks
        get the settings of the current phase. That task and all later tasks get the settings of the next phase.
        """
        memory = self.gate.memory.within(admission.id)
        if "zookeeper" in component_names and host.has(Role.ZOOKEEPER):
            memory.put("ZooKeeper is configured", True)
        with_next_phase = bool(memory.get("ZooKeeper is configured"))

        def complete() -> Cluster:
            survey = self.gate.load_survey(admission)
            with _lock_state_folder(admission.cluster, self.gate.may_change_hosts):
                cluster = prepare_cluster_for_run(survey, component_names, store=self.gate.may_change_hosts)
            return _with_tls_phase(cluster, survey.all_facts, with_next_phase=with_next_phase)

        return memory.once(f"cluster for {list(component_names)} {with_next_phase}", complete)

    def _may_get_record(self, admission: Admission, host: Host) -> bool:
        """Return whether the host may be given the record.

        A server may always be given the record, and this method remembers that a server gets it. Other hosts must wait
        until at least one server has the record. Otherwise the only copy of the record might be on the machine that
        runs Ansible. If that machine were lost, the cluster's id would be lost too.
        """
        if host.roles & RECORD_KEEPER_ROLES:
            self.gate.memory.put("a server has the record", True)
        surveyed_record = admission.cluster.record
        return bool((surveyed_record and surveyed_record.revision) or self.gate.memory.get("a server has the record"))

    def _may_start_agent(self, admission: Admission, host: Host, facts: Facts) -> bool:
        """Return whether the host's Mesos agent may be started, and warn if not.

        A new agent that has its own credential can only register with masters that know this credential. The playbook
        may have skipped a master, for example because of `--limit`. If a skipped master lacks the credential, the agent
        is not started.
        """
        cluster, memory = admission.cluster, self.gate.memory.within(admission.id)
        # There is nothing to check if the agent may already be running, or if the agent has no credential of its own.
        # The same holds if the agent still uses the credential that all agents share.
        if may_run(facts, AGENT) or not (host.has(Role.AGENT) and logins.agents_have_own_credentials(cluster)):
            return True
        if facts.mesos.logins.uses_shared:
            return True

        # `_remember_updated_master` sets this key for each master that has received the agents' credentials.
        skipped_masters = [
            master for master in cluster.with_role(Role.MASTER) if not memory.get(f"logins of {master.name}")
        ]
        refusing_masters = masters.find_masters_without_login(self.gate.make_context(cluster, skipped_masters), host)
        if refusing_masters:
            self.gate.warn(
                f"The agent of {host.name} was installed but not started, because these masters have no credential "
                f"for it yet: {host_list(refusing_masters, 60)}. To start it, run the whole playbook without --limit"
            )
        return not refusing_masters

    def _remember_updated_master(self, request: Request, admission: Admission, host: Host, facts: Facts) -> None:
        """If the task has updated a master, remember that the master now accepts the agents' own credentials.

        The entry in `gate.memory` is for later tasks of this playbook run. `mark_master_updated` creates a file on this
        machine, which later playbook runs can see too.
        """
        if "mesos" in request.components and host.has(Role.MASTER):
            self.gate.memory.within(admission.id).put(f"logins of {host.name}", True)
        if request.mode.write and "mesos_master_service" in request.components:
            agent_logins.mark_master_updated(admission.cluster, host, facts)

    def apply_resources(
        self, request: Request, cluster: Cluster, facts: Facts, declared: Sequence[Resource]
    ) -> AppliedComponents:
        """Run the shell script that applies the declared resources on the host, and return the script's results.

        A real run also uploads missing archives first, locks the host while the script runs, and writes to the audit
        log. A dry run does none of these. `Mask` hides the cluster's secrets in the output.
        """
        resources, write = request.part.select_resources(declared), request.mode.write
        program = HostProgram(
            self.name,
            resources,
            request.mode,
            mask=Mask(cluster),
            step_timeout=request.step_timeout,
            lock=lock.make_host_lock(cluster, self.gate.run_id, ACTION, LOCK_SECONDS) if write else None,
            unlock=True,
        )

        try:
            if write:
                # The lock on a host does not distinguish between two runs from the same machine. So this task would
                # take over the host locks of a mesosctl command that is running on this machine. Such a command also
                # holds a local lock, so refuse to continue if that local lock is held.
                lock.refuse_if_locked(cluster)
                for archive in upload.find_missing_archives(resources, facts):
                    self.put(archive.source, upload.get_upload_path(archive))
            reader = program.run(self.execute)
        except MesosctlError as error:
            if write:
                self._write_audit_log(cluster, (), getattr(error, "cause", "refused"))
            raise

        results = tuple(reader.results.values())
        if write:
            self._write_audit_log(cluster, [result.resource for result in results if result.status is Status.CHANGED])
        for note in reader.notes:
            self.gate.warn(note)
        return AppliedComponents(results=results, member=rolling.read_member_state(reader))

    def _write_audit_log(self, cluster: Cluster, changed: Sequence[str], failure: str = "") -> None:
        """Write this task's changes or failure to the audit log.

        A task that changed nothing is logged only if the playbook has logged nothing yet.
        """
        with _lock_state_folder(cluster):
            if changed or failure or not self.gate.memory.get("audited"):
                audit.record_ansible_part(cluster, self.gate.run_id, self.name, Mask(cluster), changed, failure)
                self.gate.memory.put("audited", True)


def _collect_resources(names: Sequence[str], cluster: Cluster, host: str, facts: Facts) -> list[Resource]:
    """Return the resources of the named components for a host, in order."""
    return [item for name in names for item in tasks.resources_of_component(name, cluster, cluster.host(host), facts)]


def _has_record_changed(admission: Admission, facts: Facts) -> bool:
    """Return whether a host's copy of the record shows that another run has changed the cluster since the survey.

    That is the case if the copy is newer than the surveyed record, and is not the revision that this playbook delivers.
    """
    stored, surveyed, planned = facts.record.copy, admission.cluster.record, admission.next_record
    return bool(stored and surveyed and stored.revision > surveyed.revision and stored != planned)


def _cache_next_record(admission: Admission) -> bool:
    """Cache the record's next revision on this machine, before a server gets it.

    Return False, and cache nothing, if another run has cached a different revision since the survey.
    """
    cluster, planned = admission.cluster, admission.next_record
    with _lock_state_folder(cluster):
        has_changed = read_cached(ClusterState(cluster.state_dir)) not in (admission.cached_record, planned)
        if planned and not has_changed:
            cache.store_record(cluster, planned, Endpoints(cluster).is_routed_by_system_config)
    return not has_changed


def _with_tls_phase(cluster: Cluster, facts: Mapping[str, Facts], *, with_next_phase: bool) -> Cluster:
    """Return the cluster with ZooKeeper's TLS in its current phase, or in the next phase if `with_next_phase` is set.

    Each phase needs a restart of all ZooKeeper servers. A playbook restarts them only once, so TLS advances by one
    phase at most.
    """
    cluster = tls.keep_current_phase(cluster, facts)
    phases = tls.plan_phases(cluster, facts) if with_next_phase else []
    return tls.with_phase(cluster, phases[0]) if phases else cluster


@contextmanager
def _lock_state_folder(cluster: Cluster, may_change_hosts: bool = True) -> Iterator[None]:
    """Let only one process at a time write to the cluster's state folder on this machine.

    No lock is taken if `may_change_hosts` is false.
    """
    if not may_change_hosts:
        yield
        return

    cluster.state_dir.mkdir(parents=True, exist_ok=True, mode=0o700)
    with (cluster.state_dir / "ansible.lock").open("a") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield
