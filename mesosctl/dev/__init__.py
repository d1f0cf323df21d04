"""Starts and stops the local development cluster of `mesosctl dev`.

The cluster consists of three programs that come with mesosctl: a Mesos master, a Mesos agent and Marathon. They run as
plain processes on this machine, and need neither root, Docker nor SSH. Each process has its own Unix session, so Ctrl-C
reaches only the `mesosctl dev` command, which then stops the processes in the right order.

The processes and their URLs are listed in the *record*, the file `dev/cluster.json` in the user's state folder.
`mesosctl dev stop` reads the record to find the processes, and commands such as `mesosctl app` read it to find
Marathon.
"""

import json
import os
import signal
import socket
import sys
from collections.abc import Mapping
from contextlib import AbstractContextManager, ExitStack, suppress
from dataclasses import asdict, dataclass
from pathlib import Path
lazy import secrets
lazy import subprocess
lazy import tempfile
lazy import urllib.request

from mesosctl.dev.docker import DEFAULT_SOCKET, find_reachable_socket, remove_containers
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model.state import ClusterState, state_home
lazy from mesosctl.model.private_files import lock_state_folder, write_private
lazy from mesosctl.shared.trees import delete_tree
lazy from mesosctl.support.atomic_files import write_atomically
lazy from mesosctl.support.polling import wait_until

READY_SECONDS = 60.0
STOP_SECONDS = 30.0
"""The time that the agent gets to stop its tasks, and that each program gets to exit."""
POLL_SECONDS = 0.05
ADDRESS = "127.0.0.1"
SECRET_KEYS_FILE = "secret-keys"
"""The name of the key file that Marathon uses to encrypt secrets."""
EXECUTOR_KEY_FILE = "executor.key"
"""The name of the key file that the agent uses to sign its executors' tokens."""
PORTS = {"master": 5050, "agent": 5051, "marathon": 8080}


@dataclass(frozen=True, slots=True)
class DevCluster:
    """A development cluster that was started. Its fields are the content of the record."""

    processes: Mapping[str, int]
    """Process ids, by program."""
    started: Mapping[str, str]
    """The start time of each program's process, in clock ticks since boot.

    If a process with the same id has another start time, the id has been reused.
    """
    urls: Mapping[str, str]
    folder: str
    """The folder with the cluster's state and logs."""
    keep: bool
    """Whether the folder is kept when the cluster stops."""
    docker: bool
    """Whether Docker is available, so that apps with images can run."""
    docker_socket: str = DEFAULT_SOCKET

    def log(self, program: str) -> Path:
        return Path(self.folder) / f"{program}.log"

    def alive(self, program: str) -> bool:
        started = self.started.get(program)
        return bool(started) and _read_start_time(self.processes[program]) == started

    def find_exited_program(self) -> str:
        """Return the name of the first program that is no longer running, or "" if all are running."""
        return next((program for program in self.processes if not self.alive(program)), "")


def read_cluster_record() -> DevCluster | None:
    """Return the cluster that this user has started and not stopped, or None if there is no such cluster.

    The cluster's programs may have crashed since. Even then, its tasks may still be running.
    """
    try:
        return DevCluster(**json.loads(_record_path().read_text(encoding="utf-8")))
    except OSError, ValueError, TypeError:
        return None


def find_running_cluster() -> DevCluster | None:
    """Return this user's cluster if at least one of its programs is running, and otherwise None."""
    cluster = read_cluster_record()
    return cluster if cluster and any(cluster.alive(program) for program in cluster.processes) else None


def refuse_second_cluster() -> None:
    """Raise RefusedError if a cluster is already running."""
    if cluster := find_running_cluster():
        raise RefusedError(
            f"a cluster is already running: {cluster.urls['marathon']}",
            fix="use it as it is, for example with `mesosctl app list`, or stop it: mesosctl dev stop",
        )


def start(*, keep: bool, chosen_ports: Mapping[str, int] | None = None) -> DevCluster:
    """Start a cluster, and return it once it can run apps.

    With `keep`, the cluster uses a fixed folder that is not deleted when it stops. It therefore resumes the state of
    the last cluster that was started with `keep`. `chosen_ports` has the ports that the user demands, by program.

    If an earlier cluster has crashed, its remains are cleaned up first. Raises RefusedError if a cluster is already
    running or a chosen port is not available, and MesosctlError if a program does not start.
    """
    refuse_second_cluster()
    if crashed := read_cluster_record():
        stop(crashed)
    ports = _choose_ports(chosen_ports or {})

    home = _record_path().parent
    try:
        home.mkdir(parents=True, exist_ok=True, mode=0o700)
    except OSError as error:
        fix = "set HOME or XDG_STATE_HOME to a folder that you can write to"
        raise MesosctlError(f"cannot create {home}: {error.strerror}", fix=fix) from None
    folder = home / "kept" if keep else Path(tempfile.mkdtemp(prefix="run-", dir=home))
    folder.mkdir(exist_ok=True, mode=0o700)

    docker_socket = find_reachable_socket()
    processes: dict[str, int] = {}

    def describe_cluster() -> DevCluster:
        return DevCluster(
            processes=processes,
            started={program: _read_start_time(process) for program, process in processes.items()},
            urls={program: f"http://localhost:{port}" for program, port in ports.items()},
            folder=str(folder),
            keep=keep,
            docker=bool(docker_socket),
            docker_socket=docker_socket,
        )

    try:
        for program, arguments in _build_arguments(folder, ports, docker_socket).items():
            processes[program] = _spawn(program, arguments, folder)
        cluster = describe_cluster()
        write_atomically(_record_path(), json.dumps(asdict(cluster)), sync=False)
        _wait_until_ready(cluster)
    except BaseException as error:
        for process in processes.values():
            _send_signal(process, signal.SIGTERM)
        # After Ctrl-C, also delete the cluster's folder. After an error, keep the folder, so that the user can read the
        # logs.
        if isinstance(error, KeyboardInterrupt):
            stop(describe_cluster())
        raise
    return cluster


def stop(cluster: DevCluster) -> None:
    """Stop the apps and the programs, and delete the cluster's folder unless it is to be kept."""
    with _lock_state_folder():
        # Stop Marathon first, because it would otherwise replace the tasks that the agent kills. The agent gets
        # SIGUSR1, which makes it kill its tasks. SIGTERM would leave them running.
        _stop_program(cluster, "marathon", signal.SIGTERM)
        if not _stop_program(cluster, "agent", signal.SIGUSR1):
            _kill_orphaned_tasks(cluster)
        _stop_program(cluster, "master", signal.SIGTERM)

        if cluster.docker:
            remove_containers(cluster.docker_socket, f"{cluster.folder}/agent")
        _record_path().unlink(missing_ok=True)
        if not cluster.keep:
            with suppress(OSError):
                delete_tree(cluster.folder)


def was_stopped(cluster: DevCluster) -> bool:
    """Return whether another command has stopped the cluster. If a stop is in progress, wait until it is complete."""
    with _lock_state_folder():
        return read_cluster_record() != cluster


def _lock_state_folder() -> AbstractContextManager[None]:
    """Return a context manager that locks the folder that contains the record."""
    return lock_state_folder(ClusterState(_record_path().parent))


def _stop_program(cluster: DevCluster, program: str, signal_number: int) -> bool:
    """Send a signal to a program, and wait for it to exit. Kill it if it is still running after `STOP_SECONDS`.

    Return False if the program had already crashed, or had to be killed.
    """
    if not cluster.alive(program):
        return False

    _send_signal(cluster.processes[program], signal_number)
    if wait_until(lambda: not cluster.alive(program), timeout=STOP_SECONDS, interval=POLL_SECONDS):
        return True

    _send_signal(cluster.processes[program], signal.SIGKILL)
    wait_until(lambda: not cluster.alive(program), timeout=STOP_SECONDS, interval=POLL_SECONDS)
    return False


def _kill_orphaned_tasks(cluster: DevCluster) -> None:
    """Kill the tasks that a crashed or killed agent has left running.

    The function starts a new agent with `--recover=cleanup`. That agent finds the tasks in the state that the old agent
    saved on disk, kills them and exits.
    """
    folder = Path(cluster.folder)
    if not (folder / "agent" / "meta").exists():
        return

    ports = {program: int(url.rpartition(":")[2]) for program, url in cluster.urls.items()}
    arguments = _build_arguments(folder, ports, cluster.docker_socket if cluster.docker else "")["agent"]
    process = _spawn("agent", [*arguments, "--recover=cleanup"], folder)
    has_exited = wait_until(lambda: not _read_start_time(process), timeout=STOP_SECONDS, interval=POLL_SECONDS)
    if not has_exited:
        _send_signal(process, signal.SIGKILL)


def read_log_tail(cluster: DevCluster, program: str, count: int = 10) -> str:
    """Return the last lines of a program's log, or "" if it cannot be read."""
    try:
        lines = cluster.log(program).read_text(encoding="utf-8", errors="replace").splitlines()
    except OSError:
        return ""
    return "\n".join(lines[-count:])


def _record_path() -> Path:
    return state_home() / "dev" / "cluster.json"


def _build_arguments(folder: Path, ports: Mapping[str, int], docker_socket: str) -> dict[str, list[str]]:
    """Return the command-line arguments of each program, in the order in which the programs are started.

    `docker_socket` is empty if Docker is not available.
    """
    master = f"{ADDRESS}:{ports['master']}"
    common = [f"--ip={ADDRESS}", "--hostname=localhost", "--owner_only"]

    return {
        "master": [*common, f"--port={ports['master']}", f"--work_dir={folder}/master", "--cluster=dev"],
        "agent": [
            *common,
            f"--port={ports['agent']}",
            f"--master={master}",
            f"--work_dir={folder}/agent",
            f"--runtime_dir={folder}/agent/run",
            *(["--containerizers=docker,mesos", f"--docker_socket={docker_socket}"] if docker_socket else []),
            "--no-switch_user",
            "--task_log_size=10MB",
            # An executor is the process that runs a task for the agent. With `--owner_only`, the agent accepts only
            # requests from this user. But an executor in a container may run under another uid, so it identifies itself
            # with a token.
            f"--jwt_secret_key={folder}/{EXECUTOR_KEY_FILE}",
            "--authenticate_http_executors",
        ],
        "marathon": [
            f"--master={master}",
            "--disable_ha",
            "--owner_only",
            f"--zk=file://{folder}/marathon",
            "--hostname=localhost",
            f"--http_address={ADDRESS}",
            f"--http_port={ports['marathon']}",
            "--mesos_role=marathon",
            "--mesos_authentication_principal=marathon",
            "--enable_features=task_killing,maintenance_mode",
            "--pull_latest",
            "--volume_grace_period=60000",
            f"--secret_keys={folder}/{SECRET_KEYS_FILE}",
        ],
    }


def _spawn(program: str, arguments: list[str], folder: Path) -> int:
    """Start a program of the runtime in the background, and return its process id.

    The key files that its arguments refer to are created first, if they are missing.
    """
    for key in (folder / EXECUTOR_KEY_FILE, folder / SECRET_KEYS_FILE):
        if not key.exists():
            write_private(key, secrets.token_hex(32))

    with (folder / f"{program}.log").open("ab") as log:
        process = subprocess.Popen(
            [sys.executable, "-m", f"mesosctl.runtime.{program}", *arguments],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
    return process.pid


def _wait_until_ready(cluster: DevCluster) -> None:
    """Wait until the agent and Marathon have registered with the master.

    Raises MesosctlError if a program exits, or after `READY_SECONDS`.
    """

    def ready() -> bool:
        if program := cluster.find_exited_program():
            raise MesosctlError(f"{program} did not start:\n{read_log_tail(cluster, program)}")
        metrics = _fetch_json(f"{cluster.urls['master']}/metrics/snapshot")
        return bool(metrics.get("master/slaves_active") and metrics.get("master/frameworks_active"))

    if not wait_until(ready, timeout=READY_SECONDS, interval=POLL_SECONDS):
        raise MesosctlError(f"not ready after {READY_SECONDS:.0f} seconds", fix=f"look at the logs in {cluster.folder}")


def _fetch_json(url: str) -> Mapping[str, object]:
    """Return the JSON at a URL, or an empty mapping on any error. No proxy is used."""
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=5) as answer:
            document: Mapping[str, object] = json.load(answer)
            return document
    except OSError, ValueError:
        return {}


def _choose_ports(chosen_ports: Mapping[str, int]) -> dict[str, int]:
    """Return the port of each program: the chosen one, else the usual one, or a free port if the usual one is taken."""
    # The sockets stay bound until the end, so that no port is given out twice.
    with ExitStack() as listeners:

        def reserve(port: int) -> int:
            return int(listeners.enter_context(socket.create_server((ADDRESS, port))).getsockname()[1])

        ports = {}
        for program, port in chosen_ports.items():
            try:
                ports[program] = reserve(port)
            except OSError as error:
                what = f"port {port} is not available: {os.strerror(error.errno or 0)}"
                raise RefusedError(what, fix=f"choose another --{program}-port, or leave it out") from None

        for program in PORTS.keys() - ports.keys():
            try:
                ports[program] = reserve(PORTS[program])
            except OSError:
                ports[program] = reserve(0)  # the kernel picks a free port
        return {program: ports[program] for program in PORTS}


def _send_signal(pid: int, signal_number: int) -> None:
    with suppress(ProcessLookupError):
        os.kill(pid, signal_number)


def _read_start_time(pid: int) -> str:
    """Return the start time of a process (field 22 of /proc/PID/stat), or "" if it has exited or is a zombie."""
    # Reap the process if it is our child and has exited.
    with suppress(ChildProcessError):
        os.waitpid(pid, os.WNOHANG)

    try:
        stat = Path(f"/proc/{pid}/stat").read_text(encoding="ascii", errors="replace")
    except OSError:
        return ""

    # Field 2 is the command's name in parentheses, and may contain spaces. So split only the text after it. `fields[0]`
    # is then field 3, the state, and `fields[19]` is field 22.
    fields = stat.rpartition(")")[2].split()
    is_zombie = fields[0] == "Z"
    return "" if is_zombie else fields[19]
