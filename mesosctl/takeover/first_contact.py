"""Connects to the hosts of a cluster that has no inventory yet, for `mesosctl init --from`.

The SSH code needs a `Cluster`, which normally comes from an inventory. So this module makes a provisional `Cluster`
from the hosts on the command line. It uses that cluster to "survey" the hosts, which means reading their services and
configuration. A `Run` holds the SSH connections, and its `Report` says which hosts have failed.
"""

from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

from mesosctl.engine.run import Run
from mesosctl.errors import RefusedError
from mesosctl.inventory.initial import GivenHost, generate_inventory
from mesosctl.inventory.load import read_bytes
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model import Cluster, DeclaredCluster
from mesosctl.model.report import HostFailure, Report, ReportListener
from mesosctl.takeover.survey import Survey, collect_surveys
from mesosctl.transport.host_key_scan import State, list_stored_keys, scan, store
from mesosctl.transport.pool import open_transport


def store_keys(cluster: DeclaredCluster, unsurveyed: Collection[str]) -> list[str]:
    """Store the SSH host keys that are already trusted, and return the names of the hosts whose keys are not known.

    The keys are copied from the known_hosts files of the user or of this machine into the cluster's own known_hosts
    file, which `mesosctl hosts trust` also fills. They must be in the cluster's file, because mesosctl later
    distributes that file's keys to the hosts.

    `unsurveyed` names hosts that are known only from the configuration of other hosts. They are not contacted.
    """
    scans = scan(cluster, [host for host in cluster.hosts if host.name not in unsurveyed])
    # A `pinned` key is written in the inventory itself, so it need not be stored.
    store(cluster, [result for result in scans if result.state is State.KNOWN and not result.pinned])

    unsurveyed_keys = list_stored_keys(cluster, [host for host in cluster.hosts if host.name in unsurveyed])
    unknown = [result.host for result in scans if result.state is not State.KNOWN]
    return [*unknown, *(result.host for result in unsurveyed_keys if not result.stored)]


def make_provisional_cluster(name: str, hosts: Sequence[GivenHost], key_file: Path | None, path: Path) -> Cluster:
    """Return a cluster of these hosts with default roles. The cluster is only used to connect to the hosts."""
    loaded = read_bytes(generate_inventory(name, hosts, key_file=key_file).encode(), path, require_secrets=False)
    if loaded.cluster is None:
        raise RefusedError("; ".join(problem.message for problem in loaded.errors))
    return resolve_cluster(loaded.cluster)


def survey_hosts(cluster: Cluster, listener: ReportListener) -> tuple[Mapping[str, Survey], Report]:
    """Survey the hosts, and return a pair: the surveys by host name, and the report of the run.

    After Ctrl-C there are no surveys, and the report is marked as interrupted.
    """
    surveys: dict[str, Survey] = {}
    run = Run(cluster, open_transport(cluster), action="init", listener=listener)
    try:
        with run:
            surveys = collect_surveys(run)
    except KeyboardInterrupt:
        run.report.interrupted = True

    # Replace the usual advice for an unknown host key, because following it needs an inventory, which does not exist
    # yet.
    for host in run.report.hosts.values():
        if host.failure and host.failure.cause == "host-key-unknown":
            fix = "log in once with ssh, and compare the fingerprint that it shows; then run this again"
            host.failure = HostFailure(cause=host.failure.cause, message=host.failure.message, fix=fix)
    return surveys, run.report
