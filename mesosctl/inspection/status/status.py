"""Gathers the status of a cluster, for `mesosctl status` and for other commands that need to know its health.

Each host runs one shell program that queries systemd and all of the host's services. Each component has a `probe`
object with three methods:

- `ask` returns the component's part of the shell program.
- `read` parses one host's answer into a *standing*, which is the state of the service on that host.
- `judge` combines the standings of all hosts into the component's overall *health*.

The fields of `systemctl show` are described in systemctl(1) and org.freedesktop.systemd1(5).
"""

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, field, replace
from typing import Any

from mesosctl.engine.failure_causes import FINISH_RESTORE, NO_SPACE, make_crash_loop_error
from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import render_script
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.status import control_machine, disasters, disks, unlisted
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem
from mesosctl.problems.documents import as_cause, as_failure
from mesosctl.resources.shell_syntax import without_comments, without_indentation
from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis
from mesosctl.shared.marathon_model.answers.troubles import BlockedJob, HeldApp
from mesosctl.support.expiry import BROWSER, CRITICAL_PERIOD
from mesosctl.support.frozen import frozen
from mesosctl.support.polling import wait_until
from mesosctl.support.refused_logins import is_refused_login
from mesosctl.tasks import components
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.marathon.component import MarathonHealth
from mesosctl.tasks.marathon.service import READY_TIMEOUT
from mesosctl.tasks.mesos import interpreter
from mesosctl.tasks.mesos.agent import DOCKER_STOPPED, AgentState, suggest_starting_docker
from mesosctl.tasks.mesos.master import MastersHealth, MasterState
from mesosctl.tasks.mesos.package import CURRENT
from mesosctl.tasks.mesos.releases import FORMER_LINK
from mesosctl.tasks.mesos.service import MASTER
from mesosctl.tasks.monitoring import certificate_expiry
from mesosctl.tasks.status import Health, HostStatus, ServiceState

UNKNOWN_VERSION = "unknown version"
_OFFER_SECONDS = 5
"""How long an instance that restarts may wait until its volume is offered again."""


@frozen(kw_only=True)
class ClusterStatus:
    """The status of each host that was asked, and the health of each component."""

    hosts: tuple[HostStatus, ...]
    """In the inventory's order."""
    healths: Mapping[str, Health | None] = field(default_factory=dict)
    """The health of each component, under keys such as `masters`, `marathon` and `ensemble` (for ZooKeeper).

    A value is None if the cluster does not have that component, or if some hosts of the component were not asked.
    """
    out_of_date: Problem | None = None
    """Set if the inventory or the secrets on this machine are out of date."""
    disasters: tuple[Problem, ...] = ()
    """The problems which say that ZooKeeper has lost its data or its quorum.

    `gather_status` leaves this field empty. Call `with_disasters` to fill it.
    """
    unlisted: tuple[Problem, ...] = ()
    """Problems about registered agents, or a leading master, that the inventory does not list."""

    @property
    def green(self) -> bool:
        """Whether all is well: the cluster works, no certificate is about to expire, and no app waits for data."""
        return self.is_working and not (self.expiring_certificate_kinds or self.held_apps or self.misses_volumes)

    @property
    def misses_volumes(self) -> bool:
        """Whether an app waits for a volume that no agent offers. A volume on a drained agent is not missing."""
        masters = self.healths.get("masters")
        drained = {*masters.drained, *masters.draining} if isinstance(masters, MastersHealth) else set()
        waits = (app.waiting for app in self.troubled_apps if app.cause == "volume" and app.waiting)
        return any(wait.seconds >= _OFFER_SECONDS and not drained.issuperset(wait.hosts) for wait in waits)

    @property
    def expiring_certificate_kinds(self) -> set[str]:
        """The kinds of certificates that have expired, or are about to."""
        limit = time.time() + CRITICAL_PERIOD.total_seconds()
        return {expiry.kind for host in self.hosts for expiry in host.certificates if expiry.until <= limit}

    @property
    def is_working(self) -> bool:
        """Whether all services and components are healthy, and no disk is full. The state of apps does not count.

        A healthy service runs, is enabled, and is part of its quorum or registered with the master. The service must
        also be able to start again if it is restarted (see `is_host_working`).
        """
        return (
            not self.disasters
            and all(is_host_working(host) and not _cannot_run_some_apps(host) for host in self.hosts)
            and not any(space.is_full for host in self.hosts for space in host.disks.values())
            and all(health is None or health.healthy for health in self.healths.values())
        )

    @property
    def can_run_tasks(self) -> bool:
        """Whether a master leads and has an agent, and any Marathon is connected to it. Other hosts may be down."""
        masters, marathon = self.healths.get("masters"), self.healths.get("marathon")
        if self.disasters or not (isinstance(masters, MastersHealth) and len(masters.leaders) == 1 and masters.agents):
            return False
        return not isinstance(marathon, MarathonHealth) or (
            len(marathon.leaders) == 1 and marathon.subscribed is not False
        )

    @property
    def troubled_apps(self) -> tuple[Diagnosis, ...]:
        """The apps and pods that are failing, waiting or unhealthy."""
        marathons = self.healths.get("marathon")
        return marathons.troubled if isinstance(marathons, MarathonHealth) else ()

    @property
    def held_apps(self) -> tuple[HeldApp, ...] | None:
        """The apps and pods that are kept stopped while their volumes are restored from a backup.

        The value is None if Marathon does not report such apps.
        """
        marathons = self.healths.get("marathon")
        return marathons.held_apps if isinstance(marathons, MarathonHealth) else None

    @property
    def blocked_jobs(self) -> tuple[BlockedJob, ...]:
        """The scheduled jobs that cannot start, because their previous run is still active on an unreachable agent."""
        marathons = self.healths.get("marathon")
        return marathons.blocked_jobs if isinstance(marathons, MarathonHealth) else ()

    def list_expiry_notices(self, cluster: Cluster) -> list[Problem]:
        return certificate_expiry.report_expiring_certificates(
            cluster, {host.host: host.certificates for host in self.hosts}
        )

    @property
    def has_component_trouble(self) -> bool:
        """Whether any component reports that something is wrong.

        Right after a start of the cluster, such trouble often ends by itself.
        """
        return any(health and health.describe(frozenset()).trouble for health in self.healths.values())

    def to_document(self) -> dict[str, Any]:
        """Return the status as a JSON document, with the hosts, the problems and the health of each component."""
        probes = {component.probe.summary_key: component.probe for component in COMPONENTS}
        out_of_date = None
        if self.out_of_date:
            out_of_date = {"id": self.out_of_date.id, "what": self.out_of_date.text, "fix": self.out_of_date.fix}

        return {
            "hosts": [_make_host_document(host) for host in self.hosts],
            "disasters": [as_cause(disaster) for disaster in self.disasters],
            "unlisted": [as_cause(problem) for problem in self.unlisted],
            **{key: probes[key].summary_document(health) if health else None for key, health in self.healths.items()},
            "out_of_date": out_of_date,
        }


def is_host_working(host: HostStatus) -> bool:
    """Whether all services of a host work and could be restarted, and no certificate that they need has expired.

    A service cannot be restarted if the Python interpreter that it needs has been replaced.
    """
    return (
        not host.failure
        and all(service.state == "active" and service.enabled for service in host.services)
        and all(standing.state.works for standing in host.standings.values())
        and all(problem.id != interpreter.PYTHON_REPLACED for problem in host.problems)
        and all(certificate.until > time.time() for certificate in host.certificates if certificate.kind != BROWSER)
    )


def _cannot_run_some_apps(host: HostStatus) -> bool:
    """Whether the host's agent has stopped offering a damaged volume or resource, or its Docker engine is stopped.

    `is_host_working` ignores these faults, so that they do not keep `mesosctl patch` from updating the host.
    """
    agent = host.standings.get(Role.AGENT)
    return isinstance(agent, AgentState) and (bool(agent.set_aside) or agent.docker_stopped)


def _make_host_document(host: HostStatus) -> dict[str, Any]:
    standing_documents: dict[str, Any] = {}
    for component in COMPONENTS:
        standing = host.standings.get(component.role)
        standing_documents[component.probe.key] = component.probe.document(standing) if standing else None

    return {
        "host": host.host,
        "services": [asdict(service) for service in host.services],
        "release": host.release,
        "version": host.version,
        "former_version": host.former_version,
        **standing_documents,
        "failure": asdict(host.failure) if host.failure else None,
        "problems": [as_failure(problem) for problem in host.problems],
        "certificates": [{"kind": expiry.kind, "until": expiry.until} for expiry in host.certificates],
    }


def gather_status(run: Run) -> ClusterStatus:
    """Query the hosts of a run, with one round trip each, and return the cluster's status.

    If a host cannot be reached, its status only records that failure.
    """
    cluster = run.cluster

    def build_program(host: Host) -> str:
        questions = [
            disks.build_query(cluster, host),
            build_units_script(cluster, host),
            *(component.probe.ask(cluster, host) for component in components.list_components(host)),
            interpreter.build_python_check(),
            certificate_expiry.build_certificate_query(cluster),
            control_machine.build_ca_query(cluster),
        ]
        return without_indentation(without_comments("".join(questions)))

    answers = ask(run, "status", build_program)
    hosts = tuple(
        parse_host_status(answers[host.name], host, run.mask)
        if host.name in answers
        else HostStatus(host=host.name, failure=run.report.hosts[host.name].failure)
        for host in run.hosts
    )

    probes = [component.probe for component in COMPONENTS if component.probe.summary_key]
    healths = {probe.summary_key: probe.judge(cluster, hosts) for probe in probes}
    return ClusterStatus(
        hosts=hosts,
        healths=healths,
        out_of_date=control_machine.check_up_to_date(cluster, answers),
        unlisted=tuple(unlisted.find_problems(cluster, answers)),
    )


def build_units_script(cluster: Cluster, host: Host) -> str:
    """Return the shell code that asks systemd about a host's services. The components' own queries may follow it."""
    host_components = components.list_components(host)
    # `release` is the link to the installed Mesos. `former_release` is the link to the Mesos from before an upgrade.
    variables = {
        "services": " ".join(f"{component.service} {component.log(cluster)}" for component in host_components),
        "release": CURRENT,
        "former_release": FORMER_LINK,
        "prefix": cluster.mesos.prefix,
    }
    return render_script("inspection/status/status.sh", variables)


def with_disasters(run: Run, status: ClusterStatus) -> ClusterStatus:
    """Return the status with `disasters` filled in, which says whether ZooKeeper has lost its data or its quorum.

    That check needs detailed facts from the hosts, which take time to gather. So the check is skipped if the cluster
    works and no framework is disconnected. A disconnected framework is suspicious, because a Marathon that has lost its
    state registers anew and leaves its old framework behind.
    """
    standings = (standing for host in status.hosts for standing in host.standings.values())
    has_disconnected_frameworks = any(
        isinstance(standing, MasterState) and standing.disconnected for standing in standings
    )
    has_zookeeper_health = bool(status.healths.get("ensemble"))
    if not has_zookeeper_health or (status.is_working and not has_disconnected_frameworks):
        return status

    if not run.facts:
        run.gather()
    return replace(status, disasters=disasters.diagnose(run.cluster, run.facts, run.report.failures))


def wait_until_settled(fetch_status: Callable[[], ClusterStatus], timeout: float = READY_TIMEOUT) -> ClusterStatus:
    """Poll `fetch_status` after a start of the cluster, until the status is good or waiting would not improve it.

    Returns the last status. Waiting helps in two cases. A new Marathon leader subscribes to the master a moment after
    it starts. And overloaded masters may hold another election, after which the agents have to register again.
    """
    saw_election = False

    def get_status_if_settled() -> ClusterStatus | None:
        nonlocal saw_election
        status = fetch_status()
        saw_election = saw_election or _is_electing(status)
        is_recovering = saw_election and _runs_a_master(status) and not status.is_working
        may_improve = not status.disasters and (status.has_component_trouble or is_recovering)
        is_locked_out = any(is_refused_login(host.failure) for host in status.hosts)
        return None if may_improve and not is_locked_out else status

    return wait_until(get_status_if_settled, timeout=timeout, interval=1) or fetch_status()


def _is_electing(status: ClusterStatus) -> bool:
    """Whether the masters or the Marathons have no leader at the moment."""
    healths = status.healths.values()
    return any(isinstance(health, MastersHealth | MarathonHealth) and not health.leaders for health in healths)


def _runs_a_master(status: ClusterStatus) -> bool:
    """Whether any master is running, or is being restarted by systemd."""
    services = (service for host in status.hosts for service in host.services)
    return any(service.name == MASTER and service.state in ("active", "activating") for service in services)


def parse_host_status(answer: PrintedValues, host: Host, mask: Callable[[str], str] = str) -> HostStatus:
    """Parse a host's answer into its status, including its problems. `mask` hides secrets in the services' messages."""
    uptime = float(answer.first("uptime") or 0)
    host_status = HostStatus(
        host=host.name,
        services=tuple(_parse_service_state(name, fields, uptime) for name, fields in answer.pairs("unit")),
        standings={component.role: component.probe.read(answer) for component in components.list_components(host)},
        release=answer.first("release"),
        version=answer.first("version"),
        former_release=answer.first("former_release"),
        former_version=(answer.first("former") or UNKNOWN_VERSION) if answer.all("former") else "",
        upgrading=bool(answer.first("upgrading")),
        awaiting_restart=tuple(answer.all("awaiting_restart")),
        disks=disks.parse_answer(answer),
        certificates=certificate_expiry.parse_certificate_answers(answer.all("certificates")),
    )

    problems = (replace(problem, hosts=(host.name,)) for problem in _find_host_problems(answer, host_status, mask))
    return replace(host_status, problems=tuple(problems))


def _find_host_problems(
    answer: PrintedValues, host_status: HostStatus, mask: Callable[[str], str]
) -> Iterator[Problem]:
    """Yield the problems that a host's answer shows. The caller fills in the host's name.

    The problems are full disks, a replaced Python interpreter, whatever each component reports, a stopped Docker
    engine, and services that are suspended or keep exiting.
    """
    yield from disks.find_full_disks(host_status.disks)

    if python := answer.first("python_replaced"):
        yield interpreter.describe_replaced_python(python)
        # Mesos needs that Python interpreter, so its services exit. Any other problems would only be symptoms.
        return

    for component in COMPONENTS:
        if standing := host_status.standings.get(component.role):
            yield from component.probe.problems(standing)

    agent = host_status.standings.get(Role.AGENT)
    if isinstance(agent, AgentState) and agent.docker_stopped:
        message = "Docker is not running, so no app with an image starts here"
        yield Problem(DOCKER_STOPPED, (), message, suggest_starting_docker([host_status.host]))

    for service in answer.all("stopped"):
        message = f"service {service}: its process was stopped by a signal (SIGSTOP), although it appears to be running"
        fix = f"resume it: mesosctl exec --limit {host_status.host} -- systemctl kill --signal=CONT {service}"
        yield Problem("stopped", (), message, fix, title="service is suspended")

    roles = {component.service: component.role for component in COMPONENTS}
    # The script prints the services that keep exiting under the key `exits`, and their last log lines under
    # `complaint`.
    error_lines = answer.pairs("complaint")
    for service in answer.all("exits"):
        standing = host_status.standings.get(roles[service])
        if standing and standing.state.works:
            # The service exited a moment ago, but has been restarted and works now.
            continue
        yield _explain_exiting_service(
            host_status.host, service, [mask(line) for name, line in error_lines if name == service]
        )


def _explain_exiting_service(host: str, service: str, log: Sequence[str]) -> Problem:
    """Return the problem of a service that keeps exiting, with a reason from its last `log` lines.

    Apache Mesos and ZooKeeper report their reasons only in their logs.
    """
    error = make_crash_loop_error(host, service, log)
    problem = Problem(error.cause, (), error.what, error.fix or "", title="service keeps exiting")

    if error.cause == NO_SPACE:
        return replace(problem, title="full disk", fix=disks.FULL_DISK_FIX)
    if error.fix == FINISH_RESTORE:
        text = "ZooKeeper has only part of a backup, so the masters or Marathon refuse to start"
        return replace(problem, id="unfinished-restore", text=text, title="a restore was interrupted")
    if any("Incompatible agent info" in line for line in log):
        fix = "`mesosctl bootstrap`, with the attributes, resources and port that it had before in the inventory"
        return replace(problem, title="agent refuses its configuration", fix=fix)
    # `symptom_of` names a check of `mesosctl doctor`. If that check, `ports`, finds the program that occupies the port,
    # `doctor` reports that program instead of this problem.
    if any("address already in use" in line.lower() for line in log):
        return replace(problem, symptom_of="ports")
    return problem


def _parse_service_state(name: str, text: str, uptime: float) -> ServiceState:
    """Parse the output of `systemctl show` for a service. `uptime` is the number of seconds since the host booted."""
    fields = dict(part.split("=", 1) for part in text.split() if "=" in part)
    if fields.get("LoadState") != "loaded":
        return ServiceState(name=name, state="missing")

    state = fields.get("ActiveState", "inactive")
    # systemd counts microseconds since the boot.
    active_since = int(fields.get("ActiveEnterTimestampMonotonic") or 0) / 1e6
    return ServiceState(
        name=name,
        state=state,
        enabled=fields.get("UnitFileState") == "enabled",
        seconds=max(0.0, uptime - active_since) if state == "active" and active_since else None,
        pid=int(fields.get("MainPID") or 0),
        restarts=int(fields.get("NRestarts") or 0),
    )
