"""Refuses to switch a running cluster between Apache Mesos and the bundled runtime.

The two have the same APIs, but cannot read each other's registry, agent checkpoints or Marathon state. Changing to
another release of the same runtime is an upgrade, and is not refused here.
"""

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.problems import Problem
from mesosctl.tasks.mesos import clusterd
from mesosctl.tasks.mesos.python import runs_bundled, runs_mesos
from mesosctl.tasks.mesos.tarball import APACHE
from mesosctl.tasks.safety_checks import runtime


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a refusal if the inventory would change the runtime of a master, agent or Marathon that has already run.

    Hosts with the same change of runtime share one refusal.

    The function also refuses to install Clusterd, a fork of Apache Mesos, on an operating system that has no Clusterd
    packages.
    """
    # Host names by (present runtime, declared runtime).
    hosts_by_change: dict[tuple[str, str], list[str]] = {}
    for host in cluster.hosts:
        host_facts = facts.get(host.name)
        if not host_facts:
            continue
        if runs_mesos(host):
            yield from clusterd.find_refusals(cluster, host, host_facts)

        for program, configuration in (
            ("mesos-master", host_facts.mesos.master),
            ("mesos-agent", host_facts.mesos.agent),
        ):
            if configuration and configuration.started and configuration.runtime:
                declared = runtime.predict_runtime(cluster, host_facts, program, configuration.runtime)
                if declared != configuration.runtime:
                    hosts_by_change.setdefault((configuration.runtime, declared), []).append(host.name)
                    break

        marathon = host_facts.mesos.marathon
        has_apache_marathon = marathon and marathon.started and marathon.runtime == APACHE
        if has_apache_marathon and runs_bundled(cluster, host, host_facts):
            yield Problem(
                "mesos-distribution",
                (host.name,),
                "the bundled Marathon would replace Apache's, whose apps it cannot read",
                "set marathon.home to the folder of Apache's Marathon",
            )

    for (present, declared), names in hosts_by_change.items():
        into = runtime.NAMES.get(declared, f"nothing, since there is no Mesos in {cluster.mesos.prefix}")
        yield Problem(
            "mesos-distribution",
            tuple(names),
            f"{runtime.NAMES[present]} would become {into}: all tasks would end, and the registry and Marathon's apps "
            "would be lost, because neither runtime reads the other's data",
            "restore the previous distribution in the inventory. To change it, set up a second cluster on other hosts "
            "and run the apps there",
        )
