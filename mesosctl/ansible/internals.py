"""Wraps every private part of Ansible that mesosctl's action plugins need.

The private parts are Ansible's internal modules, and the attributes of an action whose names begin with an underscore.
Any release of ansible-core may change them, so no other module of mesosctl uses them.

Each function raises IncompatibleAnsibleError if the part that it wraps has changed. Internal modules are imported
inside the functions, so that a missing module is reported in the same way.
"""

import copy
import multiprocessing
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from ansible.errors import AnsibleError
from ansible.plugins.action import ActionBase
from ansible.plugins.connection import ConnectionBase
from ansible.release import __version__ as ansible_version
from ansible.template import Templar
from ansible.utils.display import Display
from jinja2 import TemplateError
lazy from ansible import constants, context
lazy from ansible.executor.task_executor import TaskExecutor
lazy from ansible.plugins.loader import connection_loader

from mesosctl.ansible.versions import IncompatibleAnsibleError
from mesosctl.errors import MesosctlError


@contextmanager
def _private_call() -> Iterator[None]:
    """Turn an unexpected exception into IncompatibleAnsibleError.

    Ordinary errors, such as an unreachable host or a faulty template, pass through unchanged.
    """
    try:
        yield
    except AnsibleError, MesosctlError, OSError, TemplateError:
        raise
    except (AttributeError, ImportError, TypeError) as error:
        raise IncompatibleAnsibleError(ansible_version, f"{type(error).__name__}: {error}") from None
    except Exception as error:
        # The messages of other exceptions often quote a value, which may be a password.
        raise IncompatibleAnsibleError(ansible_version, type(error).__name__) from None


class ConnectionlessAction(ActionBase):  # type: ignore[misc]
    """An action that needs no connection to its task's host."""

    _requires_connection = False


# The task


@_private_call()
def is_check_mode(action: ActionBase) -> bool:
    """Return whether the task is in check mode.

    The variable `ansible_check_mode` would not do, because it ignores the keyword `check_mode` of a play or task.
    """
    return bool(action._task.check_mode)


@_private_call()
def is_diff_mode(action: ActionBase) -> bool:
    """Return whether the task shows diffs.

    The variable `ansible_diff_mode` would not do, because it ignores the keyword `diff` of a play or task.
    """
    return bool(action._task.diff)


@_private_call()
def get_strategy(action: ActionBase) -> str:
    return str(action._task.get_play().strategy)


@_private_call()
def get_task_keywords(action: ActionBase, names: Iterable[str]) -> dict[str, Any]:
    """Return the values of keywords such as `remote_user`, which the task may have inherited from its play."""
    return {name: getattr(action._task, name) for name in names}


# Settings


@_private_call()
def get_command_line_options() -> Mapping[str, Any]:
    return dict(context.CLIARGS)


@_private_call()
def get_ssh_options(names: Iterable[str]) -> dict[str, Any]:
    """Return the values that ansible.cfg and the environment give these options of the connection plugin `ssh`."""
    # Ansible only knows the options of a plugin after the plugin has been loaded.
    plugin = connection_loader.get("ssh", class_only=True)._load_name
    get_value = constants.config.get_config_value
    return {name: get_value(name, plugin_type="connection", plugin_name=plugin) for name in names}


@_private_call()
def get_run_folder() -> Path:
    """Return Ansible's private temporary folder on this machine. Ansible removes the folder when the playbook ends."""
    return Path(constants.DEFAULT_LOCAL_TMP)


# Hosts and their variables


@_private_call()
def create_templar(action: ActionBase, variables: Mapping[str, Any]) -> Templar:
    """Return an evaluator of Jinja templates that uses these variables, and the task's search path for files."""
    return action._templar.copy_with_new_env(available_variables=variables)


@_private_call()
def get_task_variables(action: ActionBase, host_name: str) -> Mapping[str, Any]:
    """Return the variables that the task would have on a host. Unlike `hostvars`, the result includes play
    variables.
    """
    task = action._task
    manager = task.get_variable_manager()
    host = manager._inventory.get_host(host_name)
    variables: Mapping[str, Any] = manager.get_vars(play=task.get_play(), host=host, task=task)
    return variables


@_private_call()
def list_hosts_within_limit(action: ActionBase) -> frozenset[str]:
    """Return the names of all hosts within `--limit`, including those of other plays and batches."""
    inventory = action._task.get_variable_manager()._inventory
    return frozenset(host.name for host in inventory.get_hosts("all", ignore_restrictions=True))


@_private_call()
def set_host_facts(action: ActionBase, host_name: str, facts: Mapping[str, Any]) -> None:
    """Make a host's facts visible to the templates that this task evaluates from now on."""
    action._task.get_variable_manager().set_host_facts(host_name, facts)


# Connections


@_private_call()
def get_connection(action: ActionBase) -> ConnectionBase:
    return action._connection


@_private_call()
def copy_action_for_host(action: ActionBase, variables: Mapping[str, Any]) -> ActionBase:
    """Return a copy of the action that connects to another host. `variables` are that host's variables.

    The connection is set up by methods of Ansible's own `TaskExecutor`. Those methods support every connection plugin,
    and every source of a setting or a password.
    """
    templar = create_templar(action, variables)
    # `Templar` is a wrapper, and Ansible's internal methods expect the engine inside it.
    engine = templar._engine

    # Start from the play's original connection settings, which the worker process keeps as `_play_context`. The
    # action's own `_play_context` is only a fallback. In that copy, the address and passwords of the action's host have
    # already replaced the values from the command line.
    base_context = getattr(multiprocessing.current_process(), "_play_context", action._play_context)
    play_context = base_context.set_task_and_variable_override(task=action._task, variables=variables, templar=engine)
    play_context.post_validate(templar=engine)
    play_context.remote_addr = play_context.remote_addr or variables["inventory_hostname"]

    class PartialExecutor(TaskExecutor):  # type: ignore[misc]
        """A `TaskExecutor` with only the attributes that `_get_connection` and `_set_connection_options` read.

        The class skips the real constructor, whose arguments differ between releases.
        """

        # `_task` is a read-only property. A class attribute can still override it.
        _task = action._task
        _play_context = play_context
        _shared_loader_obj = action._shared_loader_obj

        def __init__(self) -> None: ...

    executor = PartialExecutor()
    plugin = templar.template(variables.get("ansible_connection") or action._task.connection)
    executor._connection = executor._get_connection(variables, engine, plugin)
    executor._set_connection_options(variables, engine)

    other = copy.copy(action)
    other._connection, other._play_context, other._templar = executor._connection, play_context, templar
    return other


@_private_call()
def run_command(action: ActionBase, command: str, stdin: bytes | None = None) -> tuple[int, str, str]:
    """Run a shell command on the action's host, with `become` if that is set. Return its status, output and errors."""
    done = action._low_level_execute_command(command, in_data=stdin)
    return done["rc"], done["stdout"], done["stderr"]


@_private_call()
def run_module(action: ActionBase, name: str, arguments: dict[str, Any], variables: Mapping[str, Any]) -> Any:
    """Run one of Ansible's modules on the action's host, and return its result."""
    result = action._execute_module(name, arguments, task_vars=dict(variables))
    action.cleanup(force=True)
    return result


@_private_call()
def create_remote_folder(action: ActionBase) -> str:
    """Create a temporary folder on the action's host. The login user can upload files into the folder."""
    return str(action._make_tmp_path())


@_private_call()
def remove_remote_folder(action: ActionBase, folder: str) -> None:
    action._remove_tmp_path(folder)


# The log


@_private_call()
def filter_log(keep: Callable[[object], bool]) -> Callable[[], None]:
    """Suppress all of Ansible's debug messages in this process, and each verbose message for which `keep` is false.

    Return a function that removes the filter.
    """
    display = Display()  # a singleton
    verbose, debug = display.verbose, display.debug

    def filtered_verbose(msg: object, *arguments: Any, **options: Any) -> None:
        if keep(msg):
            verbose(msg, *arguments, **options)

    def restore() -> None:
        display.verbose, display.debug = verbose, debug

    display.verbose = filtered_verbose
    display.debug = lambda *arguments, **options: None
    return restore
