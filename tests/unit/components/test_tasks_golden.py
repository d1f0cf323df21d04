"""All components, as text: inventories in, rendered hosts out, laid out as on the host so that a diff reads like one.

A case is a folder of `golden` with an inventory; `FAMILY/HOST/` beside it holds every file, and `FAMILY/HOST.resources`
what is no file, with modes, owners and what is restarted. Of hosts with the same roles the first is kept. After a
wanted change: GOLDEN=update pytest tests/unit/components/test_tasks_golden.py, then read the diff.
"""

import dataclasses
import importlib
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from mesosctl.cli import root
from mesosctl.errors import ExitCode
from mesosctl.facts import make_typical_facts
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model import Ssh
from mesosctl.operations.setup import rendered
from mesosctl.resources.program import APPLY, compile_program
from mesosctl.resources.types import Block, FileReverted, Resource, ServiceRemoved
from mesosctl.tasks import COMPONENT_NAMES, STAGES, resources_of
from tests.helpers.calls import count_own_calls
from tests.helpers.recordings.expected_files import UPDATE
from tests.unit.components.golden_hosts import CASES, FAMILIES, GOLDEN, different_hosts, load
from tests.unit.components.made_up import facts_of
from tests.unit.inventory.inventory_texts import cluster_of


def render_host(cluster, host, facts) -> list[rendered.Rendered]:
    """Return all files of a host, without the cache that `render_all_hosts` shares between hosts."""
    return [file for name in rendered.COMPONENT_NAMES for file in rendered.render_component(name, cluster, host, facts)]


@pytest.fixture(autouse=True)
def _secrets(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("GOLDEN_PASSWORD", "p@:/%&<'\"$ \\é")
    monkeypatch.setenv("GOLDEN_ZK", "zk$ecret'")


def described(resource: Resource) -> str:
    """A resource on one line: its name and whatever differs from the defaults, without the content of files."""
    if isinstance(resource, FileReverted | ServiceRemoved) or (isinstance(resource, Block) and not resource.content):
        return f"{resource.id} (taken back)"
    told = {"path", "content", "name", "names", "key", "purpose", "merge", "own_lines"}
    changed = [
        f"{field.name}={sorted(dict(value)) if field.name == 'proxy' else value}"
        for field in dataclasses.fields(resource)
        if field.name not in told and (value := getattr(resource, field.name)) != field.default
    ]
    return " ".join([resource.id, *changed])


def without_generated_secrets(text: str) -> str:
    """Return the text with a placeholder for each certificate, key, password and hash, which differ in every run."""
    text = re.sub(r"(?s)-----BEGIN ([A-Z ]+)-----.*?-----END \1-----", r"(\1)", text)
    password = r"(?<![\w-])(?!MESOS_)(?=[\w-]*[A-Z])[\w-]{32}(?![\w-])"
    return re.sub(password + r"|[0-9a-f]{32,}|[\w+/]{200,}=*", "GENERATED", text)


def tree(case: str, family: str) -> dict[str, str]:
    """Every golden file of a case and family, by its path below the case's folder."""
    cluster, facts = load(case), facts_of(family)
    found: dict[str, str] = {}
    for host in different_hosts(cluster):
        for file in render_host(cluster, host, facts):
            found[f"{family}/{host.name}{file.path}"] = file.content
        lines = []
        for stage in STAGES:
            lines.append(f"[{stage.name}]")
            lines += [described(resource) for resource in resources_of(stage, cluster, host, facts)]
        text = "\n".join(lines).replace(str(GOLDEN), "GOLDEN") + "\n"
        found[f"{family}/{host.name}.resources"] = text
    return {path: without_generated_secrets(content) for path, content in found.items()} if cluster.secure else found


@pytest.mark.parametrize("family", FAMILIES)
@pytest.mark.parametrize("case", CASES)
def test_rendered_hosts_equal_the_golden_files(case: str, family: str) -> None:
    folder = GOLDEN / case
    wanted = tree(case, family)
    if UPDATE:
        shutil.rmtree(folder / family, ignore_errors=True)
        for path, content in wanted.items():
            (folder / path).parent.mkdir(parents=True, exist_ok=True)
            (folder / path).write_bytes(content.encode())
    kept = {
        str(path.relative_to(folder)): path.read_bytes().decode()
        for path in (folder / family).rglob("*")
        if path.is_file()
    }
    assert sorted(kept) == sorted(wanted)
    for path, content in wanted.items():
        assert content == kept[path], path


@pytest.mark.parametrize("family", FAMILIES)
@pytest.mark.parametrize("case", CASES)
def test_resources_have_one_name_each_and_become_a_program(case: str, family: str) -> None:
    cluster, facts = load(case), facts_of(family)
    for host in cluster.hosts:
        for stage in STAGES:
            names = [resource.id for resource in resources_of(stage, cluster, host, facts)]
            assert len(names) == len(set(names))
        resources = [resource for stage in STAGES for resource in resources_of(stage, cluster, host, facts)]
        program = compile_program(resources, APPLY, nonce="n", step_timeout=60)
        subprocess.run(["dash", "-n"], input=program.encode(), check=True)


@pytest.mark.needs("shellcheck")
def test_shell_files_pass_shellcheck() -> None:
    files = [path for path in GOLDEN.rglob("*") if path.is_file() and path.suffix != ".resources"]
    heads = {path: path.read_bytes()[:30] for path in files}
    shell = [path for path, head in heads.items() if head.startswith((b"#!/bin/sh", b"# shellcheck shell=sh"))]
    assert {path.name for path in shell} >= {"proxy.sh", "gitproxy", "zookeeper-server", "mesos-master-env.sh"}
    # SC2016: a value with a dollar sign is meant as it stands.
    run = subprocess.run(
        ["shellcheck", "--exclude=SC2016", *map(str, shell)], capture_output=True, text=True, check=False
    )
    assert run.stdout == ""
    assert run.returncode == 0


@pytest.mark.needs("shellcheck")
@pytest.mark.parametrize("init", ["systemd", "script"])
def test_hosts_without_systemd_get_a_plain_script(init: str) -> None:
    cluster = load("guide")
    facts = dataclasses.replace(make_typical_facts("debian"), init=init)
    paths = {file.path: file for file in render_host(cluster, cluster.hosts[0], facts)}
    assert ("/etc/init.d/zookeeper" in paths) == (init == "script")
    assert ("/etc/systemd/system/zookeeper.service" in paths) == (init == "systemd")
    script = paths.get("/etc/init.d/zookeeper")
    if script:
        assert script.mode == "0755"
        subprocess.run(["shellcheck", "-"], input=script.content.encode(), check=True)


def test_environment_files_are_read_by_a_shell(tmp_path: Path) -> None:
    cluster = load("odd")
    files = {file.path: file for file in render_host(cluster, cluster.host("w1"), make_typical_facts("debian"))}
    for path in files:
        target = tmp_path / path.lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(files[path].content.replace("/opt/mesos", f"{tmp_path}/opt/mesos"))
    script = f". {tmp_path}/opt/mesos/etc/mesos/mesos-slave-env.sh; env -0"
    output = subprocess.run(["dash", "-euc", script], capture_output=True, check=True).stdout.decode()
    values = dict(item.split("=", 1) for item in output.split("\0") if item.startswith("MESOS_"))
    assert values["MESOS_attributes"] == "rack:r1;zone:a"
    assert values["MESOS_resources"] == "cpus:4;ports:[31000-32000]"
    assert values["MESOS_master"] == f"file://{tmp_path}/opt/mesos/etc/mesos/zk"
    zk = files["/opt/mesos/etc/mesos/zk"]
    assert (zk.content, zk.mode) == ("zk://mesos:zk$ecret'@10.1.0.1:2181/mesos", "0600")


def test_marathon_gets_its_flags_and_shows_no_password(tmp_path: Path) -> None:
    cluster = load("odd")
    files = {file.path: file for file in render_host(cluster, cluster.host("w1"), make_typical_facts("debian"))}
    for path in ("/opt/marathon/bin/start-marathon", "/opt/marathon/conf/credentials.env"):
        target = tmp_path / path.lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(files[path].content.replace("/opt/marathon", f"{tmp_path}/opt/marathon"))
    start = tmp_path / "opt/marathon/bin/start"
    start.write_text(
        '#!/bin/sh\nprintf "%s\\n" "$MARATHON_ZK" "$MESOS_NATIVE_JAVA_LIBRARY" "${MARATHON_HOME-unset}" "$@"\n'
    )
    start.chmod(0o755)
    run = subprocess.run(
        ["dash", str(tmp_path / "opt/marathon/bin/start-marathon"), "--extra"],
        env={**os.environ, "MARATHON_HOME": "/x"},
        capture_output=True,
        text=True,
        check=True,
    )
    assert run.stdout.splitlines() == [
        "zk://mesos:zk$ecret'@10.1.0.1:2181/marathon",
        "/opt/mesos/lib/libmesos.so",
        "unset",
        *[
            "--failover_timeout",
            "3144960000",
            "--hostname",
            "10.1.0.2",
            "--http_port",
            "8088",
            "--browser_hosts",
            "/opt/mesos/etc/mesos/browser-hosts",
            "--task_launch_timeout",
            "300000",
            "--disable_ha",
            "--extra",
        ],
    ]
    assert "ecret" not in files["/opt/marathon/bin/start-marathon"].content


def test_render_writes_all_files_with_their_modes(tmp_path: Path) -> None:
    directory = tmp_path / "out"
    arguments = ["render", str(directory), str(GOLDEN / "guide" / "inventory.yaml"), "--family", "redhat"]
    assert root.main(arguments, standalone_mode=False) is ExitCode.OK
    secret = directory / "a1/root/.m2/settings.xml"
    assert secret.stat().st_mode & 0o777 == 0o600
    assert (directory / "m1/usr/local/sbin/zookeeper-server").stat().st_mode & 0o777 == 0o755
    assert directory.stat().st_mode & 0o777 == 0o700
    assert {path.name for path in directory.iterdir()} == {"m1", "m2", "m3", "a1", "a2"}
    with pytest.raises(Exception, match="not empty"):
        root.main(arguments, standalone_mode=False)
    root.main([*arguments, "--force", "--output", "json"], standalone_mode=False)
    assert not list(directory.rglob(".*.new"))


def test_render_writes_files_once_whose_copies_would_fill_the_disk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    directory = tmp_path / "out"

    def found(*arguments: str) -> tuple[Path, ...]:
        arguments = ("render", str(directory), str(GOLDEN / "guide" / "inventory.yaml"), *arguments)
        root.main(arguments, standalone_mode=False)
        assert not list(tmp_path.rglob(".*.new"))
        return tuple(directory.glob("*/etc/hosts.block-hosts"))

    copies = found()
    assert {path.relative_to(directory).parts[0] for path in copies} == {"m1", "m2", "m3", "a1", "a2"}
    assert all(path.stat().st_nlink == 1 for path in copies), "who edits one changes no other"
    size = copies[0].stat().st_size
    module = importlib.import_module("mesosctl.operations.setup.file_trees")
    monkeypatch.setattr(module, "MAX_CHARACTERS_OF_COPIES", 5 * size - 1)
    assert found("--force") == (directory / "_shared/etc/hosts.block-hosts",)
    assert list((directory / "a1").rglob("mesos-agent-env.sh")), "small files stay with their host"
    monkeypatch.setattr(module, "MAX_CHARACTERS_OF_COPIES", 5 * size)
    assert sorted(found("--force")) == sorted(copies)


@pytest.mark.parametrize("case", CASES)
def test_files_that_follow_from_the_roles_of_a_host(case: str) -> None:
    """Two hosts with the same roles, and nothing else in common, get the same of them."""
    cluster, facts = load(case), make_typical_facts("debian")
    for host in cluster.hosts:
        other = dataclasses.replace(
            host,
            name="other",
            address="10.99.0.1",
            ssh=Ssh(user="somebody", port=2222, sudo=True),
            host_keys=("ssh-ed25519 AAAA",),
            zookeeper_id=host.zookeeper_id and 99,
            attributes={"other": "yes"},
            resources={"cpus": "99"},
        )
        for component in set(COMPONENT_NAMES) - rendered.HOST_SPECIFIC_COMPONENTS:
            one, two = (rendered.render_component(component, cluster, each, facts) for each in (host, other))
            assert one == two, component
    assert rendered.render_all_hosts(cluster, facts) == {
        host.name: render_host(cluster, host, facts) for host in cluster.hosts
    }


def test_hosts_with_the_same_roles_get_their_own_certificates_and_port_rules() -> None:
    agents = "agents: [a=203.0.113.7, b=10.0.0.3]\ningresses: [a, b]\nmonitors: [a, b]\n"
    cluster, facts = (
        resolve_cluster(cluster_of(f"name: c\nmasters: [10.0.0.1]\n{agents}")),
        make_typical_facts("debian"),
    )

    assert rendered.render_all_hosts(cluster, facts)["b"] == render_host(cluster, cluster.host("b"), facts)


def test_a_text_that_names_every_host_is_made_once() -> None:
    cluster, facts = load("guide"), make_typical_facts("debian")
    agents = [cluster.host(name) for name in ("a1", "a2")]
    first, second = ({file.path: file.content for file in render_host(cluster, host, facts)} for host in agents)
    naming = {path for path in first if all(host.address in first[path] for host in cluster.hosts)}
    assert naming >= {
        "/etc/hosts.block-hosts",
        "/etc/profile.d/proxy.sh",
        "/usr/bin/gitproxy",
        "/root/.m2/settings.xml",
    }
    assert all(first[path] is second[path] for path in naming)
    smaller = dataclasses.replace(cluster, hosts=cluster.hosts[:-1])
    for file in render_host(smaller, smaller.hosts[0], facts):
        assert cluster.hosts[-1].address not in file.content, file.path


def count_calls_per_host(host_count: int) -> float:
    cluster, facts = load("guide"), make_typical_facts("debian")
    numbers = range(host_count - len(cluster.hosts))
    agents = [dataclasses.replace(cluster.hosts[4], name=f"n{i}", address=f"10.0.1.{i}") for i in numbers]
    cluster = dataclasses.replace(cluster, hosts=(*cluster.hosts, *agents))

    def render() -> object:
        return [resources_of(stage, cluster, host, facts) for host in cluster.hosts for stage in STAGES]

    render()  # compiles the templates
    return count_own_calls(render) / host_count


def test_the_work_for_a_host_does_not_grow_with_the_cluster() -> None:
    """A loop over all hosts in each host's resources would add at least 100 calls."""
    assert count_calls_per_host(200) < count_calls_per_host(100) + 50
