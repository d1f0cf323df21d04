"""The Ansible action `mesosctl_turns`, which decides in which order the hosts of a play restart a service.

    - mesosctl_turns:
        stage: zookeeper              # identifies the service, by the stage of `mesosctl bootstrap` that sets it up
        inventory: inventory.yaml     # mesosctl's inventory file, if there is one
      run_once: true

The result is a list of *turns*. A turn is a group of hosts that apply their changes and restart at the same time. The
action follows the same rules as `mesosctl bootstrap` (see `mesosctl.engine.rolling`): the service must keep its quorum,
and the leader restarts last.

The input is the state of each *member*, meaning each host that runs the service. An earlier task has stored the states
of the play's hosts, by running the action `mesosctl_chapters` with `look: true`. A quorum may also have members outside
the play. `mesosctl_turns` queries those members itself.
"""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from typing import Any

from mesosctl import tasks
from mesosctl.ansible import internals
from mesosctl.ansible.failures import as_task_failure
from mesosctl.ansible.playbook import Playbook, open_run_memory
from mesosctl.engine import rolling
from mesosctl.errors import RefusedError
from mesosctl.model import Host
from mesosctl.model.report import HostFailure
from mesosctl.resources.types import Service
from mesosctl.tasks.quorum import Quorum, get_quorum

HostState = Mapping[str, Any]
"""The state of the service on one host, with these keys:

- `host`: the host's name in Ansible.
- `pending`: whether the host has changes to apply.
- `member`: a `rolling.RollingMember` as a dict. The field `mode` is a word such as `leader` or `follower`, or is empty
  if the service is not serving. The field `restarts` tells whether the service must restart.
"""
Turn = dict[str, Any]
"""One turn. The key `hosts` lists its hosts, and `wait` tells whether to wait until their service is ready."""


class ActionModule(internals.ConnectionlessAction):
    """The action plugin, under the name that Ansible expects."""

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        """Collect the stored states of the play's hosts, and return the order of restarts under the key `turns`."""
        result: dict[str, Any] = super().run(tmp, task_vars)
        task_vars = task_vars or {}
        _, arguments = self.validate_argument_spec(
            argument_spec={
                "stage": {"type": "str", "required": True},
                "inventory": {"type": "str", "default": ""},
            }
        )
        stage = tasks.get_stage(arguments["stage"])

        with as_task_failure():
            # The task that stores the states may be an Ansible handler, which runs only on the hosts that were
            # notified. So some hosts may have no stored state.
            stored_states = (open_run_memory().take(f"look at {name}") for name in task_vars["ansible_play_batch"])
            states = [state for state in stored_states if state]

            is_check_mode = internals.is_check_mode(self)
            service_hosts: Sequence[str] = ()
            other_states: Sequence[HostState] = ()
            quorum = None
            if any(state["pending"] for state in states) and not is_check_mode:
                playbook = Playbook(self, task_vars, arguments["inventory"])
                service_hosts, other_states = _query_other_members(playbook, stage, states)
                if stage.quorum_role:
                    quorum = get_quorum(playbook.gate.get_admission().cluster, stage.quorum_role)
            turns = plan_turns(states, stage.name, service_hosts, other_states, check=is_check_mode, quorum=quorum)
        return {**result, "changed": False, "turns": turns}


def _query_other_members(
    playbook: Playbook, stage: tasks.Stage, states: Sequence[HostState]
) -> tuple[list[str], list[HostState]]:
    """Find all members of a stage's service, and query the members that are missing from `states`.

    Return two lists: the Ansible names of all members, and the states of the queried members. A member that does not
    answer gets no state. Both lists are empty if the service neither has a quorum nor elects a leader.
    """
    # Find the cluster role, such as master, whose hosts run the service. A stage stores that role in `quorum_role` if
    # the service has a quorum, and in `rolling_role` if the service only elects a leader.
    role = stage.quorum_role or stage.rolling_role
    if role is None:
        return [], []

    # `get_admission` returns the result of the playbook's safety checks, which includes the complete cluster.
    cluster = playbook.gate.get_admission().cluster
    members = {playbook.ansible_name(cluster, host) or host.name: host for host in cluster.with_role(role)}
    hosts_with_state = {state["host"] for state in states}
    # For each host that has no state yet, map its name in the cluster to its name in Ansible.
    missing_ansible_names = {host.name: name for name, host in members.items() if name not in hosts_with_state}
    queried_states: list[HostState] = []

    def look_at(host: Host) -> None:
        """Add a host's state to `queried_states`. The state comes from a dry run of the stage's services on the
        host.
        """
        # `run` is opened by the `with` statement below. It holds the connections to the hosts, and their facts.
        services = [
            item for item in tasks.resources_of(stage, cluster, host, run.facts[host.name]) if isinstance(item, Service)
        ]
        queried_states.append(
            {
                "host": missing_ansible_names[host.name],
                "member": asdict(rolling.read_member_state(run.dry_run(host, services))),
            }
        )

    with playbook.gate.make_context(cluster, [cluster.host(name) for name in missing_ansible_names]).open_run() as run:
        run.gather()
        run.on_hosts(stage.name, run.alive, look_at)
    return list(members), queried_states


def plan_turns(
    states: Sequence[HostState],
    stage: str,
    service_hosts: Sequence[str] = (),
    other_states: Sequence[HostState] = (),
    *,
    check: bool = False,
    quorum: Quorum | None = None,
) -> list[Turn]:
    """Return the turns for the hosts in `states` that have changes to apply.

    `stage` is the name of a stage of `bootstrap`. `service_hosts` lists all members of the service. `other_states` has
    the states of the members outside the play. `check` is true in Ansible's check mode. Nothing is really restarted in
    that mode, so all hosts get the same turn. By default, the `quorum` is a majority.

    Raises RefusedError if a restart would do harm now.
    """
    pending_members = _parse_members([state for state in states if state.get("pending", True)])
    if not pending_members:
        return []
    if check:
        return [{"hosts": list(pending_members), "wait": True}]

    stage_definition = tasks.get_stage(stage)
    if stage_definition.quorum_role or stage_definition.rolling_role:
        # A host whose state is unknown counts as not serving.
        not_serving = dict.fromkeys(service_hosts, rolling.RollingMember(mode="", restarts=False))
        all_members = not_serving | _parse_members([*other_states, *states])
        quorum = replace(quorum or Quorum(0), voters=len(all_members)) if stage_definition.quorum_role else None
        return _plan_rolling_restart(pending_members, all_members, quorum)

    # The service has no leader, so its hosts can restart in batches. But refuse if any host reports an `obstacle`,
    # which is a reason why a restart would do harm.
    for name, member in pending_members.items():
        if member.obstacle:
            raise _make_refusal(name, rolling.make_unsafe_restart_failure(member.obstacle))
    # `ends_tasks` means that the restart stops the host's Mesos tasks, which only happens when Docker restarts. Between
    # two such hosts, one must wait until the apps have recovered, and a playbook cannot do that.
    if sum(member.ends_tasks for member in pending_members.values()) > 1:
        raise RefusedError(
            "Docker was not restarted: that ends tasks on several agents, and the roles cannot wait for their apps",
            fix="run `mesosctl bootstrap`, or the playbook with --limit for one agent at a time",
        )

    return [{"hosts": list(names), "wait": True} for names in rolling.plan_restart_groups(pending_members)]


def _plan_rolling_restart(
    in_play: Mapping[str, rolling.RollingMember], all_members: dict[str, rolling.RollingMember], quorum: Quorum | None
) -> list[Turn]:
    """Return the turns for a service that has a quorum or elects a leader.

    `in_play` has the members that need a turn, and `all_members` has all members of the service. The first turn is for
    the members that cannot disturb the service, because they are not serving or need no restart. The other members
    follow one by one, with the leader last. If the quorum is already lost, all members are in the first turn.

    Raises RefusedError if a restart would break the quorum.
    """
    quorum_size = quorum.minimum if quorum else 0
    harmless, one_by_one = rolling.plan_restart_order(all_members, quorum_size)
    first_hosts = [name for name in harmless if name in in_play]

    # The hosts of the first turn will be serving by the time of the later turns, so count them as followers.
    all_members = all_members | {name: all_members[name].assume_applied() for name in first_hosts}

    turns: list[Turn] = []
    if quorum and len(first_hosts) > 1:
        # A member becomes ready only once other members are up. So these hosts get two turns: the first starts them all
        # without waiting, and the second waits for them.
        turns.append({"hosts": first_hosts, "wait": False})
    if first_hosts:
        # Without enough serving members, the service cannot become ready, and waiting would be in vain.
        serving_count = sum(member.is_serving for member in all_members.values())
        turns.append({"hosts": first_hosts, "wait": serving_count >= quorum_size})

    for name in one_by_one:
        if name not in in_play:
            continue
        if quorum and (failure := rolling.check_quorum_for_restart(name, all_members, quorum)):
            raise _make_refusal(name, failure)
        turns.append({"hosts": [name], "wait": True})
    return turns


def _parse_members(states: Sequence[HostState]) -> dict[str, rolling.RollingMember]:
    return {state["host"]: rolling.RollingMember(**state["member"]) for state in states if "member" in state}


def _make_refusal(host: str, failure: HostFailure) -> RefusedError:
    return RefusedError(failure.message, where=host, fix=failure.fix)
