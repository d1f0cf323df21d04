"""Restarts a running Docker engine without stopping its containers.

A restart is needed for settings that Docker reads only at its start, such as its proxy. Containers survive the restart
if the setting `live-restore` is on in daemon.json, and a running daemon can reload that setting (docs.docker.com, "Live
restore"). daemon.json belongs to the operator, so this module turns the setting on only for the restart. (The module
`live_restore` can turn it on permanently.)

Units that require Docker stop with it. The prelude's `restart_foreign` records them, and they are started afterwards.

An agent of Apache Mesos reports its Docker tasks as failed at a restart, even with live-restore. On such an agent, this
module stops the tasks' old containers after the restart, so that new tasks can replace them.

The resources' shell code uses these names, most of them from `restart.sh` and `tasks_restart.sh`:

    due                 tests whether a restart is pending
    answers             tests whether the daemon responds
    survives_restart    tests whether live-restore is on in the running daemon, and will be on in the next one
    keep_containers     records which containers run, turns live-restore on, and creates the folder $R
    prepared            tests whether this run has already called `keep_containers`
    settle              waits for the containers after the restart, restores daemon.json, and deletes $R
    hold_ports          keeps the containers' ports open until `release_ports` (both in `published_ports.sh`)
    hold_tasks          stops the agent, and creates the folder $T
    tasks_held          tests whether this run has already called `hold_tasks`
    release_tasks       stops the tasks' old containers, starts the agent, and deletes $T
    $w                  1 if the host may be changed, and 0 in a dry run
"""

from collections.abc import Iterator

from mesosctl.facts import Facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.resources.program import read_compact_script
from mesosctl.resources.types import AroundRestart, Obstacle, Resource, Service
from mesosctl.tasks.common import runtime_programs
from mesosctl.tasks.common.notes import format_note
from mesosctl.tasks.docker import containers, daemon_json
from mesosctl.templates.filters import sh

AGENT_SERVICE = runtime_programs.AGENT.service
TASKS_RESTART = "restart of this agent's Docker tasks along with Docker, one agent at a time"
TASKS_RELEASED = "old containers of tasks stopped, and the agent running again"
_FINISH = "finish an interrupted restart of Docker"


def resources(facts: Facts, *, tasks_fail_on_restart: bool = False) -> list[Resource]:
    """Return the resources that restart Docker if a restart is pending, with the steps before and after the restart.

    `tasks_fail_on_restart` says that the agent's Docker tasks do not survive the restart, and have to be replaced.
    """
    engine = facts.docker_engine
    client = engine.client or "docker"
    agent = facts.mesos.agent  # None on a new host, which has no tasks
    # This stays empty unless the agent's tasks have to be replaced.
    agent_work_dir = agent.flags.get("work_dir", "") if agent and tasks_fail_on_restart else ""
    service = Service(
        name=engine.service,
        manager=facts.init,
        only_if_installed=True,
        ends_tasks=bool(agent_work_dir) and engine.running,
        start=False,
        ready=f"{sh(client)} version >/dev/null",
    )

    preamble = format_preamble(engine)
    wait_for_containers = AroundRestart(
        name="wait for the containers after Docker has restarted",
        check=f'{preamble}[ ! -e "$R" ] && ! awaits_units',
        apply=f"{preamble}{read_compact_script('tasks/docker/published_ports.sh')}result=0; "
        "resume_units || result=1; release_ports; settle && exit $result",
        # An earlier run may have had another reason for its restart than the caller has.
        purpose=Purpose(Topic.SERVICES, _FINISH, _FINISH) if engine.restarting else None,
    )
    restart_steps = (
        _wrap_with_task_replacement(service, facts, preamble + containers.build_shell_functions(agent_work_dir))
        if agent_work_dir
        else [service]
    )

    # A stopped engine has no containers to protect. But if an interrupted restart has left it so (`restarting`), this
    # run starts it again, perhaps in an earlier stage.
    if not (engine.running or engine.restarting):
        return [service]

    survivors = "containers other than tasks" if agent_work_dir else "containers"
    if engine.dependent_units:
        survivors = f"the remaining {survivors}"
    must_respond = Obstacle(
        name="Docker is not responding, and its containers would be stopped",
        check=f"{preamble}! due || {{ answers && {' && '.join(_list_notes(engine, survivors))}; }}",
        apply="echo 'see its log'; false",
    )
    before = [*_require_valid_file(engine, preamble), *_prepare_restart(engine, preamble, survivors=survivors)]
    return [must_respond, *before, *restart_steps, wait_for_containers]


def _require_valid_file(engine: DockerFacts, preamble: str) -> list[Resource]:
    """Return the check with which Docker 23 and later find a mistake that somebody has since made in daemon.json."""
    if engine.release < (23, 0) or engine.pending_change or daemon_json.find_syntax_error(engine.settings):
        return []
    validate = f'timeout 20 {sh(engine.path)} --validate --config-file "$config" 2>&1'
    name = f"`dockerd --validate` rejects {engine.config}, so Docker would not start again"
    is_rejected = f'[ -e "$config" ] && {validate} | grep -q "unable to configure"'
    return [Obstacle(name=name, check=f"{preamble}! due || ! {{ {is_rejected}; }}", apply=f"{preamble}{validate}")]


def _list_notes(engine: DockerFacts, survivors: str) -> Iterator[str]:
    """Yield shell commands that note what stops with the restart, and what survives it."""
    yield format_note(describe_dependent_units(engine)) if engine.dependent_units else ":"
    if daemon_json.find_syntax_error(engine.settings) or explain_unavailable_live_restore(engine):
        return

    note = f"{survivors} keep running while Docker restarts, including those that Mesos has not started"
    # `hold_ports` can copy only the rules of iptables.
    if daemon_json.parse(engine.settings).get("firewall-backend") == "nftables":
        yield format_note(
            f"{note}, but with Docker's nftables backend their published ports refuse connections for a moment"
        )
    else:
        yield f'if [ "$w" = 0 ]; then {format_note(note)}; fi'

    # A temporary live-restore ends with a reload.
    if engine.is_damaged_by_reload:
        warn = format_note(describe_reload_damage(engine))
        yield f"if ! {{ live_restore true || in_file true || is_idle; }}; then {warn}; fi"


def describe_dependent_units(engine: DockerFacts) -> str:
    units = ", ".join(engine.dependent_units)
    return f"Docker's restart also restarts the units that depend on it ({units}), with their containers"


def describe_reload_damage(engine: DockerFacts) -> str:
    return (
        f"warning: Docker {engine.version} has to reload, for a setting or to end a temporary live-restore. This "
        "version then gives new containers wrong addresses for `host-gateway` and its setting `dns`. If you use "
        f"either, update Docker to 29.3, or run `systemctl restart {engine.service}` afterwards. That restarts the "
        "units that depend on Docker, and without live-restore it stops all containers"
    )


def _wrap_with_task_replacement(service: Service, facts: Facts, preamble: str) -> list[Resource]:
    """Return the restart of Docker, between the two steps that replace the agent's Docker tasks.

    The agent is stopped and started only if mesosctl manages its service. Otherwise the shell variable `agent` is
    empty.
    """
    is_ours = AGENT_SERVICE in facts.mesos.installed_services and AGENT_SERVICE not in facts.mesos.foreign_services
    preamble += f"manager={facts.init} agent={AGENT_SERVICE if is_ours else ''}\n"
    preamble += read_compact_script("tasks/docker/tasks_restart.sh")
    return [
        AroundRestart(name=TASKS_RESTART, check=f"{preamble}! due || tasks_held", apply=f"{preamble}hold_tasks"),
        service,
        AroundRestart(name=TASKS_RELEASED, check=f'{preamble}[ ! -e "$T" ]', apply=f"{preamble}release_tasks"),
    ]


def _prepare_restart(engine: DockerFacts, preamble: str, *, survivors: str) -> list[Resource]:
    """Return the resource that runs just before the restart, if such a resource is needed.

    Normally the resource turns live-restore on. If daemon.json is not valid, the resource blocks the restart instead.
    If live-restore cannot be turned on, the resource only tells the operator which containers will stop.
    """
    if syntax_error := daemon_json.find_syntax_error(engine.settings):
        name = f"{engine.config} is not valid ({syntax_error}), and Docker would not start again"
        return [Obstacle(name=name, check=f"{preamble}! due", apply="echo 'repair that file first'; false")]

    reason = explain_unavailable_live_restore(engine)
    if not reason:
        # The check succeeds, and the step is skipped, if no restart is due. It also succeeds if live-restore is on and
        # this run has already recorded the running containers. A dry run never records the containers, so in a dry run
        # it is enough that live-restore is on.
        # An engine without containers is spared a harmful reload.
        is_needless = "! due || is_idle" if engine.is_damaged_by_reload else "! due"
        keep = AroundRestart(
            name=f"live-restore while Docker restarts, so that {survivors} keep running",
            check=f'{preamble}{is_needless} || {{ survives_restart && {{ [ "$w" = 0 ] || prepared; }}; }}',
            apply=f"{preamble}{read_compact_script('tasks/docker/published_ports.sh')}keep_containers && hold_ports",
        )
        return [keep]

    if not engine.containers:
        return []
    name = f"containers that will stop when Docker restarts, because {reason}: {', '.join(engine.containers)}"
    # The plan of a dry run lists each resource whose check fails. This check fails only in a dry run with a restart
    # due, so that the plan shows the name as a warning.
    return [AroundRestart(name=name, check=f'{preamble}[ "$w" = 1 ] || ! due', apply=":")]


def explain_unavailable_live_restore(engine: DockerFacts) -> str:
    """Return why live-restore cannot be turned on without changing the operator's settings, or "" if it can."""
    if engine.swarm:
        return "the engine is part of a swarm"
    if daemon_json.parse(engine.settings).get("live-restore", True) is not True:
        return f"{engine.config} turns live-restore off"
    return ""


def format_preamble(engine: DockerFacts) -> str:
    """Return restart.sh, after the line that sets its variables."""
    variables = f"service={sh(engine.service)} docker={sh(engine.client or 'docker')} config={sh(engine.config)}"
    return f"{variables}\n{read_restart_script()}"


def read_restart_script() -> str:
    """Return the shell functions of restart.sh."""
    return read_compact_script("tasks/docker/restart.sh")
