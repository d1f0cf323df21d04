"""`mesosctl recover secrets`: makes a secured cluster manageable again after the control machine's state was lost.

The hosts have all passwords and their own certificates, but not the CA's private key. So the old vault cannot be fully
rebuilt, and a new CA is needed. This module reads the old generation from the hosts and adds a new generation, as if a
rotation had just begun. `secure.rotate_secrets` then finishes that rotation.
"""

import base64
import json
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from mesosctl.engine.probe import ask
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model import Cluster, Role
from mesosctl.model.private_files import back_up_file, lock_state_folder
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import (
    AGENT,
    SEED,
    Generation,
    HostCertificate,
    Identity,
    Vault,
    agent_principal,
    framework_key,
    parse_authorities,
)
from mesosctl.operations import workflow
from mesosctl.operations.access import secure
from mesosctl.operations.base import Impact, Operation, Plan, PlannedRun, Precondition
from mesosctl.operations.context import ClusterReader, ClusterWriter, raise_if_failed
from mesosctl.operations.dependents.before import LOST_AUTHORITY
from mesosctl.operations.preconditions import LOST_HOST_ADVICE, require_all_hosts_selected
from mesosctl.security import certificates, held, vault
from mesosctl.security.secured import apply_vault
from mesosctl.support.text import host_list
from mesosctl.tasks.common import configuration_directory, has_generated_zookeeper_credentials
from mesosctl.tasks.mesos.security import SEEDS
from mesosctl.tasks.safety_checks import authority
from mesosctl.tasks.zookeeper.tls import KEYSTORE
from mesosctl.templates.filters import sh

REPLACED_VAULT_SUFFIX = ".before-recovery"
"""The suffix of a backup copy of this machine's vault. The copy is made if that vault does not fit the cluster."""
SECRET_FILES = ("ca.pem", "credentials", SEEDS, "zk", "zk-logins", "certificate.pem", "key.pem")
"""The files that are read from each host's configuration directory."""

HostFiles = Mapping[str, str]
"""The contents of a host's `SECRET_FILES` and of ZooKeeper's `KEYSTORE`, by file name. A missing file is ""."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RecoveryPlan(Plan):
    recovered: Vault | None = None
    """The vault to store. None if this machine has the vault already, and only the rotation remains to be done."""
    replaces_vault: bool = False
    """Whether the recovered vault will replace a stored vault that does not fit the cluster."""
    unreachable: Sequence[str] = ()
    """The hosts that cannot be reached. The rotation has to wait for them."""
    hosts_with_old_secrets: Sequence[str] = ()
    """The hosts that have older secrets than this machine. Set only if there is nothing to recover."""


class RecoverSecrets(Operation[RecoveryPlan, secure.SecureOutcome]):
    """Rebuilds the vault from the hosts' files, and then rotates it.

    With `pause`, the rotation stops while both the old and the new CA are valid.
    """

    action = "recover secrets"
    works_without_vault = True
    command_for_accept_hint = action

    def __init__(self, *, pause: bool = False) -> None:
        self._pause = pause
        # The ids of the safety checks to skip. The first check would complain that this machine lacks the secrets. The
        # second would warn that HTTPS clients do not trust the new CA yet. With `pause`, the operator has time to give
        # the new CA to those clients.
        self.waived_checks = [authority.CLUSTER_SECRETS, *([LOST_AUTHORITY] if pause else [])]

    def preconditions(self) -> Sequence[Precondition]:
        return [require_all_hosts_selected("secrets are recovered from all hosts at once")]

    def plan(self, context: ClusterReader) -> RecoveryPlan:
        """Find out how much of the vault this machine has, and read the rest from the hosts."""
        cluster = context.cluster
        cas_by_host = {name: facts.identity.authorities for name, facts in context.facts.items()}
        unreachable = list(context.unreachable)
        if not any(cas_by_host.values()):
            if unreachable:
                raise _make_no_master_error(context)
            raise RefusedError("no host has certificates or passwords to recover", fix="run: mesosctl secure")

        # The stored vault is usable only if it matches the CAs that the hosts trust.
        stored_vault = vault.read(ClusterState(cluster.state_dir))
        mismatch = authority.check_machine_is_current(cluster, cas_by_host)
        usable_vault = None if mismatch else stored_vault

        # The stored vault may lack the CA's private key. No certificate can be issued without that key, so begin a
        # rotation to a new CA.
        if usable_vault and not usable_vault.newest.authority.key:
            usable_vault = vault.add_new_generation(replace(usable_vault, hosts={}), cluster)
            context = context.with_cluster(apply_vault(cluster, usable_vault)).with_resolved_cluster()
        if usable_vault and not usable_vault.rotating:
            return RecoveryPlan(
                pending=False, hosts_with_old_secrets=authority.find_hosts_behind(cluster, context.facts)
            )

        plan = RecoveryPlan(question=f"Recover the secrets of {cluster.name}?", unreachable=unreachable)
        if not unreachable:
            # The rotation changes the credentials of frameworks and of ZooKeeper, so skip the safety checks that forbid
            # such changes.
            rotating = context.waiving(secure.FRAMEWORK_AUTHENTICATION_CHECK, "zookeeper-login")
            plan = replace(plan, changes=[PlannedRun(rotating, workflow.build_bootstrap_steps(context.limit))])
        # If only an ordinary rotation is unfinished, nothing has to be read from the hosts.
        if usable_vault and usable_vault is stored_vault and not usable_vault.is_recovering:
            return plan

        files = _read_host_files(context)
        recovered = usable_vault or rebuild_vault(cluster, files)
        if not recovered:
            raise _make_no_master_error(context)
        return replace(
            plan,
            recovered=add_host_certificates(recovered, files),
            replaces_vault=bool(stored_vault and not usable_vault),
        )

    def impact(self, plan: RecoveryPlan, context: ClusterReader) -> Impact:
        if plan.unreachable:
            return Impact()
        replaces_ca = secure.uses_old_authority(plan.recovered or context.cluster.vault)
        return Impact(desired_cluster=context.cluster, replaces_ca=replaces_ca)

    def apply(self, plan: RecoveryPlan, context: ClusterWriter) -> secure.SecureOutcome:
        """Store the recovered vault, and finish the rotation. Raises MesosctlError if a host is unreachable."""
        if plan.recovered:
            state = ClusterState(context.cluster.state_dir)
            context.record_change("certificates and passwords")
            with lock_state_folder(state):
                if plan.replaces_vault:
                    back_up_file(state.secrets, REPLACED_VAULT_SUFFIX)
                vault.write(state, plan.recovered)

        if plan.unreachable:
            raise MesosctlError(
                "this machine has the cluster's passwords again, but they cannot be replaced while "
                f"{host_list(plan.unreachable, 60)} cannot be reached",
                fix=f"bring it back, and run this again. {LOST_HOST_ADVICE}",
            )
        return secure.rotate_secrets(context.waiving(secure.FRAMEWORK_AUTHENTICATION_CHECK), pause=self._pause)


def rebuild_vault(cluster: Cluster, files: Mapping[str, HostFiles]) -> Vault | None:
    """Return a vault with the generations that the masters accept, followed by a new generation.

    Returns None if no master has intact files. Masters with the most common `ca.pem` are tried first.

    The files of one master are enough, even after an interrupted rotation. The hosts go through the steps of a rotation
    together, and are never more than one step apart. So every host accepts the credentials that any master uses.
    """
    masters = [files[host.name] for host in cluster.with_role(Role.MASTER) if host.name in files]
    agreeing = Counter(master["ca.pem"] for master in masters)
    for master in sorted(masters, key=lambda master: -agreeing[master["ca.pem"]]):
        try:
            # The file `SEEDS` has the secrets from which the agents' passwords are derived, and the list of revoked
            # hosts.
            seeds = json.loads(master[SEEDS] or "{}")
            generations = _parse_generations(cluster, master, seeds.get("generations", ()))
            revoked = vault.parse_revocations(seeds.get("revoked", ()))
        except ValueError, LookupError, TypeError, AttributeError:
            continue
        if generations:
            return vault.add_new_generation(Vault(generations, {}, vault.generate_password(), revoked=revoked), cluster)
    return None


def add_host_certificates(recovered: Vault, files: Mapping[str, HostFiles]) -> Vault:
    """Return the vault with the hosts' present certificates added.

    The hosts keep using these certificates until all hosts trust the new CA.
    """
    hosts: dict[str, HostCertificate] = {}
    for name, host_files in files.items():
        if certified := _read_certificate(host_files, recovered):
            # The certificate of a ZooKeeper, master or Marathon host is also valid as a TLS client certificate, and is
            # stored under the host's name. An agent's certificate is valid only for a TLS server, and is stored under
            # the agent's principal (its user name).
            is_for_clients_too = certificates.identifies_clients(certified.identity.certificate)
            hosts[name if is_for_clients_too else agent_principal(name)] = certified
    return replace(recovered, hosts={**recovered.hosts, **hosts})


def _parse_generations(
    cluster: Cluster, master: HostFiles, seeds: Sequence[Mapping[str, str]]
) -> tuple[Generation, ...]:
    """Return the generations that a master's files contain: one for each CA in its `ca.pem`, without the CA's key.

    All files list the generations in the same order. `seeds` comes from the master's `SEEDS` file, and is empty if that
    file is missing. Each entry of `seeds` belongs to one generation. The entry has the agents' password (`AGENT`), and
    the secret from which each agent's own password is derived (`SEED`).
    """
    credentials = json.loads(master["credentials"])["credentials"]

    # Take ZooKeeper's passwords from the master's files: `zk` has a URL with `user:password@`, and `zk-logins` has more
    # such logins. If the inventory sets the password, that password belongs to no generation. The generations then get
    # a newly generated password.
    logins = [master["zk"].removeprefix("zk://").rpartition("@")[0], *master["zk-logins"].split()]
    zookeeper_passwords = [
        login.partition(":")[2] for login in logins if login and has_generated_zookeeper_credentials(cluster)
    ]
    if not zookeeper_passwords:
        zookeeper_passwords = [vault.generate_password()]

    generations = []
    for index, certificate in enumerate(held.find_pem_blocks(master["ca.pem"], "CERTIFICATE")):
        [created_at] = (entry.made for entry in parse_authorities(certificate))
        passwords: dict[str, str] = {}
        for principal in vault.PRINCIPALS:
            if principal == AGENT and seeds:
                continue
            listed = [entry["secret"] for entry in credentials if entry["principal"] == principal]
            passwords[principal] = _pick_password(listed, index)
        if seeds:
            passwords |= {name: seeds[index][name] for name in (AGENT, SEED)}
        for entry in credentials:
            framework = cluster.frameworks.get(entry["principal"])
            if framework and not framework.secret:
                passwords[framework_key(entry["principal"])] = entry["secret"]

        generations.append(
            Generation(
                made=datetime.fromisoformat(created_at).replace(tzinfo=UTC).timestamp(),
                authority=Identity(certificate, ""),
                passwords=passwords,
                zookeeper=_pick_password(zookeeper_passwords, index),
            )
        )
    return tuple(generations)


def _read_certificate(files: HostFiles, recovered: Vault) -> HostCertificate | None:
    """Return a host's certificate and key. Return None if they do not match, or if no CA of the vault issued them."""
    pem = (files["certificate.pem"] + files["key.pem"]) or files[KEYSTORE]
    return certificates.adopt_certificate(held.parse_identity(pem), recovered.trusted)


def _read_host_files(context: ClusterReader) -> dict[str, HostFiles]:
    """Read `SECRET_FILES` and ZooKeeper's keystore from all reachable hosts, and return them by host name."""
    paths = {name: f"{configuration_directory(context.cluster)}/{name}" for name in SECRET_FILES} | {KEYSTORE: KEYSTORE}
    # For each file, the shell function `tell NAME VALUE` prints the content in base64. A missing file gives an empty
    # value.
    program = "".join(f'tell {name} "$(base64 -w 0 {sh(path)} 2>/dev/null)"\n' for name, path in paths.items())
    with context.on(*(host for host in context.cluster.hosts if host.name in context.facts)).open_run() as run:
        answers = ask(run, "secrets", lambda host: program)
    raise_if_failed(run.report, secure.RUN_AGAIN_ADVICE)
    return {
        host: {name: base64.b64decode(answer.first(name)).decode(errors="replace") for name in paths}
        for host, answer in answers.items()
    }


def _make_no_master_error(context: ClusterReader) -> MesosctlError:
    """Return the error for a cluster whose masters cannot be reached, or have no intact files."""
    masters = [host.name for host in context.cluster.with_role(Role.MASTER)]
    for name, failure in context.unreachable.items():
        if name in masters:
            what = f"{failure.cause}: {failure.message}\n  The passwords are on the masters; nothing was changed"
            return MesosctlError(what, where=name, fix=failure.fix)
    return MesosctlError(
        f"no master has intact certificates and passwords in {configuration_directory(context.cluster)}",
        fix="check mesos.prefix in the inventory, or import a backup: mesosctl state import FILE",
    )


def _pick_password(values: Sequence[str], index: int) -> str:
    """Return the password of the generation at `index`.

    A password that the rotation does not replace is listed only once, and applies to all generations.
    """
    return values[min(index, len(values) - 1)]
