"""The Ansible action `mesosctl_chapters`: applies components to a host over Ansible's connection.

    - mesosctl_chapters:
        chapters: [java, zookeeper_package, zookeeper]     # the components, in this order
        inventory: inventory.yaml                          # of mesosctl, on the control machine; "": see below
        step_timeout: 900                                  # seconds for one package or service

Without an inventory the settings are those of the variable `mesosctl_cluster` (`mesosctl.ansible.variables`).

It knows check mode and diffs, needs nothing on the host but sh, and takes two round trips. For services that restart
in an order (`roles/common/tasks/service.yml`) it also takes

        look: true                  # change nothing, and return what `mesosctl_turns` needs
        host: m2                    # the host that this is delegated to, if that is another one
        shared: false               # see mesosctl.ansible.components.Part, also for `start` and `wait`

With `lost_roles: true` instead of `chapters` it removes the services of roles that the host does not have.

With `read_host_key: true` it returns the host's `host_key`. `host_keys: NAME` names the variable in which the play has
registered that for each host; see `mesosctl.ansible.host_keys`.
"""

from __future__ import annotations

import os
import secrets
import time
from collections.abc import Callable
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path
from typing import Any

from ansible.plugins.action import ActionBase

from mesosctl.ansible import host_keys, variables
from mesosctl.ansible.components import Done, HostComponents, Part
from mesosctl.ansible.configured import login_options
from mesosctl.ansible.connection import BorrowedConnection
from mesosctl.ansible.failures import as_task_failure
from mesosctl.errors import InventoryError
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Cluster
from mesosctl.model.report import Result, Status

STEP_SECONDS = 900
RUN_ID = f"{time.strftime('%Y%m%dT%H%M%S', time.gmtime())}-{secrets.token_hex(3)}"
"""Names the playbook's run: Ansible loads this module before it starts a process for each host and task."""


class ActionModule(ActionBase):  # type: ignore[misc]
    """The action plugin, under the name that Ansible expects."""

    TRANSFERS_FILES = True

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        result: dict[str, Any] = super().run(tmp, task_vars)
        _, arguments = self.validate_argument_spec(
            argument_spec={
                "chapters": {"type": "list", "elements": "str", "default": []},
                "lost_roles": {"type": "bool", "default": False},
                "read_host_key": {"type": "bool", "default": False},
                "host_keys": {"type": "str", "default": ""},
                "inventory": {"type": "str", "default": ""},
                "step_timeout": {"type": "int", "default": STEP_SECONDS},
                "look": {"type": "bool", "default": False},
                "host": {"type": "str"},
                "shared": {"type": "bool"},
                "start": {"type": "bool", "default": False},
                "wait": {"type": "bool", "default": True},
            },
            required_one_of=[["chapters", "lost_roles", "read_host_key"]],
        )
        task_vars = task_vars or {}
        host = arguments["host"] or task_vars["inventory_hostname"]
        connection = BorrowedConnection(self)
        execute = connection.execute
        with as_task_failure():
            warnings: list[str] = []
            name = variables.host_name(host, task_vars["hostvars"][host])
            read = partial(self._cluster, arguments["inventory"], host, task_vars, warnings)
            if arguments["read_host_key"]:
                is_known = any(known.name == name and known.host_keys for known in read().hosts)
                return {**result, "changed": False, "host_key": "" if is_known else host_keys.own_key(execute)}
            if arguments["host_keys"]:
                read = partial(self._with_host_keys, read, arguments["host_keys"], task_vars)
            accepted = self._templar.template(task_vars.get("mesosctl_accept", []))
            accepted = accepted.split(",") if isinstance(accepted, str) else accepted
            components = HostComponents(read, name, execute, connection.copy, run_id=RUN_ID, accepted=accepted)
            done = self._apply(components, arguments)
        changed = [step for step in done.results if step.status in (Status.CHANGED, Status.PENDING)]
        if arguments["look"]:
            return {**result, "changed": False, "host": host, "member": asdict(done.member), "pending": bool(changed)}
        result["changed"] = bool(changed)
        result["resources"] = [_told(change) for change in changed]
        if self._task.diff:
            result["diff"] = [{"prepared": _diff(change)} for change in changed]
        result["warnings"] = [*warnings, *done.notes]
        return result

    def _cluster(self, inventory: str, host: str, task_vars: dict[str, Any], warnings: list[str]) -> Cluster:
        """The cluster that is declared, with warnings about Ansible's variables. Raises MesosctlError."""
        if inventory:
            return load_inventory(Path(os.path.expandvars(inventory)).expanduser())
        if variables.SETTINGS not in task_vars:
            raise InventoryError(
                "no settings: neither the variable mesosctl_cluster nor mesosctl_inventory is set",
                fix="set mesosctl_cluster in group_vars/all.yml, or mesosctl_inventory to the path of an inventory",
            )
        settings = self._templar.template(task_vars[variables.SETTINGS])
        folder = Path(task_vars.get("inventory_dir") or Path.cwd())
        declaration = variables.declared(
            settings, task_vars["groups"], task_vars["hostvars"], host, folder, configured=login_options(self._task)
        )
        warnings[:] = declaration.warnings
        return declaration.cluster

    def _with_host_keys(self, read: Callable[[], Cluster], variable: str, task_vars: dict[str, Any]) -> Cluster:
        cluster = read()
        if all(host.host_keys for host in cluster.hosts):
            return cluster
        played = {name: task_vars["hostvars"][name] for name in task_vars["ansible_play_hosts_all"]}
        keys = {
            variables.host_name(name, own): str(own.get(variable, {}).get("host_key", ""))
            for name, own in played.items()
        }
        return host_keys.completed(cluster, keys, BorrowedConnection(self).execute)

    def _apply(self, components: HostComponents, arguments: dict[str, Any]) -> Done:
        write = not (self._task.check_mode or arguments["look"])
        diff = bool(self._task.diff) and not arguments["look"]
        timeout = arguments["step_timeout"]
        if arguments["lost_roles"]:
            return components.remove_lost_roles(write=write, diff=diff, step_timeout=timeout)
        part = Part(shared=arguments["shared"], start=arguments["start"], wait=arguments["wait"])
        return components.apply(arguments["chapters"], write=write, diff=diff, step_timeout=timeout, part=part)


def _diff(result: Result) -> str:
    """What Ansible prints for a change with `--diff`; it adds no line breaks."""
    if result.diff.startswith("--- "):
        return f"{result.diff}\n"
    return f"{_told(replace(result, message=result.diff or result.message))}\n"


def _told(result: Result) -> str:
    return f"{result.resource}: {result.message}" if result.message else result.resource
