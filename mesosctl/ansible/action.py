"""The Ansible action `mesosctl_chapters`, which installs and configures components on a host.

The argument `chapters` lists components, despite its name.

    - mesosctl_chapters:
        chapters: [java, zookeeper_package, zookeeper]     # the components, in this order
        inventory: inventory.yaml                          # mesosctl's inventory, on the machine that runs Ansible
        step_timeout: 900                                  # seconds for one package or service

If `inventory` is empty, the settings come from the variable `mesosctl_cluster` (see `mesosctl.ansible.variables`).

The action supports check mode and diffs, needs nothing on the host but sh, and takes two round trips. The first time
that a playbook uses the action, mesosctl's safety checks run for the whole cluster.

Some services need a rolling restart, one host after another (`roles/common/tasks/service.yml`). Another action,
`mesosctl_turns`, computes the order of the hosts. These arguments are for rolling restarts:

        look: true                  # change nothing, and store the service's state for `mesosctl_turns`
        shared: true                # only restart the services that other software uses too, such as Docker
        shared: false               # apply everything except those restarts
        start: true                 # also start the services that would otherwise only be enabled at boot
        wait: false                 # do not wait until the services are ready
        request_restart: true       # apply nothing, and mark the services as needing a restart

With `lost_roles: true` instead of `chapters`, the action cleans up after a host has lost a cluster role, such as master
or agent. For example, the action removes the master's service from a host that is no longer a master.
"""

from collections.abc import Mapping
from dataclasses import asdict, replace
from typing import Any

from ansible.plugins.action import ActionBase

from mesosctl.ansible import internals
from mesosctl.ansible.components import (
    COMPONENTS_FOR_ANY_HOST,
    AppliedComponents,
    ApplyOptions,
    HostComponents,
    Request,
)
from mesosctl.ansible.connection import BorrowedConnection
from mesosctl.ansible.failures import as_task_failure
from mesosctl.ansible.playbook import Playbook, open_run_memory
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model.report import Result, Status
from mesosctl.resources.program import Mode

DEFAULT_STEP_TIMEOUT = 900
ARGUMENTS = {
    "chapters": {"type": "list", "elements": "str", "default": []},
    "lost_roles": {"type": "bool", "default": False},
    "inventory": {"type": "str", "default": ""},
    "step_timeout": {"type": "int", "default": DEFAULT_STEP_TIMEOUT},
    "look": {"type": "bool", "default": False},
    "shared": {"type": "bool"},
    "start": {"type": "bool", "default": False},
    "wait": {"type": "bool", "default": True},
    "request_restart": {"type": "bool", "default": False},
}
COMPONENTS_BEFORE_ROLLING_RESTART = frozenset({"proxy", "docker", "zookeeper", "mesos", "marathon", "balancers"})
"""A task that applies any of these components will be followed by a rolling restart.

Rolling restarts do not work with Ansible's strategies `free` and `host_pinned`, and the action should refuse those
strategies before anything has changed. Some Ansible roles only restart at their end. So for each such role, this set
lists a component of the role's first task.
"""


class ActionModule(ActionBase):  # type: ignore[misc]
    """The action plugin, under the name that Ansible expects."""

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        """Apply the task's components to the task's host, and return Ansible's result.

        The result lists the changed resources (files, packages and services). With the argument `look`, the method only
        stores the host's state for `mesosctl_turns`, and reports no change.
        """
        result: dict[str, Any] = super().run(tmp, task_vars)
        _, arguments = self.validate_argument_spec(ARGUMENTS, required_one_of=[["chapters", "lost_roles"]])
        task_vars = task_vars or {}
        with as_task_failure():
            playbook = Playbook(self, task_vars, arguments["inventory"])
            memory = open_run_memory()  # a store that all tasks of this playbook run share
            shows_diff = internals.is_diff_mode(self)
            self._refuse_unordered_strategy(arguments, task_vars)
            applied = self._apply(playbook, arguments, task_vars)

        changed = [outcome for outcome in applied.results if outcome.status in (Status.CHANGED, Status.PENDING)]
        result["warnings"] = playbook.warnings
        if arguments["look"]:
            host = task_vars["inventory_hostname"]
            memory.put(f"look at {host}", {"host": host, "member": asdict(applied.member), "pending": bool(changed)})
            return {**result, "changed": False}

        result["changed"] = bool(changed)
        result["resources"] = [_describe_change(change) for change in changed]
        if shows_diff:
            result["diff"] = [{"prepared": _format_diff(change)} for change in changed]
        return result

    def _refuse_unordered_strategy(self, arguments: Mapping[str, Any], task_vars: Mapping[str, Any]) -> None:
        """Raise RefusedError if restarts must follow an order, but the play's strategy lets hosts run independently."""
        strategy = internals.get_strategy(self)
        restarts_in_order = (
            arguments["look"]
            or arguments["request_restart"]
            or COMPONENTS_BEFORE_ROLLING_RESTART & set(arguments["chapters"])
        )
        if (
            restarts_in_order
            and strategy.endswith(("free", "host_pinned"))
            and len(task_vars["ansible_play_batch"]) > 1
        ):
            raise RefusedError(
                f"with the strategy {strategy}, hosts cannot wait for their turn to restart a service",
                fix="set `strategy: linear` for this play",
            )

    def _apply(
        self, playbook: Playbook, arguments: Mapping[str, Any], task_vars: Mapping[str, Any]
    ) -> AppliedComponents:
        """Apply the requested components to the task's host, or remove the services of its former cluster roles."""
        name, request = task_vars["inventory_hostname"], self._build_request(arguments)
        connection = BorrowedConnection(self)
        components = HostComponents(
            gate=playbook.gate,
            name=playbook.name_in_cluster(name),
            execute=connection.execute,
            put=connection.copy,
        )

        if not playbook.is_member(name):
            return _apply_to_non_member(components, request, playbook, task_vars)
        return components.remove_lost_roles(request) if arguments["lost_roles"] else components.apply(request)

    def _build_request(self, arguments: Mapping[str, Any]) -> Request:
        """Translate the task's arguments, its check mode and its diff mode into a `Request`."""
        only_looks = arguments["look"]
        writes = not (internals.is_check_mode(self) or only_looks)
        return Request(
            components=arguments["chapters"],
            mode=Mode(write=writes, diff=internals.is_diff_mode(self) and not only_looks),
            step_timeout=arguments["step_timeout"],
            part=ApplyOptions(
                shared=arguments["shared"],
                start=arguments["start"],
                wait=arguments["wait"],
                requests_restart=arguments["request_restart"],
            ),
        )


def _apply_to_non_member(
    components: HostComponents, request: Request, playbook: Playbook, task_vars: Mapping[str, Any]
) -> AppliedComponents:
    """Handle a task on a host that is not a member of the cluster.

    What happens depends on the requested components. If the task requests none, or only `firewall_cleanup`, a former
    member loses the cluster's services or firewall rules, and any other host is left alone. The components in
    `COMPONENTS_FOR_ANY_HOST`, such as the proxy settings, are applied to any host. A task with other components is
    skipped with a warning.
    """
    name, gate = task_vars["inventory_hostname"], playbook.gate

    if set(request.components) <= {"firewall_cleanup"}:
        # `get_admission` runs the playbook's safety checks, unless an earlier task has run them. The method raises an
        # error if a check fails, and otherwise returns the cluster and its former members.
        admission = gate.get_admission()
        for former_member in admission.former.values():
            if playbook.ansible_name(admission.cluster, former_member) == name:
                return replace(components, name=former_member.name).clean_up(request, former_member)
        return AppliedComponents()

    if not COMPONENTS_FOR_ANY_HOST.issuperset(request.components):
        playbook.require_members()
        gate.warn(f"{name} is not a host of the cluster, so it gets none of its keys and services")
        return AppliedComponents()

    if any(map(playbook.is_member, task_vars["ansible_play_hosts_all"])):
        # The play also has members of the cluster. Run the safety checks on this host too, so that a failed check ends
        # the play for all of its hosts.
        gate.get_admission()
    # Load the cluster with this host added, without any role, so that the host's files and packages can be computed.
    cluster = playbook.load_cluster(outsider=name)
    if not cluster.has_host(components.name):
        fix = "use the same host names, or set mesosctl_host.name for each"
        raise MesosctlError(f"the inventory has no host {components.name}", where=str(cluster.path), fix=fix)
    return components.apply_outside(request, cluster)


def _format_diff(result: Result) -> str:
    """Return the text that Ansible prints for a change with `--diff`, including the final newline."""
    if result.diff.startswith("--- "):
        return f"{result.diff}\n"
    return f"{_describe_change(replace(result, message=result.diff or result.message))}\n"


def _describe_change(result: Result) -> str:
    return f"{result.resource}: {result.message}" if result.message else result.resource
