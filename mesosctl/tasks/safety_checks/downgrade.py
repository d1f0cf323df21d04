"""Refuses to install this mesosctl's runtime in a cluster that runs a newer one."""

from collections.abc import Iterator, Mapping

from mesosctl import __version__
from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.distribution import MesosKind
from mesosctl.problems import Problem
from mesosctl.support.releases import parse_runtime_version
from mesosctl.support.text import host_list
from mesosctl.tasks.mesos.package import find_runtime_version, installs_own_runtime
from mesosctl.tasks.mesos.tarball import APACHE


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a refusal if any host runs a newer runtime.

    `facts` should include the servers outside the run, so that a new host does not join with the older version.
    """
    versions = {name: find_runtime_version(cluster, host_facts) for name, host_facts in facts.items()}
    own_version = parse_runtime_version(__version__)
    newer = {name: version for name, version in versions.items() if parse_runtime_version(version) > own_version}
    if not newer or not installs_own_runtime(cluster) or _replaces_apache(cluster, facts):
        return

    newest = max(newer.values(), key=parse_runtime_version)
    yield Problem(
        "downgrade",
        (),
        f"the cluster runs version {newest} (on {host_list(list(newer), 60)}), and this mesosctl would install the "
        f"older {__version__}",
        f"install mesosctl {newest} on this machine. Its `rollback` undoes an upgrade that is not finalized yet. "
        "Make a backup before any other downgrade, because the older version may be unable to read the stored data",
        may_be_accepted=True,
    )


def _replaces_apache(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Return whether the installed versions are those of Apache Mesos, which cannot be compared with ours."""
    programs = (program for host in facts.values() for program in (host.mesos.master, host.mesos.agent) if program)
    return cluster.mesos_kind is MesosKind.BUNDLED and any(program.runtime == APACHE for program in programs)
