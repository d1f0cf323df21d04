"""`secure`: turns on passwords and TLS, or replaces them, also in a running cluster.

A running cluster takes two bootstraps. With `secure: moving` its servers accept TLS and passwords beside what they
accepted before, and all clients begin to use them; with `secure: true` the servers refuse the rest. The inventory says
how far it is, so that an interrupted run continues there. For a rotation, the vault says so.
"""

from __future__ import annotations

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
from mesosctl.operations.refusals import refuse
from mesosctl.security import vault
from mesosctl.tasks.common import has_made_login, zookeeper_logins
from mesosctl.tasks.mesos.logins import is_generated
from mesosctl.tasks.safety_checks import authority

AGAIN = "then run this again: it continues where it stopped"
FRAMEWORKS = "framework-authentication"
"""The safety check that cannot know which frameworks have a credential by now."""


class SecureChange(StrEnum):
    TURN_ON = "secure"
    ROTATE = "rotate"
    BOOTSTRAP = "bootstrap"
    """The inventory has `secure: true` already."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SecurePlan(Plan):
    is_running: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Rotated(Outcome):
    is_paused: bool = False
    """Both authorities are valid, and the old one is still in use."""


class Secure(Operation[SecurePlan, Rotated]):
    action = "secure"

    def __init__(self, cluster: Cluster, *, rotate: bool, pause: bool = False) -> None:
        is_secure = cluster.secure is True
        if not is_secure:
            self.change = SecureChange.TURN_ON
        elif rotate:
            self.change = SecureChange.ROTATE
        else:
            self.change = SecureChange.BOOTSTRAP
        self.makes_keys = rotate or not is_secure or not vault.read(ClusterState(cluster.state_dir))
        self._pause = pause
        self.accepts = [LOST_AUTHORITY] if pause else []
        self.accepts_with = "secure --rotate" if rotate else "secure"

    def preconditions(self) -> Sequence[Precondition]:
        whole = require_all_hosts_selected("a cluster is secured on all hosts at once")
        return [whole] if self.change is SecureChange.BOOTSTRAP else [whole, require_reachable()]

    def plan(self, context: ClusterReader) -> SecurePlan:
        steps, cluster = workflow.steps_for(context.limit), context.cluster
        if self.change is SecureChange.BOOTSTRAP:
            plan = plan_steps(context.accepting(FRAMEWORKS), steps, "Make these changes?")
            return SecurePlan(**plan.fields())
        if self.change is SecureChange.ROTATE:
            refuse(authority.rotation_without_key(cluster))
            return SecurePlan(question="Rotate them?", changes=[PlannedRun(context.accepting(FRAMEWORKS), steps)])
        is_running = any(facts.mesos.master and facts.mesos.master.started for facts in context.facts.values())
        if is_running and not cluster.can(Capability.SECURE_WHILE_RUNNING):
            raise RefusedError(
                "tasks of Apache Mesos that were started without TLS would end",
                fix="write `secure: true` into the inventory and run `mesosctl bootstrap`, which names them; or "
                "turn on only passwords, with mesos.authentication",
            )
        secured = context.with_inventory(edit.with_secure(cluster.path, MOVING if is_running else True))
        plan = plan_steps(secured, steps, f"Secure the cluster {cluster.name}?")
        return SecurePlan(**replace(plan, changes_this_machine=True).fields(), is_running=is_running)

    def preview(self, plan: SecurePlan, context: ClusterReader) -> SecurePlan:
        if self.change is SecureChange.BOOTSTRAP:
            return super().preview(plan, context)
        # Also with --yes: a host that fails would hold up all others between two sets of passwords.
        tried = add_dry_run(plan)
        assert tried.report
        raise_if_failed(tried.report, AGAIN)
        return tried if self.change is SecureChange.TURN_ON else plan

    def impact(self, plan: SecurePlan, context: ClusterReader) -> Impact:
        replaces_authority = self.change is SecureChange.ROTATE and uses_old_authority(context.cluster.vault)
        return Impact(applies=context.cluster, replaces_authority=replaces_authority)

    def apply(self, plan: SecurePlan, context: ClusterWriter) -> Rotated:
        context = context.accepting(FRAMEWORKS)
        if self.change is SecureChange.BOOTSTRAP:
            return Rotated(report=context.apply_steps(plan.steps, release_locks=True))
        if self.change is SecureChange.ROTATE:
            return rotate(context, pause=self._pause)
        if plan.is_running:
            context = _declare(context, MOVING)
            _require_credentials(context)
        _declare(context, True)
        return Rotated()


def not_rotated(cluster: Cluster) -> list[str]:
    """The passwords that a rotation leaves alone, by their place in the inventory."""
    granted, stored = cluster.mesos.authentication, cluster.vault
    if not (granted and stored):
        return []
    kept = [
        f"mesos.authentication.credentials.{name}" for name in granted.credentials if not is_generated(cluster, name)
    ]
    if not has_made_login(cluster):
        kept.append("zookeeper.credentials")
    elif not cluster.can(Capability.TWO_PASSWORDS):
        kept.append("ZooKeeper's password (Apache Mesos cannot accept two)")
    if cluster.marathon.flags.get("http_credentials") != f"{OPERATOR}:{stored.passwords[OPERATOR]}":
        kept.append("marathon.flags.http_credentials")
    return kept


def uses_old_authority(stored: Vault | None) -> bool:
    """Whether a rotation has yet to give the servers certificates of the new authority."""
    return stored is not None and (not stored.rotating or stored.generations[0] is not stored.newest)


def rotate(context: ClusterWriter, *, pause: bool) -> Rotated:
    """Go through the steps of a rotation, from where an earlier one stopped. With `pause`, only through the first."""
    stored = vault.read(ClusterState(context.cluster.state_dir))
    if not (stored and stored.rotating):
        stored = vault.advance(context.cluster)
        context.record_change("certificate authority and passwords")
    while True:
        context = context.with_inventory(edit.read(context.cluster.path))
        _bootstrap(context)
        _give_data(context.cluster)
        if len(stored.generations) == 1:
            break
        if pause and uses_old_authority(stored):
            return Rotated(is_paused=True)
        stored = vault.advance(context.cluster)
    vault.finish(context.cluster)
    quietly = replace(context, events=Events()).with_inventory(edit.read(context.cluster.path))
    raise_if_failed(quietly.apply_steps([record.STEP]), AGAIN)
    return Rotated()


def _declare(context: ClusterWriter, secure: bool | str) -> ClusterWriter:
    """Write this value of `secure` into the inventory, and bring all hosts to it."""
    context = context.write_inventory(edit.with_secure(context.cluster.path, secure))
    _bootstrap(context)
    return context


def _bootstrap(context: ClusterWriter) -> None:
    raise_if_failed(context.apply_steps(workflow.steps_for(context.limit)), AGAIN)


def _give_data(cluster: Cluster) -> None:
    """Let the data of Mesos and Marathon in ZooKeeper belong to all passwords of this step, and to no other."""
    if has_made_login(cluster):
        with znodes.connected(cluster) as zookeeper:
            zookeeper.give((cluster.mesos.zk_path, cluster.marathon.zk_path), zookeeper_logins(cluster))


def _require_credentials(context: ClusterReader) -> None:
    """Raise MesosctlError if a framework could not come back to masters that ask for a credential."""
    with context.apis() as apis:
        names = apis.master().strangers()
    if names:
        raise MesosctlError(
            f"these frameworks have no credential, and could not reconnect: {', '.join(names)}",
            fix="give each one of mesos.authentication.credentials (docs/security.md), then run this again. Until "
            "then the cluster will accept requests without a password",
        )
