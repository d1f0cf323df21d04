"""The safety check that installing OS packages removes or replaces no other software, and changes none on hold.

While facts are gathered, each host's package manager simulates the installation. If it would remove conflicting
packages, the run is refused. The refusal's id lists those packages, so the operator's `--accept` allows removing
exactly these. Nothing may be removed for a package that the inventory lists under `packages`.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from mesosctl.facts import Facts, PackageFacts
from mesosctl.model import Cluster
from mesosctl.problems import Problem, merge_problems


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    yield from merge_problems(_refuse_holds(cluster, facts))
    yield from _refuse_removals(cluster, facts)
    yield from merge_problems(_refuse_replacements(facts))


def _refuse_replacements(facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a refusal for each service of the site whose files a package would replace or change."""
    for name, host_facts in facts.items():
        paths_by_service: dict[str, list[str]] = {}
        for service, path in host_facts.packages.replaced_files:
            paths_by_service.setdefault(service, []).append(path)

        for service, paths in paths_by_service.items():
            yield Problem(
                "service-foreign",
                (name,),
                f"a package would replace or change these files of the host's own {service}: {', '.join(paths)}",
                "use another host, or move its program and settings to /usr/local, and any unit of it to "
                f"/etc/systemd/system/{service}.service. If you accept this, it may stop working, and no copy is kept",
                may_be_accepted=True,
            )


def _refuse_holds(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a refusal for each host on which held packages would have to change."""
    for host in cluster.hosts:
        if host.name in facts and (held := facts[host.name].packages.held):
            yield Problem(
                "package-held",
                (host.name,),
                f"the installation must change packages that are on hold: {', '.join(held)}",
                f"run `apt-mark unhold {' '.join(held)}` there, or select other software in the inventory",
            )


def _refuse_removals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a refusal for each set of packages that would be removed, shared by the hosts that it applies to."""
    hosts_by_packages: dict[PackageFacts, list[str]] = {}
    for host in cluster.hosts:
        if host.name in facts and facts[host.name].packages.removed:
            # Hosts that differ only in what is upgraded or replaced share a refusal.
            removals = replace(facts[host.name].packages, upgraded=(), replaced_files=())
            hosts_by_packages.setdefault(removals, []).append(host.name)

    for packages, names in hosts_by_packages.items():
        listed = {package for name in names for package in cluster.list_packages(cluster.host(name))}
        is_for_site = not listed.isdisjoint(packages.removed_for)
        fix = "to keep them, select other software in the inventory (docker.source, java.package …), or none"
        if is_for_site:
            fix = "delete the name from `packages` in the inventory, or uninstall the other packages yourself"
        yield Problem(
            f"package-removal:{','.join(packages.removed)}",
            tuple(names),
            f"installing {', '.join(packages.removed_for)} would remove {', '.join(packages.removed)}",
            fix,
            may_be_accepted=not is_for_site,
        )
