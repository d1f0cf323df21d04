"""Helpers for operations that change which agents may register with the masters of a secured cluster.

Each master has a "logins" file that lists the accepted credentials. The file must be updated when an agent is added or
removed.
"""

from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.vault import agent_principal
from mesosctl.operations.context import ClusterReader
from mesosctl.resources.types import Resource
from mesosctl.support.frozen import frozen
from mesosctl.tasks import Stage
from mesosctl.tasks.common import agent_hostname
from mesosctl.tasks.mesos import logins, shared_login

STAGE = Stage("logins", "Logins that the masters accept", ())


def make_logins_step(cluster: Cluster) -> Step:
    """Return a step (a unit of work on hosts) that writes the cluster's logins file to the masters.

    Masters that are not set up to read the file are skipped. No service is restarted.
    """

    def resources(_: Cluster, host: Host, facts: Facts) -> list[Resource]:
        return logins.resources(cluster, host, facts) if shared_login.accepts_per_agent_credentials(facts) else []

    return Step(STAGE, resources)


def find_masters_to_update(context: ClusterReader) -> list[Host]:
    """Return the masters outside `--limit` whose logins file must be updated too.

    The update is needed only if a selected agent is about to get its first credential, because a master with the old
    file would refuse that agent. Otherwise the result is empty.
    """
    cluster, facts = context.cluster, context.facts
    selected = {host.name for host in context.limit.hosts}
    agents = [host for host in cluster.with_role(Role.AGENT) if host.name in selected and host.name in facts]
    if not logins.agents_have_own_credentials(cluster):
        return []
    if all(_has_credential(cluster, host, facts[host.name]) for host in agents):
        return []

    unselected_masters = [host for host in cluster.with_role(Role.MASTER) if host.name in facts.keys() - selected]
    return [host for host in unselected_masters if shared_login.accepts_per_agent_credentials(facts[host.name])]


def _has_credential(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Return whether an agent already has its own credential.

    A host that was cloned from another host has the original's credential, which does not count. A clone is recognized
    by its Mesos configuration, which still contains the original's host name.
    """
    return facts.mesos.logins.uses_own and facts.mesos.agent_hostname in (None, agent_hostname(cluster, host))


def make_steps_to_end_shared_login(context: ClusterReader) -> list[Step]:
    """Return the step that makes the masters stop accepting the shared credential, as a list of at most one step.

    The step runs when an upgrade is finalized. The list is empty if no master accepts the shared credential, if
    `--limit` excludes some hosts, or if an agent may still need the credential.
    """
    cluster, facts = context.cluster, context.facts
    accepts_shared_credential = any(host_facts.mesos.logins.accepts_shared for host_facts in facts.values())
    if not (logins.agents_have_own_credentials(cluster) and accepts_shared_credential):
        return []

    may_still_be_needed = not context.selects_all_hosts or shared_login.is_in_use(cluster, facts)
    return [] if may_still_be_needed else [make_logins_step(shared_login.refuse_shared_login(cluster))]


@frozen(kw_only=True)
class RevokedSecrets:
    """The secrets that are revoked when a host leaves a secured cluster."""

    credential: str
    """The principal (user name) of the host's agent, or "" if the agent had no credential of its own."""
    certificate: bool
    """Whether the host's certificate is revoked, which needs a Mesos that supports logins files."""
    needs_rotation: bool
    """Whether the host knew secrets that other hosts use too.

    Only `mesosctl secure --rotate` invalidates such secrets.
    """


def find_revoked_secrets(cluster: Cluster, host: Host) -> RevokedSecrets | None:
    """Return what is revoked when `host` leaves.

    Returns None if the cluster is not secured, or if the host has no certificate.
    """
    vault = cluster.vault
    if not (vault and vault.find_certificate(host.name)):
        return None
    has_own_credential = host.has(Role.AGENT) and logins.agents_have_own_credentials(cluster)
    return RevokedSecrets(
        credential=agent_principal(host.name) if has_own_credential else "",
        certificate=logins.uses_login_files(cluster),
        needs_rotation=not (has_own_credential and vault.was_never_server(host.name)),
    )
