"""Works out which chapters of mesosctl's install guide a run of `mesosctl verify` has not checked, and why.

A run can pass although it has skipped a whole chapter, for example because the inventory declares no proxy. The report
lists each such gap as an `Omission`.

A test is "shipped" if it comes with mesosctl. Users can add tests of their own, which belong to no chapter.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase

from mesosctl.model import Cluster, Role, SelinuxMode
from mesosctl.verify.results import NOT_APPLICABLE, CheckOutcome, Omission

MANAGED_FILES = "Managed files"
"""The title of an omission that is not about a chapter, but about the files that mesosctl manages on the hosts.

The test `MANAGED_FILES_TEST` compares these files with what the inventory declares.
"""
MANAGED_FILES_TEST = "test_managed_files"

UNREACHED_REASON = "its hosts could not be reached"
DESELECTED_REASON = "--limit, --role or -k leaves out its checks"

Obstacle = Callable[[Cluster], str]
"""A function that returns why a chapter cannot be checked with this inventory, or "" if nothing prevents it."""


@dataclass(frozen=True, slots=True)
class Chapter:
    """A chapter of the install guide, with its title in docs/migrating.md."""

    title: str
    tests: tuple[str, ...]
    """Patterns for the names of the shipped tests that check it."""
    obstacles: tuple[Obstacle, ...] = ()
    """The possible reasons why the chapter cannot be checked. The first that applies is reported."""

    def includes(self, test: str) -> bool:
        return any(fnmatchcase(test, pattern) for pattern in self.tests)


def _make_obstacle(requirement: Callable[[Cluster], object], reason: str) -> Obstacle:
    """Return an `Obstacle` that reports `reason` if a cluster does not meet `requirement`."""
    return lambda cluster: "" if requirement(cluster) else reason


def _require_role(role: Role) -> Obstacle:
    return _make_obstacle(lambda cluster: cluster.with_role(role), f"no host has the role {role}")


def _require_proxy_tool(tool: str) -> tuple[Obstacle, Obstacle]:
    return (
        _make_obstacle(lambda cluster: cluster.proxy.configured, "the inventory declares no proxy"),
        _make_obstacle(lambda cluster: getattr(cluster.proxy.tools, tool), f"proxy.tools.{tool} is off"),
    )


def _has_docker_containerizer(cluster: Cluster) -> bool:
    return any("docker" in cluster.agent(host).containerizers for host in cluster.with_role(Role.AGENT))


# Each of the following constants is named after a requirement, and reports an obstacle if the requirement is not met.
_NEEDS_DOCKER = (
    _require_role(Role.AGENT),
    _make_obstacle(lambda cluster: cluster.docker.source != "none", "docker.source is none"),
)
_NEEDS_MESOS = _make_obstacle(
    lambda cluster: cluster.with_role(Role.MASTER) or cluster.with_role(Role.AGENT), "no host is a master or an agent"
)
_NEEDS_DOCKER_REPOSITORY = _make_obstacle(
    lambda cluster: cluster.docker.source in ("auto", "docker"), "docker.source does not use Docker's repository"
)
_NEEDS_DOCKER_CONTAINERIZER = _make_obstacle(_has_docker_containerizer, "no agent has the containerizer docker")
_NEEDS_SELINUX = _make_obstacle(
    lambda cluster: cluster.selinux is not SelinuxMode.UNMANAGED, "the inventory leaves SELinux alone"
)
_NEEDS_SSH_KEYS = _make_obstacle(
    lambda cluster: cluster.keys.operator_public or cluster.keys.node_public,
    "this machine has none of the cluster's SSH keys; `mesosctl keys push` installs them",
)

GUIDE_CHAPTERS = (
    Chapter("Proxy", ("test_login_shell*",), _require_proxy_tool("profile")),
    Chapter("Wget Proxy", ("test_wget_proxy",), _require_proxy_tool("wget")),
    Chapter("Docker Proxy", ("test_docker_proxy",), (*_require_proxy_tool("docker"), *_NEEDS_DOCKER)),
    Chapter("Maven Proxy", ("test_maven_proxy",), _require_proxy_tool("maven")),
    Chapter("Git Proxy", ("test_git_*",), _require_proxy_tool("git")),
    Chapter("Add docker.repo for yum", ("test_docker_repository",), (*_NEEDS_DOCKER, _NEEDS_DOCKER_REPOSITORY)),
    Chapter("SELinux", ("test_selinux_*",), (_NEEDS_SELINUX,)),
    Chapter("SSH", ("test_operator_key", "test_nodes_key", "test_masters_reach_all"), (_NEEDS_SSH_KEYS,)),
    Chapter("Env of Mesos", ("test_*_environment", "test_lists_of_nodes"), (_NEEDS_MESOS,)),
    Chapter("Start the cluster", ("test_master_runs", "test_agent_runs", "test_registered"), (_NEEDS_MESOS,)),
    Chapter(
        "HA",
        ("test_master_zookeeper", "test_master_quorum", "test_redirects", "test_masters_agree"),
        (_require_role(Role.MASTER), _require_role(Role.ZOOKEEPER)),
    ),
    Chapter("Marathon", ("test_marathon_*", "test_one_marathon_leads"), (_require_role(Role.MARATHON),)),
    Chapter("ZooKeeper", ("test_zookeeper_*", "test_one_zookeeper_leads"), (_require_role(Role.ZOOKEEPER),)),
    Chapter("Slave on Docker", ("test_container_starts",), (*_NEEDS_DOCKER, _NEEDS_DOCKER_CONTAINERIZER)),
)


def list_omissions(
    cluster: Cluster, selected: Collection[str], outcomes: Sequence[CheckOutcome], *, compared: Collection[str] = ()
) -> list[Omission]:
    """Return what was not checked: chapters without a result, and hosts whose files were not compared.

    `selected` has the names of the shipped tests that were meant to run, and `outcomes` has their results. `compared`
    has the names of all hosts that were selected for the comparison of managed files. It includes hosts where the
    comparison then did not take place.
    """
    omissions = []
    for chapter in GUIDE_CHAPTERS:
        if reason := _explain_omission(chapter, cluster, selected, outcomes):
            omissions.append(Omission(chapter.title, reason))

    # The comparison of files is reported by host. List the hosts where it was skipped, and the hosts that could not be
    # reached.
    hosts_by_reason: dict[str, list[str]] = {}
    for outcome in outcomes:
        if outcome.test == MANAGED_FILES_TEST and outcome.status == NOT_APPLICABLE:
            hosts_by_reason.setdefault(outcome.message, []).append(outcome.host)

    hosts_with_outcome = {outcome.host for outcome in outcomes if outcome.test == MANAGED_FILES_TEST}
    if hosts_with_outcome and (unreached := set(compared) - hosts_with_outcome):
        hosts_by_reason["the host could not be reached"] = list(unreached)

    order = {host.name: position for position, host in enumerate(cluster.hosts)}
    for reason, hosts in hosts_by_reason.items():
        omissions.append(Omission(MANAGED_FILES, reason, tuple(sorted(hosts, key=order.__getitem__))))

    # If the comparison ran on no host at all, one omission without hosts says so.
    if not hosts_with_outcome:
        omissions.append(
            Omission(MANAGED_FILES, UNREACHED_REASON if MANAGED_FILES_TEST in selected else DESELECTED_REASON)
        )
    return omissions


def _explain_omission(
    chapter: Chapter, cluster: Cluster, selected: Collection[str], outcomes: Sequence[CheckOutcome]
) -> str:
    """Return why a chapter was not checked, or "" if it was."""
    for obstacle in chapter.obstacles:
        if reason := obstacle(cluster):
            return reason

    chapter_outcomes = [outcome for outcome in outcomes if chapter.includes(outcome.test)]
    if any(outcome.status != NOT_APPLICABLE for outcome in chapter_outcomes):
        return ""
    # All of the chapter's tests were skipped, so report their reasons.
    if chapter_outcomes:
        return "; ".join(sorted({outcome.message for outcome in chapter_outcomes}))
    return UNREACHED_REASON if any(map(chapter.includes, selected)) else DESELECTED_REASON
