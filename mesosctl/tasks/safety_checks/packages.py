"""Refuses to remove software that conflicts with packages to be installed, unless the operator accepts it by name."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from mesosctl.facts import Facts, PackageFacts
from mesosctl.model import Cluster
from mesosctl.problems import Problem


def refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    hosts_by_packages: dict[PackageFacts, list[str]] = {}
    for host in cluster.hosts:
        if host.name in facts and facts[host.name].packages.removed:
            hosts_by_packages.setdefault(replace(facts[host.name].packages, upgraded=()), []).append(host.name)
    for packages, names in hosts_by_packages.items():
        yield Problem(
            f"package-removal:{','.join(packages.removed)}",
            tuple(names),
            f"installing {', '.join(packages.removed_for)} would remove {', '.join(packages.removed)}",
            "to keep them, select other software in the inventory (docker.source, java.package …), or none",
            may_be_accepted=True,
        )
