"""Components whose resources depend on what the host says of itself, as tables; and the quoting of templates."""

import shlex
import subprocess
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mesosctl import tasks, templates
from mesosctl.facts import make_typical_facts
from mesosctl.model import Cluster, DockerSettings, Host, Java, Proxy, ProxyTools, ProxyUrl, Role, SelinuxMode, Ssh
from mesosctl.model.user_account import UserAccount
from mesosctl.resources.home_files import HomeBlock
from mesosctl.resources.types import Block, Command, File, FileReverted, Packages, Service, SettingLine
from mesosctl.tasks import selinux
from mesosctl.tasks.docker import engine as docker
from mesosctl.tasks.docker import repository as docker_repository
from mesosctl.tasks.network import hosts_file, lost_hosts
from mesosctl.tasks.proxy.tools import socat
from mesosctl.tasks.ssh import keys as ssh_keys
from mesosctl.tasks.ssh.authorized_keys import NO_FILE, build_block
from mesosctl.tasks.system import java
from mesosctl.tasks.zookeeper import service as zookeeper_service
from mesosctl.templates import filters

AGENT = Host(name="a1", address="10.0.0.1", roles=frozenset({Role.AGENT}))
SERVER = Host(name="z1", address="10.0.0.2", roles=frozenset({Role.ZOOKEEPER}), zookeeper_id=1)
CLUSTER = Cluster(name="c", path=Path("i"), state_dir=Path("s"), hosts=(AGENT, SERVER))
DEBIAN, REDHAT = make_typical_facts("debian"), make_typical_facts("redhat")


@pytest.mark.parametrize(
    ("mode", "now", "expected"),
    [
        ("unmanaged", "enforcing", []),
        ("permissive", "absent", []),
        ("permissive", "enforcing", ["SELinux permissive now", "SELINUX=permissive"]),
        ("enforcing", "permissive", ["SELinux enforcing now", "SELINUX=enforcing"]),
        ("permissive", "disabled", ["removal of the kernel argument", "SELINUX=permissive", "reboot required"]),
        ("enforcing", "disabled", ["removal of the kernel argument", "SELINUX=permissive", "touch /.autorelabel"]),
        ("disabled", "disabled", ["kernel argument selinux=0", "SELINUX=disabled"]),
        (
            "disabled",
            "enforcing",
            ["SELinux permissive now", "kernel argument selinux=0", "SELINUX=disabled", "reboot required"],
        ),
    ],
)
def test_selinux_resources_depend_on_the_current_and_declared_mode(mode: str, now: str, expected: list[str]) -> None:
    cluster = replace(CLUSTER, selinux=SelinuxMode(mode))
    found = selinux.resources(cluster, AGENT, replace(REDHAT, selinux=now))
    texts = []
    for resource in found:
        if isinstance(resource, SettingLine):
            texts.append(f"{resource.key}={resource.value}")
        if isinstance(resource, Command):
            texts.append(f"{resource.name} {resource.check}")
    assert len(texts) == len(expected)
    assert all(part in text for part, text in zip(expected, texts, strict=True))


def test_selinux_has_no_kernel_argument_before_release_9() -> None:
    cluster = replace(CLUSTER, selinux=SelinuxMode.DISABLED)
    names = [item.id for item in selinux.resources(cluster, AGENT, replace(REDHAT, os_version="8.9"))]
    assert "kernel argument selinux=0" not in names


def test_selinux_note_is_shown_and_changes_nothing() -> None:
    cluster = replace(CLUSTER, selinux=SelinuxMode.DISABLED)
    note = selinux.resources(cluster, AGENT, REDHAT)[-1]
    assert isinstance(note, Command)
    run = subprocess.run(["dash", "-c", note.check], capture_output=True, text=True, check=True)
    assert run.stdout.startswith("note: reboot required: SELinux is permissive until then")


@pytest.mark.parametrize(
    ("source", "facts", "packages"),
    [
        ("auto", DEBIAN, ("docker.io", "ca-certificates")),
        ("auto", REDHAT, ("docker-ce", "docker-ce-cli", "containerd.io")),
        ("auto", replace(REDHAT, os_id="amzn", os_version="2023"), ("docker", "ca-certificates")),
        ("docker", DEBIAN, ("docker-ce", "docker-ce-cli", "containerd.io")),
        ("none", DEBIAN, None),
    ],
)
def test_only_agents_get_docker_from_the_declared_source(
    source: str, facts: object, packages: tuple[str, ...] | None
) -> None:
    cluster = replace(CLUSTER, docker=DockerSettings(source=source))
    found = docker.resources(cluster, AGENT, facts)  # type: ignore[arg-type]
    assert [item.names for item in found if isinstance(item, Packages)] == ([packages] if packages else [])
    assert [item.name for item in found if isinstance(item, Service)] == (["docker"] if packages else [])
    assert docker.resources(cluster, SERVER, facts) == []  # type: ignore[arg-type]


def test_docker_repository_of_ubuntu_is_set_up_in_order() -> None:
    cluster = replace(CLUSTER, docker=DockerSettings(source="docker"))
    ubuntu = replace(DEBIAN, os_id="ubuntu", os_codename="jammy")
    certificates, key, sources = docker_repository.resources(cluster, AGENT, ubuntu)
    assert isinstance(certificates, Packages)
    assert isinstance(key, Command)
    assert isinstance(sources, File)
    assert "/linux/ubuntu/gpg" in key.apply
    assert "https://download.docker.com/linux/ubuntu jammy stable" in sources.content
    assert sources.notify == ("apt-lists",)
    assert isinstance(docker_repository.resources(CLUSTER, AGENT, ubuntu)[0], FileReverted)


@pytest.mark.parametrize(
    ("system", "version", "folder"),
    [
        ("rocky", "9.4", "centos/9"),
        ("rhel", "9.2", "rhel/9"),
        ("rhel", "10.0", "rhel/10"),
        ("ol", "8.10", "rhel/8"),
        ("rocky", "8.10", "rhel/8"),
        ("fedora", "41", "fedora/41"),
    ],
)
def test_docker_repository_of_a_major_release(system: str, version: str, folder: str) -> None:
    (repository,) = docker_repository.resources(CLUSTER, AGENT, replace(REDHAT, os_id=system, os_version=version))
    assert isinstance(repository, File)
    assert f"baseurl=https://download.docker.com/linux/{folder}/$basearch/stable\n" in repository.content
    assert f"gpgkey=https://download.docker.com/linux/{folder.partition('/')[0]}/gpg\n" in repository.content


def test_docker_repository_leaves_the_proxy_to_dnf_unless_it_is_reached_directly() -> None:
    behind = Proxy(http=ProxyUrl("http", "p", 1))
    inside = replace(behind, no_proxy=replace(behind.no_proxy, domains=("docker.com",)))
    for proxy, line in ((Proxy(), ""), (behind, ""), (inside, "proxy=_none_\n")):
        (repository,) = docker_repository.resources(replace(CLUSTER, proxy=proxy), AGENT, REDHAT)
        assert isinstance(repository, File)
        assert repository.content.partition("gpg\n")[2] == line


@pytest.mark.parametrize(
    ("facts", "package"),
    [
        (DEBIAN, "default-jre-headless"),
        (REDHAT, "java-17-openjdk-headless"),
        (replace(REDHAT, os_version="7.9", package_manager="yum"), "java-1.8.0-openjdk-headless"),
        (replace(REDHAT, os_version="10.0"), "java-21-openjdk-headless"),
        (replace(REDHAT, os_id="fedora", os_version="44"), "java-21-openjdk-headless"),
        (replace(REDHAT, os_id="fedora", os_version="45"), "java-25-openjdk-headless"),
        (replace(REDHAT, os_id="amzn", os_version="2023"), "java-17-amazon-corretto-headless"),
    ],
)
def test_only_servers_get_java_unless_it_is_turned_off(facts: object, package: str) -> None:
    (found,) = java.resources(CLUSTER, SERVER, facts)  # type: ignore[arg-type]
    assert isinstance(found, Packages)
    assert found.names == (package,)
    assert java.resources(CLUSTER, AGENT, DEBIAN) == []
    assert java.resources(replace(CLUSTER, java=Java(package="none")), SERVER, DEBIAN) == []


def test_socat_only_for_git_behind_a_proxy() -> None:
    behind = Proxy(http=ProxyUrl("http", "p", 1))
    assert socat.resources(CLUSTER, AGENT, DEBIAN) == []
    (found,) = socat.resources(replace(CLUSTER, proxy=behind), AGENT, DEBIAN)
    assert isinstance(found, Packages)
    assert ("http_proxy", "http://p:1/") in found.proxy
    without = replace(behind, tools=ProxyTools(git=False))
    assert socat.resources(replace(CLUSTER, proxy=without), AGENT, DEBIAN) == []


def test_hosts_that_have_only_a_name_are_left_to_the_name_server() -> None:
    named = Host(name="db", address="db.example", roles=frozenset({Role.AGENT}))
    (block,) = hosts_file.resources(replace(CLUSTER, hosts=(AGENT, named)), AGENT, DEBIAN)
    assert isinstance(block, Block)
    assert block.content == "10.0.0.1 a1\n"


def test_login_user_gets_the_operators_key_and_root_the_nodes_key() -> None:
    host = replace(AGENT, ssh=Ssh(user="deploy", sudo=True))
    deploy = UserAccount(name="deploy", uid=1000, gid=100, home="/srv/deploy")
    facts = replace(DEBIAN, accounts={**DEBIAN.accounts, "deploy": deploy})
    found = {item.id: item for item in ssh_keys.resources(CLUSTER, host, facts)}
    operator = found["block operator in /srv/deploy/.ssh/authorized_keys"]
    assert isinstance(operator, HomeBlock)
    assert (operator.writer, operator.mode) == (deploy, "0600")
    assert "block nodes in /root/.ssh/authorized_keys" in found
    assert isinstance(found["file /root/.ssh/id_ed25519_mesosctl"], FileReverted)


@pytest.mark.parametrize("must_succeed", [True, False])
def test_no_key_is_written_for_an_account_without_a_home(must_succeed):
    facts = replace(DEBIAN, accounts={"deploy": UserAccount(name="deploy", uid=1000, gid=100, home="")})
    (resource,) = build_block(
        "deploy", facts, name="operator", lines="KEY", own_keys="KEY", purpose=None, must_succeed=must_succeed
    )

    assert isinstance(resource, Command)
    assert "no home directory for deploy" in resource.check + resource.apply
    assert (resource.check == "false") is must_succeed


@pytest.mark.parametrize("lines", ["KEY", ""])
def test_no_key_stays_in_a_file_that_sshd_does_not_read(lines):
    facts = replace(DEBIAN, ssh=replace(DEBIAN.ssh, authorized_keys={"root": NO_FILE}))
    leftover, *notes = build_block(
        "root", facts, name="operator", lines=lines, own_keys="KEY", purpose=None, must_succeed=True
    )

    assert (leftover.path, leftover.content) == ("/root/.ssh/authorized_keys", "")
    assert len(notes) == (1 if lines else 0)


def test_ready_is_a_command_of_both_shells() -> None:
    (service,) = zookeeper_service.resources(CLUSTER, SERVER, DEBIAN)
    assert isinstance(service, Service)
    for shell in ("dash", "bash"):
        # Nothing listens there in a test: not ready, and no member.
        assert subprocess.run([shell, "-c", service.ready.replace("2181", "1")], check=False).returncode != 0
        run = subprocess.run([shell, "-c", service.member.replace("2181", "1")], capture_output=True, check=False)
        assert run.stdout == b""


@pytest.mark.parametrize(
    ("mode", "ss", "state"),
    [
        ("leader", "echo LISTEN", "leader"),
        ("leader", "return 127", "leader"),
        ("leader", "case $2 in *2888) echo LISTEN ;; esac", ""),
        ("leader", "case $2 in *3888) echo LISTEN ;; esac", ""),
        ("follower", ":", "follower"),
    ],
)
def test_a_leader_that_no_follower_can_join_counts_as_broken(mode, ss, state) -> None:
    (service,) = zookeeper_service.resources(CLUSTER, SERVER, DEBIAN)
    assert isinstance(service, Service)
    fakes = f"timeout() {{ echo Mode: {mode}; }}; ss() {{ {ss}; }}"
    assert subprocess.check_output(["sh", "-c", f"{fakes}; {service.member}"], text=True) == state


def test_stages_list_each_component_once_and_in_order() -> None:
    names = [name for stage in tasks.STAGES for name in stage.components]
    assert len(names) == len(set(names))
    assert names.index("proxy") < names.index("docker_repository") < names.index("docker")
    for name in names:
        module = tasks.module_of(name)
        assert module.TITLE
        assert module.__doc__
    assert tasks.get_stage("packages").name == "packages"
    with pytest.raises(KeyError):
        tasks.get_stage("none")


class Values(NamedTuple):
    value: str


def test_a_template_cannot_print_what_is_not_quoted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "plain.j2").write_text("{{ value }}")
    (tmp_path / "quoted.j2").write_text("{{ value | sh }}")
    (tmp_path / "unknown.j2").write_text("{% if valeu %}x{% endif %}")
    monkeypatch.setattr(templates, "FOLDER", tmp_path)
    templates._get_environment.cache_clear()
    try:
        assert templates.render("quoted", Values("a b")) == "'a b'"
        with pytest.raises(TypeError, match="without a filter"):
            templates.render("plain", Values("a b"))
        with pytest.raises(Exception, match="valeu"):
            templates.render("unknown", Values("a b"))
    finally:
        templates._get_environment.cache_clear()


@pytest.mark.parametrize("name", sorted(filters.FILTERS))
@pytest.mark.parametrize("text", ["a\nb", "a\rb", "a\0b", "\x1b[0m"])
def test_no_format_takes_control_characters(name: str, text: str) -> None:
    with pytest.raises(filters.Unquotable) as caught:
        filters.FILTERS[name](text)
    assert text not in str(caught.value)


@given(st.text(st.characters(min_codepoint=32, exclude_categories=["Cc", "Cs"])))
def test_quoting_is_undone_by_reading(text: str) -> None:
    assert shlex.split(filters.sh(text)) == [text]
    assert shlex.split(filters.environment_file(text).replace("\\`", "`").replace("\\$", "$")) == [text]
    assert filters.properties(text).isascii()


def test_packaging_sees_every_template() -> None:
    """setuptools leaves out hidden files and folders."""
    found = [path.relative_to(templates.FOLDER) for path in templates.FOLDER.rglob("*.j2")]
    assert found
    assert not [path for path in found if any(part.startswith(".") for part in path.parts)]


def test_lost_hosts_are_cut_off_until_the_inventory_forgets_them() -> None:
    cluster = replace(CLUSTER, lost_hosts=("10.0.0.3", "fd00::3"))
    unit, service, _ = lost_hosts.resources(cluster, AGENT, DEBIAN)
    assert isinstance(unit, File)
    assert "ip route replace blackhole 10.0.0.3 proto kernel" in str(unit.content)
    assert "ip -6 route replace blackhole fd00::3 proto" in str(unit.content)
    assert service.id == "service mesos-lost-hosts"
    assert lost_hosts.resources(CLUSTER, AGENT, DEBIAN) == []
    gone = lost_hosts.resources(CLUSTER, AGENT, replace(DEBIAN, enabled=frozenset({"mesos-lost-hosts"})))
    assert [item.id for item in gone] == [service.id, unit.id]


class TestTransactions:
    HOST = replace(SERVER, roles=frozenset({Role.ZOOKEEPER, Role.AGENT, Role.INGRESS}), with_names=True)

    def packages(self, stage: str, facts=DEBIAN, **settings) -> dict[str, Packages]:
        cluster = replace(CLUSTER, hosts=(self.HOST,), **settings)
        resources = tasks.resources_of(tasks.get_stage(stage), cluster, self.HOST, facts)
        return {item.names[0]: item for item in resources if isinstance(item, Packages)}

    def test_a_new_debian_host_needs_one(self) -> None:
        packages = self.packages("packages", replace(DEBIAN, missing_programs=frozenset({"tar"})))
        assert packages.keys() > {"unbound", "haproxy", "tar", "docker.io", "libzookeeper-java"}
        assert all(item.may_go_early for item in list(packages.values())[1:])
        assert self.packages("names") == self.packages("ingress") == {}

    @pytest.mark.parametrize("facts", [REDHAT, replace(DEBIAN, releases=frozenset({("/opt/mesos/a", "a")}))])
    def test_elsewhere_the_stage_of_a_service_has_its_packages(self, facts) -> None:
        assert not self.packages("packages", facts).keys() & {"unbound", "haproxy"}
        assert list(self.packages("names", facts)) == ["unbound", "haproxy"]
        assert list(self.packages("ingress", facts)) == ["haproxy"]

    def test_docker_waits_for_its_settings_and_its_repository(self) -> None:
        mirrored = self.packages("packages", docker=DockerSettings(mirrors=("https://mirror.invalid",)))
        assert not mirrored["docker.io"].may_go_early
        assert not self.packages("packages", docker=DockerSettings(source="docker"))["docker-ce"].may_go_early
