"""Implements mesosctl's `Transport` over Ansible's connections, so that one task can query all hosts of the cluster.

The safety checks need the facts of every host, but an Ansible task has a connection only to its own host. A loop with
`delegate_to` is no solution. It would visit the hosts one at a time, and could not use the output of one shell program
to decide which program to send next.
"""

import contextvars
import threading
from collections.abc import Callable
from typing import cast

from ansible.errors import AnsibleConnectionFailure, AnsibleError
from ansible.plugins.action import ActionBase

from mesosctl.ansible import internals
from mesosctl.ansible.connection import BorrowedConnection
from mesosctl.ansible.failures import hide_template_values
from mesosctl.errors import InventoryError, MesosctlError
from mesosctl.model import Host
from mesosctl.transport import Completed, Connection, LoginMethod, TransportError


class AnsibleTransport:
    """Opens connections to the cluster's hosts through Ansible. The connections can only run shell programs.

    In Ansible, a connection belongs to an action plugin object. `action_on(host)` returns a copy of the task's action
    plugin that is connected to the given host. It returns None if Ansible does not know the host, and may raise
    AnsibleError.
    """

    def __init__(self, action_on: Callable[[Host], ActionBase | None]) -> None:
        self._action_on = action_on
        self._task_context = contextvars.copy_context()
        """A copy of the task's context variables, for use in other threads.

        Ansible keeps the current task in a context variable, and a new thread does not inherit that variable.
        """
        self._setup_lock = threading.Lock()
        """Held while a connection is set up, because Ansible's templates and plugin loaders are not thread-safe."""
        self._opened: list[_Connection] = []

    def connect(self, host: Host) -> Connection:
        """Return a connection to a host. Raises TransportError if the host is unknown or has invalid settings."""
        with self._setup_lock:
            context = self._task_context.copy()
            try:
                # Ansible's errors about templates quote the values of variables, and a value may be a secret.
                # `hide_template_values` replaces such an error by an InventoryError that quotes nothing.
                with hide_template_values():
                    action = context.run(self._action_on, host)
            except InventoryError as error:
                raise TransportError("ssh-config", error.what, host=host.name, fix=error.fix) from None
            except AnsibleError as error:
                raise TransportError("ssh-config", error.message, host=host.name) from None

            if action is None:
                raise TransportError("unresolvable", "Ansible's inventory has no such host", host=host.name)
            self._opened.append(connection := _Connection(host.name, action, context))
        # `_Connection` implements only the part of `Connection` that runs programs.
        return cast(Connection, connection)

    def interrupt(self) -> None:
        """Do nothing, because Ansible terminates the whole process on Ctrl-C."""

    def close(self) -> None:
        while self._opened:
            self._opened.pop().close()


class _Connection:
    # Ansible does not tell how it has logged in. A playbook with the role `ssh_keys` asks for the keys, so report the
    # method that neither turns the operator key off nor counts as proof of another login.
    login_method = LoginMethod.KEY

    def __init__(self, host: str, action: ActionBase, context: contextvars.Context) -> None:
        self._host, self._action, self._context = host, action, context

    def run(self, program: str, on_line: Callable[[str], None], *, timeout: float) -> Completed:
        """Run a shell program as root, and pass each line of its output to `on_line`. `timeout` is ignored.

        All failures are raised as TransportError. The returned status is always 0, because a program reports its own
        failures in its output.
        """
        try:
            self._context.run(BorrowedConnection(self._action).execute, program, on_line)
        except AnsibleConnectionFailure as error:
            raise TransportError("unreachable", error.message.strip(), host=self._host) from None
        except AnsibleError as error:
            raise TransportError("sudo-refused", error.message.strip(), host=self._host) from None
        except MesosctlError as error:
            raise TransportError("shell", error.what, host=self._host, fix=error.fix) from None
        return Completed(0, "")

    def close(self) -> None:
        internals.get_connection(self._action).close()
