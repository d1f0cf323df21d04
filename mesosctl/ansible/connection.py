"""Uses an Ansible task's connection to run mesosctl's shell programs on the host, and to copy archives there.

A program and its output contain the cluster's passwords and private keys. With `-vvv` or `ANSIBLE_DEBUG`, Ansible logs
everything that passes through a connection. So every program goes through this module, which keeps the program and its
output out of the log. Ansible's `no_log` is no substitute: it also hides diffs and error messages, and it has no effect
on debug output.
"""

import json
import posixpath
import shlex
import threading
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from ansible.plugins.action import ActionBase

from mesosctl.ansible import internals
from mesosctl.errors import MesosctlError

NOT_ROOT = "mesosctl: not root"
ROOT_CHECK = f'[ "$(id -u)" = 0 ] || {{ echo "{NOT_ROOT}"; exit 1; }}\n'
"""Shell code that is put before each program. It prints `NOT_ROOT` and exits unless the shell runs as root."""

LOGIN_LOG_PREFIXES = ("ESTABLISH ", "SSH: ", "Escalation ")
"""The prefixes of Ansible's log messages about logging in. These messages help with debugging, and quote no data."""


class BorrowedConnection:
    """Lets mesosctl use the connection that Ansible has opened for an action's task."""

    def __init__(self, action: ActionBase) -> None:
        self._action = action

    def execute(self, program: str, on_line: Callable[[str], None]) -> None:
        """Run a shell program as root, and pass each line of its output to `on_line`.

        The program is sent on standard input, so that it leaves no file and appears in no process list.

        A program reports its own failures in its output, so a non-zero exit status alone is not an error here. A
        non-zero status without any output means that the program never ran, and raises MesosctlError.
        """
        status, stdout, stderr = self._pipe_to_shell(ROOT_CHECK + program)
        if stdout.startswith(NOT_ROOT):
            raise MesosctlError("Ansible is not root on this host", fix="set `become: true` for the play, or -b")
        if status != 0 and not stdout.strip():
            raise MesosctlError(f"the host's shell exited with status {status}: {stderr.strip()[-2000:]}")

        for line in stdout.split("\n"):
            on_line(line)

    def copy(self, source: Path, path: str) -> None:
        """Copy a local file to `path` on the host. The copy belongs to root."""
        folder = internals.create_remote_folder(self._action)
        try:
            remote = posixpath.join(folder, "archive")
            internals.get_connection(self._action).put_file(str(source), remote)

            # The upload belongs to the login user. Copy it as root under a temporary name, and then rename the copy, so
            # that `path` never holds half a file.
            commands = (
                ["mkdir", "-p", posixpath.dirname(path)],
                ["install", "-m", "0600", remote, f"{path}.part"],
                ["mv", f"{path}.part", path],
            )
            status, _, stderr = internals.run_command(self._action, " && ".join(map(shlex.join, commands)))
            if status != 0:
                raise MesosctlError(f"{path} could not be written: {stderr.strip()}")
        finally:
            internals.remove_remote_folder(self._action, folder)

    def gather_ansible_facts(self, variables: Mapping[str, Any]) -> Any:
        """Run Ansible's `setup` module, and return the gathered facts as plain data, or None if there are no facts.

        The host's environment variables are left out, because they may contain a proxy password, and facts end up in
        caches.
        """
        arguments = {"gather_subset": ["all", "!env"]}
        result = internals.run_module(self._action, "ansible.legacy.setup", arguments, variables)
        return json.loads(json.dumps(result.get("ansible_facts")))

    def _pipe_to_shell(self, program: str) -> tuple[int, str, str]:
        """Return the status, output and errors of a shell that reads a program from its standard input."""
        connection = internals.get_connection(self._action)
        plugin = connection.transport.rpartition(".")[2]
        if plugin == "paramiko":
            raise MesosctlError(
                "the connection plugin paramiko cannot pass a program on standard input",
                fix="set ansible_connection to ssh",
            )
        if plugin == "local":
            # Without pipelining, the plugin `local` connects sudo's standard input to a terminal, in order to type the
            # password. The program would never reach the shell, and the shell would wait forever.
            connection.set_option("pipelining", True)

        with _LOG_FILTER:
            return internals.run_command(self._action, "sh -s", stdin=program.encode())


class _LogFilter:
    """A context manager that drops Ansible's verbose and debug messages, except the messages about logging in.

    The filter is active as long as any thread is inside the `with` block. It changes Ansible's `Display`, which is a
    singleton. Other tasks are not affected, because each task has its own process.

    Searching the messages for secrets would not be safe. Each connection plugin logs data in its own way, and some
    plugins log chunks that end in the middle of a secret. So the filter keeps only messages that are known to be
    harmless.
    """

    def __init__(self) -> None:
        self._threads = 0
        self._lock = threading.Lock()

    def __enter__(self) -> None:
        with self._lock:
            if not self._threads:
                self._restore_log = internals.filter_log(keep=_is_about_the_login)
            self._threads += 1

    def __exit__(self, *exception: object) -> None:
        with self._lock:
            self._threads -= 1
            if not self._threads:
                self._restore_log()


def _is_about_the_login(message: object) -> bool:
    return isinstance(message, str) and message.startswith(LOGIN_LOG_PREFIXES)


_LOG_FILTER = _LogFilter()
