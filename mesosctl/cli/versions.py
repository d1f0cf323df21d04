"""The versions of Mesos and ZooKeeper: which one `--to` chooses, what speaks against it, and what people read."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from mesosctl import __version__
from mesosctl.cli.summary import host_list, versions_text
from mesosctl.errors import RefusedError, UsageError
from mesosctl.model import Cluster, Role
from mesosctl.model.distribution import MesosPackages, MesosTarball
from mesosctl.operations.package_versions import PackageVersion, Versions, named
from mesosctl.operations.upgrade import Former
from mesosctl.report import Report, Status
from mesosctl.tasks.mesos.package import CURRENT
from mesosctl.tasks.status import HostStatus
from mesosctl.tasks.zookeeper.component import ZooKeeperMember
from mesosctl.tasks.zookeeper.package import HOME, PACKAGE

MESOS, ZOOKEEPER = "mesos", "zookeeper"


def chosen(cluster: Cluster, words: Sequence[str]) -> dict[str, str]:
    """The versions that the hosts' package sources shall give, by `mesos` and `zookeeper`, from the words of `--to`.

    Raises UsageError, which says what to edit, if something else names another version.
    """
    found: dict[str, str] = {}
    for word in words:
        part, _, version = word.rpartition("=")
        if part not in ("", MESOS, ZOOKEEPER) or not re.fullmatch(r"[\w.:+~-]+", version):
            raise UsageError(
                f"--to {word} names no version", fix="give a version of Mesos, such as 1.11.0, or zookeeper=VERSION"
            )
        found[part or MESOS] = version
    if MESOS in found and not _chooses_mesos(cluster, found[MESOS]):
        del found[MESOS]
    tarball = cluster.zookeeper.tarball
    if ZOOKEEPER in found and tarball:
        name = tarball.location.rpartition("/")[2]
        if not names(name, found[ZOOKEEPER]):
            raise UsageError(
                f"the inventory names {name}, not ZooKeeper {found[ZOOKEEPER]}",
                fix="set zookeeper.tarball to the location and SHA-256 of the version that you want",
            )
        del found[ZOOKEEPER]
    return found


def _chooses_mesos(cluster: Cluster, version: str) -> bool:
    """Whether a version of Mesos is to be looked for in package sources; False if it is the one that is installed
    anyway."""
    source = cluster.distribution
    if source == "bundled":
        if version != __version__:
            raise UsageError(
                f"this mesosctl installs version {__version__} of its own Mesos, not {version}",
                fix=f"install mesosctl {version} on this machine, and run its `upgrade`",
            )
        return False
    if isinstance(source, MesosPackages):
        pinned = [word for word in source.packages if any(named(word, manager)[1] for manager in ("apt", "dnf"))]
        if pinned and not any(names(word, version) for word in pinned):
            raise UsageError(
                f"the inventory names {', '.join(pinned)}, not version {version}",
                fix="set that version in distribution.packages, or remove it there, so that --to chooses",
            )
        return not pinned
    if not isinstance(source, MesosTarball):
        raise UsageError(
            "mesosctl does not install Mesos on these hosts (distribution: preinstalled)",
            fix="install that version there yourself, then run `mesosctl restart mesos-master` and `mesos-agent`",
        )
    if not names(source.version, version):
        raise UsageError(
            f"the inventory names {source.version}, not version {version}",
            fix="set distribution.tarball and distribution.sha256 to those of the version that you want",
        )
    return False


def names(text: str, version: str) -> bool:
    """Whether a text has this version, or one that begins with it: `mesos-1.11.0-el9` has 1.11, and not 1.1."""
    return bool(re.search(rf"(?<![\d.]){re.escape(version)}(?!\d)", text))


def refuse(packages: Versions, asked: Mapping[str, str]) -> None:
    """Raise RefusedError if a version cannot be had, or not without changing other packages."""
    for part, version in asked.items():
        its = {name: [each for each in host.versions if _part(each) == part] for name, host in packages.items()}
        lacking = [name for name, found in its.items() if found and not any(each.wanted for each in found)]
        if lacking or not any(its.values()):
            offered = [each for found in its.values() for one in found for each in one.offered]
            raise RefusedError(
                f"the package sources{' of ' if lacking else ''}{host_list(lacking, 60)} have no {part} {version}",
                fix=f"they have {', '.join(dict.fromkeys(offered)) or 'none'}",
            )
    for name, host in packages.items():
        if host.besides:
            what = ", ".join(f"{each.name} {each.wanted}" for each in host.changes)
            raise RefusedError(
                f"{name}: {what} would change other packages, too: {', '.join(host.besides)}",
                fix="upgrade those yourself, or keep the present version: apt-mark hold PACKAGE, or a version in "
                "distribution.packages",
            )


def notes(packages: Versions) -> dict[str, list[str]]:
    """What operators should know before they agree, with the hosts that it concerns."""
    found: dict[str, list[str]] = {}
    for name, host in packages.items():
        told = [
            f"a rollback cannot bring back {each.name} {each.installed}: the package sources no longer have it"
            for each in host.changes
            if not each.can_return
        ]
        if host.unread:
            told.append(f"newer packages may be missed, because a package source cannot be read: {host.unread}")
        for note in told:
            found.setdefault(note, []).append(name)
    return found


def present(hosts: Sequence[HostStatus]) -> Iterator[str]:
    """The versions of Mesos and ZooKeeper, or each version with its hosts."""
    releases = {host.host: (host.version, host.release) for host in hosts if host.version}
    builds = Counter(version for version, _ in set(releases.values()))
    versions = {name: release if builds[version] > 1 else version for name, (version, release) in releases.items()}
    if versions:
        yield f"Version of Mesos: {versions_text(versions)}"
    servers = {host.host: host.standings.get(Role.ZOOKEEPER) for host in hosts}
    if serving := {name: it.version for name, it in servers.items() if isinstance(it, ZooKeeperMember) and it.version}:
        yield f"Version of ZooKeeper: {versions_text(serving)}"


def unfinalized(hosts: Sequence[HostStatus]) -> Iterator[str]:
    """A line about an upgrade that can be rolled back, if there is one."""
    if upgraded := [host for host in hosts if host.former_version]:
        # A host with ZooKeeper alone has no version of Mesos, before or after.
        former = {host.host: host.former_version for host in upgraded if host.version}
        changed = any(host.version not in ("", host.former_version) for host in upgraded)
        since = f" from {versions_text(former)}" if changed else ""
        yield f"Upgrade{since}: mesosctl upgrade --finalize keeps it, mesosctl rollback undoes it"


def forward(cluster: Cluster, plan: Report, found: Mapping[str, HostStatus], packages: Versions) -> Iterator[str]:
    """The versions that an upgrade changes, a line each: `Mesos: 0.1.0 → 0.2.0`."""
    releases = _pending(plan, f"link {CURRENT}")
    new = {name: message.removeprefix("link to ") for name, message in releases.items()}
    yield from _mesos(found, {name: (re.sub(r"-[0-9a-f]{8}$", "", release), release) for name, release in new.items()})
    yield from _zookeeper(found, new_zookeeper(cluster, plan))
    yield from _packages(packages)


def new_zookeeper(cluster: Cluster, plan: Report) -> dict[str, str]:
    """The version of ZooKeeper's tarball, by the hosts that do not have it yet."""
    if not cluster.zookeeper.tarball:
        return {}
    file = cluster.zookeeper.tarball.location.rpartition("/")[2]
    version = re.search(r"\d+(\.\d+)+", file)
    return dict.fromkeys(_pending(plan, f"archive {HOME}"), version[0] if version else file)


def way_back(found: Mapping[str, HostStatus], former: Former) -> Iterator[str]:
    """The same for a rollback."""
    old = {name: (found[name].former_version, its) for name, its in former.releases.items() if its and name in found}
    yield from _mesos(found, old)
    yield from _zookeeper(found, former.zookeepers)
    yield from _packages(former.packages)
    lost = {name: each for name, host in former.packages.items() for each in host.versions if not each.wanted}
    if lost:
        one = next(iter(lost.values()))
        yield f"{one.name} stays at {one.installed}: the package sources no longer have the former version"


def _pending(plan: Report, resource: str) -> dict[str, str]:
    """What is to be done to a resource, by host."""
    return {
        name: result.message
        for name, host in plan.hosts.items()
        for stage in host.stages
        for result in stage.results
        if result.resource == resource and result.status is Status.PENDING
    }


def _mesos(found: Mapping[str, HostStatus], new: Mapping[str, tuple[str, str]]) -> Iterator[str]:
    """`new` has version and release by host. Releases are named where the version stays: it is another build."""
    old = {name: (found[name].version or "none", found[name].release or "none") for name in new if name in found}
    changed = {name: new[name] for name in old if old[name][1] != new[name][1]}
    build = any(old[name][0] == version for name, (version, _) in changed.items())
    if changed:
        yield _line("Mesos", {name: old[name][build] for name in changed}, {n: it[build] for n, it in changed.items()})


def _zookeeper(found: Mapping[str, HostStatus], new: Mapping[str, str]) -> Iterator[str]:
    if new:
        yield _line("ZooKeeper", {name: _serving(found.get(name)) for name in new}, new)


def _serving(host: HostStatus | None) -> str:
    """The version of a host's ZooKeeper, as it says itself."""
    member = host.standings.get(Role.ZOOKEEPER) if host else None
    return (member.version if isinstance(member, ZooKeeperMember) else "") or "unknown version"


def _packages(packages: Versions) -> Iterator[str]:
    changes: dict[str, dict[str, PackageVersion]] = {}
    for host, its in packages.items():
        for each in its.changes:
            changes.setdefault(each.name, {})[host] = each
    for name, hosts in changes.items():
        old, new = ({host: each.installed for host, each in hosts.items()}, {h: e.wanted for h, e in hosts.items()})
        yield _line("ZooKeeper" if name == PACKAGE else name, old, new)


def _line(what: str, old: Mapping[str, str], new: Mapping[str, str]) -> str:
    return f"{what}: {versions_text(old)} → {versions_text(new)}"


def _part(package: PackageVersion) -> str:
    return ZOOKEEPER if package.name == PACKAGE else MESOS
