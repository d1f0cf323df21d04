"""The fork server: a helper process of the agent that imports the executor code once, and forks each new executor.

Starting Python and importing the modules would take ten times longer than the rest of a short task. The fork server's
standard input is a SOCK_SEQPACKET socket to the agent. The agent sends a `SpawnRequest` for each executor. The fork
server answers with `Spawned`, and later with `Exited`. The fetcher, which downloads a task's files, is forked in the
same way.

The fork server is also a subreaper (see prctl(2)). It therefore inherits the processes that an executor leaves behind,
and kills them. When the agent exits, the executors keep running, and the fork server stays until the last executor has
exited.
"""

from __future__ import annotations

import gc
import importlib
import os
import select
import signal
import socket
import sys
import traceback
from contextlib import suppress
from typing import NoReturn

import msgspec

from mesosctl.runtime.certificates import defer_loading_certificates
from mesosctl.runtime.executor.program import main as executor_main
from mesosctl.runtime.executor.warm_up import warm_up
from mesosctl.runtime.fetcher.plan import PLAN_VARIABLE
from mesosctl.runtime.process.processes import (
    adopt_orphans,
    children_of_self,
    find_descendants,
    is_alive,
    read_sandbox_of,
    signal_all,
)
from mesosctl.runtime.process.spawn import (
    DOCKER_SETTINGS_VARIABLE,
    EXECUTOR_KIND_VARIABLE,
    MAX_MESSAGE_BYTES,
    Exited,
    Spawned,
    SpawnRequest,
    apply_preparation,
)
from mesosctl.runtime.process.user import become_user
from mesosctl.runtime.protocol.codec import decode, encode
from mesosctl.runtime.protocol.executor import Event
from mesosctl.runtime.sandbox_files import directory_in_sandbox, open_in_sandbox

GC_THRESHOLD = 10_000
"""The number of new objects after which Python collects garbage.

The number is so high that an executor starts its task without any collection. A collection would write to the memory
pages that the executor shares with the fork server, and so force copies of them.
"""
_STILL_RUNNING = (0, 0)
"""The result of `waitpid` for a child that is still running."""
_KILL_PASSES = 20
"""How many times leftover processes are listed and killed.

A single pass is not enough, because a process may fork while the others are being killed.
"""
WARM_UP_AT_REQUEST = 4
"""The fork server warms up when it receives its fourth request.

The warm-up runs the executor code a few times, so that Python optimizes that code before further executors are forked.
The warm-up is not worth its cost for fewer than four executors, and many agents in tests and on small hosts never run
four.
"""
_VARIABLES_READ_FROM_OS_ENVIRON = (PLAN_VARIABLE, EXECUTOR_KIND_VARIABLE, DOCKER_SETTINGS_VARIABLE)
"""If a request has one of these variables, the child needs its environment in `os.environ`.

The variables select the fetcher, the default executor and the Docker executor, respectively. The command executor does
not need `os.environ`, because it gets its environment as an argument.
"""


class _Child(msgspec.Struct, frozen=True, gc=False):
    """An executor that this process has forked."""

    container_id: str
    directory: str
    is_foreign: bool
    """Whether a framework has supplied this executor ("foreign"), as opposed to a built-in executor.

    The orphans of a foreign executor become children of the fork server even while that executor still runs. The
    built-in command executor, by contrast, adopts its task's orphans itself.
    """


def main() -> None:
    """Serve the agent until it closes the socket. The command-line arguments are additional modules to import."""
    # Move the agent's socket away from standard input, so that the executors get /dev/null there.
    agent = socket.socket(fileno=os.dup(0))
    null = os.open(os.devnull, os.O_RDONLY)
    os.dup2(null, 0)
    os.close(null)
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the agent handles Ctrl-C

    decode(Event, encode(Event()))  # builds the decoder once, for all executors
    with defer_loading_certificates():
        for name in sys.argv[1:]:
            importlib.import_module(name)
    gc.set_threshold(GC_THRESHOLD)
    # Exempt all existing objects from garbage collection, so that their memory stays shared with the children.
    gc.freeze()

    children: dict[int, _Child] = {}
    _serve(agent, children)
    _reap_remaining_executors(agent, children)


def _reap_remaining_executors(agent: socket.socket, children: dict[int, _Child]) -> None:
    """After the agent has exited, wait for the remaining executors and clean up after each.

    The fork server has inherited the agent's stdout and stderr. It first redirects both to /dev/null, so that it does
    not keep the agent's output open.
    """
    agent.close()
    signal.set_wakeup_fd(-1)
    for descriptor in (1, 2):
        os.dup2(os.open(os.devnull, os.O_WRONLY), descriptor)
    while children:
        # Wait until a child has exited, but let `_reap` collect it.
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT)
        _reap(agent, children)


def _serve(agent: socket.socket, children: dict[int, _Child]) -> None:
    """Fork an executor for each request, and reap the executors that exit. Return when the agent closes the socket."""
    adopt_orphans()

    # SIGCHLD writes to this socket pair, so that one poll waits for both requests and exits.
    wakeup, writer = socket.socketpair()
    writer.setblocking(False)
    signal.set_wakeup_fd(writer.fileno(), warn_on_full_buffer=False)
    signal.signal(signal.SIGCHLD, lambda *_: None)

    decoder = msgspec.json.Decoder(SpawnRequest)
    inputs = select.poll()
    inputs.register(agent, select.POLLIN)
    inputs.register(wakeup, select.POLLIN)
    request_count = 0
    while True:
        ready = {descriptor for descriptor, _ in inputs.poll()}
        if wakeup.fileno() in ready:
            wakeup.recv(4096)
            _reap(agent, children)

        if agent.fileno() in ready:
            try:
                message = agent.recv(MAX_MESSAGE_BYTES)
            except ConnectionError:
                return
            if not message:
                return

            request = decoder.decode(message)
            request_count += 1
            if request_count == WARM_UP_AT_REQUEST:
                warm_up()
                gc.freeze()

            pid = os.fork()
            if pid == 0:
                _become_executor(request, [agent, wakeup, writer])
            children[pid] = _Child(request.container_id, request.directory, is_foreign=request.command is not None)
            _send_to_agent(agent, Spawned(request.container_id, pid))


def _reap(agent: socket.socket, children: dict[int, _Child]) -> None:
    """Reap all children that have exited, and tell the agent about each child that was an executor.

    An executor's leftover processes are killed before the executor is reaped. They are recognised partly by their
    session id, which is the executor's pid. That pid cannot be reused as long as the executor is not reaped.
    """
    while children_of_self():
        ended = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
        if ended is None:
            return
        if ended.si_pid in children:
            _kill_leftovers(ended.si_pid, children)
        _, status = os.waitpid(ended.si_pid, 0)
        if ended.si_pid in children:
            _send_to_agent(agent, Exited(children.pop(ended.si_pid).container_id, status))


def _kill_leftovers(executor_pid: int, children: dict[int, _Child]) -> None:
    """Kill the processes that an exited executor has left behind.

    The fork server has adopted these processes, so it searches only its own children and their descendants. Hundreds of
    executors may exit together, and scanning all of the host's processes for each would take minutes.
    """
    for _ in range(_KILL_PASSES):
        # Any child that is not an executor is an adopted orphan. `waitpid` also reaps an orphan that has exited.
        orphans = [
            pid for pid in children_of_self().difference(children) if os.waitpid(pid, os.WNOHANG) == _STILL_RUNNING
        ]
        leftovers = {*orphans, *find_descendants(*orphans)}
        # If a framework's own executor is still running, some of the orphans may belong to it, and must be spared.
        if leftovers and any(child.is_foreign for pid, child in children.items() if pid != executor_pid):
            leftovers = {pid for pid in leftovers if _belongs_to(pid, executor_pid, children[executor_pid].directory)}
            leftovers |= find_descendants(*leftovers)

        alive = list(filter(is_alive, leftovers))
        if not alive:
            return
        signal_all(None, alive, signal.SIGKILL)


def _belongs_to(pid: int, executor_pid: int, directory: str) -> bool:
    """Return whether the process `pid` belongs to the executor whose sandbox is `directory`.

    The process must be in the executor's session, or have that sandbox's path in its environment.
    """
    try:
        return os.getsid(pid) == executor_pid or read_sandbox_of(pid) == directory
    except OSError:
        return False


def _send_to_agent(agent: socket.socket, message: Spawned | Exited) -> None:
    # A failure means that the agent is gone. The next attempt to receive a request will notice that.
    with suppress(OSError):
        agent.send(msgspec.json.encode(message))


def _become_executor(request: SpawnRequest, inherited: list[socket.socket]) -> NoReturn:
    """In the forked child: set up the process for a request, run the requested program, and exit.

    The child gets its own session, changes into the sandbox, and redirects its output to files in the sandbox.
    `apply_preparation` then isolates the child, for example in control groups.

    For a framework's own executor, the request has a command, which the child executes. Otherwise the child runs the
    fetcher or a built-in executor in this interpreter.
    """
    status = 1
    try:
        os.setsid()
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        for inherited_socket in inherited:
            inherited_socket.close()

        with directory_in_sandbox(request.directory) as sandbox:
            os.chdir(sandbox)
        for descriptor, name in ((1, "stdout"), (2, "stderr")):
            file = open_in_sandbox(".", name, os.O_WRONLY | os.O_APPEND)
            os.dup2(file, descriptor)
            os.close(file)
        apply_preparation(request.preparation)

        if request.command:
            become_user(request.user)
            os.execve(*request.command, request.environment)

        # Replace `os.environ` only if necessary. Replacing it would add about 10% to the cost of a command executor.
        if not request.environment.keys().isdisjoint(_VARIABLES_READ_FROM_OS_ENVIRON):
            os.environ.clear()
            os.environ.update(request.environment)
        # The variable `PLAN_VARIABLE` selects the fetcher, and lists the URIs to download into the sandbox.
        if PLAN_VARIABLE in request.environment:
            # Imported only here, so that its dependencies are loaded only when there is something to fetch.
            from mesosctl.runtime.fetcher import program as fetcher

            fetcher.main(request.environment)
        else:
            executor_main(request.environment)
        status = 0
    except SystemExit as stop:
        status = stop.code if isinstance(stop.code, int) else 1
    except BaseException:
        traceback.print_exc()
    finally:
        with suppress(Exception):
            sys.stderr.flush()
        os._exit(status)


if __name__ == "__main__":
    main()
