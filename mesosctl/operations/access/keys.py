"""Installs, replaces and removes the cluster's SSH keys without locking anybody out. `key_files` has their files."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial

from mesosctl import tasks
from mesosctl.engine.step import Step
from mesosctl.errors import RefusedError
from mesosctl.model import Keys
from mesosctl.model.report import Report
from mesosctl.model.state import ClusterState
from mesosctl.operations.base import Impact, Operation, Outcome, Plan, Precondition, planned
from mesosctl.operations.context import Context
from mesosctl.operations.parts import key_files
from mesosctl.operations.preconditions import all_hosts_selected
from mesosctl.resources.program import APPLY
from mesosctl.support.text import host_list, plural
from mesosctl.tasks.ssh.keys import key_of

ACCESS = tasks.stage("access")
STEPS = [Step(ACCESS, partial(tasks.resources_of, ACCESS))]
NO_WAY_IN = ("authentication", "passphrase")
"""Causes of a failed login that a key or a password can solve."""


class PushKeys(Operation[Plan, Outcome]):
    action = "keys push"

    def plan(self, context: Context) -> Plan:
        keys = context.cluster.keys
        if _replaces_key(context):
            keys = replace(keys, operator_public=key_files.TO_BE_MADE.operator_public)
        return _preview(context, keys if keys.operator_public else key_files.TO_BE_MADE)

    def apply(self, plan: Plan, context: Context) -> Outcome:
        if not _replaces_key(context):
            return Outcome(report=_install(context, key_files.ensure(context.cluster), final=True))
        report = _install_and_try(context, key_files.stage_own(context.cluster))
        if not report.failed:
            key_files.adopt_own(context.cluster)
        return Outcome(report=report)


def _replaces_key(context: Context) -> bool:
    """A borrowed or revoked key is only given up once all hosts have its successor."""
    return context.is_whole and key_files.needs_own_key(context.cluster)


@dataclass(frozen=True, slots=True, kw_only=True)
class RotatedKeys(Outcome):
    adopted: bool
    """Whether the new keys are in use."""


class RotateKeys(Operation[Plan, RotatedKeys]):
    """Installs new keys next to the old ones, tries them on every host, and only then removes the old ones."""

    action = "keys rotate"

    def preconditions(self) -> Sequence[Precondition]:
        return [all_hosts_selected("keys are rotated on all hosts at once")]

    def plan(self, context: Context) -> Plan:
        if key_files.is_borrowed(context.cluster):
            context.events.warn(
                "warning: the operator's key came with an import, so the machine that exported it will lose it too"
            )
        old = context.cluster.keys
        replaced = "\n".join(filter(None, (old.replaced, old.operator_public, old.node_public)))
        return _preview(context, replace(key_files.TO_BE_MADE, replaced=replaced))

    def impact(self, plan: Plan, context: Context) -> Impact:
        return Impact(is_watched=False)

    def apply(self, plan: Plan, context: Context) -> RotatedKeys:
        cluster = context.cluster
        report = _install_and_try(context, key_files.stage(cluster))
        if report.failed:
            return RotatedKeys(report=report, adopted=False)
        return RotatedKeys(report=_install(context, key_files.adopt(cluster), final=True), adopted=True)


@dataclass
class RevokeOperator(Operation[Plan, Outcome]):
    """Removes the key of another operator, given as its line or its file."""

    key: str
    action = "keys revoke"

    def plan(self, context: Context) -> Plan:
        keys = self._keys(context, store=False)
        installed = (
            line for host in context.facts.values() for lines in host.ssh.operator_keys.values() for line in lines
        )
        if key_of(key_files.public_key(self.key)) not in map(key_of, installed):
            context.events.warn("warning: none of the hosts that answered has this key in mesosctl's block")
        context.events.warn(
            "warning: keys outside mesosctl's block of authorized_keys stay, such as the personal one that its owner "
            "first logged in with. To lock them out, take that off the hosts too, and run `mesosctl keys rotate`"
            + (" and `mesosctl secure --rotate`" if context.cluster.vault else "")
        )
        if users := [f"{user.name} ({user.level})" for user in context.cluster.users if user.is_active]:
            context.events.warn(
                f"warning: these users can still log in, even after a rotation: {', '.join(users)}. Remove those whose "
                "password the key's owner knows: `mesosctl user remove NAME`"
            )
        return _preview(context, keys)

    def impact(self, plan: Plan, context: Context) -> Impact:
        return Impact(is_watched=False)

    def apply(self, plan: Plan, context: Context) -> Outcome:
        return Outcome(report=_install(context, self._keys(context, store=True), final=True))

    def _keys(self, context: Context, *, store: bool) -> Keys:
        """A clone first needs the nodes' key, or it would take that off the hosts too."""
        keys = key_files.revoke_operator(context.cluster, self.key, store=store)
        if keys.node_public:
            return keys
        return key_files.completed(replace(context.cluster, keys=keys), context.facts, store=store)


@dataclass
class RevokeKeys(Operation[Plan, Outcome]):
    """Removes both keys from the hosts, and from this machine once no host has them."""

    action = "keys revoke"

    def plan(self, context: Context) -> Plan:
        if hosts := locked_out(context):
            raise RefusedError(
                f"without the cluster's key, no one could log in to {host_list(sorted(hosts), 60)}; nothing was "
                "changed",
                fix="install another key there, set ssh.key or ssh.password in the inventory, or type a password (-k)",
            )
        question = f"Remove the keys of {context.cluster.name} from {plural(len(context.limit.hosts), 'host')}?"
        return replace(_preview(context, key_files.revoked(context.cluster)), question=question)

    def impact(self, plan: Plan, context: Context) -> Impact:
        return Impact(is_watched=False)

    def apply(self, plan: Plan, context: Context) -> Outcome:
        report = _install(context, key_files.revoked(context.cluster), final=True)
        if not report.failed and context.is_whole:
            key_files.remove(context.cluster)
        return Outcome(report=report)


def locked_out(context: Context) -> frozenset[str]:
    """The selected hosts to which nobody could log in without the operator's key."""
    if not ClusterState(context.cluster.state_dir).operator_key.exists():
        return frozenset()
    from mesosctl.transport.ssh import WithoutOperatorKey

    failures = context.log_in(WithoutOperatorKey(context.cluster)).failures
    return frozenset(name for name, failure in failures.items() if failure.cause in NO_WAY_IN)


def _preview(context: Context, keys: Keys) -> Plan:
    """The keys on this machine may have to change although no host has anything to change."""
    return replace(planned(replace(context.with_keys(keys), diff=True), STEPS, ""), changes_this_machine=True)


def _install_and_try(context: Context, keys: Keys) -> Report:
    """Install keys, and log in to every host with the operator's staged one."""
    from mesosctl.transport.ssh import OnlyKey

    report = _install(context, keys)
    if not report.failed:
        logins = context.log_in(OnlyKey(context.cluster, key_files.staged_operator_key(context.cluster)))
        for name, failure in logins.failures.items():
            report.hosts[name].failure = failure
    return report


def _install(context: Context, keys: Keys, *, final: bool = False) -> Report:
    return context.with_keys(keys).execute(STEPS, APPLY, final=final)
