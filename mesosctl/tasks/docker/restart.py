"""Restarts a running Docker engine for settings that it reads only at its start, and keeps its containers running.

Docker keeps its containers during a restart if `live-restore` is on, a setting of daemon.json that a running daemon can
reload (docs.docker.com, "Live restore"). It is turned on only for the restart, because the file belongs to the
operator. `restart.sh` has the commands.
"""

from __future__ import annotations

import functools
import importlib.resources
import re

from mesosctl.facts import Facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.resources.types import AroundRestart, Obstacle, Resource, Service
from mesosctl.tasks.docker import daemon_json
from mesosctl.templates.filters import sh

TASKS_RESTART = (
    "Docker tasks, which fail and are replaced when Docker restarts; their old containers may keep running "
    "next to the new ones (docs/apache-mesos.md#restarts-of-docker)"
)


def resources(facts: Facts, *, fails_tasks: bool = False) -> list[Resource]:
    """The restart, if the host needs one, with its preparation and clean-up.

    `fails_tasks`: the host's executors watch an attached `docker run`, which ends with the daemon despite live-restore.
    """
    engine = facts.docker_engine
    client = engine.client or "docker"
    service = Service(
        name=engine.service,
        manager=facts.init,
        only_if_installed=True,
        start=False,
        ready=f"{sh(client)} version >/dev/null",
    )
    head = f"service={sh(engine.service)} docker={sh(client)} config={sh(engine.config)}\n{functions()}"
    settled = AroundRestart(
        name="containers after the restart of Docker", check=f'{head}[ ! -e "$R" ]', apply=f"{head}settle"
    )
    if not engine.running:
        return [service, settled] if engine.restarting else [service]
    answers = Obstacle(
        name="Docker is not responding, and its containers would be stopped",
        check=f"{head}! due || answers",
        apply="echo 'see its log'; false",
    )
    return [answers, *_before(engine, head, fails_tasks), service, settled]


def _before(engine: DockerFacts, head: str, fails_tasks: bool) -> list[Resource]:
    if broken := daemon_json.mistake(engine.settings):
        name = f"{engine.config} is not valid ({broken}), and Docker would not start again"
        return [Obstacle(name=name, check=f"{head}! due", apply="echo 'repair that file first'; false")]
    reason = why_containers_end(engine)
    if not reason and fails_tasks:
        # Live-restore still protects the containers that are not tasks. A plan shows this even if it is already on.
        check = f"{head}! due || {{ live_restore true && prepared; }}"
        return [AroundRestart(name=TASKS_RESTART, check=check, apply=f"{head}keep_containers")]
    if not reason:
        keep = AroundRestart(
            name="live-restore while Docker restarts, so that containers keep running",
            check=f'{head}! due || {{ live_restore true && {{ [ "$w" = 0 ] || prepared; }}; }}',
            apply=f"{head}keep_containers",
        )
        return [keep]
    if not engine.containers:
        return []
    name = f"containers that will stop when Docker restarts, because {reason}: {', '.join(engine.containers)}"
    return [AroundRestart(name=name, check=f'{head}[ "$w" = 1 ] || ! due', apply=":")]


def why_containers_end(engine: DockerFacts) -> str:
    """Why live-restore cannot be turned on without changing the operator's settings; "" if it can."""
    if engine.live_restore:
        return ""
    if engine.swarm:
        return "the engine is part of a swarm"
    if "live-restore" in daemon_json.parse(engine.settings):
        return f"{engine.config} turns live-restore off"
    return ""


@functools.cache
def functions() -> str:
    """The text of restart.sh."""
    text = importlib.resources.files(__package__).joinpath("restart.sh").read_text()
    return "".join(line for line in text.splitlines(keepends=True) if not re.match(r"\s*#|\s*$", line))
