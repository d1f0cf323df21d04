"""Compares the libraries of the hosts' runtime with those on the control machine, and decides which hosts get them.

If a host runs this release of mesosctl already, only `upgrade` replaces its libraries. The exception is a repair, for
which the control machine has no other libraries than its own.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

lazy from packaging.version import InvalidVersion, Version

from mesosctl.errors import RefusedError
from mesosctl.facts.runtime import InstalledRuntime
from mesosctl.model.distribution import Bundle
from mesosctl.operations.context import ClusterReader
from mesosctl.problems import Problem
from mesosctl.problems.refusals import refuse
from mesosctl.support.frozen import frozen
from mesosctl.support.text import host_list
from mesosctl.tasks.mesos.package import find_bundle, find_installed_runtime
lazy from mesosctl.distribution import bundled


class LibraryChange(NamedTuple):
    """A library's version on a host and on the control machine. A version is "" where the library is absent."""

    name: str
    installed: str
    offered: str

    @property
    def is_downgrade(self) -> bool:
        try:
            return Version(self.offered) < Version(self.installed)
        except InvalidVersion:
            return False

    @property
    def is_upgrade(self) -> bool:
        return bool(self.installed and self.offered) and not self.is_downgrade

    def __str__(self) -> str:
        remark = " (older)" if self.is_downgrade else ""
        return f"{self.name} {self.installed or 'none'} → {self.offered or 'none'}{remark}"


class RuntimeComparison(NamedTuple):
    """A host's runtime, and the one that the control machine has packed for that host."""

    installed: InstalledRuntime
    offered: Bundle

    @property
    def is_same_release(self) -> bool:
        return self.installed.is_same_release(self.offered)

    @property
    def needs_repair(self) -> bool:
        return self.is_same_release and bool(self.installed.missing_file)

    def list_changes(self) -> list[LibraryChange]:
        installed, offered = dict(self.installed.libraries), dict(self.offered.libraries)
        return [
            LibraryChange(name, installed.get(name, ""), offered.get(name, ""))
            for name in sorted(installed | offered)
            if installed.get(name) != offered.get(name)
        ]


@frozen(kw_only=True)
class LibraryPlan:
    renewed_hosts: Collection[str]
    """The hosts that get the control machine's libraries."""
    notes: Mapping[str, Sequence[str]]
    """The libraries that change or are kept. Each text maps to the names of its hosts."""


def compare_runtimes(context: ClusterReader) -> dict[str, RuntimeComparison]:
    """Return a comparison for each selected host that has the runtime. Raises MesosctlError if packing fails.

    The safety checks must have run before, because they take the runtime out of an offline bundle.
    """
    # Nothing is packed for new hosts, whose Python may depend on what an offline bundle offers.
    selected = (host.name for host in context.reached_hosts)
    facts = {name: context.facts[name] for name in selected if context.facts[name].runtimes}
    if facts and context.survey.packing:
        context.survey.packing.finish()
    cluster = bundled.attach_bundles(context.cluster, facts)

    comparisons = {}
    for name, host_facts in facts.items():
        installed = find_installed_runtime(cluster, host_facts)
        offered = find_bundle(cluster, cluster.host(name), host_facts)
        if installed and offered:
            comparisons[name] = RuntimeComparison(installed, offered)
    return comparisons


def plan_libraries(context: ClusterReader) -> LibraryPlan:
    """Decide which hosts get the control machine's libraries in an `upgrade`.

    Within a release, no library goes back to an older version without `--accept downgrade`. Raises RefusedError if that
    would withhold a newer version of another library, or if a runtime must be repaired first.
    """
    comparisons = compare_runtimes(context)
    _refuse_incomplete_runtimes(comparisons)

    renewed_hosts: set[str] = set()
    notes: dict[str, list[str]] = {}
    for name, comparison in comparisons.items():
        changes = comparison.list_changes()
        if not changes:
            continue

        older = [change for change in changes if change.is_downgrade]
        if older and comparison.is_same_release:
            if "downgrade" not in context.accepted.ids and not any(change.is_upgrade for change in changes):
                kept = ", ".join(f"{change.name} {change.installed} (here {change.offered})" for change in older)
                notes.setdefault(f"libraries that are newer than this machine's will be kept: {kept}", []).append(name)
                continue
            refuse([_describe_downgrade(older)], context.accepted)

        renewed_hosts.add(name)
        notes.setdefault(f"libraries will change: {_format_changes(changes)}", []).append(name)
    return LibraryPlan(renewed_hosts=renewed_hosts, notes=notes)


def announce_repairs(context: ClusterReader) -> None:
    """Warn of each runtime that `bootstrap` will install again, and of the libraries that change as a result."""
    if not any(runtime.missing_file for facts in context.facts.values() for runtime in facts.runtimes.values()):
        return

    for name, comparison in compare_runtimes(context).items():
        if comparison.needs_repair:
            text = f"{comparison.installed.missing_file} is missing, so the runtime will be installed again"
            if changes := [change for change in comparison.list_changes() if change.installed]:
                text += f", with this machine's libraries: {_format_changes(changes)}"
            context.events.warn(f"warning: {name}: {text}")


def _refuse_incomplete_runtimes(comparisons: Mapping[str, RuntimeComparison]) -> None:
    """Refuse to make a repair as an upgrade, which would keep the damaged runtime as the version to roll back to."""
    if names := [name for name, comparison in comparisons.items() if comparison.needs_repair]:
        raise RefusedError(
            f"files of the runtime are missing on {host_list(names, 60)}, so an upgrade could not be undone; nothing "
            "was changed",
            fix="repair it with `mesosctl bootstrap`, then run this again",
        )


def _describe_downgrade(older: Sequence[LibraryChange]) -> Problem:
    return Problem(
        "downgrade",
        (),
        f"some of this machine's libraries are older than the cluster's: {_format_changes(older)}",
        f"update them where mesosctl is installed: pip install --upgrade {' '.join(change.name for change in older)}",
        may_be_accepted=True,
    )


def _format_changes(changes: Iterable[LibraryChange]) -> str:
    return ", ".join(map(str, changes))
