"""Formats the lines about Mesos and ZooKeeper versions that `status`, `bootstrap`, `upgrade` and `rollback` print.

The lines say which versions run now, and which versions an upgrade or a rollback will install. They also report on the
canaries, which are the hosts that get a new version first.

One version of Mesos can have several builds. The name of a build is called its "release". It consists of the version
and a hash, such as `0.2.0-1a2b3c4d`.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from mesosctl.inspection.doctor import unfinished_upgrade
from mesosctl.inspection.status.status import UNKNOWN_VERSION
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import MesosKind
from mesosctl.model.report import Report, Status
from mesosctl.operations.upgrade.canary import CanaryFailure
from mesosctl.operations.upgrade.package_versions import PackageVersion, Versions
from mesosctl.operations.upgrade.steps import Former
from mesosctl.support.text import host_list, versions_text
from mesosctl.tasks.mesos.package import CURRENT
from mesosctl.tasks.status import HostStatus
from mesosctl.tasks.zookeeper.component import ZooKeeperMember
from mesosctl.tasks.zookeeper.package import HOME, PACKAGE, get_pinned_tarball

FINALIZES_EARLIER = "Hosts keep one previous version, so the last upgrade can no longer be rolled back afterwards."
"""The warning that starting a new upgrade makes the previous upgrade permanent."""


class _Build(NamedTuple):
    """A build of Mesos on a host."""

    version: str
    release: str
    """The version followed by a hash, such as `0.2.0-1a2b3c4d`."""


def format_current_versions(cluster: Cluster, hosts: Sequence[HostStatus]) -> Iterator[str]:
    """Yield one line with the running version of Mesos, and one with the running version of ZooKeeper.

    If the hosts run different versions, the line lists each version with its hosts. If they run different builds of the
    same Mesos version, the line shows the release names, so that the builds can be told apart.
    """
    builds = {host.host: _Build(host.version, host.release) for host in hosts if host.version}
    builds_per_version = Counter(build.version for build in set(builds.values()))
    versions = {
        name: build.release if builds_per_version[build.version] > 1 else build.version
        for name, build in builds.items()
    }
    if versions and cluster.mesos_kind is MesosKind.BUNDLED:
        yield f"Version of Mesos: bundled runtime {versions_text(versions)} (Mesos 1.x API)"
    elif versions:
        yield f"Version of Mesos: {versions_text(versions)}"

    servers = {host.host: host.standings.get(Role.ZOOKEEPER) for host in hosts}
    zookeeper_versions = {
        name: server.version
        for name, server in servers.items()
        if isinstance(server, ZooKeeperMember) and server.version
    }
    if zookeeper_versions:
        yield f"Version of ZooKeeper: {versions_text(zookeeper_versions)}"


def format_open_upgrade(hosts: Sequence[HostStatus]) -> Iterator[str]:
    """Yield the lines about an open upgrade, if any.

    An upgrade is open while it is unfinished. A complete upgrade also stays open until the operator either makes it
    permanent (`--finalize`) or rolls it back.
    """
    if unfinished := unfinished_upgrade.find_problems(hosts):
        for problem in unfinished:
            yield f"Unfinished upgrade or rollback on {host_list(problem.hosts, 60)}: {problem.text}"
        yield f"  → {unfinished_upgrade.FINISH}"
    elif upgraded := [host for host in hosts if host.former_version]:
        # Hosts that run only ZooKeeper are skipped, because they have no Mesos version.
        former = {host.host: host.former_version for host in upgraded if host.version}
        has_version_changed = any(host.version not in ("", host.former_version) for host in upgraded)
        # Hosts keep no note of the previous version if Mesos comes from OS packages.
        is_known = UNKNOWN_VERSION not in former.values()
        since = f" from {versions_text(former)}" if has_version_changed and is_known else ""
        yield f"Upgrade{since}: `mesosctl upgrade --finalize` keeps it, `mesosctl rollback` undoes it"


def format_upgrade_changes(
    cluster: Cluster, plan: Report, statuses: Mapping[str, HostStatus], packages: Versions
) -> Iterator[str]:
    """Yield a line for each program whose version an upgrade will change, such as `Mesos: 0.12.0 → 0.13.0`.

    `plan` is the report of the upgrade's dry run, with a result for each file, link or archive on each host. `statuses`
    has the current status of each host, by host name. `packages` has the installed and the wanted versions of each
    host's OS packages, also by host name.
    """
    # On each host, the symbolic link `CURRENT` points to the active release. So if the plan changes that link, the
    # link's new target is the new release. Removing the hash from a release gives its version.
    new_releases = _find_pending_subjects(plan, f"link {CURRENT}")
    builds = {name: _Build(re.sub(r"-[0-9a-f]{8}$", "", release), release) for name, release in new_releases.items()}
    yield from _format_mesos_change(statuses, builds)
    yield from _format_zookeeper_change(statuses, find_new_zookeeper_versions(cluster, plan))
    yield from _format_package_changes(packages)


def find_new_zookeeper_versions(cluster: Cluster, plan: Report) -> dict[str, str]:
    """Map each host that will get a new ZooKeeper tarball to the version of that tarball.

    The version is read from the tarball's file name. If the name contains no version, the whole name is used.
    """
    tarball = cluster.zookeeper.tarball or get_pinned_tarball(cluster)
    file_name = tarball.location.rpartition("/")[2]
    version = re.search(r"\d+(\.\d+)+", file_name)
    hosts = _find_pending_subjects(plan, f"archive {HOME}")  # HOME is the directory in which ZooKeeper is installed
    return dict.fromkeys(hosts, version[0] if version else file_name)


def format_rollback_changes(statuses: Mapping[str, HostStatus], former: Former) -> Iterator[str]:
    """Yield a line for each program whose version a rollback will change.

    `former` describes the versions that the hosts ran before the upgrade. If an OS package cannot be rolled back, a
    last line says so.
    """
    former_builds = {
        name: _Build(statuses[name].former_version, release)
        for name, release in former.releases.items()
        if release and name in statuses
    }
    yield from _format_mesos_change(statuses, former_builds)
    yield from _format_zookeeper_change(statuses, former.zookeepers)
    yield from _format_package_changes(former.packages)

    # A package's `wanted` version is empty if the package sources no longer have the previous version. Only the first
    # such package is reported.
    unavailable = {
        name: package for name, host in former.packages.items() for package in host.versions if not package.wanted
    }
    if unavailable:
        stuck = next(iter(unavailable.values()))
        yield f"{stuck.name} will stay at {stuck.installed}: the package sources no longer have the previous version"


def _find_pending_subjects(plan: Report, resource: str) -> dict[str, str]:
    """Return the hosts on which the plan will change `resource`, each with the `subject` of that change.

    `resource` is a label such as `link PATH` or `archive PATH`. For a link, the subject is the link's new target. For
    an archive, the caller uses only the host names.
    """
    pending = ((name, result) for name, result in plan.results() if result.status is Status.PENDING)
    return {name: result.subject for name, result in pending if result.resource == resource}


def _format_mesos_change(statuses: Mapping[str, HostStatus], new: Mapping[str, _Build]) -> Iterator[str]:
    """Yield the line about the change of Mesos, unless every host already has its `new` build.

    If a host only gets another build of the same version, the line shows releases instead of versions.
    """
    old = {name: _get_installed_build(statuses[name]) for name in new if name in statuses}
    changed = [name for name in old if old[name].release != new[name].release]
    if not changed:
        return

    if any(old[name].version == new[name].version for name in changed):
        before = {name: old[name].release for name in changed}
        after = {name: new[name].release for name in changed}
    else:
        before = {name: old[name].version for name in changed}
        after = {name: new[name].version for name in changed}
    yield _format_change("Mesos", before, after)


def _get_installed_build(host: HostStatus) -> _Build:
    return _Build(host.version or "none", host.release or "none")


def _format_zookeeper_change(statuses: Mapping[str, HostStatus], new: Mapping[str, str]) -> Iterator[str]:
    if new:
        yield _format_change(
            "ZooKeeper", {name: _get_running_zookeeper_version(statuses.get(name)) for name in new}, new
        )


def _get_running_zookeeper_version(host: HostStatus | None) -> str:
    """Return the version that a host's ZooKeeper server reports, or "unknown version"."""
    member = host.standings.get(Role.ZOOKEEPER) if host else None
    return (member.version if isinstance(member, ZooKeeperMember) else "") or "unknown version"


def _format_package_changes(packages: Versions) -> Iterator[str]:
    """Yield a line for each OS package whose version changes on any host."""
    changes: dict[str, dict[str, PackageVersion]] = {}
    for host, versions in packages.items():
        for package in versions.changes:
            changes.setdefault(package.name, {})[host] = package

    for name, hosts in changes.items():
        old = {host: package.installed for host, package in hosts.items()}
        new = {host: package.wanted for host, package in hosts.items()}
        yield _format_change("ZooKeeper" if name == PACKAGE else name, old, new)


def _format_change(what: str, old: Mapping[str, str], new: Mapping[str, str]) -> str:
    return f"{what}: {versions_text(old)} → {versions_text(new)}"


def describe_canary_failure(failure: CanaryFailure, command: str) -> str:
    """Describe the state of the cluster after an upgrade has failed on its canaries, and say what to do next."""
    names = host_list(failure.canaries, 60)
    again = f"fix the cause above, and run mesosctl {command} again"
    if failure.not_restored:
        return f"{host_list(failure.not_restored, 60)} could not be rolled back. Next: mesosctl rollback"
    # An earlier run had begun to upgrade these other hosts. They were not rolled back.
    if failure.possibly_upgraded:
        ahead = host_list(failure.possibly_upgraded, 60)
        return f"Rolled back {names}; {ahead} started upgrading in an earlier run. Next: mesosctl rollback, or {again}"
    return f"Rolled back {names}; the other hosts kept the previous version. Next: {again}"


def describe_canaries(canaries: Sequence[Host]) -> str:
    names = host_list([host.name for host in canaries], 60)
    return f"Canary: {names}. If a service does not work there afterwards, it will be rolled back."
