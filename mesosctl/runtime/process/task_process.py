"""Runs a task's command as a child of the command executor, and tracks all the processes that the command starts.

The command runs in the executor's sandbox, as the task's user, in a process group of its own. The command stays in the
executor's Unix session, unless the task asks for a terminal (`tty_info`).

The executor is a subreaper (see prctl(2)): orphaned descendants become its children. So even a process that daemonizes
remains a descendant of the executor. The task counts as ended only when all these descendants have exited.

The module also has the helpers that turn Mesos' CommandInfo into a command line and an environment.
"""

from __future__ import annotations

import asyncio
import fcntl
import os
import pty
import signal
import struct
import subprocess
import termios
from collections.abc import Callable, Mapping
from contextlib import suppress

from mesosctl.runtime.process.exits import watch_exit
from mesosctl.runtime.process.processes import adopt_orphans, children_of_self, find_descendants, signal_all
from mesosctl.runtime.process.stop_order import OrderedStop
from mesosctl.runtime.process.user import build_user_arguments
from mesosctl.runtime.protocol.containers import CommandInfo, Environment, TTYInfo
from mesosctl.runtime.protocol.tasks import TaskInfo
from mesosctl.runtime.secret_values import secret_data
from mesosctl.runtime.task_labels import STOPS_PARENTS_FIRST, label_value
from mesosctl.shared.proxy_variables import REPLACED_NO_PROXY, override_variables

_NO_INPUT = ((os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDWR, 0),)
"""The file action for `posix_spawn` that makes /dev/null the standard input. `stop_order.py` needs it writable."""
_IGNORED_BY_PYTHON = (signal.SIGPIPE, signal.SIGXFSZ)
"""The signals that Python ignores. A task must get their default handling back."""
_KILL_SECONDS = 5.0
"""How long to wait for killed processes before the task counts as ended anyway. They may be stuck in the kernel."""


class TaskProcess:
    """The processes of one task: its command, the command's descendants, and the commands of its health checks."""

    def __init__(self, environment: Mapping[str, str], user: str | None, on_exit: Callable[[int], None]) -> None:
        """`on_exit` is called with the command's wait status, once all processes of the task have exited."""
        self._environment = environment
        self._user = user
        self._on_exit = on_exit
        self._pid: int | None = None
        self._terminal: Terminal | None = None
        self._check_pids: set[int] = set()
        self._is_subreaper = False
        self._is_stopping = False
        """True during the grace period between SIGTERM and SIGKILL.

        If the command exits in that period, the task's other processes are not killed yet.
        """
        self._status: int | None = None
        """The command's wait status.

        It is set when the command exits, and is reset to None when the end of the task is reported.
        """
        self._kill_timeout: asyncio.TimerHandle | None = None
        self._ordered_stop: OrderedStop | None = None

    def adopt_orphans(self) -> None:
        """Become a subreaper, and count all descendants of this process as part of the task. Raises OSError.

        The executor must not start children for any other purpose afterwards, because they would be killed with the
        task.
        """
        adopt_orphans()
        # Make SIGCHLD wake up the event loop through a pipe. The loop's `add_signal_handler` would do the same, but
        # would cost memory. The executor was forked, and shares most of its pages with its parent. `add_signal_handler`
        # writes to many of those pages, so the kernel would have to copy them.
        reader, writer = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        signal.set_wakeup_fd(writer, warn_on_full_buffer=False)
        signal.signal(signal.SIGCHLD, _wake_up)
        asyncio.get_running_loop().add_reader(reader, self._on_sigchld, reader)
        self._is_subreaper = True

    def _on_sigchld(self, wakeup_descriptor: int) -> None:
        os.read(wakeup_descriptor, _CHUNK_BYTES)
        self._reap_and_finish()

    def start(self, task: TaskInfo) -> None:
        """Start the task's command. Raises OSError, ValueError or LookupError."""
        if task.command is None:
            raise ValueError("The task has no command")

        # Store the task's environment, so that the commands of health checks get it too.
        self._environment = with_environment({**self._environment, **role_environment(task)}, task.command.environment)
        _expose_proxy_settings(self._environment)
        self._ordered_stop = OrderedStop() if label_value(task.labels, STOPS_PARENTS_FIRST) else None

        tty = task.container.tty_info if task.container else None
        if tty:
            self._terminal = Terminal(tty, self._user)
        pid = self._pid = self._spawn(task.command, self._terminal)
        if self._terminal:
            self._terminal.start_copying()
        watch_exit(pid).add_done_callback(lambda _: self._on_command_exit(pid))

    async def run(self, command: CommandInfo) -> int:
        """Run the command of a health check next to the task. Raises OSError, ValueError or LookupError.

        Return the command's exit code, or 128 plus the number of the signal that killed it. If this coroutine is
        cancelled, the command's process group is killed.
        """
        pid = self._spawn(command)
        self._check_pids.add(pid)
        try:
            await watch_exit(pid)
        finally:
            signal_all(pid, (), signal.SIGKILL)
            _, status = os.waitpid(pid, 0)
            self._check_pids.discard(pid)
        code = os.waitstatus_to_exitcode(status)
        return code if code >= 0 else 128 - code

    def signal(self, number: int) -> None:
        """Signal all processes of the task. If the task has asked for that, SIGTERM goes to the parents first."""
        self._is_stopping = number != signal.SIGKILL
        pids = find_descendants(os.getpid()) if self._is_subreaper else ()
        if self._ordered_stop and number == signal.SIGTERM:
            self._ordered_stop.begin(self._pid, pids)
        else:
            signal_all(self._pid, pids, number)
        self._reap_and_finish()

    def terminate_rest(self) -> None:
        if self._ordered_stop:
            self._ordered_stop.terminate_rest()

    def _spawn(self, command: CommandInfo, terminal: Terminal | None = None) -> int:
        """Start a command as the task's user, in a new process group, and return its pid.

        If `terminal` is given, the command also gets a new session, and the terminal becomes its input and output.
        """
        executable, arguments = command_line(command)
        environment = with_environment(self._environment, command.environment)
        user_arguments = build_user_arguments(self._user)

        if terminal:
            executable, arguments = wrap_in_setsid(executable, arguments)
        elif not user_arguments and "/" in executable:
            # Popen would do the same, but takes four times the CPU time. posix_spawn cannot switch the user or search
            # PATH, so it is used only when neither is needed.
            return os.posix_spawn(
                executable, arguments, environment, file_actions=_NO_INPUT, setpgroup=0, setsigdef=_IGNORED_BY_PYTHON
            )

        process = subprocess.Popen(
            arguments,
            executable=executable,
            env=environment,
            stdin=terminal.end if terminal else subprocess.DEVNULL,
            stdout=terminal.end if terminal else None,
            stderr=terminal.end if terminal else None,
            process_group=None if terminal else 0,
            **user_arguments,
        )
        # This class reaps the process itself, so keep Popen from doing so.
        process.returncode = 0
        return process.pid

    def _on_command_exit(self, pid: int) -> None:
        if not self._is_stopping:
            # Kill what the command left in its process group. Do it before reaping, while the pid cannot be reused.
            signal_all(pid, (), signal.SIGKILL)
        self._pid = None
        _, self._status = os.waitpid(pid, 0)
        self._reap_and_finish()

    def _reap_and_finish(self) -> None:
        """Reap the orphans that have exited, and finish the task once the command and all orphans are gone.

        Orphans that outlive the command are killed, except during a grace period.
        """
        orphans = self._reap_orphans()
        if self._status is None:
            return
        if not orphans:
            self._finish()
        elif not self._is_stopping:
            signal_all(None, find_descendants(os.getpid()), signal.SIGKILL)
            if self._kill_timeout is None:
                self._kill_timeout = asyncio.get_running_loop().call_later(_KILL_SECONDS, self._finish)

    def _reap_orphans(self) -> set[int]:
        """Reap the adopted processes that have exited, and return the pids of those that are still running."""
        if not self._is_subreaper:
            return set()

        while True:
            # The orphans are all children except the task's command and the health checks, which are reaped elsewhere.
            orphans = children_of_self() - self._check_pids - {self._pid or 0}
            reaped = [pid for pid in orphans if os.waitpid(pid, os.WNOHANG)[0] != 0]
            # A process that has exited since the listing may have left children, so list again after reaping any.
            if not reaped:
                return orphans

    def _finish(self) -> None:
        """Report the end of the task. A second call does nothing."""
        status, self._status = self._status, None
        if status is not None:
            if self._terminal:
                self._terminal.close()
            self._on_exit(status)


def _wake_up(number: int, frame: object) -> None:
    """Do nothing.

    Python writes a signal to the wakeup descriptor only if the signal has a handler, so SIGCHLD needs this empty
    handler.
    """


_CHUNK_BYTES = 64 * 1024
_STDOUT_DESCRIPTOR = 1


def open_terminal(tty: TTYInfo, user: str | None) -> tuple[int, int]:
    """Open a pseudo-terminal of the requested size, owned by `user`. Raises OSError and LookupError.

    Return two descriptors: the master side for the caller, and the slave side for the task's processes.
    """
    owner = build_user_arguments(user).get("user")
    master, slave = pty.openpty()
    set_size(master, tty)
    if owner is not None:
        os.fchown(slave, owner, -1)
    return master, slave


def set_size(descriptor: int, tty: TTYInfo) -> None:
    """Set the size of a terminal, if `tty` specifies a size. Raises OSError."""
    if tty.window_size:
        # struct winsize: rows and columns, then a size in pixels that Linux does not use.
        size = struct.pack("HHHH", tty.window_size.rows, tty.window_size.columns, 0, 0)
        fcntl.ioctl(descriptor, termios.TIOCSWINSZ, size)


def wrap_in_setsid(executable: str, arguments: list[str]) -> tuple[str, list[str]]:
    """Wrap a command so that it runs in a new session, with its standard input as the controlling terminal."""
    return "setsid", ["setsid", "--ctty", executable, *arguments[1:]]


class Terminal:
    """A task's pseudo-terminal.

    Whatever the task writes to the terminal is copied to the executor's stdout, a file in the sandbox. The terminal
    gives the task no input.
    """

    def __init__(self, tty: TTYInfo, user: str | None) -> None:
        """Open the terminal. Raises OSError and LookupError."""
        self._ours, self.end = open_terminal(tty, user)
        """`_ours` is the master side, which the executor reads. `end` is the slave side, which the task gets.

        `start_copying` closes the executor's own descriptor of the slave side.
        """
        os.set_blocking(self._ours, False)

    def start_copying(self) -> None:
        os.close(self.end)
        asyncio.get_running_loop().add_reader(self._ours, self._copy_output)

    def close(self) -> None:
        """Copy the remaining output and close the terminal. Call this once the task's processes are gone."""
        while self._copy_output():
            pass
        asyncio.get_running_loop().remove_reader(self._ours)
        os.close(self._ours)

    def _copy_output(self) -> bool:
        """Copy one chunk of output, and return whether there was any."""
        try:
            data = os.read(self._ours, _CHUNK_BYTES)
        except BlockingIOError:
            return False
        except OSError:  # the other end was closed by all processes
            asyncio.get_running_loop().remove_reader(self._ours)
            return False
        with suppress(OSError):  # a full disk must not stop the task
            while data:
                data = data[os.write(_STDOUT_DESCRIPTOR, data) :]
        return True


SHELL = "/bin/sh"


def command_line(command: CommandInfo) -> tuple[str, list[str]]:
    """Return a command's program and its argument list, which begins with argv[0].

    Raises ValueError if the command has no `value`.
    """
    if command.value is None:
        raise ValueError("The command has no value")
    if command.shell:
        return SHELL, ["sh", "-c", command.value]
    return command.value, list(command.arguments) or [command.value]


def _expose_proxy_settings(environment: Mapping[str, str]) -> None:
    """Write the task's proxy variables to an anonymous file (memfd) of this process, for `mesosctl doctor` to read.

    `mesosctl doctor` is the command that diagnoses a cluster. It cannot rely on the task's /proc/PID/environ, because
    programs such as Redis and nginx overwrite their environment in memory.
    """
    other_names = ("MARATHON_APP_ID", "MESOS_TASK_ID", REPLACED_NO_PROXY)
    exposed_names = (name for name in environment if name.endswith("_proxy") or name in other_names)
    text = "".join(f"{name}={environment[name]}\0" for name in exposed_names)
    with suppress(OSError, AttributeError):  # some builds of Python lack the function
        os.write(os.memfd_create("mesos-task-proxy"), os.fsencode(text))


def role_environment(task: TaskInfo) -> dict[str, str]:
    """Return the variable with the role that the task's resources are allocated to."""
    role = next((resource.allocation_info.role for resource in task.resources if resource.allocation_info), None)
    return {"MESOS_ALLOCATION_ROLE": role} if role else {}


def with_environment(base: Mapping[str, str], environment: Environment | None) -> dict[str, str]:
    """Return `base` updated with the variables of an Environment message, including secrets. Raises ValueError."""
    variables = environment.variables if environment else ()
    additions = {
        variable.name: variable_value(variable)
        for variable in variables
        if variable.value is not None or variable.secret
    }
    return override_variables(base, additions)


def variable_value(variable: Environment.Variable) -> str:
    """Return a variable's plain or secret value. Raises ValueError, whose message never contains the value."""
    if variable.value is not None:
        return variable.value
    owner = f"Environment variable '{variable.name}'"
    try:
        return secret_data(variable.secret, owner).decode()
    except UnicodeDecodeError:
        raise ValueError(f"{owner} has a secret that is not UTF-8; use a secret volume") from None
