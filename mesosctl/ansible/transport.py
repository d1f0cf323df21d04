"""mesosctl's `Transport` over Ansible's connections, so that one task can ask all hosts of the cluster.

A task has a connection only to its own host. `delegate_to` in a loop would visit the others one at a time, and could
not run the programs that depend on earlier answers.
"""

from __future__ import annotations

import contextvars
import copy
import multiprocessing
import threading
from collections.abc import Callable, Mapping
from typing import Any, cast

from ansible.errors import AnsibleConnectionFailure, AnsibleError
from ansible.executor.task_executor import TaskExecutor
from ansible.plugins.action import ActionBase

from mesosctl.ansible.connection import BorrowedConnection
from mesosctl.ansible.failures import values_hidden
from mesosctl.errors import InventoryError, MesosctlError
from mesosctl.model import Host
from mesosctl.transport import Completed, Connection, TransportError


class AnsibleTransport:
    """Its connections can only run programs. `action_on` raises AnsibleError, and gives None for an unknown host."""

    def __init__(self, action_on: Callable[[Host], ActionBase | None]) -> None:
        self._action_on = action_on
        self._task_context = contextvars.copy_context()
        """Ansible keeps the present task in context variables, which new threads lack."""
        self._one_at_a_time = threading.Lock()
        """Ansible's templates and plugin loaders are not made for threads."""
        self._opened: list[_Connection] = []

    def connect(self, host: Host) -> Connection:
        with self._one_at_a_time:
            context = self._task_context.copy()
            try:
                with values_hidden():
                    action = context.run(self._action_on, host)
            except InventoryError as error:
                raise TransportError("ssh-config", error.what, host=host.name, fix=error.fix) from None
            except AnsibleError as error:
                raise TransportError("ssh-config", error.message, host=host.name) from None
            if action is None:
                raise TransportError("unresolvable", "Ansible's inventory has no such host", host=host.name)
            self._opened.append(connection := _Connection(host.name, action, context))
        return cast(Connection, connection)

    def interrupt(self) -> None:
        """Ansible ends the whole process."""

    def close(self) -> None:
        while self._opened:
            self._opened.pop().close()


class _Connection:
    def __init__(self, host: str, action: ActionBase, context: contextvars.Context) -> None:
        self._host, self._action, self._context = host, action, context

    def run(self, program: str, on_line: Callable[[str], None], *, timeout: float) -> Completed:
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
        self._action._connection.close()


def on_another_host(action: ActionBase, variables: Mapping[str, Any]) -> ActionBase:
    """A copy of an action with the connection that its task would get on the host with these variables.

    Ansible has no interface for this, so the steps of its own executor are used. They know every connection plugin,
    and every place where a setting or password can come from.
    """
    templar = action._templar.copy_with_new_env(available_variables=variables)
    engine = getattr(templar, "_engine", templar)  # since ansible-core 2.19

    # That of the action already has its own host's address and passwords in place of the command line's.
    of_play = getattr(multiprocessing.current_process(), "_play_context", action._play_context)
    play_context = of_play.set_task_and_variable_override(task=action._task, variables=variables, templar=engine)
    play_context.post_validate(templar=engine)
    play_context.remote_addr = play_context.remote_addr or variables["inventory_hostname"]

    executor = TaskExecutor.__new__(TaskExecutor)
    executor._task, executor._play_context = action._task, play_context
    executor._shared_loader_obj, executor._new_stdin = action._shared_loader_obj, None
    plugin = templar.template(variables.get("ansible_connection") or action._task.connection)
    executor._connection = executor._get_connection(variables, engine, plugin)
    executor._set_connection_options(variables, engine)

    other = copy.copy(action)
    other._connection, other._play_context, other._templar = executor._connection, play_context, templar
    return other
