"""Declares the system services of Mesos masters and agents, and builds shell commands that query both over HTTP.

Nothing here touches a host. The first half of the module returns resources: systemd units or init scripts, and the
services themselves. The units start the programs through a launcher script that reads Mesos' environment files, so the
same units work for every distribution of Mesos.

The second half returns shell commands for readiness checks and for `mesosctl status`. The commands use endpoints such
as `/redirect` and `/metrics/snapshot`, which Apache Mesos describes in docs/endpoints.
"""

import re
from collections.abc import Mapping
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.facts.mesos import ServiceConfiguration
from mesosctl.model import Cluster, DiskType, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.distribution import Capability, MesosKind
from mesosctl.resources.program import read_compact_script
from mesosctl.resources.types import Command, File, FileReverted, Resource, Service, ServiceRemoved
from mesosctl.tasks.common import configuration_directory, endpoint
from mesosctl.tasks.common.local_http import make_basic_auth_command, make_request_command
from mesosctl.tasks.mesos import clusterd, logins
from mesosctl.tasks.mesos.configuration import PROGRAMS, list_mesos_programs
from mesosctl.tasks.mesos.flags import agent_flags, master_flags
from mesosctl.tasks.mesos.security import DOWNGRADE
from mesosctl.templates import render
from mesosctl.templates.filters import sh

TITLE = "Mesos' services"

LAUNCHER = "/usr/local/sbin/mesos-service"
TASKS_UNIT = "/etc/systemd/system/mesos-tasks.service"
STOP_TASKS = "/usr/local/sbin/mesos-stop-tasks"
STOP_TASKS_SECONDS = 360
"""How long a shutdown of the host waits for the agent to stop its tasks. The agent gives its tasks 300 seconds."""
MASTER, AGENT = PROGRAMS[Role.MASTER], PROGRAMS[Role.AGENT]
RUN_COMMANDS = "run commands on the agents as root"
"""A phrase for security warnings. It says what anyone can do if a master, agent or Marathon requires no credentials."""
ELECTION_SECONDS = 10
"""How long a running voter may know no leader before it counts as down."""
READY_TIMEOUT = 300
"""How many seconds a started master may take to learn who leads, or a started agent to register."""


class MesosUnit(NamedTuple):
    """The values that are filled into the template of a master's or agent's systemd unit."""

    cluster: str
    launcher: str
    nofile: int
    directories: tuple[str, ...]
    """The directories whose file systems must be mounted before the service starts."""
    mount_points: tuple[str, ...]
    """The mount points of data disks.

    The service starts only if all are mounted. Otherwise a task such as a database would find its volume empty.
    """
    control_group: str
    """The cgroup that is created before each start of the agent, or "" for none."""
    controllers: str
    """The controllers to enable in that cgroup, such as `+cpu +memory`."""
    stops_tasks: bool
    """Whether the unit also starts `TASKS_UNIT`, which stops the tasks when the host shuts down."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the unit files or init scripts for a host's master and agent.

    If the host is not a master, or not an agent, the result also removes that service.
    """
    programs = list_mesos_programs(host)

    removals: list[Resource] = []
    for program in PROGRAMS.values():
        if program not in programs:
            removals += _build_service_removal(program, facts)

    if facts.init != "systemd":
        return [*removals, *(_build_init_script(cluster, host, facts, program) for program in programs)]

    return [
        *removals,
        _build_launcher(cluster, programs),
        *(_build_unit_file(cluster, host, facts, program) for program in programs),
        *_build_shutdown_files(cluster, host),
    ]


def _build_launcher(cluster: Cluster, programs: tuple[str, ...]) -> Resource:
    """Return the launcher script for the units. The script reads a program's environment file and starts the
    program.
    """
    if not programs:
        return FileReverted(path=LAUNCHER)

    content = render(
        LAUNCHER,
        configuration=configuration_directory(cluster),
        prefix=cluster.mesos.prefix,
        is_clusterd=cluster.mesos_kind is MesosKind.CLUSTERD,
    )
    return File(path=LAUNCHER, content=content, mode="0755", notify=programs)


def _build_unit_file(cluster: Cluster, host: Host, facts: Facts, program: str) -> File:
    path = _unit_path(program, facts)
    return File(path=path, content=render(path, _make_unit_values(cluster, host, program)), notify=(program,))


def _build_init_script(cluster: Cluster, host: Host, facts: Facts, program: str) -> File:
    content = render(
        "/etc/init.d/mesos",
        program=program,
        prefix=cluster.mesos.prefix,
        log_dir=cluster.mesos.log_dir,
        control_group=clusterd.get_cgroup_path(cluster, host),
        controllers=clusterd.format_cgroup_controllers(cluster, host),
        stops_tasks=_stops_tasks_at_shutdown(cluster, host),
        stop_tasks_seconds=STOP_TASKS_SECONDS,
    )
    return File(path=_unit_path(program, facts), content=content, mode="0755", notify=(program,))


def _stops_tasks_at_shutdown(cluster: Cluster, host: Host) -> bool:
    return AGENT in list_mesos_programs(host) and cluster.can(Capability.HOST_SHUTDOWN)


def _build_shutdown_files(cluster: Cluster, host: Host) -> list[Resource]:
    """Return the unit and the script that make the agent stop its tasks when the host shuts down.

    The unit is started together with the agent. On a host that does not need the two files, both are removed.
    """
    if not _stops_tasks_at_shutdown(cluster, host):
        return [FileReverted(path=STOP_TASKS), FileReverted(path=TASKS_UNIT)]

    script = render(
        STOP_TASKS,
        configuration=configuration_directory(cluster),
        prefix=cluster.mesos.prefix,
        work_dir=cluster.agent(host).work_dir,
    )
    # The unit lists the agent's directories, so that they stay mounted until the tasks have stopped.
    agent_directories = _make_unit_values(cluster, host, AGENT).directories
    unit = render(
        TASKS_UNIT,
        cluster=cluster.name,
        script=STOP_TASKS,
        seconds=STOP_TASKS_SECONDS,
        nofile=cluster.limits.nofile,
        directories=agent_directories,
    )
    return [File(path=STOP_TASKS, content=script, mode="0755"), File(path=TASKS_UNIT, content=unit, notify=(AGENT,))]


def _make_unit_values(cluster: Cluster, host: Host, program: str) -> MesosUnit:
    mesos, agent = cluster.mesos, cluster.agent(host)
    work_dir, disks = (mesos.master.work_dir, ()) if program == MASTER else (agent.work_dir, agent.disks)
    directories = (work_dir, mesos.log_dir, mesos.prefix, *(disk.path for disk in disks))
    return MesosUnit(
        cluster=cluster.name,
        launcher=LAUNCHER,
        nofile=cluster.limits.nofile,
        directories=tuple(dict.fromkeys(directories)),
        mount_points=tuple(disk.path for disk in disks if disk.type is DiskType.MOUNT),
        control_group=clusterd.get_cgroup_path(cluster, host),
        controllers=clusterd.format_cgroup_controllers(cluster, host),
        stops_tasks=_stops_tasks_at_shutdown(cluster, host),
    )


def _unit_path(program: str, facts: Facts) -> str:
    return f"/etc/systemd/system/{program}.service" if facts.init == "systemd" else f"/etc/init.d/{program}"


def _build_service_removal(program: str, facts: Facts) -> list[Resource]:
    """Return the resources that remove a program's service from a host, but keep the program's data."""
    removals: list[Resource] = [
        ServiceRemoved(name=program, manager=facts.init),
        FileReverted(path=_unit_path(program, facts)),
    ]

    # Stopping the agent's service would leave its tasks running, so the tasks are stopped first.
    if program == AGENT and AGENT in facts.enabled:
        function_definitions = build_task_functions(facts)
        name = f"tasks of {AGENT} have ended"
        removals.insert(
            0,
            Command(
                name=name, check=f"{function_definitions}! agent_has_work", apply=f"{function_definitions}end_agent"
            ),
        )
    return removals


def build_task_functions(facts: Facts) -> str:
    """Return shell code that defines the functions `agent_has_work` and `end_agent`.

    `agent_has_work` succeeds if the agent or any of its tasks is running. `end_agent` kills the agent and its tasks.
    Both functions use the work_dir that is now configured on the host, which may differ from the inventory's.
    """
    script = read_compact_script("tasks/mesos/end_tasks.sh")
    agent_work_dir = "".join(list_work_dirs(facts.mesos.agent))  # "" if no agent is configured
    return f"manager={facts.init} work_dir={sh(agent_work_dir)}\n{script}"


def master_service(cluster: Cluster, host: Host, facts: Facts) -> Service:
    """Return the resource for a master's service. The service is ready as soon as the master knows the leader.

    A stopped service normally stays stopped. The exception is a host that already runs a master that mesosctl did not
    start. `facts.mesos.foreign_services` lists such programs. The service replaces that master, and so must be started.
    """
    leadership_query = build_leadership_query(cluster, host)
    return Service(
        name=MASTER,
        manager=facts.init,
        start=MASTER in facts.mesos.foreign_services,
        ready=f'[ -n "$({leadership_query})" ]',
        ready_timeout=READY_TIMEOUT,
        port=cluster.mesos.master.port,
        # This query tells the leader from the followers. mesosctl restarts the masters one at a time, the leader last.
        member=_build_member_query(cluster, host),
        log=log_file(cluster, MASTER),
    )


def _build_member_query(cluster: Cluster, host: Host) -> str:
    """Return the query for the leadership, which is repeated for a while if the master answers but knows no leader."""
    answers = f"{_build_get_command(master_flags(cluster, host), '/health')} | grep -q ^HTTP"
    attempt = f"{build_leadership_query(cluster, host)} | grep . && break; {answers} || break"
    return f"for _ in $(seq {ELECTION_SECONDS}); do {attempt}; command sleep 1; done"


def agent_service(cluster: Cluster, host: Host, facts: Facts) -> Service:
    """Return the resource for an agent's service, which is ready when the agent has registered with the leading master.

    As for masters, a stopped service is started only if it replaces an agent that mesosctl did not start.
    """
    return Service(
        name=AGENT,
        manager=facts.init,
        start=AGENT in facts.mesos.foreign_services,
        ready=build_registration_check(cluster, host),
        ready_timeout=READY_TIMEOUT,
        port=cluster.mesos.agent.port,
        # While mesosctl waits for the agent, this command detects that there is no master to register with.
        needs=_build_no_master_check(cluster),
        log=log_file(cluster, AGENT),
    )


def build_registration_check(cluster: Cluster, host: Host) -> str:
    """Return a shell command that succeeds once the host's agent is registered with the leading master.

    An Apache Mesos agent reports that it is registered as soon as it has found a master, even if that master refuses
    the agent. So the command also asks the masters.

    In a secured cluster with the bundled Mesos (`logins.uses_login_files`), the command asks only the agent. An agent's
    host in such a cluster has no credential for the masters' API, and the bundled agent's own report is reliable.
    """
    agent_check = f"""{build_agent_metrics_query(cluster, host)} | grep -q '"slave/registered":1'"""
    if logins.uses_login_files(cluster):
        return agent_check
    return f"{agent_check} && {_build_masters_check(cluster, cluster.agent(host).work_dir)}"


@once_per_cluster
def _build_masters_check(cluster: Cluster, work_dir: str) -> str:
    """Return a shell command for an agent's host that succeeds if the leading master is connected to that agent.

    The command reads the agent's id from `work_dir`. It asks each master only about that id, because the list of all
    agents is long. The followers answer with a redirect, so only the leader lists the agent. A connected agent is
    listed as `active`, or as `deactivated` if it has been drained.

    The command also succeeds on a response of 401 or 403, which means that the masters reject the host's credential.
    `build_registration_check` then relies on the agent's own report alone.
    """
    # The queries run on the agent's host, so they use the agent's file of credentials. That file has the same path on
    # all agents, so the flags of any agent will do.
    flags = agent_flags(cluster, cluster.with_role(Role.AGENT)[0])
    agent_id = f'"$(basename "$(readlink {sh(work_dir)}/meta/slaves/latest)")"'
    agent_credentials = {"http_credentials": flags.get("http_credentials", "")}

    # `_build_get_command` puts the path in single quotes. The quotes around `agent_id` interrupt those, so that the
    # shell expands the id.
    queries = [
        _build_get_command(
            {**master_flags(cluster, master), **agent_credentials}, f"/slaves?slave_id='{agent_id}'", "http_credentials"
        )
        for master in cluster.with_role(Role.MASTER)
    ]
    is_listed = """grep -q -e '"active":true' -e '"deactivated":true' -e '^HTTP/[0-9.]* 40[13]'"""
    return f"{{ {'; '.join(queries)}; }} | {is_listed}"


@once_per_cluster
def _build_no_master_check(cluster: Cluster) -> str:
    """Return a shell command that explains why an agent cannot register. It runs while mesosctl waits for the agent.

    If any master knows a leader, the command prints nothing.

    If masters are running but none leads, the command prints the failure's id `no-master` and a message. It exits with
    75, which tells mesosctl to keep waiting. An overloaded master may not answer in time, so a master counts as running
    if its port accepts a connection.

    If no master is running, the command also prints `no-master` and a message, and mesosctl stops waiting.
    """
    hosts = cluster.with_role(Role.MASTER)
    flags_of_masters = [master_flags(cluster, host) for host in hosts]
    lines = [
        f"case $({_build_get_command(flags, '/redirect')}) in *[Ll]ocation:*) exit ;; esac"
        for flags in flags_of_masters
    ]

    # Opening the path /dev/tcp/HOST/PORT makes bash connect to that port.
    ports = " ".join(sh(f"/dev/tcp/{flags.get('ip', flags['hostname'])}/{flags['port']}") for flags in flags_of_masters)
    accepts_connection = """timeout 10 bash -c 'exec 3<>"$0"' "$_port" 2>/dev/null"""
    report_election = "echo 'no-master not ready: the masters are running, but none leads'; exit 75"
    lines.append(f"for _port in {ports}; do if {accepts_connection}; then {report_election}; fi; done")

    addresses = ", ".join(endpoint(host.address, cluster.mesos.master.port) for host in hosts)
    lines.append(f"echo {sh(f'no-master not ready: no master answers at {addresses}')}")
    return "\n".join(lines)


def log_file(cluster: Cluster, program: str) -> str:
    """The path of a program's log on its hosts."""
    return f"{cluster.mesos.log_dir}/{program}.INFO"


def list_work_dirs(program: ServiceConfiguration | None) -> tuple[str, ...]:
    """Return a tuple with the work_dir of a program's current configuration, or () if no work_dir is configured."""
    path = program.flags.get("work_dir", "") if program else ""
    return (path,) if path else ()


def build_leadership_query(cluster: Cluster, host: Host) -> str:
    """Return a shell command that prints `leader` or `follower` for the host's master.

    `/redirect` always points to the leader, so the master leads if the redirect points to its own address. The command
    prints nothing if the master knows no leader.
    """
    flags = master_flags(cluster, host)
    own_endpoint = re.escape(_advertised_endpoint(flags))

    # The redirect starts with `http:` or `https:` only if the leader uses another scheme than this master.
    location = r"^[Ll]ocation: \(https*:\)*//"
    # Two `sed` commands. The first prints `leader` if the redirect has this master's address, and `t` then skips the
    # second. The second prints `follower` for any other redirect.
    say_leader = rf"s|{location}{own_endpoint}\(/.*\)*$|leader|p;t"
    say_follower = f"s|{location}.*|follower|p"
    return f"{_build_get_command(flags, '/redirect', 'credentials')} | sed -n -e {sh(say_leader)} -e {sh(say_follower)}"


def build_leader_query(cluster: Cluster, host: Host) -> str:
    """Return a shell command that asks the host's master who leads, and prints the leader's HOST:PORT."""
    location = sh(r"s|^[Ll]ocation: [a-z:]*//||p")
    return f"{build_master_request(cluster, host, '/redirect')} | sed -n {location}"


def master_address(cluster: Cluster, host: Host) -> str:
    """The URL of a host's master for clients and browsers."""
    return _format_url(master_flags(cluster, host))


def agent_address(cluster: Cluster, host: Host) -> str:
    """The URL of a host's agent for clients and browsers."""
    return _format_url(agent_flags(cluster, host))


def _format_url(flags: Mapping[str, str]) -> str:
    return f"{'https' if _serves_only_tls(flags) else 'http'}://{_advertised_endpoint(flags)}"


def _serves_only_tls(flags: Mapping[str, str]) -> bool:
    return is_on(flags, "LIBPROCESS_SSL_ENABLED") and not is_on(flags, DOWNGRADE)


def _advertised_endpoint(flags: Mapping[str, str]) -> str:
    return endpoint(flags["hostname"], flags.get("advertise_port", flags["port"]))


def build_master_metrics_query(cluster: Cluster, host: Host) -> str:
    """Return a shell command that prints the response of the host's master to `/metrics/snapshot`."""
    return build_master_request(cluster, host, "/metrics/snapshot")


def build_frameworks_query(cluster: Cluster, host: Host) -> str:
    """Return a shell command that prints the response of the host's master to `/frameworks`."""
    return build_master_request(cluster, host, "/frameworks")


def build_master_request(cluster: Cluster, host: Host, path: str, *, body_variable: str = "") -> str:
    """Return a shell command that prints the master's response to a GET, or to a POST of that variable's value."""
    return _build_get_command(master_flags(cluster, host), path, "credentials", body_variable)


def build_agent_metrics_query(cluster: Cluster, host: Host) -> str:
    """Return a shell command that prints the response of the host's agent to `/metrics/snapshot`."""
    return _build_get_command(agent_flags(cluster, host), "/metrics/snapshot", "http_credentials")


def build_agent_set_aside_query(cluster: Cluster, host: Host) -> str:
    """Return a shell command that lists the unusable volumes and the missing resources of the host's bundled agent."""
    return _build_get_command(agent_flags(cluster, host), "/set-aside", "http_credentials")


def _build_get_command(flags: Mapping[str, str], path: str, credentials_flag: str = "", body_variable: str = "") -> str:
    """Return a shell command that sends a GET to the program with these flags, and prints the headers and the body.

    `credentials_flag` is the name of the flag that points to a file of credentials. If the program requires
    authentication, the command reads a credential from that file on the host, so that the password appears on no
    command line. With a `body_variable`, the request is a POST.
    """
    file = flags.get(credentials_flag, "").removeprefix("file://")
    needs_login = file and (is_on(flags, "authenticate_http_readonly") or path in _PATHS_THAT_WRITE)
    return make_request_command(
        flags.get("ip", flags["hostname"]),
        flags["port"],
        path,
        tls=_serves_only_tls(flags),
        credential=f"file={sh(file)}; {_READ_CREDENTIAL}" if needs_login else "",
        body_variable=body_variable,
    )


_PATHS_THAT_WRITE = ("/api/v1", "/quota", "/weights")
"""The endpoints that need a password even if reading needs none."""

# Bash commands that turn the first credential in `$file` into an Authorization header. They first read the whole file
# into `$text`. If the text begins with `{`, it is JSON, and the helper function `of FIELD` finds the first value of a
# field. Otherwise the file has lines of the form `NAME SECRET`.
_READ_CREDENTIAL = "; ".join(
    (
        r"""read -r -d "" text <"$file" || :""",
        r"""of() { local field="\"$1\"[[:space:]]*:[[:space:]]*\"([^\"]*)\""; [[ $text =~ $field ]]; }""",
        """if [[ $text = {* ]]; then of principal; name=${BASH_REMATCH[1]}; of secret; secret=${BASH_REMATCH[1]}""",
        """else read -r name secret <"$file"; fi""",
        make_basic_auth_command('"$name:$secret"'),
    )
)


def is_on(flags: Mapping[str, str], name: str) -> bool:
    """Whether a flag of masters or agents is set and true."""
    return flags.get(name, "").lower() in ("true", "1")
