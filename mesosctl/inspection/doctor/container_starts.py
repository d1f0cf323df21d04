"""The part of `mesosctl doctor` that starts a test container on each agent whose Docker engine responds."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from mesosctl.engine.probe import ask_without_failing
from mesosctl.engine.run import Run
from mesosctl.inspection.probes import published_ports
from mesosctl.model import Role
from mesosctl.problems import Problem, Severity, merge_problems
from mesosctl.tasks.docker.container_probe import ProbeResult

_ID = "container-runtime"
_AT_ONCE = 32
"""A test container lasts less than two minutes, so it must not wait for those of a whole large cluster."""
_PORT_FIX = (
    "allow forwarding to Docker's bridge: `sysctl -w net.ipv4.ip_forward=1`, and no forward chain of the host's "
    "firewall may drop those packets"
)
_FIX = (
    "correct `docker.settings`, and run `mesosctl bootstrap`. If the fault is in the host's own settings, "
    "correct those, drain the agent, and restart Docker. Otherwise install a runc and containerd that suit this Docker"
)


def probe_engines(run: Run) -> list[Problem]:
    """Return causes for the agents whose containers do not start or cannot be reached, and warn of unchecked ones."""
    problems = []
    for name, result in _probe_containers(run):
        if result.failure:
            problems.append(Problem(_ID, (name,), result.failure, _FIX, title="Docker cannot start containers"))
        elif result.unchecked:
            title, fix = "not checked whether containers start", "deploy an app with an image to find out"
            problems.append(Problem(_ID, (name,), result.unchecked, fix, title=title, severity=Severity.WARNING))
        elif result.blocked:
            title = "containers' ports cannot be reached"
            problems.append(Problem("container-port", (name,), result.blocked, _PORT_FIX, title=title))
        elif result.port_unchecked:
            title, fix = "not checked whether a container's port is reached", "deploy an app with an image to find out"
            problems.append(
                Problem("container-port", (name,), result.port_unchecked, fix, title=title, severity=Severity.WARNING)
            )
    return merge_problems(problems)


def _probe_containers(run: Run) -> Iterator[tuple[str, ProbeResult]]:
    def run_scripts(scripts: Mapping[str, str]) -> dict[str, str]:
        hosts = list(map(run.cluster.host, scripts))
        answers, _ = ask_without_failing(
            run, hosts, lambda host: f'(\n{scripts[host.name]}) | sed "s/^/$n container /"\n'
        )
        return {name: "\n".join(answer.all("container")) for name, answer in answers.items()}

    agents = [host for host in run.alive if host.has(Role.AGENT) and "docker" in run.cluster.agent(host).containerizers]
    clients = [(host.name, engine.client) for host in agents if (engine := run.facts[host.name].docker_engine).version]
    for start in range(0, len(clients), _AT_ONCE):
        batch = dict(clients[start : start + _AT_ONCE])
        yield from published_ports.probe_containers(run.cluster, batch, run.alive, run_scripts).items()
