"""The operations behind `mesosctl keys push`, `rotate` and `revoke`, which manage a cluster's SSH keys.

To avoid locking anybody out, a new key is first "staged": it is installed next to the old key and tested by logging in.
Only then is the new key "adopted" for normal use, and the old key removed.

`plan` must not create key files on this machine, so a plan shows `key_files.PLACEHOLDER_KEYS` in place of the new keys.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from mesosctl import tasks
from mesosctl.engine.step import ResourcesOf, Step
from mesosctl.errors import RefusedError, UsageError
from mesosctl.facts import Facts
from mesosctl.inspection.ssh_keys import Section
from mesosctl.model import Cluster, Host, Keys
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.report import Report
from mesosctl.operations.access import operator_key, revocation
from mesosctl.operations.base import Impact, Operation, Outcome, Plan, Precondition, plan_steps
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.parts import key_files
from mesosctl.operations.preconditions import require_all_hosts_selected
from mesosctl.resources.types import Resource
from mesosctl.support.text import host_list, plural
from mesosctl.tasks.ssh import accounts
from mesosctl.tasks.ssh.keys import (
    build_operator_key_cleanup,
    build_own_resources,
    extract_key,
    list_revoked_keys,
    split_key_line,
)
from mesosctl.tasks.ssh.policy import uses_operator_key
lazy from mesosctl.transport import ssh

ACCESS = tasks.get_stage("access")
"""The stage of the installation that sets up SSH access. Each `Step` below runs it with different resources."""


def _build_install_and_purge_resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that install the cluster's keys, and delete revoked keys from all accounts.

    The keys are installed for root, and for the account that mesosctl logs in to.
    """
    return [*build_own_resources(cluster, host, facts), *accounts.build_revoked_key_removal(cluster, is_thorough=True)]


def _without_colleagues(resources: ResourcesOf) -> ResourcesOf:
    """Wrap a resource function so that it does not install the keys of other operators ("colleagues").

    mesosctl normally copies the other operators' keys from the hosts of ZooKeeper and the masters to the remaining
    hosts. A command that takes access away must not spread keys in that way.
    """

    def compute_resources(cluster: Cluster, host: Host, facts: Facts) -> Sequence[Resource]:
        return resources(_drop_colleague_keys(cluster), host, facts)

    return compute_resources


@once_per_cluster
def _drop_colleague_keys(cluster: Cluster) -> Cluster:
    return replace(cluster, keys=replace(cluster.keys, colleagues=()))


def _build_purge_resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that delete revoked keys in all accounts, without installing any key."""
    return [
        *build_operator_key_cleanup(cluster, host, facts),
        *accounts.build_revoked_key_removal(cluster, is_thorough=True),
    ]


PUSH_STEPS = [Step(ACCESS, _build_install_and_purge_resources)]
"""The steps that install the keys, including the other operators' keys, and delete revoked keys."""
REPLACEMENT_STEPS = [Step(ACCESS, _without_colleagues(_build_install_and_purge_resources))]
"""Like `PUSH_STEPS`, but without installing the other operators' keys."""
TRIAL_STEPS = [Step(ACCESS, _without_colleagues(build_own_resources))]
"""The steps that install staged keys for a test login.

These steps touch only root and the account that mesosctl logs in to. If they touched all accounts, one unwritable file
in another account would stop the rotation, and the old keys would stay in use.
"""
REMOVAL_STEPS = [Step(ACCESS, _build_purge_resources)]
"""The steps that only delete revoked keys."""


class PushKeys(Operation[Plan, Outcome]):
    """Installs the cluster's keys on the hosts, and creates the keys first if they do not exist.

    This machine gets a new operator key if its current key has been revoked, or was copied from another machine by
    `mesosctl state import`.
    """

    action = "keys push"

    def plan(self, context: ClusterReader) -> Plan:
        _announce_left_out_keys(context)
        keys = context.cluster.keys
        if _will_replace_operator_key(context):
            keys = replace(keys, operator_public=key_files.PLACEHOLDER_KEYS.operator_public)
        return _plan_key_change(context, key_files.fill_in_placeholders(context.cluster, keys), PUSH_STEPS)

    def apply(self, plan: Plan, context: ClusterWriter) -> Outcome:
        if not _will_replace_operator_key(context):
            return Outcome(
                report=_install(context, key_files.ensure_keys(context.cluster), PUSH_STEPS, release_locks=True)
            )

        report = _install_and_try(context, key_files.stage_operator_key(context.cluster))
        if not report.failed:
            key_files.adopt_operator_key(context.cluster)
        return Outcome(report=report)


def _will_replace_operator_key(context: ClusterReader) -> bool:
    """Return whether `keys push` will give this machine a new operator key.

    That happens if the current key was imported from another machine or has been revoked. All hosts must be selected
    too, because the old key is given up only when every host accepts the new key.
    """
    cluster = context.cluster
    installs_operator_key = uses_operator_key(cluster) and cluster.ssh_keys.manages_authorized_keys
    return installs_operator_key and context.selects_all_hosts and key_files.needs_own_key(cluster)


@dataclass(frozen=True, slots=True, kw_only=True)
class RotatedKeys(Outcome):
    """The outcome of `keys rotate`."""

    adopted: bool
    """Whether the new keys are in use."""


class RotateKeys(Operation[Plan, RotatedKeys]):
    """Installs new keys next to the old keys, tests a login to every host, and only then removes the old keys."""

    action = "keys rotate"

    def preconditions(self) -> Sequence[Precondition]:
        return [require_all_hosts_selected("keys are rotated on all hosts at once")]

    def plan(self, context: ClusterReader) -> Plan:
        if not context.cluster.ssh_keys.manages_authorized_keys:
            raise RefusedError(
                "ssh_keys.authorized_keys is unmanaged, so mesosctl cannot install new keys; nothing was changed",
                fix="take the old keys out of the tool that manages authorized_keys, run `mesosctl keys revoke` and "
                "`mesosctl keys push`, and give that tool the keys from `mesosctl keys show`",
            )
        if not uses_operator_key(context.cluster):
            # An operator key that is left from earlier will be revoked, and gets no successor.
            _refuse_lockout(context)

        # A "borrowed" key was copied from another machine by `mesosctl state import`.
        if key_files.is_borrowed(context.cluster):
            context.events.warn(
                "warning: the operator's key came with an import, so the machine that exported it will lose it too"
            )
        old = context.cluster.keys
        replaced = "\n".join(filter(None, (old.replaced, old.operator_public, old.node_public)))
        # With the old key's comment, the plan shows the options that the new key will inherit.
        _, _, comment = split_key_line(old.operator_public)
        successor = f"{key_files.PLACEHOLDER_KEYS.operator_public} {comment}".strip()
        keys = replace(key_files.PLACEHOLDER_KEYS, operator_public=successor, replaced=replaced)
        return _plan_key_change(context, keys, REPLACEMENT_STEPS)

    def impact(self, plan: Plan, context: ClusterReader) -> Impact:
        # Skip the usual final check that the apps still work. That check asks Marathon through SSH, and this operation
        # changes the key for that SSH login. The two revoking operations below skip the check too.
        return Impact(checks_apps_afterwards=False)

    def apply(self, plan: Plan, context: ClusterWriter) -> RotatedKeys:
        cluster = context.cluster
        report = _install_and_try(context, key_files.stage_rotation(cluster))
        if report.failed:
            return RotatedKeys(report=report, adopted=False)
        return RotatedKeys(
            report=_revoke_and_confirm(context, key_files.adopt_staged_keys(cluster), REPLACEMENT_STEPS), adopted=True
        )


@dataclass
class RevokeOperator(Operation[Plan, Outcome]):
    """Removes another operator's public key from all accounts on the hosts, and installs nothing."""

    key: str
    """The public key, as text or as the path of a file."""
    action = "keys revoke"

    def plan(self, context: ClusterReader) -> Plan:
        line = key_files.read_public_key(self.key)
        if key_files.is_node_key(context.cluster, context.facts, line):
            raise UsageError("that is the nodes' key, which the masters need", fix="replace it: mesosctl keys rotate")
        keys = key_files.revoke_operator(context.cluster, self.key, store=False)

        _report_key_locations(context, keys, extract_key(line))
        _warn_of_other_access(context)
        return _plan_key_change(context, keys, REMOVAL_STEPS)

    def impact(self, plan: Plan, context: ClusterReader) -> Impact:
        return Impact(checks_apps_afterwards=False)

    def apply(self, plan: Plan, context: ClusterWriter) -> Outcome:
        return Outcome(
            report=_revoke_and_confirm(context, key_files.revoke_operator(context.cluster, self.key), REMOVAL_STEPS)
        )


def _report_key_locations(context: ClusterReader, keys_after_revocation: Keys, key: str) -> None:
    """Search the hosts for `key`, and print a note for each file that contains it.

    If no host has the key and it was not revoked before, print a warning, because the operator may have given the wrong
    key. `keys_after_revocation` are the cluster's keys as they will be once `key` is revoked.
    """
    hosts_by_location: dict[str, list[str]] = {}
    for occurrence in revocation.search_hosts(context.on(*context.reached_hosts), keys_after_revocation).places:
        # mesosctl writes only between its own marker lines in authorized_keys, and the message calls such a section a
        # "block". The note points out a key outside the blocks, because mesosctl does not delete a key there.
        if occurrence.key == key:
            outside = ", outside mesosctl's blocks" if occurrence.section is Section.OUTSIDE else ""
            hosts_by_location.setdefault(f"{occurrence.file}{outside}, for {occurrence.account}", []).append(
                occurrence.host
            )

    for location, hosts in hosts_by_location.items():
        context.events.warn(f"note: the key is in {location}: {host_list(dict.fromkeys(hosts), 60)}")

    was_revoked = key in map(extract_key, list_revoked_keys(context.cluster).splitlines())
    if not hosts_by_location and not was_revoked:
        context.events.warn("warning: none of the hosts that answered has this key; `mesosctl keys show` lists theirs")


def _warn_of_other_access(context: ClusterReader) -> None:
    """Warn about the other ways in which the owner of a revoked key may still get in."""
    context.events.warn(
        "warning: other keys outside mesosctl's block of authorized_keys stay, such as the personal one that its owner "
        "first logged in with. To lock them out, close their account or take that off the hosts too, and run "
        "`mesosctl keys rotate`" + (" and `mesosctl secure --rotate`" if context.cluster.vault else "")
    )
    if users := [f"{user.name} ({user.level})" for user in context.cluster.users if user.is_active]:
        context.events.warn(
            f"warning: these users can still log in, even after a rotation: {', '.join(users)}. Remove those whose "
            "password the key's owner knows: `mesosctl user remove NAME`"
        )


@dataclass
class RevokeKeys(Operation[Plan, Outcome]):
    """Removes this machine's operator key and the node key from the hosts.

    If that succeeds on all hosts of the cluster, the key files on this machine are deleted too.
    """

    action = "keys revoke"

    def plan(self, context: ClusterReader) -> Plan:
        _refuse_lockout(context)
        question = f"Remove the keys of {context.cluster.name} from {plural(len(context.limit.hosts), 'host')}?"
        plan = _plan_key_change(context, key_files.mark_all_replaced(context.cluster), REPLACEMENT_STEPS)
        return replace(plan, question=question)

    def impact(self, plan: Plan, context: ClusterReader) -> Impact:
        return Impact(checks_apps_afterwards=False)

    def apply(self, plan: Plan, context: ClusterWriter) -> Outcome:
        report = _revoke_and_confirm(context, key_files.mark_all_replaced(context.cluster), REPLACEMENT_STEPS)
        if not report.failed and context.selects_all_hosts:
            key_files.remove_keys(context.cluster)
        return Outcome(report=report)


def _refuse_lockout(context: ClusterReader) -> None:
    """Raise RefusedError unless every selected host accepts a login without this machine's operator key."""
    if hosts := operator_key.find_locked_out_hosts(context):
        raise RefusedError(
            f"without the cluster's key, no one could log in to {host_list(sorted(hosts), 60)}; nothing was changed",
            fix="install another key there, set ssh.key or ssh.password in the inventory, or type a password (-k)",
        )


def _announce_left_out_keys(context: ClusterReader) -> None:
    """Say which keys `keys push` will not install, because of the section `ssh_keys` or the recorded choice."""
    if not context.cluster.ssh_keys.manages_authorized_keys:
        context.events.warn(
            "note: ssh_keys.authorized_keys is unmanaged, so no authorized_keys file is changed. `mesosctl keys show` "
            "prints the public keys for the tool that manages those files"
        )
    elif not uses_operator_key(context.cluster):
        context.events.warn(
            "note: this cluster has no operator keys, so only the nodes' key is installed. To get an operator key, set "
            "`ssh_keys.operator_key: true`"
        )


def _plan_key_change(context: ClusterReader, keys: Keys, steps: Sequence[Step]) -> Plan:
    """Return the plan for applying `steps` with these keys. The plan shows diffs, and asks for no confirmation.

    The plan always counts as a change, because this machine's key files may have to change even if no host changes.
    """
    context_with_diffs = replace(context.with_keys(keys), diff=True)
    return replace(plan_steps(context_with_diffs, steps, question=""), changes_this_machine=True)


def _install_and_try(context: ClusterWriter, keys: Keys) -> Report:
    """Install the keys, and then test the staged operator key by logging in to every host with that key alone.

    Failed logins are added to the returned report. A cluster without operator keys has no login to test.
    """
    report = _install(context, keys, TRIAL_STEPS)
    if not report.failed and uses_operator_key(context.cluster):
        logins = context.log_in(ssh.SingleKeyTransport(context.cluster, key_files.staged_operator_key(context.cluster)))
        for name, failure in logins.failures.items():
            report.hosts[name].failure = failure
    return report


def _revoke_and_confirm(context: ClusterWriter, keys: Keys, steps: Sequence[Step]) -> Report:
    """Apply the steps, and then check that the revocation has worked.

    A host that still accepts a revoked key is marked as failed in the returned report.
    """
    report = _install(context, keys, steps, release_locks=True)
    revocation.confirm_revocation(context, keys, report)
    return report


def _install(context: ClusterWriter, keys: Keys, steps: Sequence[Step], *, release_locks: bool = False) -> Report:
    return context.with_keys(keys).apply_steps(steps, release_locks=release_locks)
