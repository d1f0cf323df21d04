"""Refuses to change a cluster that is older than the oldest release from which this mesosctl upgrades.

This check is why the rest of mesosctl needs no code for older releases: `OLDEST_RELEASE` makes their repairs and
conversions. Stored data are another matter. Those of every release still open.
"""

import json
import shlex
from collections.abc import Iterator, Mapping
lazy from importlib import metadata

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.distribution import MesosTarball
from mesosctl.problems import Problem
from mesosctl.support.releases import OLDEST_RELEASE, is_too_old, parse_runtime_version
from mesosctl.support.text import host_list
from mesosctl.tasks.mesos import tarball
from mesosctl.tasks.mesos.package import find_installed_runtime, find_runtime_version

OLD_CLUSTER = "old-release"


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a refusal if the hosts or the inventory's tarball have a release before `OLDEST_RELEASE`."""
    oldest = OLDEST_RELEASE.version
    if evidence := _describe_old_hosts(cluster, facts):
        what = f"{evidence}, and this mesosctl changes only clusters of {oldest} or later"
        yield Problem(OLD_CLUSTER, (), what, _describe_steps(cluster))

    source = cluster.distribution
    if isinstance(source, MesosTarball) and is_too_old(version := tarball.read_bundled_version(cluster, source)):
        yield Problem(
            "old-tarball",
            (),
            f"the inventory's tarball has version {version} of the bundled runtime, and the oldest that this "
            f"mesosctl can run is {oldest}",
            "remove `distribution` from the inventory, so that the hosts get the runtime that comes with mesosctl",
        )


def describe_steps_for_playbook() -> str:
    """Return the steps through `OLDEST_RELEASE` for a cluster that the Ansible roles manage."""
    version, commit = OLDEST_RELEASE
    repository = _find_repository()
    return _format_steps(
        f"run this playbook once with {version}, which these commands install. Then update the package and the "
        "collection again, and repeat the playbook",
        f"pipx runpip mesosctl install --force-reinstall --no-deps {shlex.quote(f'{repository}@{commit}')}",
        f"ansible-galaxy collection install --force {shlex.quote(f'{repository},{commit}')}",
    )


def _describe_old_hosts(cluster: Cluster, facts: Mapping[str, Facts]) -> str:
    """Return what shows that the cluster is too old, or "" if nothing does."""
    # Files alone prove nothing: they may be left from a reset, or from a first run that was interrupted.
    in_use = {name: host for name, host in facts.items() if not host.is_new_host}

    running = {name: find_runtime_version(cluster, host) for name, host in in_use.items()}
    if old := _describe_old_versions(running):
        return f"the cluster runs {old}"

    runtimes = {name: find_installed_runtime(cluster, host) for name, host in in_use.items()}
    kept = {name: runtime.former_name.rpartition("-")[0] for name, runtime in runtimes.items() if runtime}
    if old := _describe_old_versions(kept):
        return f"the cluster can still be rolled back to {old}"

    # With Apache's Mesos and Marathon, the hosts have no version of ours. But current releases give a host the
    # cluster's id before they configure a service there. A single server with that id is enough.
    servers = {
        name: host
        for name, host in in_use.items()
        if host.zookeeper.ours or "mesos-master" in host.mesos.installed_services
    }
    has_id = any(host.record.copy or (host.identity.record and host.identity.record.id) for host in facts.values())
    if servers and not has_id and not any(running.values()):
        return f"the release that has set up {host_list(list(servers), 60)} kept no record of the cluster"
    return ""


def _describe_old_versions(versions: Mapping[str, str]) -> str:
    """Return the oldest of the hosts' versions with the hosts that have it, or "" if none is too old."""
    oldest = min(filter(is_too_old, versions.values()), key=parse_runtime_version, default="")
    hosts = [name for name, version in versions.items() if version == oldest]
    return f"version {oldest} (on {host_list(hosts, 60)})" if oldest else ""


def _describe_steps(cluster: Cluster) -> str:
    """Return the commands that install `OLDEST_RELEASE` beside this mesosctl, and upgrade the cluster with it."""
    version, commit = OLDEST_RELEASE
    program, inventory = f"mesosctl-{version}", shlex.quote(str(cluster.path))
    return _format_steps(
        f"upgrade the cluster to {version} with these commands, and then run `mesosctl upgrade`. The second one prints "
        "what else each older release needs",
        f"pipx install --suffix=-{version} {shlex.quote(f'{_find_repository()}@{commit}')}",
        f"{program} explain docs/reference/earlier-releases.md",
        f"{program} upgrade -i {inventory}",
        f"{program} upgrade --finalize -i {inventory}",
        f"{program} bootstrap -i {inventory}",
    )


def _format_steps(introduction: str, *commands: str) -> str:
    return "\n      ".join((f"{introduction}:", *commands))


def _find_repository() -> str:
    """Return pip's URL of the Git repository that this mesosctl was installed from, or a placeholder."""
    # In a clone, the metadata that a build has left may be found first. It does not have this file.
    records = (found.read_text("direct_url.json") for found in metadata.distributions(name="mesosctl"))
    origin = json.loads(next(filter(None, records), "{}"))

    if "vcs_info" in origin:
        return f"git+{origin['url']}"
    if "dir_info" in origin:  # a clone; pipx takes a URL without a host for a path
        return f"git+{origin['url'].replace('file:///', 'file://localhost/', 1)}"
    return "git+URL_OF_THE_REPOSITORY"
