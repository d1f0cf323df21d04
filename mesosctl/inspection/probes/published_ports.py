"""Starts a test container that publishes a task port, and connects to it from another host, for `doctor` and `verify`.

If the connection fails, the test task's program listens at the same port without a container. The container's port
counts as blocked only if that one can be reached, because a firewall may keep the other host away from all task ports.
"""

import random
from collections.abc import Callable, Iterable, Mapping, Sequence

from mesosctl.engine.scripts import render_script
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.program import read_compact_script
from mesosctl.tasks.docker import container_probe
from mesosctl.tasks.docker.container_probe import ProbeResult
from mesosctl.tasks.ports import parse_offered_ports
from mesosctl.templates.filters import sh

RunScripts = Callable[[Mapping[str, str]], Mapping[str, str]]
"""Runs a script on each of some hosts, and returns the output of those that answer. The keys are the hosts' names."""


def probe_containers(
    cluster: Cluster, clients: Mapping[str, str], hosts: Sequence[Host], run_scripts: RunScripts
) -> dict[str, ProbeResult]:
    """Test some agents at once, and return the results by name.

    `clients` has the Docker client of each agent. The connections come from other `hosts`, if there are any.
    """
    listener = read_compact_script("inspection/probes/probe_task.sh")
    functions = container_probe.read_functions() + read_compact_script("facts/forward_chains.sh")
    functions += render_script("inspection/probes/published_ports.sh", {"listener": listener})

    def call(commands: Mapping[str, str]) -> dict[str, str]:
        scripts = {name: f"docker={sh(clients.get(name, ''))}\n{functions}{text}\n" for name, text in commands.items()}
        outputs = run_scripts(scripts) if scripts else {}
        return {name: outputs.get(name, "").strip() for name in commands}

    if len(hosts) < 2:
        lines = call(dict.fromkeys(clients, "probe_container"))
        return {name: container_probe.parse_result(line) for name, line in lines.items()}

    lines = call({name: f"publish_port {_choose_ports(cluster, cluster.host(name))}" for name in clients})
    results = {name: container_probe.parse_result(line) for name, line in lines.items()}
    results |= {
        name: ProbeResult(port_unchecked="it could not publish one") for name in lines if lines[name] == "started"
    }
    published = {name: line.split()[1:] for name, line in lines.items() if line.startswith("published ")}
    targets = {name: f"{sh(cluster.host(name).address)} {int(port)}" for name, (port, *_) in published.items()}

    # Prefer the hosts that must reach tasks anyway.
    ranked = sorted(hosts, key=lambda host: [not host.has(role) for role in (Role.MARATHON, Role.INGRESS, Role.AGENT)])
    sources = {name: next(host.name for host in ranked if host.name != name) for name in published}

    def connect(names: Iterable[str]) -> list[str]:
        """Return `open NAME` or `shut NAME` for each agent whose source answers."""
        commands: dict[str, str] = {}
        for name in names:
            commands[sources[name]] = f"try_port {targets[name]} {sh(name)} &\n{commands.get(sources[name], 'wait')}"
        return "\n".join(call(commands).values()).splitlines()

    with_container = connect(published)
    removals = {name: f"unpublish_port {int(tag)} {int(pid)}" for name, (_, tag, pid) in published.items()}
    for name in (name for name in removals if f"shut {name}" in with_container):
        removals[name] += f' && listen {targets[name]} && echo "$_listener"'
    listeners = {name: pid for name, pid in call(removals).items() if pid.isdigit()}
    without_container = connect(listeners)
    obstacles = call({name: f"stop_process {pid}; name_obstacle" for name, pid in listeners.items()})

    for name, (port, *_) in published.items():
        if f"open {name}" in with_container:
            results[name] = ProbeResult()
        elif f"open {name}" in without_container:
            what = f"{sources[name]} reaches a plain task at port {port}, but not a container that publishes this port"
            results[name] = ProbeResult(blocked=": ".join(filter(None, (what, obstacles[name]))))
        else:
            results[name] = ProbeResult(port_unchecked=f"no task port was reached from {sources[name]}")
    return results


def _choose_ports(cluster: Cluster, agent: Host) -> str:
    """Return a few of an agent's task ports, except the highest, which the test task takes at the same time."""
    ports = sorted(port for part in parse_offered_ports(cluster, agent).get("ports", ()) for port in part)[:-1]
    return " ".join(map(str, random.sample(ports, min(len(ports), 20))))
