"""The part of `mesosctl doctor` that starts a test container on each agent whose Docker engine responds."""

from __future__ import annotations

from mesosctl.engine.probe import ask_without_failing
from mesosctl.engine.run import Run
from mesosctl.model import Host, Role
from mesosctl.problems import Problem, Severity, merge_problems
from mesosctl.tasks.docker import container_probe

_ID = "container-runtime"
_FIX = (
    "correct `docker.settings`, and run `mesosctl bootstrap`. If the fault is in the host's own settings, "
    "correct those, drain the agent, and restart Docker. Otherwise install a runc and containerd that suit this Docker"
)


def probe_engines(run: Run) -> list[Problem]:
    """Return a cause for the agents that cannot start a container, and a warning for those that were not checked."""

    def build_script(host: Host) -> str:
        script = container_probe.format_script(run.facts[host.name].docker_engine.client)
        return f'{script} | sed "s/^/$n container /"\n'

    agents = [host for host in run.alive if host.has(Role.AGENT) and "docker" in run.cluster.agent(host).containerizers]
    responding = [host for host in agents if run.facts[host.name].docker_engine.version]
    answers, _ = ask_without_failing(run, responding, build_script)

    problems = []
    for name in (host.name for host in responding):
        result = container_probe.parse_result(answers[name].first("container") if name in answers else "")
        if result.failure:
            problems.append(Problem(_ID, (name,), result.failure, _FIX, title="Docker cannot start containers"))
        elif result.unchecked:
            title, fix = "not checked whether containers start", "deploy an app with an image to find out"
            problems.append(Problem(_ID, (name,), result.unchecked, fix, title=title, severity=Severity.WARNING))
    return merge_problems(problems)
