"""Red Hat's code paths on a Debian userland: dnf, rpm, Docker's own repository and key, behind a proxy."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import load
from mesosctl.resources.program import APPLY, compile_program
from mesosctl.resources.types import File, Updates
from mesosctl.tasks.zookeeper.package import PINNED_SHA256, PINNED_VERSION
from tests.cluster import proxy_site, sites
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialize
from tests.cluster.proxy_site import Site
from tests.cluster.rhel.mock_host import RPMS, mirror_zookeeper, rhel_lab, serve, use_repository
from tests.cluster.rhel.rhel_packages import ENGINE, SSH_VERSIONS, TOOLS, packages, write
from tests.helpers.sites.site_table import GATE
from tests.helpers.tiers.demo import APP, get
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.hosts

OTHERS = ["haproxy", "iproute", "java-17-openjdk-headless", "openssl", "python3.11", "socat", "unbound", *TOOLS]
DNF, DOCKER, SELINUX = "/etc/dnf/dnf.conf", "/etc/yum.repos.d/docker-ce.repo", "/etc/selinux/config"
SYSCONFIG = "/etc/sysconfig/docker"
OWN_UNIT = "/etc/systemd/system/docker.service.d/own.conf"


@pytest.fixture(scope="module")
def made(state_home: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """One host with all roles, in the secured inventory that `init` writes."""
    folder = tmp_path_factory.mktemp("rhel")
    with rhel_lab("rhel", 1) as lab, sites.arranged(lab, GATE["rhel"], folder) as site:
        cluster = Cluster(lab, folder / "inventory.yaml", site=site)
        yield initialize(cluster, {"h1": "zookeeper master marathon agent ingress"})


@pytest.fixture(scope="module")
def site(made: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("site")
    with proxy_site.site(made.lab, folder) as site, pytest.MonkeyPatch.context() as patch:
        patch.setenv("GATE_PASSWORD", proxy_site.PASSWORD)
        serve(made.lab, site, "stranger")
        yield site
        assert set(site.refused) <= {""}, "no tool ever says another password than the one that it was given"


@pytest.fixture(scope="module")
def host(made: Cluster, site: Site, tmp_path_factory: pytest.TempPathFactory) -> Cluster:
    """The inventory only gains the way to the local mirrors: their addresses and the proxy."""
    server, proxy = f"{site.outside}:{site.web_port}", f"http://{site.outside}:{site.gate_port}"
    made.code = tmp_path_factory.mktemp("code")
    mirror_zookeeper(site.folder / "apache", made.code)

    def declare(document: dict[str, Any]) -> None:
        document["proxy"] = {
            "http": proxy,
            "https": proxy,
            "username": proxy_site.USER,
            "password": "env:GATE_PASSWORD",
        }
        document["docker"] = {"repository": f"http://{server}/docker"}
        document.setdefault("zookeeper", {})["mirror"] = f"http://{server}/apache"

    made.edit(declare)
    use_repository(made.lab, "h1", server)
    return made


@pytest.fixture(scope="module")
def before(host: Cluster) -> str:
    return kept(host)


@pytest.fixture(scope="module")
def cluster(host: Cluster, site: Site, before: str) -> Cluster:
    """The same, bootstrapped despite a dead repository, and started."""
    serve(host.lab, site)
    write(host, "/etc/yum.repos.d/dead.repo", "[dead]\nbaseurl=file:///srv/dead\ngpgcheck=0\nskip_if_unavailable=0\n")
    host.mesosctl("bootstrap", "--yes")
    host.sh("h1", "rm /etc/yum.repos.d/dead.repo")
    host.mesosctl("start-cluster")
    return host


@contextmanager
def mirror_gone(site: Site, name: str) -> Iterator[None]:
    gone = (site.folder / name).rename(site.folder / "gone")
    try:
        yield
    finally:
        gone.rename(site.folder / name)


def kept(cluster: Cluster) -> str:
    """The files that others write too, and what is there only for a while."""
    paths = f"/etc/sudoers.d /etc/wgetrc /etc/profile.d /etc/yum.repos.d {DNF} {SELINUX} /etc/selinux /usr/bin/gitproxy"
    look = f"find {paths} -type f -printf '%p %m %u:%g ' -exec sha256sum {{}} ';' 2>/dev/null | sort"
    return cluster.sh("h1", look)


def test_the_host_is_fit_and_its_sources_are_reached(host: Cluster, site: Site) -> None:
    findings = {found["check"]: found for found in host.report("check")["findings"]}
    assert "rocky 9.3, dnf" in findings["os"]["message"]
    assert findings["tools"]["message"] == "not installed yet: tar, gzip"
    assert "python3.11 is not installed yet" in findings["python"]["message"]
    assert findings["package-source"]["message"] == f"{site.outside}:{site.web_port} reached through the declared proxy"


def test_dnf_itself_tries_the_repositories(host: Cluster, site: Site) -> None:
    """Amazon Linux and Oracle Linux have variables in their servers' names."""
    write(host, "/etc/dnf/vars/region", f"{site.outside}\n")
    write(host, "/etc/dnf/vars/zone", f"{site.outside}\n")
    regional = f"[regional]\nname=r\nbaseurl=http://$region:{site.web_port}/rocky/\n"
    missing = f"[missing]\nname=m\nbaseurl=http://$zone:{site.web_port}/missing/\n"
    write(host, "/etc/yum.repos.d/cloud.repo", regional + missing)
    findings = host.report("check")["findings"]
    host.sh("h1", "rm /etc/yum.repos.d/cloud.repo /etc/dnf/vars/region /etc/dnf/vars/zone")
    [finding] = [finding for finding in findings if finding["check"] == "package-source"]
    assert finding["severity"] == "warning"
    assert "repository missing: Status code: 404" in finding["message"]


@pytest.mark.slow
def test_check_says_that_acme_needs_epel(host: Cluster) -> None:
    inventory = host.inventory.read_text()
    host.edit(lambda document: document.setdefault("ingress", {}).update(acme={"accept_terms": True}))
    findings = host.report("check", expect=ExitCode.FAILED)["findings"]
    host.inventory.write_text(inventory)
    errors = [finding["message"] for finding in findings if finding["severity"] == "error"]
    assert errors == ["no enabled repository has the package dehydrated"]


def test_only_apaches_file_is_the_pinned_release(host: Cluster, site: Site) -> None:
    said = replace(host, code=None).mesosctl("bootstrap", "--yes", expect=ExitCode.FAILED).stderr
    assert f"but that of ZooKeeper {PINNED_VERSION} is {PINNED_SHA256}" in said
    assert site.way("/apache/") == "proxy"
    assert packages(host) == []


def test_a_wrong_key_stops_the_run(host: Cluster, before: str) -> None:
    said = host.mesosctl("bootstrap", "--yes", "--limit", "prepare,packages", expect=1).stdout
    assert "cannot install docker-ce docker-ce-cli containerd.io" in said
    assert "GPG check FAILED" in said
    assert set(packages(host)) <= set(OTHERS)


def test_replaced_packages_are_kept(host: Cluster, site: Site) -> None:
    serve(host.lab, site)
    host.sh("h1", "dnf -q -y --disablerepo='docker*' install docker-engine")
    said = host.mesosctl("plan", expect=ExitCode.REFUSED).stderr
    assert "--accept package-removal:docker-engine" in said
    host.sh("h1", "dnf -q clean all")  # so that nothing can be foreseen
    said = host.mesosctl("bootstrap", "--yes", "--limit", "prepare,packages", expect=ExitCode.FAILED).stdout
    assert "it would remove other packages, docker-engine" in said
    host.sh("h1", "dnf -q -y remove docker-engine")


def test_a_lost_login_is_noticed(host: Cluster) -> None:
    """With OpenSSH held back, the upgrade of OpenSSL locks everybody out."""
    host.sh("h1", f"dnf -q makecache && echo 'excludepkgs=openssh*' >>{DNF}")
    said = host.mesosctl("bootstrap", "--yes", "--limit", "packages", expect=ExitCode.FAILED).stdout
    assert "login-lost: a new SSH login fails since packages were changed" in said
    host.sh("h1", f"sed -i /^excludepkgs/d {DNF} && dnf -q -y upgrade 'openssh*'")  # as the message advises
    host.mesosctl("exec", "true")

    host.sh("h1", f"rpm -e python3.11 && rpm -U --oldpackage --nosignature {RPMS}/installed/*.rpm")
    assert host.sh("h1", SSH_VERSIONS) == "3.0.7 8.7 "
    said = host.mesosctl("plan", expect=ExitCode.CHANGES_PENDING).stdout
    assert "the installation will also upgrade openssh-server, openssl-libs" in said


def test_bootstrap_takes_everything_from_dnf_through_the_proxy(cluster: Cluster, site: Site) -> None:
    assert packages(cluster) == sorted(ENGINE + OTHERS)
    assert cluster.sh("h1", SSH_VERSIONS) == "3.5.1 9.9 "
    assert site.way("/rocky/") == "proxy"
    assert site.way("/docker/linux/centos/9/x86_64/stable/") == "proxy"
    assert site.way("/docker/linux/centos/gpg") == "proxy"
    assert cluster.changed("bootstrap", "--yes") == []
    assert cluster.sh("h1", "rpm -V docker-ce containerd.io socat") == ""


def test_a_provided_package_counts_as_installed(cluster: Cluster) -> None:
    cluster.edit(lambda document: document.update(java={"package": "java-headless"}))
    cluster.mesosctl("plan")
    cluster.edit(lambda document: document.pop("java"))


def test_patch_asks_the_mirror_although_the_metadata_are_fresh(cluster: Cluster, site: Site) -> None:
    with mirror_gone(site, "rocky"):
        said = cluster.mesosctl("patch", "--dry-run", expect=ExitCode.REFUSED).stderr
    assert "--accept updates-unknown" in said
    assert "baseos" in said


@pytest.mark.slow
def test_updates_of_the_other_sources_are_installed_without_one(cluster: Cluster, site: Site) -> None:
    cluster.sh("h1", f"rpm -U --oldpackage --nosignature {RPMS}/installed/openssh-server.rpm")
    program = compile_program([Updates(manager="dnf")], APPLY, nonce="n", step_timeout=60)
    with mirror_gone(site, "docker"):
        said = cluster.lab.exec("h1", ["sh", "-s"], stdin=program.encode()).stdout.decode()
    assert "a package source was left out" in said
    assert cluster.sh("h1", SSH_VERSIONS) == "3.5.1 9.9 "


def test_an_app_runs(cluster: Cluster) -> None:
    load(cluster.lab, "nginx")
    cluster.mesosctl("app", "run", str(APP))
    address = cluster.lab.host("h1").address
    port = cluster.sh("h1", "docker ps --format '{{.Ports}}'").partition("->")[0].rpartition(":")[2]
    assert "nginx" in get(f"http://{address}:{port}")
    eventually(lambda: "Welcome to nginx!" in cluster.sh("h1", f"curl -s --noproxy '*' {address}:10000 || true"))
    cluster.mesosctl("status")


@pytest.mark.slow
def test_verify_finds_what_is_broken(cluster: Cluster) -> None:
    cluster.edit(lambda document: document.update(selinux="disabled"))  # as this kernel has it
    cluster.mesosctl("bootstrap", "--yes")
    eventually(lambda: not cluster.broken(), 180)
    rounds = [
        {
            "test_package_manager_proxy": (DNF, "s/^proxy=.*/proxy=http:..192.0.2.9:1/"),
            "test_docker_repository": (DOCKER, "s/^gpgcheck=1/gpgcheck=0/"),
            "test_selinux_after_a_boot": (SELINUX, "s/^SELINUX=.*/SELINUX=enforcing/"),
        },
        {
            "test_package_manager_proxy": (DNF, "s/^proxy_password=.*/proxy_password=x/"),
            "test_docker_repository": (DOCKER, "s/^enabled=1/enabled=0/"),
        },
    ]
    for broken in rounds:
        for path, script in broken.values():
            cluster.sh("h1", f"cp -a {path} /root/{Path(path).name} && sed -i '{script}' {path}")
        found = cluster.broken()
        for path, _ in broken.values():
            cluster.sh("h1", f"cp -a /root/{Path(path).name} {path}")
        assert found == {("h1", test) for test in (*broken, "test_managed_files")}


def test_variables_of_an_administrators_unit(cluster: Cluster) -> None:
    """Docker's own unit reads no /etc/sysconfig; where an administrator's does, what it says wins."""
    write(cluster, SYSCONFIG, 'HTTP_PROXY="http://127.0.0.1:1"\n')
    write(cluster, OWN_UNIT, f"[Service]\nEnvironmentFile=-{SYSCONFIG}\n")
    cluster.sh("h1", "systemctl daemon-reload; systemctl restart docker")
    asked = ("-k", "test_docker_proxy or test_password_is_kept")
    assert ("h1", "test_docker_proxy") in cluster.broken(*asked)
    changed = [line for line in cluster.changed("bootstrap", "--yes") if re.match(r"h1 (block|file|service) ", line)]
    assert changed == ["h1 block proxy in /etc/sysconfig/docker", "h1 service docker"]
    assert cluster.sh("h1", f"stat -c %a {SYSCONFIG}") == "600\n", "it has the password now"
    assert cluster.broken(*asked) == set()


@pytest.mark.parametrize(
    ("path", "content"),
    [(DNF, "[main]\ngpgcheck=1\n[main"), ("/etc/yum.repos.d/t.repo", "[t]\nbaseurl=http://192.0.2.1/\n[t")],
)
def test_a_file_that_dnf_rejects_stays_as_it_was(cluster: Cluster, path: str, content: str) -> None:
    before = cluster.sh("h1", f"cat {path} 2>&1 || :")
    file = [File(path=path, content=content)]
    program = compile_program(file, APPLY, nonce="n", step_timeout=60)
    said = cluster.lab.exec("h1", ["sh", "-s"], stdin=program.encode()).stdout.decode()
    assert f"{path} is left as it was" in said
    assert cluster.sh("h1", f"cat {path} 2>&1 || :") == before


def test_proxy_of_every_tool_and_back(cluster: Cluster, site: Site) -> None:
    shown = cluster.report("proxy", "show")["hosts"]["h1"]
    assert {setting["tool"] for setting in shown} == {"profile", "dnf", "docker", "sudo", "agent"}
    ways = {
        (route["tool"], route["way"]) for route in cluster.report("proxy", "test", "http://example.com/")["hosts"]["h1"]
    }
    assert ways == {(tool, "proxy") for tool in ("curl", "dnf", "python", "docker")}

    # A list of mirrors proves nothing unless one of its mirrors answers.
    server = f"http://{site.outside}:{site.web_port}"
    (site.folder / "mirrors").write_text(f"{server}/missing/\n")
    write(cluster, "/etc/yum.repos.d/listed.repo", f"[listed]\nname=l\nmirrorlist={server}/mirrors\n")
    [trial] = cluster.report("proxy", "test", "http://example.com/")["trials"]["h1"]
    cluster.sh("h1", "rm /etc/yum.repos.d/listed.repo")
    assert "and delivers the repository " in trial["message"]
    assert f"the repository listed: status 404 from {server}/missing/" in trial["message"]

    cluster.mesosctl("proxy", "unset", "--yes")
    assert "proxy" not in cluster.sh("h1", f"cat {DNF} {DOCKER}")
    assert cluster.sh("h1", f"cat {SYSCONFIG}; stat -c %a {SYSCONFIG}") == 'HTTP_PROXY="http://127.0.0.1:1"\n644\n'
    site.serve("direct", "rpms/docker")
    cluster.sh("h1", f"dnf -q --repofrompath=d,http://{site.outside}:{site.web_port}/direct/ --repoid=d makecache")
    assert site.way("/direct/") == "direct"
    cluster.sh("h1", f"rm {SYSCONFIG} {OWN_UNIT}; systemctl daemon-reload")
    cluster.mesosctl("proxy", "set", "--yes")
    assert cluster.changed("bootstrap", "--yes") == []


def test_reset_leaves_only_the_packages_that_the_inventory_has_listed(cluster: Cluster, before: str) -> None:
    listed = ["chrony", "container-selinux", "socat"]  # a new one, a dependency of Docker, and one of mesosctl's
    cluster.edit(lambda document: document.update(packages=listed))
    cluster.mesosctl("bootstrap", "--yes", "--limit", "packages")
    cluster.edit(lambda document: document.update(packages=["unbound"]))

    cluster.mesosctl("reset", "--yes-really", cluster.lab.name)
    assert packages(cluster) == [*listed, "unbound"]
    assert kept(cluster) == before
    left = cluster.sh("h1", "ls -d /usr/bin/docker /usr/bin/java /opt/* /etc/systemd/system/*mesos* 2>/dev/null || :")
    assert [path for path in left.split() if "bystander" not in path] == []
    assert cluster.sh("h1", "pgrep -f '[d]ockerd|[m]esosctl.runtime' || :") == ""
    assert cluster.sh("h1", "systemctl list-units --state=active --no-legend mesos-tasks.service") == ""
