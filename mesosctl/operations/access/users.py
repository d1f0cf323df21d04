"""The operations behind `mesosctl user add` and `mesosctl user remove`, for the users of a secured cluster.

Each operation changes the list of users, and writes the list to the "logins" files that masters, agents and Marathon
read. No service is restarted.

Each operator's machine keeps a copy of the list. Every change increments the `revision` of the user's record, so that
the newest record wins when copies are merged.
"""

import os
import time
from abc import abstractmethod
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace

from mesosctl.engine.step import Step
from mesosctl.errors import MesosctlError, RefusedError, UsageError
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.model.users import NAME, Level, UserRecord, merge_users
from mesosctl.operations.base import Operation, Outcome, Plan, PlannedRun
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.resources.types import Resource
from mesosctl.security import users, vault
from mesosctl.shared.logins import hash_password
from mesosctl.shared.marathon_model import is_well_formed, make_absolute
from mesosctl.support.text import format_utc, host_list
from mesosctl.tasks import Stage
from mesosctl.tasks.mesos import logins
from mesosctl.tasks.mesos.flags import agent_flags

MIN_PASSWORD_LENGTH = 12


def _make_login_resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the logins files that a host must have.

    The result is empty if Mesos and Marathon are not installed on the host yet. `bootstrap` will add the files later.
    """
    installed = facts.mesos.master or facts.mesos.agent or facts.mesos.marathon
    return logins.resources(cluster, host, facts) if installed else []


STEP = Step(Stage("logins", "Logins", ()), _make_login_resources)


@dataclass(frozen=True, slots=True, kw_only=True)
class UserPlan(Plan):
    user: UserRecord
    """The new revision of the user's record."""


class _ChangeUser(Operation[UserPlan, Outcome]):
    """The base class of the operations that change one user. A subclass only computes the user's new record."""

    name: str

    @abstractmethod
    def _plan_revision(self, cluster: Cluster, previous: UserRecord | None) -> UserPlan:
        """Return the plan with the user's new record. `previous` is the current record, or None for a new user."""
        ...

    def plan(self, context: ClusterReader) -> UserPlan:
        """Check that the cluster supports users and that a server can be reached, and plan the new record."""
        _require_level_enforcement(context.cluster)

        servers = [host.name for host in context.cluster.hosts if host.is_server]
        # Only the servers know which changes other operators have made to the users, so one must have answered.
        if context.facts.keys().isdisjoint(servers):
            raise MesosctlError(
                f"{host_list(servers, 60)} cannot be reached; nothing was changed", fix="mesosctl check"
            )
        _require_logins_support(context)

        previous = next((user for user in context.cluster.users if user.name == self.name), None)
        return replace(self._plan_revision(context.cluster, previous), changes=[PlannedRun(context, [STEP])])

    def apply(self, plan: UserPlan, context: ClusterWriter) -> Outcome:
        """Write the changed list of users to the hosts, and then store it on this machine."""
        cluster = replace(context.cluster, users=merge_users(context.cluster.users, [plan.user]))
        context.record_change(f"user {self.name}")
        report = context.with_cluster(cluster).apply_steps([STEP], release_locks=True)
        # After Ctrl-C it is unknown whether the hosts have the change, so store nothing. The next command learns the
        # current list from the servers.
        if not report.interrupted:
            users.store_users(cluster)
        return Outcome(report=report)


@dataclass(kw_only=True)
class AddUser(_ChangeUser):
    """Adds a user, or gives an existing user a new password and new rights. Invalid arguments raise UsageError."""

    action = "user add"
    name: str
    level: Level
    groups: Sequence[str] = ()
    given_password: str | None = field(default=None, repr=False)
    """The password that the user has chosen, or None to generate one."""
    may_replace: bool = False

    def __post_init__(self) -> None:
        """Validate the name, level, groups and password, and generate a password if none was chosen."""
        if not NAME.fullmatch(self.name):
            fix = "use up to 64 letters, digits and . _ @ -, beginning with a letter or a digit"
            raise UsageError(f"{self.name!r} is not a valid name", fix=fix)
        if self.level == "deploy" and not self.groups:
            raise UsageError("the level deploy needs a group", fix="add --group /NAME, or --group / for all apps")
        if self.level != "deploy" and self.groups:
            raise UsageError(f"the level {self.level} covers all groups", fix="leave out --group")
        if invalid := [group for group in self.groups if not group or ".." in group or not is_well_formed(group)]:
            raise UsageError(f"{invalid[0]!r} is not a valid group", fix="write it like /shop or /teams/search")
        if self.given_password is not None and (
            len(self.given_password) < MIN_PASSWORD_LENGTH or not self.given_password.isprintable()
        ):
            what = f"the password must be one line of at least {MIN_PASSWORD_LENGTH} characters"
            raise UsageError(what, fix="leave out --password-stdin to have one generated")

        self.password = self.given_password or vault.generate_password()

    def _plan_revision(self, cluster: Cluster, previous: UserRecord | None) -> UserPlan:
        """Return the plan with the new record and its password hash.

        Raises RefusedError if the name is reserved, or if the user exists and may not be replaced. The level `deploy`
        is also refused if some agent runs all tasks as root, because the user could then get around the level's limits
        with a task on that agent.
        """
        if logins.is_reserved(cluster, self.name):
            raise RefusedError(f"{self.name} is one of the cluster's own credentials", fix="choose another name")

        exists = previous is not None and previous.is_active
        if exists and not self.may_replace:
            fix = "add --replace to give it a new password and these rights"
            raise RefusedError(f"user {self.name} already exists", fix=fix)

        if self.level == "deploy" and (agents := list(_find_root_only_agents(cluster))):
            what = f"every task runs as root on {host_list(agents, 60)}, so the level deploy cannot be enforced"
            raise RefusedError(what, fix="remove switch_user from mesos.agent.flags")

        user = UserRecord(
            name=self.name,
            level=self.level,
            groups=tuple(sorted(set(map(make_absolute, self.groups)))),
            hash=hash_password(self.password, os.urandom(16), generated=self.given_password is None),
            revision=previous.revision + 1 if previous else 1,
            changed=format_utc(time.time()),
        )
        return UserPlan(user=user, question=f"Replace {self.name}?" if exists else "")


@dataclass
class RemoveUser(_ChangeUser):
    """Removes a user by clearing the password hash in the user's record.

    The record itself is kept. So the command still finds the user if it has to be run again, for hosts that missed the
    removal.
    """

    action = "user remove"
    name: str

    def _plan_revision(self, cluster: Cluster, previous: UserRecord | None) -> UserPlan:
        if previous is None:
            raise UsageError(f"{cluster.name} has no user {self.name}", fix="mesosctl user list")
        user = replace(previous, hash="", revision=previous.revision + 1, changed=format_utc(time.time()))
        return UserPlan(user=user, question=f"Remove {self.name}?")


def _require_level_enforcement(cluster: Cluster) -> None:
    """Raise RefusedError unless the cluster's masters, agents and Marathon can enforce the levels of users."""
    if not cluster.can(Capability.USERS):
        raise RefusedError(
            "users need the bundled runtime: Apache Mesos and Clusterd cannot enforce their levels",
            fix="use mesos.authentication.credentials with ACLs (see `mesosctl explain mesos.authentication.acls`)",
        )
    if cluster.secure is not True and cluster.mesos.authentication:
        raise RefusedError(
            f"users need the CA and the passwords that mesosctl generates, but {cluster.name} has its own credentials",
            fix="give people the passwords of mesos.authentication and marathon.flags.http_credentials instead",
        )
    if cluster.secure is not True:
        raise RefusedError(f"{cluster.name} is not secured, so anyone can do anything", fix="run: mesosctl secure")
    if any("logins" in program.flags for program in (cluster.mesos.master, cluster.mesos.agent, cluster.marathon)):
        raise RefusedError("the inventory sets the flag `logins` itself", fix="remove it, or add the user to that file")


def _require_logins_support(context: ClusterReader) -> None:
    """Raise RefusedError unless the installed masters, agents and Marathon are set up with a logins file.

    Also raises RefusedError if nothing is installed yet.
    """
    # For each host, the Mesos and Marathon programs that are installed there. A program that can read a logins file has
    # been installed with the flag `logins`.
    programs = {
        name: [program for program in (facts.mesos.master, facts.mesos.agent, facts.mesos.marathon) if program]
        for name, facts in context.facts.items()
    }
    if not any(programs.values()):
        raise RefusedError(f"{context.cluster.name} is not installed yet", fix="run: mesosctl bootstrap")

    without_logins: list[str] = []
    for name, host_programs in programs.items():
        if any("logins" not in program.flags for program in host_programs):
            without_logins.append(name)
    if without_logins:
        raise RefusedError(f"{host_list(without_logins, 60)} cannot accept users yet", fix="run: mesosctl bootstrap")


def _find_root_only_agents(cluster: Cluster) -> Iterable[str]:
    """Return the agents that run every task as root, because their flag `switch_user` is off."""
    agents = cluster.with_role(Role.AGENT)
    return (host.name for host in agents if agent_flags(cluster, host).get("switch_user", "true") in ("false", "0"))
