"""Finds out whether an app's tasks listen on their ports, independently of their health checks.

Marathon uses this to report an app that runs but cannot be reached. A *probe* is one attempt to connect to a port. A
port with a VIP (a virtual IP address in front of the app's instances) is probed as soon as its task runs. Many apps
never use the port that they are given, so any other port is probed only while its state is being queried. Probing ends
when the port accepts a connection. Watching the port after that is the job of a health check.

A port that stays closed is reported as a symptom, for which mesosctl may declare a release failed. A port counts as
closed if it refuses the connection, or if it is mapped into a container and Docker's proxy hangs up. A timeout does not
count, so a firewall that drops the probes cannot make a release fail. The results are kept only in memory.

A server such as gunicorn keeps its port open while all its workers die. So a port that is open can also be probed with
an HTTP request. That test has a state of its own, which is OPEN after any answer, and CLOSED without one.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import islice

from msgspec.structs import replace

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.marathon.core.effects import MarathonEffects, Probe, ProbeResult, Purpose
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.structs import Instance, has_checks
from mesosctl.shared.marathon_model import Pod, RunSpec, config_version
from mesosctl.shared.marathon_model.answers.diagnosis import Symptom, SymptomKind
from mesosctl.shared.marathon_model.answers.ports import AppPort, PortState
from mesosctl.shared.marathon_model.answers.release import LISTEN_SECONDS
from mesosctl.shared.marathon_model.answers.status import AppWarning, WarningCode
from mesosctl.shared.marathon_model.declared_times import compute_start_seconds
from mesosctl.shared.marathon_model.ingress import IngressRoute
from mesosctl.shared.marathon_model.names import describe_port, list_valid_vips, ports_of
from mesosctl.shared.marathon_model.succession import list_port_identities, list_routes, match_ports

SINGLE_PROBE_SECONDS = 10.0
"""How long the result of a probe that is not repeated stays valid."""
_WARNING_SECONDS = 600.0
"""How long the warning about unanswered probes is shown."""
_MAX_PROBED_INSTANCES = 10
_MAX_PROBED_PORTS = 20
_TIMEOUT_SECONDS = 2.0
_SLOW_ANSWER_SECONDS = 10.0
"""The timeout of a repeated HTTP request. A version must not fail for being a little slower than its predecessor."""
_INTEREST_SECONDS = 10.0
"""A port without a VIP is probed for this long after its state was last queried."""
_SHORTEST_PAUSE, _LONGEST_PAUSE = 0.5, 30.0
_CLOSED_PORT_ADVICE = (
    "the app must listen on all addresses, at $PORT0 or its containerPort. If it starts slowly, give it a health "
    "check with enough gracePeriodSeconds; if it no longer needs the port, remove it from the definition"
)
_NO_ANSWER_ADVICE = (
    "the previous version answered there, so look in the log for workers that cannot start. If it starts slowly, give "
    "it a health check with enough gracePeriodSeconds"
)
_STANDBY_ADVICE = "If it can listen only after the old instance has stopped, set minimumHealthCapacity to 0"


@dataclass(slots=True)
class _PortTest:
    """What the probes have found out about one port of one task. `asked_at` is the time of the last query."""

    asked_at: float
    repeats: bool
    follows_checks: bool
    """Whether the task had passed its health and readiness checks when the probes began."""
    next_probe: Timer | None = None
    state: PortState = PortState.PENDING
    task_age_at_last_refusal: float = 0.0
    """For how long the task had been running when the port last refused a connection."""


@dataclass(eq=False, repr=False)
class PortChecks:
    """Probes the ports of running tasks on demand.

    VIPs exist only in a cluster that has service discovery. `_passes_checks` tells whether an instance has passed its
    health and readiness checks.
    """

    _clock: Clock
    _effects: MarathonEffects
    _instances: Instances
    _has_service_discovery: Callable[[], bool]
    _passes_checks: Callable[[Instance], bool]
    _tests: dict[str, dict[tuple[str, int, str], _PortTest]] = field(default_factory=dict)
    """The probe results by app id, and then by task id, index of the port and protocol."""
    _warnings: dict[str, AppWarning] = field(default_factory=dict)
    _warning_timers: dict[str, Timer] = field(default_factory=dict)

    def update_app(self, app_id: str, spec: RunSpec | None) -> None:
        """Forget the app's tasks that have ended, and start probing the ports that have a VIP.

        Marathon calls this after each change to the app or its instances. Probing early means that the state of these
        ports is known by the time somebody asks for the app's status. `spec` is the app's definition, or None if the
        app was removed.
        """
        tests = self._tests.pop(app_id, {})
        live_tests = {key: test for key, test in tests.items() if self._instances.find_by_task(key[0])}
        if live_tests:
            self._tests[app_id] = live_tests

        if spec:
            # The result is not needed: asking starts the probes.
            self.find_dead_vip(spec)

    def list_ports(self, spec: RunSpec) -> tuple[AppPort, ...]:
        """Return the state of each of the app's ports, and start probing the ports that were not probed yet."""
        vips = self._list_vip_ports(spec)
        return tuple(self._examine_port(spec, port, has_vip=port.index in vips) for port in list_probed_ports(spec))

    def find_dead_vip(self, spec: RunSpec) -> Symptom | None:
        """Return a description of the first port with a VIP that is still closed after `LISTEN_SECONDS`, or None.

        This also starts probing these ports.
        """
        vip_ports = [list_probed_ports(spec)[index] for index in self._list_vip_ports(spec)]
        symptoms = [self._examine_port(spec, port, has_vip=True).symptom for port in vip_ports]
        return next((symptom for symptom in symptoms if symptom and symptom.seconds > LISTEN_SECONDS), None)

    def handle_probe_result(self, probe: Probe, result: ProbeResult) -> None:
        """Record the result of a probe, and schedule another probe unless the port is open.

        `probe.number` is the index of the port in the app's definition.
        """
        test = self._tests.get(probe.app_id, {}).get((probe.task_id, probe.number, probe.protocol))
        instance = self._instances.find_by_task(probe.task_id)
        if test is None or instance is None:
            return

        if test.next_probe:
            test.next_probe.cancel()

        # Docker's proxy for a mapped port accepts every connection, and hangs up if nothing listens behind it.
        is_closed = result.refused or (result.hung_up and probe.number in _list_mapped_ports(instance.app))
        if probe.protocol == "HTTP":
            is_closed, probe = result.status is None, replace(probe, timeout=_SLOW_ANSWER_SECONDS)

        if is_closed:
            test.state, test.task_age_at_last_refusal = PortState.CLOSED, self._seconds_running(instance)
        elif result.connected:
            test.state = PortState.OPEN
        # A port that has refused a connection is within reach, so a later timeout does not excuse it.
        elif test.state is PortState.CLOSED:
            test.task_age_at_last_refusal = self._seconds_running(instance)
        else:
            test.state = PortState.UNKNOWN

        if test.repeats and test.state is not PortState.OPEN:
            # The pause is a twentieth of the task's age, so a port that stays closed is probed less and less often.
            pause = min(max(_SHORTEST_PAUSE, self._seconds_running(instance) / 20), _LONGEST_PAUSE)
            test.next_probe = self._clock.after(pause, lambda: self._try_again(probe, test))

    def _try_again(self, probe: Probe, test: _PortTest) -> None:
        """Probe a port again if its task still exists, and the port has a VIP or was queried recently.

        Otherwise forget the port's state.
        """
        instance = self._instances.find_by_task(probe.task_id)
        is_asked_for = self._clock.monotonic() < test.asked_at + _INTEREST_SECONDS
        if instance and (is_asked_for or probe.number in self._list_vip_ports(instance.app)):
            self._effects.probe(probe)
        else:
            # Drop the state, so that the next query does not get an outdated answer.
            self._tests.get(probe.app_id, {}).pop((probe.task_id, probe.number, probe.protocol), None)

    def _examine_port(self, spec: RunSpec, port: AppPort, *, has_vip: bool) -> AppPort:
        """Return the state of one of the app's ports. It is CLOSED only if each examined instance refuses a probe."""
        index, running = port.index, self._list_running(spec)
        # Use the first state that is not CLOSED. The generator is lazy, so an instance is probed only after all earlier
        # instances have refused a connection.
        states = (self.query_state(instance, index) for instance in running)
        default_state = PortState.CLOSED if running else PortState.UNKNOWN
        state = next((state for state in states if state is not PortState.CLOSED), default_state)

        symptom = None
        if state is PortState.CLOSED:
            longest_running = max(running, key=self._seconds_running)
            symptom = self._describe_closed_port(longest_running, index, has_vip)

        return replace(port, has_vip=has_vip, state=state, symptom=symptom)

    def _list_running(self, spec: RunSpec) -> list[Instance]:
        """Return up to `_MAX_PROBED_INSTANCES` running instances, leaving out any that run an outdated definition."""
        running = (
            instance
            for instance in self._instances.list_by_app(spec.id)
            if instance.is_running and config_version(instance.app) == config_version(spec)
        )
        return list(islice(running, _MAX_PROBED_INSTANCES))

    def query_state(self, instance: Instance, index: int, *, repeats: bool = True, protocol: str = "TCP") -> PortState:
        """Return what is known about one port of a task. The first query sends a probe and returns PENDING.

        Without `repeats`, a port that is not open gets only a single probe.
        """
        tests, now = self._tests.setdefault(instance.app_id, {}), self._clock.monotonic()
        test = tests.get((instance.task_id, index, protocol))
        # A slow starter opens its ports about when it passes its checks, so an earlier refusal says nothing any more.
        if test and test.state is PortState.CLOSED and not test.follows_checks and self._passes_checks(instance):
            if test.next_probe:
                test.next_probe.cancel()
        elif test:
            if test.repeats or test.state in (PortState.OPEN, PortState.PENDING):
                if repeats:
                    test.asked_at, test.repeats = now, True
                return test.state
            if not repeats and now < test.asked_at + SINGLE_PROBE_SECONDS:
                return test.state

        host_port = _find_tcp_host_port(instance, index)
        if not host_port or not instance.agent:
            return PortState.UNKNOWN

        route = list_http_routes(instance.app).get(index) if protocol == "HTTP" else None
        tests[instance.task_id, index, protocol] = _PortTest(now, repeats, follows_checks=self._passes_checks(instance))
        probe = Probe(
            purpose=Purpose.PORT,
            task_id=instance.task_id,
            number=index,
            protocol=protocol,
            host=instance.agent.address or instance.agent.host,
            port=host_port,
            timeout=_TIMEOUT_SECONDS,
            app_id=instance.app_id,
            host_name=route.hosts[0] if route and route.hosts else None,
        )
        self._effects.probe(probe)
        return PortState.PENDING

    def compute_seconds_until_next_probe(self, app_id: str) -> float:
        """Return the seconds until one of the app's ports that is not open may be probed again."""
        now, tests = self._clock.monotonic(), self._tests.get(app_id, {}).values()
        left = (test.asked_at + SINGLE_PROBE_SECONDS - now for test in tests if test.state is not PortState.OPEN)
        return min((seconds for seconds in left if seconds > 0), default=SINGLE_PROBE_SECONDS)

    def warn_of_silence(self, instance: Instance, index: int) -> None:
        """Give an app without checks a warning for a while, because Marathon had to do without a port's answer."""
        app = instance.app
        if app.id in self._warnings or has_checks(app) or not instance.agent:
            return
        self._warnings[app.id] = AppWarning(
            code=WarningCode.PORT_UNANSWERED,
            message=f"Marathon got no answer from {describe_port(app, index)} on {instance.agent.host}, "
            "so it could not check that the new instances accept connections",
            fix="let Marathon's hosts reach the tasks' ports, or add a health check that the agent runs, "
            + ("in the container's healthCheck" if isinstance(app, Pod) else "such as MESOS_TCP"),
        )
        self._warning_timers[app.id] = self._clock.after(_WARNING_SECONDS, lambda: self.drop_warning(app.id))

    def drop_warning(self, app_id: str) -> None:
        if self._warnings.pop(app_id, None):
            self._warning_timers.pop(app_id).cancel()

    def list_warnings(self, app_id: str) -> list[AppWarning]:
        return [self._warnings[app_id]] if app_id in self._warnings else []

    def describe_unopened_port(self, instance: Instance, index: int) -> Symptom:
        """Return the symptom of a replacement that does not answer at a port of the old instances."""
        symptom = self._describe_closed_port(instance, index, has_vip=index in self._list_vip_ports(instance.app))
        if test := self._tests[instance.app_id].get((instance.task_id, index, "HTTP")):
            port, seconds = describe_port(instance.app, index), round(test.task_age_at_last_refusal, 1)
            reason = f"{port} accepts connections on {symptom.host}, but answers no HTTP request"
            return replace(symptom, kind=SymptomKind.PORT, reason=reason, seconds=seconds, fix=_NO_ANSWER_ADVICE)
        return replace(symptom, kind=SymptomKind.PORT, fix=f"{symptom.fix}. {_STANDBY_ADVICE}")

    def _describe_closed_port(self, instance: Instance, index: int, has_vip: bool) -> Symptom:
        assert instance.agent
        port = describe_port(instance.app, index)
        return Symptom(
            kind=SymptomKind.NOT_SERVED,
            reason=f"{port}{', which has a VIP,' if has_vip else ''} refuses connections on {instance.agent.host}",
            # The port may have opened since the last probe, so only a refusal after the deadline fails a release.
            seconds=round(self._tests[instance.app_id][instance.task_id, index, "TCP"].task_age_at_last_refusal, 1),
            start_seconds=compute_start_seconds(instance.app),
            task_id=instance.id if isinstance(instance.app, Pod) else instance.task_id,
            host=instance.agent.host,
            agent_id=instance.agent.id,
            fix=_CLOSED_PORT_ADVICE,
        )

    def _list_vip_ports(self, spec: RunSpec) -> list[int]:
        """Return the indexes of the app's ports that have a VIP, or none if this cluster provides no VIPs."""
        if not self._has_service_discovery():
            return []
        return sorted({vip.port_index for vip in list_valid_vips(spec) if vip.port_index < _MAX_PROBED_PORTS})

    def _seconds_running(self, instance: Instance) -> float:
        return max(0.0, self._clock.now() - instance.since)


def can_probe(instance: Instance, index: int) -> bool:
    """Return whether the instance's port with this index is a TCP port that is published on its host."""
    return bool(instance.agent and _find_tcp_host_port(instance, index))


def list_probed_ports(spec: RunSpec) -> list[AppPort]:
    return list_port_identities(spec)[:_MAX_PROBED_PORTS]


def list_http_routes(spec: RunSpec) -> dict[int, IngressRoute]:
    """Return the routes over which the app's tasks get HTTP/1 requests, by the index of their port."""
    return {route.index: route for route in list_routes(spec) if (route.mode, route.protocol) == ("http", "http1")}


def map_ports(indexes: tuple[int, ...], old: RunSpec, new: RunSpec) -> tuple[int, ...]:
    """Return the indexes that these ports of the definition `old` have in `new`, leaving out removed ports."""
    if not indexes or (ports_of(old), old.labels) == (ports_of(new), new.labels):
        return indexes
    matches = match_ports(old, new)
    heirs = {heir for index in indexes for heir in matches[index]}
    # A port that hands its URL to another one may have further clients.
    names = {ports_of(old)[index].name for index in indexes}
    return tuple(port.index for port in list_probed_ports(new) if port.index in heirs or port.name in names)


def _find_tcp_host_port(instance: Instance, index: int) -> int | None:
    host_ports = [port for task in instance.tasks for port in task.ports]
    is_tcp = index < len(host_ports) and "tcp" in ports_of(instance.app)[index].protocol
    return host_ports[index] if is_tcp else None


def _list_mapped_ports(spec: RunSpec) -> list[int]:
    """Return the indexes of the ports that have a container port."""
    return [index for index, port in enumerate(ports_of(spec)) if getattr(port, "containerPort", None) is not None]
