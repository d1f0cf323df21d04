"""Starts the Mesos agents, and describes them to commands such as `mesosctl status`, `doctor` and `reset`.

`resources` declares the agent's service.

Most of the functions serve `status`. They build the shell code that examines the agent on one host, parse the output
into an `AgentState`, and derive problems from that state.
"""

from collections.abc import Iterable, Iterator, Sequence

from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, DiskType, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.problems import Problem
from mesosctl.resources.types import Command, Resource
from mesosctl.shared.lost_data import advise_on_lost_volume
from mesosctl.shared.marathon_model.answers.set_aside import FOLDER_MISSING, RESOURCE, SetAside
from mesosctl.support.frozen import frozen
from mesosctl.support.text import MAX_LISTED_NAMES, printable
from mesosctl.tasks import memory
from mesosctl.tasks.common import set_aside
from mesosctl.tasks.common.local_http import pack_output
from mesosctl.tasks.common.notes import make_note
from mesosctl.tasks.component import Component, Entries, Folders
from mesosctl.tasks.docker import containers
from mesosctl.tasks.mesos import service
from mesosctl.tasks.mesos.directories import AGENT_ENTRIES, LOG_ENTRIES
from mesosctl.tasks.mesos.flags import agent_flags
from mesosctl.tasks.status import HostStatus, Probe, RoleState
from mesosctl.templates.filters import sh

TITLE = "Agents"

# The ids of problems that `status` and `doctor` report about agents.
NOT_MOUNTED = "disk-not-mounted"
TOO_SMALL = "agent-too-small"
DOCKER_STOPPED = "docker-stopped"
STRAY_CONTAINER = "stray-container"

# Shell code that reports `docker_stopped` if Docker's systemd unit is enabled but not active. The code reports nothing
# if the unit is not enabled, if systemd is not running, or if the unit has an `invocation:` link. Only a running unit
# has that link, and testing the link saves a call of systemctl. An active docker.socket also counts as running, because
# the socket starts Docker on demand.
_ASK_DOCKER = """\
[ ! -f /etc/systemd/system/multi-user.target.wants/docker.service ] || [ ! -d /run/systemd/system ] ||
	[ -L /run/systemd/units/invocation:docker.service ] ||
	systemctl is-active --quiet docker.service docker.socket || tell docker_stopped yes
"""


@frozen()
class AgentState:
    """What `status` has found out about the agent on one host."""

    registered: bool
    """Whether the agent is registered with the leading master."""
    set_aside: tuple[SetAside, ...] = ()
    """The volumes and resources that the agent has "set aside": the agent reports them, and keeps running.

    A volume is set aside if the agent cannot use it. A resource, such as memory, is set aside if tasks and reservations
    need more than the machine now has.
    """
    unmounted: tuple[str, ...] = ()
    """The paths of the agent's MOUNT disks that have no file system mounted. A MOUNT disk must be a mount point."""
    docker_stopped: bool = False
    """Whether the agent accepts Docker tasks while the host's Docker engine is enabled but not running."""
    stray_containers: tuple[str, ...] = ()
    """The agent's Docker containers that keep running although their tasks have ended."""
    held_reserve: SetAside | None = None
    """The agent's report that its tasks hold more memory than it offers, if it keeps memory for servers.

    That is no failure, so the report is not in `set_aside`.
    """

    @property
    def state(self) -> RoleState:
        """The state that `status` shows for the agent role on this host."""
        return RoleState.REGISTERED if self.registered else RoleState.NONE


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the desired state of the agent's service, or nothing if the host is not an agent."""
    if not host.has(Role.AGENT):
        return []
    return [*_announce_memory_reserve(cluster, host, facts), service.agent_service(cluster, host, facts)]


def _announce_memory_reserve(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return a note for the plan if an existing agent begins to keep memory for the servers on its host."""
    current = facts.mesos.agent
    reserve_mb = memory.choose_reserve_mb(cluster, host)
    if not (reserve_mb and current and current.started) or "reserved_memory" in current.flags:
        return []
    note = (
        f"the agent keeps up to {reserve_mb} MB for the host's services, and offers less memory than before; "
        "running tasks stay, but new ones must fit into the rest (tasks.reserve_server_memory)"
    )
    return [make_note("note about the agent's memory", note)]


def _build_task_stopper(facts: Facts) -> list[Resource]:
    """Return the command that stops the agent's tasks when `mesosctl reset` uninstalls the host.

    Stopping the agent's service is not enough, because tasks survive that. For each command, `reset` runs `revert` if
    `check` succeeds. Here `check` succeeds if the agent or any task is running, and `revert` kills them all. Only
    `reset` uses this command, so `apply` never runs.
    """
    function_definitions = service.build_task_functions(facts)
    return [
        Command(
            name=f"tasks of {service.AGENT}",
            check=f"{function_definitions}agent_has_work",
            apply="false",
            revert=f"{function_definitions}end_agent",
            purpose=Purpose(Topic.SERVICES, undo="kill the agent and all its tasks"),
        )
    ]


def _build_registration_script(cluster: Cluster, host: Host) -> str:
    return f"if {service.build_registration_check(cluster, host)}; then tell registered yes; fi\n"


def _build_status_script(cluster: Cluster, host: Host) -> str:
    """Return shell code that prints the values for an `AgentState`, leaving out those that do not apply to the host."""
    script = _build_registration_script(cluster, host)
    # Only mesosctl's own agent sets items aside. `pack_output` compresses the agent's response into a single word.
    if cluster.can(Capability.SET_ASIDE):
        script += f'tell agent_set_aside "$({pack_output(service.build_agent_set_aside_query(cluster, host))})"\n'
    if memory.choose_reserve_mb(cluster, host):
        script += "tell reserves_memory yes\n"

    if cluster.docker.source != "none" and "docker" in cluster.agent(host).containerizers:
        script += _ASK_DOCKER
    # With some distributions of Mesos, a restart of Docker ends a task but can leave the task's container running.
    if containers.has_tasks_that_fail_on_restart(cluster, host):
        script += (
            f'for _name in $({containers.build_stray_listing(cluster, host)}); do tell stray_container "$_name"; done\n'
        )

    for disk in cluster.agent(host).disks:
        if disk.type is DiskType.MOUNT:
            script += f"mountpoint -q {sh(disk.path)} || tell agent_unmounted {sh(disk.path)}\n"
    return script


def _parse_status(answer: PrintedValues) -> AgentState:
    items = set_aside.parse_items(answer.first("agent_set_aside"))
    lacking_memory = (item for item in items if (item.kind, item.id) == (RESOURCE, "mem"))
    held_reserve = next(lacking_memory, None) if answer.first("reserves_memory") == "yes" else None

    return AgentState(
        registered=answer.first("registered") == "yes",
        set_aside=tuple(item for item in items if item is not held_reserve),
        unmounted=tuple(answer.all("agent_unmounted")),
        docker_stopped=answer.first("docker_stopped") == "yes",
        stray_containers=tuple(answer.all("stray_container")),
        held_reserve=held_reserve,
    )


def suggest_starting_docker(hosts: Sequence[str]) -> str:
    """Return the command that `status` and `doctor` recommend for agents whose Docker engine is not running.

    The command lists only the first few hosts.
    """
    return f"mesosctl exec --limit {','.join(hosts[:MAX_LISTED_NAMES])} -- systemctl start docker"


def _find_problems(state: AgentState) -> Iterator[Problem]:
    """Yield a problem for each unmounted disk, for containers without a task, and for each item that is set aside."""
    for path in state.unmounted:
        message = f"no file system is mounted at the disk {path}, and the agent does not start without it"
        yield Problem(NOT_MOUNTED, (), message, "mount it, and add it to /etc/fstab", title="a disk is not mounted")

    if names := " ".join(state.stray_containers):
        message = f"still running without a task, and holding ports and volumes: {names}"
        fix = f"run `docker stop {names}` on that host"
        yield Problem(STRAY_CONTAINER, (), message, fix, title="a container of Mesos has no task")

    # A resource is set aside if the machine has become too small for it. Any other such item is a volume.
    for item in state.set_aside:
        if item.kind == RESOURCE:
            fix = (
                "enlarge the machine again, move its tasks with `mesosctl drain HOST`, or lower the resources that "
                "its apps ask for"
            )
            yield Problem(TOO_SMALL, (), printable(f"{item.id}: {item.reason}"), fix, title="the agent has shrunk")

    yield from set_aside.make_problems((item for item in state.set_aside if item.kind != RESOURCE), _advise_on_volume)


def _advise_on_volume(item: SetAside) -> str:
    if item.reason.startswith(FOLDER_MISSING):
        return advise_on_lost_volume("APP", is_given_up=False)
    return "remove the cause, and its next task tries again; or delete the volume with `mesosctl app destroy APP`"


def find_memory_warnings(hosts: Iterable[HostStatus]) -> Iterator[Problem]:
    """Yield a warning of `doctor` for each agent whose tasks hold memory that is now kept for the servers.

    This is no failure, because `reserve_server_memory` causes it in a cluster that works as before.
    """
    fix = (
        "move some tasks to other agents, lower their `mem`, or add memory; until then, a task that ends may not fit "
        "again. To offer the servers' memory too, set `tasks: {reserve_server_memory: false}`"
    )
    for host in hosts:
        state = host.standings.get(Role.AGENT)
        if isinstance(state, AgentState) and (item := state.held_reserve):
            text = printable(f"{item.id}: {item.reason}")
            yield Problem(TOO_SMALL, (host.host,), text, fix, title="tasks hold the servers' memory")


def _describe_open_access(cluster: Cluster, host: Host) -> str:
    """Return what anyone can do through this agent without a password, or "" if the agent's API requires a password.

    The API can start containers, so an open agent lets anyone run commands as root.
    """
    requires_password = service.is_on(agent_flags(cluster, host), "authenticate_http_readwrite")
    return "" if requires_password else service.RUN_COMMANDS


COMPONENT = Component(
    role=Role.AGENT,
    service=service.AGENT,
    title="Agents",
    stage="agents",
    group="mesos_agent",
    removal_modules=("mesos", "mesos_service", "task_ports"),
    folders=lambda cluster, host: Folders(data=(cluster.agent(host).work_dir,), logs=(cluster.mesos.log_dir,)),
    entries=Entries(data=AGENT_ENTRIES, logs=LOG_ENTRIES),
    folders_in_use=lambda facts: Folders(data=service.list_work_dirs(facts.mesos.agent)),
    log=lambda cluster: service.log_file(cluster, service.AGENT),
    describe_open_access=_describe_open_access,
    before_reset=_build_task_stopper,
    probe=Probe(
        key="registered",
        ask=_build_status_script,
        ask_briefly=_build_registration_script,
        read=_parse_status,
        problems=_find_problems,
        document=lambda state: state.registered,
    ),
)
