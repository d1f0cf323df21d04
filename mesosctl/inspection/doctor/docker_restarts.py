"""The part of `mesosctl doctor` that recognises containers which a restart of their Docker engine has stopped.

Without `live-restore`, Docker stops all containers when it restarts, and Marathon counts each stop as a crash of the
app. The usual origin is a configuration manager such as Puppet, which restarts Docker after it has rewritten
daemon.json. The evidence is part of the hosts' facts, so this module contacts no host.
"""

from collections.abc import Iterator, Mapping, Sequence

from mesosctl.facts import Facts
from mesosctl.facts.docker import DockerFacts, EngineRestart
from mesosctl.problems import Problem, Severity
from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis
from mesosctl.support.text import list_some

DOCKER_RESTARTED = "docker-restarted"


def find_causes(facts: Mapping[str, Facts], troubled_apps: Sequence[Diagnosis]) -> list[Problem]:
    """Return a cause for each restart that is the reason why Marathon reports an app as failing."""
    return [problem for problem in _find_restarts(facts, troubled_apps) if problem.severity is Severity.ERROR]


def find_warnings(facts: Mapping[str, Facts], troubled_apps: Sequence[Diagnosis]) -> list[Problem]:
    """Return a warning for each recent restart that has stopped containers, but keeps no app in trouble."""
    return [problem for problem in _find_restarts(facts, troubled_apps) if problem.severity is Severity.WARNING]


def _find_restarts(facts: Mapping[str, Facts], troubled_apps: Sequence[Diagnosis]) -> Iterator[Problem]:
    for host, host_facts in facts.items():
        engine = host_facts.docker_engine
        restart = engine.recent_restart
        if not restart or not (restart.stopped_tasks or restart.stopped_containers):
            continue

        apps = tuple(app.id for app in troubled_apps if app.failing and app.failing.task_id in restart.stopped_tasks)
        yield Problem(
            DOCKER_RESTARTED,
            (host,),
            _describe_restart(restart, apps),
            _suggest_fix(host, engine, restart),
            title="a restart of Docker stopped containers",
            apps=apps,
            severity=Severity.ERROR if apps else Severity.WARNING,
        )


def _describe_restart(restart: EngineRestart, apps: Sequence[str]) -> str:
    lines = [f"Docker was restarted at {restart.time:%H:%M:%S} UTC"]
    if restart.stopped_tasks:
        lines.append(f"it stopped these tasks: {list_some(restart.stopped_tasks, 'tasks')}")
    if apps:
        lines.append(
            f"the restart, and not a fault of their own, caused the last exit of these apps: {list_some(apps, 'apps')}"
        )
    if restart.stopped_containers:
        lines.append(f"these other containers are still stopped: {list_some(restart.stopped_containers, 'containers')}")
    return "\n".join(lines)


def _suggest_fix(host: str, engine: DockerFacts, restart: EngineRestart) -> str:
    steps = [f"`mesosctl exec --limit {host} 'journalctl -n 50 -u {engine.service}'` shows the restart"]
    if not engine.live_restore:
        steps.append(
            'containers survive the next restart with "live-restore": true in `docker.settings`, '
            f"or from the tool that manages {engine.config}"
        )
    if restart.stopped_containers:
        steps.append("start the other containers with `docker start`")
    return "; ".join(steps)
