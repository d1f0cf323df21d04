"""Gives mesosctl's Ansible actions a view of the running playbook: the cluster, Ansible's hosts, and connections.

The user declares the cluster either in a mesosctl inventory file, or with Ansible's groups and variables. In the second
case, the variable `mesosctl_cluster` (`variables.SETTINGS`) has the cluster's settings, and `mesosctl_host`
(`variables.HOST`) has the settings of one host. Ansible's inventory may also have hosts that do not belong to the
cluster. The code calls them *outsiders*, and the cluster's hosts *members*.

A host can have one name in Ansible and another in the cluster, and `Playbook` translates between the two.
"""

import hashlib
import json
import os
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from contextvars import copy_context
from functools import cached_property
from pathlib import Path
from typing import Any

from ansible.errors import AnsibleError, AnsibleUndefinedVariable
from ansible.plugins.action import ActionBase
from jinja2 import UndefinedError

from mesosctl.ansible import internals, variables
from mesosctl.ansible.configured import login_options
from mesosctl.ansible.connection import BorrowedConnection
from mesosctl.ansible.gate import ACCEPT, Gate
from mesosctl.ansible.memory import RunMemory
from mesosctl.ansible.transport import AnsibleTransport
from mesosctl.errors import InventoryError
from mesosctl.inventory.extends import read_with_shared_files
from mesosctl.inventory.load import load_inventory
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model import Cluster, Host
from mesosctl.model.report import new_run_id

RUN_ID = new_run_id()
"""The id of this playbook run. All tasks get the same id, because Ansible imports this module before it forks."""
UNDEFINED_VARIABLE_ERRORS = (AnsibleUndefinedVariable, UndefinedError)


def open_run_memory() -> RunMemory:
    """Return a key-value store that all tasks of this playbook run share, although each has its own process."""
    return RunMemory(internals.get_run_folder())


class Playbook:
    """The running playbook, as seen from one task. Its methods raise MesosctlError.

    `inventory` is the path of a mesosctl inventory, or "" if the cluster is declared by the variables in `task_vars`.
    Warnings for the task's result accumulate in `warnings`.
    """

    def __init__(self, action: ActionBase, task_vars: Mapping[str, Any], inventory: str) -> None:
        self._action = action
        self._task_vars = task_vars
        self._inventory = Path(os.path.expandvars(inventory)).expanduser() if inventory else None
        self._templar = internals.create_templar(action, task_vars)
        self.warnings: list[str] = []

    @cached_property
    def gate(self) -> Gate:
        """The gate that runs the safety checks for this task's cluster.

        Different plays and roles may declare the cluster differently. The checks run once for each distinct
        declaration.
        """
        # The operator can override failed safety checks by putting their ids into the variable `mesosctl_accept`
        # (`ACCEPT`). The value is a list or a comma-separated string.
        accepted = self._templar.template(self._task_vars.get(ACCEPT, []))
        accepted_ids = [str(name) for name in (accepted.split(",") if isinstance(accepted, str) else accepted) if name]
        writes = not internals.is_check_mode(self._action)

        return Gate(
            read=self.load_cluster,
            connect=self.make_transport,
            is_selected=lambda cluster, host: self.ansible_name(cluster, host) in self._hosts_within_limit,
            # Tasks only share the result of the checks if they agree on check mode and on the overridden checks.
            memory=self._memory.within(f"{writes} {accepted_ids}"),
            warn=self.warnings.append,
            run_id=RUN_ID,
            accepted=accepted_ids,
            may_change_hosts=writes,
            parallel=int(self._task_vars["ansible_forks"]),
        )

    # The declared cluster

    def load_cluster(self, *, outsider: str = "") -> Cluster:
        """Return the cluster as it is declared, without contacting any host.

        `outsider` may name an Ansible host that is in none of the cluster's groups. That host is added to the cluster
        without a role such as master or agent. `outsider` is ignored if the cluster comes from an inventory file.
        """
        if self._inventory:
            return resolve_cluster(load_inventory(self._inventory))

        # `read_declaration` always takes one host name, and adds that host to the cluster unless it is already a
        # member. To add nothing, pass the name of any member. The task's own host is the fallback for a cluster without
        # members.
        host = outsider or next(iter(self._grouped_hosts), self._task_vars["inventory_hostname"])
        declaration = variables.read_declaration(
            self._settings, self.groups, self._hostvars, host, self._inventory_folder, configured=self._login_options
        )
        self.warnings += declaration.warnings
        return resolve_cluster(declaration.cluster)

    def is_member(self, name: str) -> bool:
        """Return whether the host that Ansible knows by this name belongs to the declared cluster."""
        if self._inventory:
            return self.name_in_cluster(name) in self._inventory_hosts
        return name in self._grouped_hosts

    def require_members(self) -> None:
        """Raise InventoryError if none of Ansible's hosts belongs to the cluster.

        Without this check, a playbook with mistyped host or group names would succeed without doing anything.
        """
        if any(map(self.is_member, self._all_hosts)):
            return

        if self._inventory:
            fix = "use the same host names, or set mesosctl_host.name for each"
            raise InventoryError("Ansible's inventory has none of these hosts", where=str(self._inventory), fix=fix)

        fix = f"put hosts into the groups {', '.join(self.groups)}, or name your own groups in {variables.GROUPS}"
        raise InventoryError("the cluster has no hosts", fix=fix)

    def name_in_cluster(self, name: str) -> str:
        """Translate a host's name in Ansible to its name in the cluster."""
        # The name in the cluster is `mesosctl_host.name`, which may refer to Ansible's facts. Facts are gathered only
        # for members, so evaluating the name can fail for an outsider. Such a host keeps its Ansible name.
        with suppress(*UNDEFINED_VARIABLE_ERRORS):
            return variables.host_name(name, self._hostvars[name])
        return name

    @cached_property
    def groups(self) -> Mapping[str, Sequence[str]]:
        """The hosts in each of the cluster's Ansible groups.

        The keys are the standard group names, such as `zookeeper`. This holds even if the user has chosen other names
        with the variable `mesosctl_groups` (`variables.GROUPS`).
        """
        renamed = self._templar.template(self._task_vars.get(variables.GROUPS, {}))
        return variables.cluster_groups(self._task_vars["groups"], renamed)

    @cached_property
    def _grouped_hosts(self) -> Sequence[str]:
        """Ansible's names of all hosts in the cluster's groups."""
        return list(dict.fromkeys(name for names in self.groups.values() for name in names))

    @cached_property
    def _inventory_hosts(self) -> frozenset[str]:
        """The names of the hosts in the mesosctl inventory."""
        return self._memory.once("hosts", lambda: frozenset(host.name for host in self.load_cluster().hosts))

    @cached_property
    def _memory(self) -> RunMemory:
        """This task's namespace in the shared store.

        The namespace is a hash of the cluster's declaration, so tasks share it if they declare the cluster identically.
        """
        if not self._inventory:
            document = variables.build_document(self._settings, self.groups, self._hostvars, self._login_options)
            declaration = json.dumps([str(self._inventory_folder), document]).encode()
        elif self._inventory.is_file():
            declaration = os.fsencode(self._inventory.absolute()) + b"".join(read_with_shared_files(self._inventory))
        else:
            # The file is missing. `load_cluster` will report that.
            declaration = os.fsencode(self._inventory)
        return open_run_memory().within(hashlib.sha256(declaration).hexdigest())

    @property
    def _inventory_folder(self) -> Path:
        return Path(self._task_vars.get("inventory_dir") or Path.cwd())

    @cached_property
    def _login_options(self) -> Mapping[str, str]:
        return login_options(self._action)

    @cached_property
    def _settings(self) -> object:
        if variables.SETTINGS not in self._task_vars:
            raise InventoryError(
                "no settings: neither the variable mesosctl_cluster nor mesosctl_inventory is set",
                fix="set mesosctl_cluster in group_vars/all.yml, or mesosctl_inventory to the path of an inventory",
            )
        return self.load_settings()

    def load_settings(self) -> object:
        """Return the value of `mesosctl_cluster`.

        If that variable or a host's `mesosctl_host` refers to Ansible's facts, the facts are gathered first.
        """
        with suppress(*UNDEFINED_VARIABLE_ERRORS):
            return self._evaluate_settings()

        # The settings refer to an undefined variable, and that variable may be a fact. Gather the facts, once for all
        # tasks, and try again.
        for name, facts in open_run_memory().once(f"facts of {self._grouped_hosts}", self._gather_facts).items():
            internals.set_host_facts(self._action, name, facts)
        with_facts = self.variables_of(self._task_vars["inventory_hostname"])
        self._templar = internals.create_templar(self._action, with_facts)
        return self._evaluate_settings()

    def _evaluate_settings(self) -> object:
        """Evaluate `mesosctl_cluster` and return its value.

        Raises one of `UNDEFINED_VARIABLE_ERRORS` if the value refers to an undefined variable. The caller reacts to
        that error by gathering facts. Every member's `mesosctl_host` may need facts too. So this method also evaluates
        those variables, only to provoke the error while the caller can still react.
        """
        settings = self._templar.template(self._task_vars.get(variables.SETTINGS, {}))
        for name in self._grouped_hosts:
            self._templar.template(self._hostvars[name].get(variables.HOST))
        return settings

    def _gather_facts(self) -> dict[str, Any]:
        """Gather Ansible's facts from the cluster's hosts in parallel, and return them by host name.

        A host that does not answer is left out.
        """

        def gather(action: ActionBase, host_variables: Mapping[str, Any]) -> Any:
            with suppress(AnsibleError):
                return BorrowedConnection(action).gather_ansible_facts(host_variables)
            return None

        with ThreadPoolExecutor(int(self._task_vars["ansible_forks"])) as pool:
            futures = {}
            for name in self._grouped_hosts:
                host_variables = self.variables_of(name)
                action = internals.copy_action_for_host(self._action, host_variables)
                # Ansible keeps the current task in a context variable, so the thread needs a copy of the context.
                futures[name] = pool.submit(copy_context().run, gather, action, host_variables)
        return {name: facts for name, future in futures.items() if (facts := future.result())}

    # Ansible's hosts

    def make_transport(self, cluster: Cluster) -> AnsibleTransport:
        """Return a transport that reaches the cluster's hosts over Ansible's connections."""

        def action_on(host: Host) -> ActionBase | None:
            name = self.ansible_name(cluster, host)
            return internals.copy_action_for_host(self._action, self.variables_of(name)) if name else None

        return AnsibleTransport(action_on)

    def ansible_name(self, cluster: Cluster, host: Host) -> str | None:
        """Return Ansible's name for a present or former member, or None if Ansible's inventory lacks the host."""
        # A new host may have taken over a former member's name, so an equal name does not prove that `host` is still a
        # member. Also compare `entry`, the address under which the host is declared.
        is_present = cluster.has_host(host.name) and cluster.host(host.name).entry == host.entry
        if is_present:
            return self._member_ansible_names.get(host.name)
        return self._outsider_ansible_names.get(host.entry) or self._outsider_ansible_names.get(host.name)

    def variables_of(self, name: str) -> Mapping[str, Any]:
        """Return the variables that this task would have on a host. Unlike `hostvars`, they include play variables."""
        return internals.get_task_variables(self._action, name)

    @cached_property
    def _member_ansible_names(self) -> Mapping[str, str]:
        """A mapping from each member's name in the cluster to its name in Ansible."""
        return {self.name_in_cluster(name): name for name in self._all_hosts if self.is_member(name)}

    @cached_property
    def _outsider_ansible_names(self) -> Mapping[str, str]:
        """A mapping to the Ansible names of the outsiders. `ansible_name` uses it to find former members.

        Each outsider appears under two keys: the name and the address that the host would have as a member.
        """
        ansible_names = {}
        for name in set(self._all_hosts) - set(self._member_ansible_names.values()):
            ansible_names[self.name_in_cluster(name)] = name
            with suppress(*UNDEFINED_VARIABLE_ERRORS):
                ansible_names[variables.host_address(name, self._hostvars[name])] = name
        return ansible_names

    @cached_property
    def _hosts_within_limit(self) -> frozenset[str]:
        return internals.list_hosts_within_limit(self._action)

    @property
    def _all_hosts(self) -> Sequence[str]:
        names: Sequence[str] = self._task_vars["groups"]["all"]
        return names

    @property
    def _hostvars(self) -> Mapping[str, Mapping[str, Any]]:
        hostvars: Mapping[str, Mapping[str, Any]] = self._task_vars["hostvars"]
        return hostvars
