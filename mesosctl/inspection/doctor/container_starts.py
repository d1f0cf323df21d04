"""Starts a test container on agents and explains the result, for `mesosctl doctor` and the first `start-cluster`."""

from collections.abc import Iterable, Iterator, Mapping
from functools import partial

from mesosctl.engine.probe import ask_without_failing
from mesosctl.engine.run import Run
from mesosctl.inspection.probes import published_ports
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem, Severity, merge_problems
from mesosctl.tasks.docker import apparmor
from mesosctl.tasks.docker.container_probe import ProbeResult

CANNOT_START = "container-runtime"
_AT_ONCE = 32
"""A test container lasts less than two minutes, so it must not wait for those of a whole large cluster."""
_PORT_FIX = (
    "let the host's forward chains accept packets from and to docker0; `mesosctl check` prints the rules for a chain "
    "that drops them all. If forwarding is off, run `sysctl -w net.ipv4.ip_forward=1`"
)
_FIX = (
    "correct `docker.settings`, and run `mesosctl bootstrap`. If the fault is in the host's own settings, "
    "correct those, drain the agent, and restart Docker. Otherwise install a runc and containerd that suit this Docker"
)


def probe_engines(run: Run) -> list[Problem]:
    """Return causes for the agents whose containers do not start or cannot be reached, and warn of unchecked ones."""
    results = probe_containers(run, list_docker_agents(run.cluster, run.alive))
    return merge_problems(filter(None, (describe_result(run, name, result) for name, result in results)))


def list_docker_agents(cluster: Cluster, hosts: Iterable[Host]) -> list[Host]:
    return [host for host in hosts if host.has(Role.AGENT) and "docker" in cluster.agent(host).containerizers]


def describe_result(run: Run, name: str, result: ProbeResult) -> Problem | None:
    """Return what the test on the agent `name` has found, or None if it has passed."""
    warn = partial(Problem, fix="deploy an app with an image to find out", severity=Severity.WARNING)
    if result.failure:
        facts = run.facts[name]
        fix = apparmor.format_advice(run.cluster, facts) if apparmor.is_parser_missing(run.cluster, facts) else _FIX
        return Problem(CANNOT_START, (name,), result.failure, fix, title="Docker cannot start containers")
    if result.unchecked:
        return warn(CANNOT_START, (name,), result.unchecked, title="not checked whether containers start")
    if result.blocked:
        title = "containers' ports cannot be reached"
        return Problem("container-port", (name,), result.blocked, _PORT_FIX, title=title)
    if result.port_unchecked:
        title = "not checked whether a container's port is reached"
        return warn("container-port", (name,), result.port_unchecked, title=title)
    return None


def probe_containers(run: Run, agents: Iterable[Host]) -> Iterator[tuple[str, ProbeResult]]:
    """Test those of the agents whose engine responds, and yield their names with the results."""

    def run_scripts(scripts: Mapping[str, str]) -> dict[str, str]:
        hosts = list(map(run.cluster.host, scripts))
        answers, _ = ask_without_failing(
            run, hosts, lambda host: f'(\n{scripts[host.name]}) | sed "s/^/$n container /"\n'
        )
        return {name: "\n".join(answer.all("container")) for name, answer in answers.items()}

    engines = {host.name: run.facts[host.name].docker_engine for host in agents if run.is_alive(host.name)}
    clients = [(name, engine.client) for name, engine in engines.items() if engine.version]
    for start in range(0, len(clients), _AT_ONCE):
        batch = dict(clients[start : start + _AT_ONCE])
        yield from published_ports.probe_containers(run.cluster, batch, run.alive, run_scripts).items()
