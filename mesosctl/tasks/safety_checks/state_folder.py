"""Keeps two clusters from sharing a folder on the control machine, and with it their secrets.

The folder is chosen by the cluster's name, which is easily copied. The cached record says whose folder it is.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, named_servers
from mesosctl.model.record import read_cached
from mesosctl.model.state import ClusterState, lines_of
from mesosctl.problems import Problem, Severity
from mesosctl.support.text import some
from mesosctl.tasks import identity
from mesosctl.tasks.earlier_releases import without_record as earlier
from mesosctl.tasks.record import recall

COPIED_INVENTORY = "copied-inventory"
SHARED_SECRETS = "shared-secrets"
ROTATE = "run `mesosctl secure --rotate` and `mesosctl keys rotate` for each of the two clusters"


def refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    others = _other_servers(cluster, facts) if facts else set()
    if not others:
        return
    state = ClusterState(cluster.state_dir)
    taken = f"{cluster.name} is the name of a cluster with other servers ({some(sorted(others), 'servers')})"
    trusted = {authority for host in facts.values() for authority in host.identity.authorities}
    if not any(host.identity.record or host.enabled for host in facts.values()):
        # An import was made for these hosts, unless it is the line that mesosctl wrote which came along in a copy.
        if not state.imported.exists() or state.members.exists():
            fix = (
                "if this inventory is a copy for another cluster, delete its `name`, or choose another. If these "
                "hosts replace all of those, it is the same cluster"
            )
            what = f"{taken}, whose passwords and keys these hosts would get"
            yield Problem(COPIED_INVENTORY, (), what, fix, may_be_accepted=True)
    elif recall.on_servers(cluster, facts) or state.record.exists():
        fix = (
            "give this cluster another `name`, and run: mesosctl bootstrap --accept cluster-name. To keep both names, "
            "set MESOSCTL_STATE to another folder for one of them"
        )
        what = f"{taken} on this machine, and both would use the keys in {state.folder}"
        if not trusted or (cluster.vault and trusted & set(cluster.vault.authorities)):
            what = f"{taken}, and the two share the secrets in {state.folder}"
            fix = (
                f"give this cluster another `name`, copy that folder to {state.folder.with_name('NAME')}, and run "
                f"`mesosctl bootstrap --accept cluster-name`. Then {ROTATE}"
            )
        yield Problem(SHARED_SECRETS, (), what, fix, may_be_accepted=True)


def twins(cluster: Cluster) -> Iterator[Problem]:
    """Warns of other clusters on this machine that have the same authority, as after a folder was copied."""
    state = ClusterState(cluster.state_dir)
    record, authorities = read_cached(state), lines_of(state.authorities)
    if not (record and authorities):
        return
    for path in sorted(state.folder.parent.glob(f"*/{state.authorities.name}")):
        other = read_cached(ClusterState(path.parent)) if lines_of(path) == authorities else None
        if other and other.id != record.id:
            what = f"{cluster.name} and {other.name} have the same certificate authority and passwords"
            yield Problem(SHARED_SECRETS, (), what, ROTATE, severity=Severity.WARNING, title="shared secrets")


def _other_servers(cluster: Cluster, facts: Mapping[str, Facts]) -> set[str]:
    """The servers of the cluster that the folder belongs to; none if that is this one, or if it is unused."""
    state = ClusterState(cluster.state_dir)
    own = {*named_servers.of(cluster), *cluster.lost_hosts}
    if cached := read_cached(state):
        ids = {host.identity.record.id for host in facts.values() if host.identity.record}
        ids.update(copy.id for copy in recall.on_servers(cluster, facts))
        is_renamed = cached.name != cluster.name and bool(ids)
        return set() if cached.id in ids or is_renamed or cached.routes & own else cached.routes
    if any(identity.own_addresses(host) for host in facts.values()):
        return set()  # the folder is from before the record, and the servers may all have changed since
    if named := named_servers.read(state):
        return set() if named & own else named
    certified = earlier.certified_servers(state)
    return set() if certified & {host.address for host in cluster.hosts} else certified
