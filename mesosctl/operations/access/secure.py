"""The operation behind `mesosctl secure`, which turns on passwords and TLS. `--rotate` replaces the secrets.

Securing a running cluster takes two bootstraps. For the first bootstrap, the command writes `secure: moving` into the
inventory. The servers then accept both secure and plain connections, and all clients switch to TLS and passwords. For
the second bootstrap, the command writes `secure: true`, and the servers refuse plain connections. Because the inventory
shows the progress, an interrupted command can be run again.

A rotation replaces the certificate authority (CA) and the passwords in three steps, with a bootstrap after each step.
The progress is stored in the vault (see `security/vault.py`).
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.inventory import edit
from mesosctl.model import MOVING, Cluster
from mesosctl.model.distribution import Capability
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import OPERATOR, Vault
from mesosctl.operations import record, workflow
from mesosctl.operations.backup import znodes
from mesosctl.operations.base import Impact, Operation, Outcome, Plan, PlannedRun, Precondition, add_dry_run, plan_steps
from mesosctl.operations.context import ClusterReader, ClusterWriter, raise_if_failed
from mesosctl.operations.dependents.before import LOST_AUTHORITY
from mesosctl.operations.events import Events
from mesosctl.operations.preconditions import require_all_hosts_selected, require_reachable
from mesosctl.problems.refusals import refuse
from mesosctl.security import vault
from mesosctl.tasks.common import has_generated_zookeeper_credentials, zookeeper_logins
from mesosctl.tasks.mesos.logins import is_generated
from mesosctl.tasks.safety_checks import authority

RUN_AGAIN_ADVICE = "then run this again: it continues where it stopped"
FRAMEWORK_AUTHENTICATION_CHECK = "framework-authentication"
"""The id of the safety check that refuses to lock out Mesos frameworks without credentials.

This operation skips that check with `context.waiving`, because the check cannot see which frameworks have been given
credentials. Instead, `_require_credentials` asks the master which frameworks have no credential, before
passwords become mandatory.
"""
_SECURITY_SETTINGS = (
    "secure",
    "mesos.authentication",
    "mesos.tls",
    "zookeeper.credentials",
    "zookeeper.tls",
    "marathon.flags.http_credentials",
)


class SecureChange(StrEnum):
    """What `mesosctl secure` has to do."""

    TURN_ON = "secure"
    ROTATE = "rotate"
    BOOTSTRAP = "bootstrap"
    """The inventory already has `secure: true`, so it only needs to be applied."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SecurePlan(Plan):
    is_running: bool = False
    """Whether a master has been started, so that the cluster must pass through `secure: moving`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SecureOutcome(Outcome):
    """The outcome of `mesosctl secure`, with or without a rotation."""

    is_paused: bool = False
    """Whether the rotation stopped after its first step: both CAs are trusted, and the old CA is still in use."""


class Secure(Operation[SecurePlan, SecureOutcome]):
    """Secures an unsecured cluster, rotates a cluster's secrets, or applies an inventory that has `secure: true`."""

    action = "secure"

    def __init__(self, cluster: Cluster, *, rotate: bool, pause: bool = False) -> None:
        is_secure = cluster.secure is True
        if not is_secure:
            self.change = SecureChange.TURN_ON
        elif rotate:
            self.change = SecureChange.ROTATE
        else:
            self.change = SecureChange.BOOTSTRAP

        # Whether the command creates a new CA and new passwords.
        self.generates_secrets = rotate or not is_secure or not vault.read(ClusterState(cluster.state_dir))
        self._pause = pause

        # The safety check LOST_AUTHORITY refuses a switch to a new CA,
        # because existing HTTPS clients do not trust that CA yet. A rotation with `pause` stops before the switch, so
        # that check does not apply.
        self.waived_checks = [LOST_AUTHORITY] if pause else []
        self.command_for_accept_hint = "secure --rotate" if rotate else "secure"
        self.requested_settings = () if self.change is SecureChange.ROTATE else _SECURITY_SETTINGS

    def preconditions(self) -> Sequence[Precondition]:
        all_hosts_selected = require_all_hosts_selected("a cluster is secured on all hosts at once")
        return (
            [all_hosts_selected] if self.change is SecureChange.BOOTSTRAP else [all_hosts_selected, require_reachable()]
        )

    def plan(self, context: ClusterReader) -> SecurePlan:
        """Plan the bootstrap, the rotation, or the switch to TLS and passwords.

        Raises RefusedError if a rotation needs the CA's private key and this machine lacks it. Also raises RefusedError
        for a running cluster of Apache Mesos, which cannot switch to TLS without losing its tasks.
        """
        steps, cluster = workflow.build_bootstrap_steps(context.limit), context.cluster
        if self.change is SecureChange.BOOTSTRAP:
            plan = plan_steps(context.waiving(FRAMEWORK_AUTHENTICATION_CHECK), steps, "Make these changes?")
            return SecurePlan(**plan.fields())

        if self.change is SecureChange.ROTATE:
            refuse(authority.check_rotation_can_continue(cluster))
            return SecurePlan(
                question="Rotate them?", changes=[PlannedRun(context.waiving(FRAMEWORK_AUTHENTICATION_CHECK), steps)]
            )

        is_running = any(facts.mesos.master and facts.mesos.master.started for facts in context.facts.values())
        if is_running and not cluster.can(Capability.SECURE_WHILE_RUNNING):
            raise RefusedError(
                "tasks of Apache Mesos that were started without TLS would end",
                fix="write `secure: true` into the inventory and run `mesosctl bootstrap`, which names them; or "
                "turn on only passwords, with mesos.authentication",
            )

        # Plan with an edited copy of the inventory. The file itself is only written by `apply`.
        secured = context.with_inventory(edit.with_secure(cluster.path, MOVING if is_running else True))
        plan = plan_steps(secured, steps, f"Secure the cluster {cluster.name}?")
        plan = replace(plan, changes_this_machine=True)
        return SecurePlan(**plan.fields(), is_running=is_running)

    def preview(self, plan: SecurePlan, context: ClusterReader) -> SecurePlan:
        """Make a dry run of the plan.

        Unless this is a plain bootstrap, raise an error if the dry run fails on any host. For a rotation, the dry run
        is only a test, and is not added to the returned plan.
        """
        if self.change is SecureChange.BOOTSTRAP:
            return super().preview(plan, context)

        # The base class skips the dry run with --yes, but here it is always needed. If one host failed during the real
        # run, all other hosts would be stuck halfway between the old and the new passwords.
        previewed = add_dry_run(plan)
        assert previewed.report
        raise_if_failed(previewed.report, RUN_AGAIN_ADVICE)
        return previewed if self.change is SecureChange.TURN_ON else plan

    def impact(self, plan: SecurePlan, context: ClusterReader) -> Impact:
        """Return what the plan means for the cluster's apps, so that the safety checks can protect them."""
        replaces_ca = self.change is SecureChange.ROTATE and uses_old_authority(context.cluster.vault)
        return Impact(desired_cluster=context.cluster, replaces_ca=replaces_ca)

    def apply(self, plan: SecurePlan, context: ClusterWriter) -> SecureOutcome:
        context = context.waiving(FRAMEWORK_AUTHENTICATION_CHECK)
        if self.change is SecureChange.BOOTSTRAP:
            return SecureOutcome(report=context.apply_steps(plan.steps, release_locks=True, guarded=True))
        if self.change is SecureChange.ROTATE:
            return rotate_secrets(context, pause=self._pause)

        if plan.is_running:
            context = _set_secure_and_bootstrap(context, MOVING)
            _require_credentials(context)
        _set_secure_and_bootstrap(context, True)
        return SecureOutcome()


def list_unrotated_passwords(cluster: Cluster) -> list[str]:
    """Return the names of the passwords that a rotation does not replace, such as "zookeeper.credentials".

    A rotation replaces only the passwords that mesosctl has generated. Passwords that the inventory sets stay the same.
    """
    authentication, cluster_vault = cluster.mesos.authentication, cluster.vault
    if not (authentication and cluster_vault):
        return []

    unrotated = [
        f"mesos.authentication.credentials.{name}"
        for name in authentication.credentials
        if not is_generated(cluster, name)
    ]
    if not has_generated_zookeeper_credentials(cluster):
        unrotated.append("zookeeper.credentials")
    elif not cluster.can(Capability.TWO_PASSWORDS):
        unrotated.append("ZooKeeper's password (Apache Mesos cannot accept two)")
    # If the flag differs from the operator's generated login, the inventory has set the flag.
    if cluster.marathon.flags.get("http_credentials") != f"{OPERATOR}:{cluster_vault.passwords[OPERATOR]}":
        unrotated.append("marathon.flags.http_credentials")
    return unrotated


def uses_old_authority(stored_vault: Vault | None) -> bool:
    """Return whether the servers still have certificates from the old CA.

    That is the case before a rotation, and after its first step, when the newest generation is accepted but not yet in
    use.
    """
    return stored_vault is not None and (
        not stored_vault.rotating or stored_vault.generations[0] is not stored_vault.newest
    )


def rotate_secrets(context: ClusterWriter, *, pause: bool) -> SecureOutcome:
    """Replace the cluster's CA and passwords, or continue a rotation that was interrupted.

    There are three steps: accept the new secrets, use the new secrets, and drop the old secrets. Each step is first
    stored in the vault, and then applied to all hosts. With `pause`, stop after the first step.
    """
    stored_vault = vault.read(ClusterState(context.cluster.state_dir))
    if not (stored_vault and stored_vault.rotating):
        stored_vault = vault.advance_rotation(context.cluster)
        context.record_change("certificate authority and passwords")

    while True:
        # Reading the inventory again also loads the vault in its new state.
        context = context.with_inventory(context.cluster.path.read_bytes())
        _bootstrap(context)
        _update_zookeeper_acls(context.cluster)
        # A single generation means that the old secrets have been dropped, which is the last step.
        if len(stored_vault.generations) == 1:
            break
        if pause and uses_old_authority(stored_vault):
            return SecureOutcome(is_paused=True)
        stored_vault = vault.advance_rotation(context.cluster)

    vault.finish_rotation(context.cluster)
    # Update the servers' record of the cluster's members and certificates. A plain `Events()` prints no progress.
    silent_context = replace(context, events=Events()).with_inventory(context.cluster.path.read_bytes())
    raise_if_failed(silent_context.apply_steps([record.STEP]), RUN_AGAIN_ADVICE)
    return SecureOutcome()


def _set_secure_and_bootstrap(context: ClusterWriter, secure: bool | str) -> ClusterWriter:
    """Write this value of `secure` into the inventory, apply it to all hosts, and return the updated context."""
    context = context.write_inventory(edit.with_secure(context.cluster.path, secure))
    _bootstrap(context)
    return context


def _bootstrap(context: ClusterWriter) -> None:
    raise_if_failed(context.apply_inventory(), RUN_AGAIN_ADVICE)


def _update_zookeeper_acls(cluster: Cluster) -> None:
    """Set the ACLs of Mesos' and Marathon's data in ZooKeeper, so that only the vault's passwords have access."""
    if has_generated_zookeeper_credentials(cluster):
        with znodes.open_zookeeper(cluster) as zookeeper:
            zookeeper.transfer_ownership((cluster.mesos.zk_path, cluster.marathon.zk_path), zookeeper_logins(cluster))


def _require_credentials(context: ClusterReader) -> None:
    """Raise MesosctlError if a framework has no credential.

    Such a framework could not reconnect once the masters require passwords.
    """
    with context.apis() as apis:
        names = apis.master().list_unauthenticated_frameworks()
    if names:
        raise MesosctlError(
            f"these frameworks have no credential, and could not reconnect: {', '.join(names)}",
            fix="give each of them a credential from mesos.authentication.credentials (see `mesosctl explain "
            "docs/security.md`), then run this again. Until then the cluster will accept requests without a password",
        )
