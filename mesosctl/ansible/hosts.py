"""The Ansible action `mesosctl_hosts`, which runs the safety checks and returns the hosts of the cluster.

    - mesosctl_hosts:
      run_once: true

The result has a key `hosts`, which maps each present or former member of the cluster to a list of Ansible groups. The
playbook site.yml adds the hosts to these groups, and its plays then select their hosts by group.

The groups have fixed names, such as `mesosctl_members`. site.yml cannot simply use the groups of the user's inventory.
Users can rename those groups with the inventory variable `mesosctl_groups`, and a play's `hosts` keyword cannot read
inventory variables.
"""

from collections.abc import Mapping
from typing import Any

from mesosctl.ansible import internals, variables
from mesosctl.ansible.failures import as_task_failure
from mesosctl.ansible.inventory import GROUPS
from mesosctl.ansible.playbook import Playbook

MEMBERS = "mesosctl_members"
PRESENT_AND_FORMER = "mesosctl_present_and_former"


class ActionModule(internals.ConnectionlessAction):
    """The action plugin, under the name that Ansible expects."""

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        result: dict[str, Any] = super().run(tmp, task_vars)
        with as_task_failure():
            playbook = self._load_playbook_of_member(task_vars or {})
            hosts = _assign_groups(playbook)
        return {**result, "changed": False, "hosts": hosts, "warnings": playbook.warnings}

    def _load_playbook_of_member(self, task_vars: Mapping[str, Any]) -> Playbook:
        """Return a `Playbook` (mesosctl's view of the running playbook) that uses the variables of a cluster member.

        The task runs on the inventory's first host. That host may be unrelated to the cluster, and may lack the
        cluster's variables. So this method looks for a host whose variables have the cluster's settings, or the path of
        a mesosctl inventory. It examines one host from each of the cluster's groups, and then the task's own host.
        """
        # The last argument is the path of a mesosctl inventory file, or "" if there is none.
        task_host_playbook = Playbook(self, task_vars, "")
        member_variables = (
            task_host_playbook.variables_of(names[0]) for names in task_host_playbook.groups.values() if names
        )

        for host_variables in (*member_variables, task_vars):
            templar = internals.create_templar(self, host_variables)
            # The settings come from mesosctl's inventory file if the variable `common_inventory` contains a path.
            # Otherwise they come from the variable `mesosctl_cluster` (`variables.SETTINGS`).
            inventory = str(templar.template(host_variables["common_inventory"]) or "")
            if inventory or variables.SETTINGS in host_variables:
                return Playbook(self, host_variables, inventory)
        return task_host_playbook


def _assign_groups(playbook: Playbook) -> dict[str, list[str]]:
    """Run the safety checks, and return the groups of each present and former member, by its name in Ansible."""
    playbook.require_members()
    # The "gate" runs the safety checks, and raises an error if one fails. Its result, the "admission", has the checked
    # cluster and its former members.
    admission = playbook.gate.get_admission()
    cluster = admission.cluster

    groups = {}
    for host in cluster.hosts:
        role_groups = [f"mesosctl_{group}" for role, group in GROUPS.items() if host.has(role)]
        groups[playbook.ansible_name(cluster, host)] = [MEMBERS, PRESENT_AND_FORMER, *role_groups]
    for host in admission.former.values():
        groups[playbook.ansible_name(cluster, host)] = [PRESENT_AND_FORMER]
    # `ansible_name` is empty for a host that Ansible's inventory does not list. Leave such hosts out.
    return {name: host_groups for name, host_groups in groups.items() if name}
