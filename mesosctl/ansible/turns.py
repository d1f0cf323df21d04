"""The Ansible action `mesosctl_turns`: in which order the hosts of a play restart a service.

    - mesosctl_turns:
        stage: zookeeper                       # of bootstrap
        group: zookeeper                       # its hosts form a quorum, or elect a leader
        look: common_look                      # the variable with each host's look
        outside: "{{ common_outside.results }}"  # looks at hosts of the group that are not in the play
      run_once: true

It decides as `mesosctl bootstrap` does (`mesosctl.engine.rolling`), from the state of the hosts that
`mesosctl_chapters` returns with `look: true`. It contacts no host.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

from mesosctl import tasks
from mesosctl.engine import rolling
from mesosctl.errors import RefusedError
from mesosctl.model.report import HostFailure
from mesosctl.tasks.status import majority

Look = Mapping[str, Any]
"""The result of `mesosctl_chapters` for a host; without `member` if the host did not respond. `pending`: the host has
something to change."""
Turn = dict[str, Any]
"""`hosts` that go at the same time, and whether they `wait` until their service is ready."""


class ActionModule(ActionBase):  # type: ignore[misc]
    """The action plugin, under the name that Ansible expects."""

    _requires_connection = False

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        result: dict[str, Any] = super().run(tmp, task_vars)
        variables = task_vars or {}
        _, arguments = self.validate_argument_spec(
            argument_spec={
                "stage": {"type": "str", "required": True},
                "group": {"type": "str", "default": ""},
                "look": {"type": "str", "required": True},
                "outside": {"type": "list", "elements": "dict", "default": []},
            }
        )
        looks = [variables["hostvars"][name][arguments["look"]] for name in variables["ansible_play_batch"]]
        group = variables["groups"].get(arguments["group"], [])
        try:
            planned = turns(looks, arguments["stage"], group, arguments["outside"], check=self._task.check_mode)
        except RefusedError as error:
            raise AnsibleActionFail(str(error)) from None
        return {**result, "changed": False, "turns": planned}


def turns(
    looks: Sequence[Look], stage: str, group: Sequence[str] = (), outside: Sequence[Look] = (), *, check: bool = False
) -> list[Turn]:
    """The turns of those hosts that were looked at and have something to change.

    `stage` names the stage of bootstrap, `group` all members of the service, `outside` has looks at those that are not
    in the play. Raises RefusedError for a restart that would do harm now. With `check` nothing is restarted, so
    all go at once.
    """
    members = _members([look for look in looks if look.get("pending", True)])
    if not members:
        return []
    if check:
        return [{"hosts": list(members), "wait": True}]
    order = tasks.stage(stage)
    if order.quorum_role or order.rolling_role:
        everyone = dict.fromkeys(group, rolling.RollingMember("", restarts=False)) | _members([*outside, *looks])
        return _one_at_a_time(members, everyone, quorum=order.quorum_role is not None)
    for name, member in members.items():
        if member.obstacle:
            raise _refusal(name, rolling.left_alone(member.obstacle))
    if sum(member.ends_tasks for member in members.values()) > 1:
        raise RefusedError(
            "Docker was not restarted: that ends tasks on several agents, and the roles cannot wait for their apps",
            fix="run `mesosctl bootstrap`, or the playbook with --limit for one agent at a time",
        )
    return [{"hosts": list(names), "wait": True} for names in rolling.turns(members)]


def _one_at_a_time(
    mine: Mapping[str, rolling.RollingMember], everyone: dict[str, rolling.RollingMember], *, quorum: bool
) -> list[Turn]:
    needed = majority(len(everyone)) if quorum else 0
    names, one_by_one = rolling.order(everyone, needed)
    together = [name for name in names if name in mine]
    everyone = everyone | {name: rolling.RollingMember("follower", restarts=False) for name in together}
    planned: list[Turn] = []
    if quorum and len(together) > 1:
        # Each is ready only once others are: all of them start before one is waited for.
        planned.append({"hosts": together, "wait": False})
    if together:
        planned.append({"hosts": together, "wait": sum(bool(member.mode) for member in everyone.values()) >= needed})
    for name in one_by_one:
        if name not in mine:
            continue
        if quorum and (failure := rolling.unsafe(name, everyone, len(everyone))):
            raise _refusal(name, failure)
        planned.append({"hosts": [name], "wait": True})
    return planned


def _members(looks: Sequence[Look]) -> dict[str, rolling.RollingMember]:
    return {look["host"]: rolling.RollingMember(**look["member"]) for look in looks if "member" in look}


def _refusal(host: str, failure: HostFailure) -> RefusedError:
    return RefusedError(failure.message, where=host, fix=failure.fix)
