"""Decides what a caller of the HTTP API may do on a master or an agent.

Two things restrict a caller, and `Permit` combines them. The first is the kind of account with which the caller has
logged in: for example `admin`, `deploy` or `read` (see `rights.py`). The second is the access control lists (ACLs) in
the flag `acls`, which `shared/acls.py` describes.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.tasks import TaskInfo
from mesosctl.runtime.rights import may_call
from mesosctl.shared.acls import Acls
from mesosctl.shared.logins import LoginEntry


class Permit(msgspec.Struct, frozen=True):
    """The permissions of one caller: what its kind of login may do, further restricted by the ACLs.

    With neither a login nor ACLs, everything is allowed.
    """

    acls: Acls | None = None
    principal: str | None = None
    login: LoginEntry | None = None

    @property
    def is_limited(self) -> bool:
        """Whether the caller has logged in as anything but an administrator."""
        return self.login is not None and self.login.kind != "admin"

    @property
    def visibility_key(self) -> tuple[str | None, bool]:
        """A cache key that is equal for callers who may see the same things, so that they can share a response."""
        # Without ACLs, the principal makes no difference.
        principal = self.principal if self.acls else None
        return principal, self.is_limited

    def may_deploy(self, app_id: str | None) -> bool:
        """Check whether the caller's login has the kind `deploy`, and may change this Marathon app or pod."""
        return self.login is not None and self.login.kind == "deploy" and bool(app_id and self.login.covers(app_id))

    def require_call(self, call: str) -> None:
        """Raise Refusal (403) unless the caller's kind of login may make this call of the operator API."""
        if self.login and not may_call(self.login, call):
            raise self.make_refusal(f"call {call}")

    def make_refusal(self, attempt: str) -> Refusal:
        """Return a 403 error saying that this login is not allowed to do `attempt`, for example "call GET_STATE"."""
        assert self.login
        return Refusal(403, f"403 Forbidden. Login '{self.login.name}' ({self.login.kind}) may not {attempt}.")

    def allows(self, action: str, value: str | None = None) -> bool:
        """Check whether the ACLs allow an action on the object `value`. The kind of login is not considered."""
        return self.acls is None or self.acls.allows(action, self.principal, value)

    def require(self, action: str, values: Iterable[str | None] = (None,)) -> None:
        """Raise Refusal (403) unless the ACLs allow the action on each object in `values`."""
        if not all(self.allows(action, value) for value in values):
            raise Refusal(403, "403 Forbidden.")


ANYTHING = Permit()
"""The permit that allows everything."""


def user_of_task(task: TaskInfo, framework: FrameworkInfo) -> str:
    """Return the user that a task runs as."""
    for command in (task.command, task.executor and task.executor.command):
        if command and command.user:
            return command.user
    return framework.user


def users_of_task(task: TaskInfo, framework: FrameworkInfo) -> list[str]:
    """Return all users that a task may run as. The ACL `run_tasks` must allow each of them.

    There can be more than one, because Docker's parameter `user` overrides the user of the task.
    """
    containers = (task.container, task.executor and task.executor.container)
    docker_users: list[str] = []
    for container in containers:
        if not (container and container.docker):
            continue
        for parameter in container.docker.parameters:
            if parameter.key.lstrip("-") in ("user", "u"):
                docker_users.append(parameter.value.partition(":")[0])  # the value is USER or USER:GROUP

    return [user_of_task(task, framework), *docker_users]
