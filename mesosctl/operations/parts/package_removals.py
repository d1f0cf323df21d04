"""Predicts which other packages would be removed or upgraded when mesosctl installs its packages on a host.

Before anything is changed, `package_removals.sh` asks each host's package manager what the installation would do. The
package manager uses the package lists that the host has already downloaded. For a package that is missing from these
lists, nothing can be predicted, and the package is reported as "unforeseen".

The real installation may remove a package only if its removal was predicted, and the operator has accepted that
removal.
"""

from collections.abc import Sequence
from dataclasses import replace

from mesosctl import tasks
from mesosctl.engine.host_program import Execute
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import render_script, run_query
from mesosctl.facts import Facts, PackageFacts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.extras import Extra
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import PackageProgram, Packages, Resource

SOFTWARE = tasks.get_stage("packages")
"""The stage that installs most packages."""
_STAGES_WITH_PACKAGES = (SOFTWARE, *map(tasks.get_stage, ("names", "ingress", "monitoring")))


def add_package_facts(cluster: Cluster, host: Host, facts: Facts, execute: Execute) -> Facts:
    """Return a host's facts, with the prediction added as `facts.packages`.

    `execute` runs a shell program on the host. Raises TransportError.
    """
    resources = (item for stage in _STAGES_WITH_PACKAGES for item in tasks.resources_of(stage, cluster, host, facts))
    to_install = (item for item in resources if isinstance(item, Packages) and not isinstance(item, PackageProgram))
    not_installed = [item for item in to_install if not facts.installed_packages.issuperset(item.names)]
    return replace(facts, packages=predict_side_effects(host, not_installed, execute))


def announce_upgrades(run: Run) -> None:
    """Note in the report of a dry run which other packages will be upgraded, and what cannot be predicted."""
    for host in run.alive:
        # The prediction is an optional part of the facts, and may not have been made for this host.
        if not Extra.PACKAGES.is_in(run.facts[host.name]):
            continue
        packages, notes = run.facts[host.name].packages, run.report.hosts[host.name].notes
        if packages.upgraded:
            notes.append(f"the installation will also upgrade {', '.join(packages.upgraded)}")
        if packages.unmet_dependency:
            manager = run.facts[host.name].package_manager
            notes.append(f"the installation may fail, because {manager} reports: {packages.unmet_dependency}")
        elif packages.unforeseen:
            notes.append(
                f"whether {', '.join(packages.unforeseen)} would replace or upgrade other packages is unknown until "
                "the package lists are downloaded; bootstrap removes none"
            )
            run.report.hosts[host.name].brief_notes[notes[-1]] = "the installation may upgrade other packages"


def predict_side_effects(host: Host, packages: Sequence[Packages], execute: Execute) -> PackageFacts:
    """Ask a host what installing these packages would do. Raises MesosctlError."""
    if not packages:
        return PackageFacts()
    names = dict.fromkeys(name for item in packages for name in item.names)
    body = render_script(
        "operations/parts/package_removals.sh", {"manager": packages[0].manager, "names": " ".join(names)}
    )
    return parse_answer(run_query([body], host.name, execute, PrintedValues))


def parse_answer(answer: PrintedValues) -> PackageFacts:
    """Parse the output of `package_removals.sh`."""
    return PackageFacts(
        removed=tuple(answer.first("removed").split()),
        removed_for=tuple(answer.first("removed_for").split()),
        upgraded=tuple(answer.first("upgraded").split()),
        unforeseen=tuple(answer.first("unforeseen").split()),
        held=tuple(sorted({name for names in answer.all("held") for name in names.split()})),
        unmet_dependency=answer.first("unmet"),
        replaced_files=tuple(answer.pairs("replaced_file")),
    )


def allow_predicted_removals(resources: Sequence[Resource], facts: Facts) -> list[Resource]:
    """Return the resources, with permission to remove the packages whose removal was predicted.

    The permission is safe to give here, because a safety check stops the run earlier unless the operator has accepted
    these removals.
    """
    removed = facts.packages.removed if Extra.PACKAGES.is_in(facts) else ()
    if not removed:
        return list(resources)
    return [replace(item, may_remove=removed) if isinstance(item, Packages) else item for item in resources]
