"""Clusterd as a distribution: its inventory, its repository for each system, and the advice on control groups."""

import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.clients.task_session import TaskAgent
from mesosctl.distribution.offline import requirements
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts, make_typical_facts
from mesosctl.inspection.check.all_checks import run_all_checks
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Cluster, Role
from mesosctl.problems import Severity
from mesosctl.resources.types import Directory, File, Packages
from mesosctl.tasks import ports, safety_checks
from mesosctl.tasks.mesos import configuration, os_packages, package, service
from mesosctl.tasks.mesos.flags import agent_flags

DEBIAN = make_typical_facts("debian")
UBUNTU = replace(DEBIAN, os_id="ubuntu", os_version="24.04", os_codename="noble")
TRIXIE = replace(DEBIAN, os_version="13", os_codename="trixie")
MIRRORED = "distribution: {name: clusterd, mirror: https://mirror.example.com/a/}"
TARBALL = f"distribution: {{tarball: https://mirror.example.com/clusterd.tar.gz, sha256: {'a' * 64}}}"
FLAG = "mesos: {agent: {flags: {cleanup_log_files: 7}}}"


def loaded(folder: Path, *lines: str) -> Cluster:
    path = folder / "inventory.yaml"
    path.write_text("\n".join(["name: test", "hosts: {h: {address: 192.0.2.1, roles: [master, agent]}}", *lines]))
    return load_inventory(path)


@pytest.mark.parametrize(
    ("facts", "source", "name"),
    [
        (DEBIAN, "https://mirror.example.com/a/Debian/ bookworm main", "aventer-mesos"),
        (UBUNTU, "https://mirror.example.com/a/Ubuntu/noble noble main", "aventer-mesos"),
        (
            replace(make_typical_facts("redhat"), os_version="9.4"),
            "https://mirror.example.com/a/CentOS/9/$basearch/",
            "mesos",
        ),
    ],
)
def test_each_system_gets_its_own_repository(tmp_path: Path, facts: Facts, source: str, name: str) -> None:
    cluster = loaded(tmp_path, MIRRORED)
    resources = package.resources(cluster, cluster.hosts[0], facts)
    assert any(f"{source}\n" in item.content for item in resources if isinstance(item, File))
    assert [item.names for item in resources if isinstance(item, Packages) and item.notify] == [(name,)]


def test_a_bundle_takes_the_repository_of_its_system(tmp_path: Path) -> None:
    repositories = requirements.list_extra_repositories(
        loaded(tmp_path, MIRRORED), requirements.parse_system("ubuntu:24.04", "x86_64")
    )
    assert [each.address for each in repositories] == ["https://mirror.example.com/a/Ubuntu/noble noble main"]


def test_hosts_with_a_source_get_no_second_one(tmp_path: Path) -> None:
    cluster = loaded(tmp_path, "distribution: {name: clusterd, mirror: none}")
    written = [item.path for item in package.resources(cluster, cluster.hosts[0], DEBIAN) if isinstance(item, File)]
    assert os_packages.APT_SOURCE_FILE not in written


def test_the_name_alone_sets_prefix_and_flags(tmp_path: Path) -> None:
    cluster = loaded(tmp_path, "distribution: clusterd", FLAG)
    flags = agent_flags(cluster, cluster.hosts[0])
    assert (cluster.mesos.prefix, flags["systemd_enable_support"], flags["cleanup_log_files"]) == ("/usr", "false", "7")


@pytest.mark.parametrize(
    ("lines", "message"),
    [([FLAG], "only Clusterd has the flag"), (["distribution: clusterd", "mesos: {prefix: /opt}"], "install to /usr")],
)
def test_what_would_be_ignored_is_rejected(tmp_path: Path, lines: list[str], message: str) -> None:
    with pytest.raises(MesosctlError, match=message):
        loaded(tmp_path, *lines)


@pytest.mark.parametrize("line", [MIRRORED, TARBALL, "distribution: {packages: [aventer-mesos]}"])
def test_every_source_gets_the_flags_whose_defaults_fail(tmp_path: Path, line: str) -> None:
    cluster = loaded(tmp_path, line)
    flags = agent_flags(cluster, cluster.hosts[0])
    assert flags["systemd_enable_support"] == "false"
    for flag in ("network_cni_config_dir", "network_cni_plugins_dir"):
        assert Directory(path=flags[flag]) in configuration.resources(cluster, cluster.hosts[0], DEBIAN)


def test_a_system_without_packages_needs_a_mirror(tmp_path: Path) -> None:
    def refused(line: str, facts: Facts) -> list[str]:
        return [refusal.id for refusal in safety_checks.find_refusals(loaded(tmp_path, line), {"h": facts})]

    assert refused("distribution: clusterd", TRIXIE) == ["clusterd-system"]
    assert refused("distribution: clusterd", UBUNTU) == refused(MIRRORED, TRIXIE) == []


@pytest.mark.parametrize(
    ("distribution", "installed", "cgroup", "severity"),
    [
        ("clusterd", False, "v2", Severity.OK),
        ("clusterd", False, "v1", Severity.WARNING),
        ("{packages: [aventer-mesos]}", False, "v2", Severity.OK),
        ("preinstalled", True, "v2", Severity.WARNING),
        ("preinstalled", False, "v2", Severity.ERROR),
        ("{packages: [mesos]}", False, "v1", Severity.OK),
    ],
)
def test_clusterd_wants_the_cgroups_that_apache_cannot_use(
    tmp_path: Path, distribution: str, installed: bool, cgroup: str, severity: Severity
) -> None:
    facts = {"h": replace(DEBIAN, clusterd=installed, cgroup=cgroup)}
    results = run_all_checks(loaded(tmp_path, f"distribution: {distribution}"), facts, {})
    assert [result.severity for result in results if result.id == "cgroups"] == [severity]


@pytest.mark.parametrize(
    ("lines", "groups"),
    [
        ([MIRRORED], ["/sys/fs/cgroup/mesos"]),
        ([MIRRORED, "mesos: {agent: {flags: {cgroups_root: tasks}}}"], ["/sys/fs/cgroup/tasks"]),
        (["distribution: preinstalled"], ["/sys/fs/cgroup/mesos"]),
        ([TARBALL.replace("clusterd", "mesos")], ["/sys/fs/cgroup/mesos"]),
        ([MIRRORED, "mesos: {agent: {flags: {isolation: cgroups/mem}}}"], ["/sys/fs/cgroup/mesos", "+memory"]),
        ([MIRRORED, "mesos: {agent: {flags: {isolation: cgroups}}}"], ["/sys/fs/cgroup/mesos", "+memory"]),
        (
            [MIRRORED, "mesos: {agent: {flags: {isolation: 'disk/du, cgroups/mem'}}}"],
            ["/sys/fs/cgroup/mesos", "+memory"],
        ),
        ([], []),
    ],
)
def test_the_agents_unit_creates_its_control_group(tmp_path: Path, lines: list[str], groups: list[str]) -> None:
    cluster = loaded(tmp_path, *lines)
    files = "".join(
        item.content for item in service.resources(cluster, cluster.hosts[0], DEBIAN) if isinstance(item, File)
    )
    assert [line.split()[-1].strip('"') for line in files.splitlines() if line.startswith("ExecStartPre")] == groups


def test_marathon_may_reach_the_agents_with_any_distribution(tmp_path: Path) -> None:
    assert Role.MARATHON in ports.list_role_ports(loaded(tmp_path, MIRRORED), Role.AGENT)[0].callers
    assert Role.MARATHON in ports.list_role_ports(loaded(tmp_path), Role.AGENT)[0].callers


@pytest.mark.parametrize(
    ("program", "is_next_release", "in_inventory", "expected"),
    [
        ("mesos-agent", True, "", "container_exec"),
        ("mesos-agent", True, "export MESOS_agent_subsystems=cpu", "cpu"),
        ("mesos-agent", False, "", "unset"),
        ("mesos-master", True, "", "unset"),
    ],
)
def test_exec_is_turned_on_only_in_the_releases_that_know_the_flag(
    tmp_path, program, is_next_release, in_inventory, expected
):
    cluster = loaded(tmp_path, TARBALL, "mesos: {prefix: /srv/prefix}")
    resources = service.resources(cluster, cluster.hosts[0], DEBIAN)
    (launcher,) = (item for item in resources if isinstance(item, File) and item.path == service.LAUNCHER)
    usage = "--agent_subsystems" + (" accepts container_exec" if is_next_release else "")
    fake = f'if [ "$1" = --help ]; then echo {usage}; else echo "${{MESOS_agent_subsystems-unset}}"; fi'
    files = {f"etc/mesos/{program}-env.sh": in_inventory, f"sbin/{program}": fake}
    for name, content in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"#!/bin/sh\n{content}\n")
        (tmp_path / name).chmod(0o755)

    script = launcher.content.replace("/srv/prefix", str(tmp_path))
    assert subprocess.check_output(["sh", "-c", script, "launcher", program], text=True) == f"{expected}\n"


def test_a_refusal_of_exec_names_the_flag_and_not_the_login():
    refusal = b"Remote container execution is disabled; enable it with --agent_subsystems=container_exec"
    error = TaskAgent(connect=None, host="h").make_error(403, refusal)
    assert "mesos.agent.flags.agent_subsystems" in error.fix


def test_a_failure_of_exec_names_the_memory_isolator():
    failure = b"Collect failed: Failed to prepare controllers: Unknown container"
    assert "remove cgroups/mem" in TaskAgent(connect=None, host="h").make_error(500, failure).fix
