"""Real tools on a real host and a real proxy: what goes through it, with which password, and what goes directly."""

import re
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import Lab
from tests.cluster import proxy_site
from tests.cluster.conftest import Cluster
from tests.cluster.labs import cluster_on
from tests.cluster.proxy_site import Site
from tests.helpers.sites.lab_proxy import MIRRORS

NAME = "inside.corp.example"
"""A name below a domain of no_proxy; it stands for the address that is reached through the proxy otherwise."""
POM = (
    "<project><modelVersion>4.0.0</modelVersion><groupId>p</groupId><artifactId>p</artifactId><version>1</version>"
    "<packaging>pom</packaging></project>"
)
CHILD = (
    "<project><modelVersion>4.0.0</modelVersion><artifactId>a</artifactId>"
    "<parent><groupId>p</groupId><artifactId>p</artifactId><version>1</version><relativePath/></parent>"
    "<packaging>pom</packaging><repositories><repository><id>r</id><url>%s</url></repository></repositories></project>"
)
SETTINGS = """<settings>
  <!-- the operator's own -->
  <offline>false</offline>
</settings>
"""
LOOK = (
    "find /etc /root/.wgetrc /root/.m2 /root/.gitconfig /usr/bin -type f ! -path '*/repository/*' "
    "-printf '%p %m %u:%g ' -exec sha256sum {} ';' 2>/dev/null || :"
)
OLDER_PROXY = """
echo 'Acquire::http::Proxy "http://127.0.0.1:7";' >/etc/apt/apt.conf
git config --file /root/.gitconfig http.proxy http://127.0.0.1:7
echo 'export http_proxy=http://127.0.0.1:7' >/etc/profile.d/site.sh
"""
"""Settings that win over ours, so that no tool works unless `proxy set` disables them."""
START_CONTAINER = (
    "cd / && tar -chf - bin/sleep lib64/ld-linux-x86-64.so.2 lib/x86_64-linux-gnu/libc.so.6 | docker import - sleeper "
    "&& docker run --detach --name sleeper --network none sleeper sleep 3600"
)
"""A container of no image but the host's own files."""
AS_DOCKER_CE = r"""
cd /var/lib/dpkg
sed -i '/^Package: docker.io$/,/^$/{s/: docker.io$/: docker-ce/; s/^Conflicts: /&docker.io, /}' status
for file in info/docker.io.*; do mv $file info/docker-ce.${file#info/docker.io.}; done
"""
"""The engine that runs belongs to Docker's own package from now on."""


@pytest.fixture(scope="module")
def cluster(used_host: Lab, tmp_path_factory: pytest.TempPathFactory) -> Cluster:
    """One host, a master and agent."""
    return cluster_on(used_host, {"h1": "master agent"}, tmp_path_factory.mktemp("proxy") / "inventory.yaml")


@pytest.fixture(scope="module")
def site(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with proxy_site.site(cluster.lab, tmp_path_factory.mktemp("site")) as site, pytest.MonkeyPatch.context() as patch:
        patch.setenv("GATE_PASSWORD", proxy_site.PASSWORD)
        make_files(site.folder)
        yield site


def make_files(folder: Path) -> None:
    """A git repository, an apt repository, a Maven repository."""
    work = folder / "work"
    git = ["git", "-c", "user.name=t", "-c", "user.email=t@example.org", "-c", "init.defaultBranch=main"]
    subprocess.run([*git, "init", "-q", str(work)], check=True)
    subprocess.run([*git, "-C", str(work), "commit", "-q", "--allow-empty", "-m", "first"], check=True)
    subprocess.run([*git, "clone", "-q", "--bare", str(work), str(folder / "repo.git")], check=True)
    subprocess.run([*git, "-C", str(folder / "repo.git"), "update-server-info"], check=True)
    (folder / "apt").mkdir()
    (folder / "apt" / "Packages").write_text("")
    (folder / "maven" / "p" / "p" / "1").mkdir(parents=True)
    (folder / "maven" / "p" / "p" / "1" / "p-1.pom").write_text(POM)
    (folder / "file").write_text("content\n")


@pytest.fixture(scope="module")
def original(cluster: Cluster, site: Site) -> str:
    """What the host's files held before it was told of the proxy: an operator's own settings among them."""
    for line in (
        f"echo {site.outside} {NAME} >>/etc/hosts",
        "printf '# the last line, unended' >>/etc/wgetrc",
        "printf '[user]\\n\\tname = Anna\\n' >/etc/gitconfig",
        f"mkdir /root/.m2; printf %s {shlex.quote(SETTINGS)} >/root/.m2/settings.xml",
    ):
        cluster.sh("h1", line)

    def add_node(document: dict[str, Any]) -> None:
        document["hosts"]["peer"] = {"address": site.inside, "roles": ["agent"]}

    cluster.edit(add_node)
    cluster.mesosctl("bootstrap", "--yes", "--limit", "h1")
    cluster.sh("h1", OLDER_PROXY)
    return cluster.sh("h1", LOOK)


@pytest.fixture(scope="module")
def told(cluster: Cluster, site: Site, original: str) -> Cluster:
    """The host after `proxy set`."""
    address = f"http://{site.outside}:{site.gate_port}"

    def add_proxy(document: dict[str, Any]) -> None:
        document["proxy"] = {
            "http": address,
            "https": address,
            "username": proxy_site.USER,
            "password": "env:GATE_PASSWORD",
            "users": ["root", "ops"],
            "no_proxy": {"domains": ["corp.example", *MIRRORS], "cidrs": [f"{site.network}/32"]},
        }

    cluster.edit(add_proxy)
    cluster.sh("h1", START_CONTAINER)
    cluster.mesosctl("proxy", "set", "--yes", "--limit", "h1")
    assert cluster.sh("h1", LOOK) != original
    return cluster


@pytest.fixture(autouse=True)
def right_password(site: Site) -> Iterator[None]:
    """No tool ever says another password than the one that it was given."""
    yield
    assert set(site.refused) <= {""}


def targets(site: Site, *directly: str) -> dict[str, str]:
    """Addresses of the web servers, each with the way that a request to it must go."""
    addresses = {"node": "peer", "address": site.inside, "domain": NAME, "network": site.network}
    ways = {site.outside: "proxy", **{addresses[kind]: "direct" for kind in directly}}
    return {f"{host}:{site.web_port}": way for host, way in ways.items()}


def test_curl(told: Cluster, site: Site) -> None:
    for number, (target, way) in enumerate(targets(site, "node", "address", "domain", "network").items()):
        site.serve(f"curl-{number}", "file")
        assert told.sh("h1", f"bash -lc 'curl -fsS http://{target}/curl-{number}'") == "content\n"
        assert site.way(f"curl-{number}") == way, target


@pytest.mark.parametrize("user", ["root", "ops"])
def test_wget_without_a_login_shell(told: Cluster, site: Site, user: str) -> None:
    for number, (target, way) in enumerate(targets(site, "node", "address", "domain").items()):
        token = f"wget-{user}-{number}"
        site.serve(token, "file")
        assert told.sh("h1", f"runuser -u {user} -- wget -q -t 1 -O- http://{target}/{token}") == "content\n"
        assert site.way(token) == way, target


def test_other_accounts_find_the_password_nowhere(told: Cluster) -> None:
    look = "grep -rsa '' /etc /usr/bin/gitproxy* /proc/[0-9]*/environ; systemctl show docker mesos-agent; sh -lc env"
    seen = told.sh("h1", f"runuser -u nobody -- sh -c {shlex.quote(look)} | grep -a -i -e proxy -e p@ss -e p%40ss")
    assert "http_proxy=http://" in seen
    assert not re.findall(r".*p(?:@|%+40)ss.*", seen)


def test_git_of_a_unit_and_of_a_listed_user(told: Cluster, site: Site) -> None:
    site.serve("git-without-shell", "repo.git")
    for runner in ("systemd-run --pipe --quiet", "runuser -u ops --"):
        for url in (
            f"http://{site.outside}:{site.web_port}/git-without-shell",
            f"git://{site.outside}:{site.git_port}/repo.git",
        ):
            assert "refs/heads/main" in told.sh("h1", f"cd /; {runner} git ls-remote {url}")
    assert site.way("git-without-shell") == "proxy"


def test_git_over_http(told: Cluster, site: Site) -> None:
    for number, (target, way) in enumerate(targets(site, "node", "address", "domain").items()):
        token = f"git-{number}"
        site.serve(token, "repo.git")
        log = told.sh("h1", f"bash -lc 'git clone -q http://{target}/{token} /tmp/{token} && git -C /tmp/{token} log'")
        assert "first" in log
        assert site.way(token) == way, target


def test_git_protocol(told: Cluster, site: Site) -> None:
    for host, through in {site.outside: True, site.inside: False, "peer": False, NAME: False}.items():
        before = site.proxied()
        clone = f"cd $(mktemp -d) && git clone -q git://{host}:{site.git_port}/repo.git . && git log"
        assert "first" in told.sh("h1", clone)
        assert (f"CONNECT {host}:{site.git_port}" in site.proxied().removeprefix(before)) is through, host


def test_apt(told: Cluster, site: Site) -> None:
    for number, (target, way) in enumerate(targets(site, "node", "address").items()):
        token = f"apt-{number}"
        site.serve(token, "apt")
        told.sh(
            "h1",
            f"echo 'deb [trusted=yes] http://{target}/{token} ./' >/tmp/{token}.list && apt-get -q update "
            f"-o Dir::Etc::sourcelist=/tmp/{token}.list -o Dir::Etc::sourceparts=- -o APT::Update::Error-Mode=any",
        )
        assert site.way(f"{token}/./Packages") == way, target


def test_maven(told: Cluster, site: Site) -> None:
    for number, (target, way) in enumerate(targets(site, "node", "domain").items()):
        token = f"maven-{number}"
        site.serve(token, "maven")
        told.sh(
            "h1",
            # Debian's own settings block plain http by a mirror.
            f"mkdir /tmp/{token} && cd /tmp/{token} && echo '<settings/>' >none.xml && "
            f"echo '{CHILD % f'http://{target}/{token}'}' >pom.xml && "
            f"mvn -B -q -gs none.xml -Dmaven.repo.local=/tmp/{token}/repository validate",
        )
        assert site.way(f"{token}/p/p/1/p-1.pom") == way, target


def test_a_container_outlives_the_restart_of_docker(told: Cluster) -> None:
    container, daemon = start_times(told)
    assert container < daemon


def start_times(cluster: Cluster) -> tuple[int, int]:
    """When the container and the Docker daemon started, in clock ticks since boot."""
    pids = ("docker inspect --format '{{.State.Pid}}' sleeper", "systemctl show -p MainPID --value docker")
    container, daemon = (int(cluster.sh("h1", f"cut -d ' ' -f 22 /proc/$({pid})/stat")) for pid in pids)
    return container, daemon


def test_docker(told: Cluster, site: Site) -> None:
    def pull(registry: str) -> str:
        """What the daemon asks of the proxy when it looks for a registry; there is none."""
        before = site.proxied()
        assert told.lab.exec("h1", ["docker", "pull", f"{registry}/image:1"]).returncode != 0
        return site.proxied().removeprefix(before)

    assert "CONNECT registry.example.org:443" in pull("registry.example.org")
    assert f"CONNECT {site.outside}:{site.web_port}" in pull(f"{site.outside}:{site.web_port}")
    for host in (site.inside, site.network, NAME):
        came = len(site.requests)
        assert pull(f"{host}:{site.web_port}") == ""
        assert {client for client, _ in site.requests[came:]} == {site.host}, host


def test_apt_goes_directly_to_a_source_in_a_domain(told: Cluster, site: Site) -> None:
    source = "/etc/apt/sources.list.d/inside.list"
    site.serve("apt-domain", "apt")
    told.sh("h1", f"echo 'deb [trusted=yes] http://{NAME}:{site.web_port}/apt-domain ./' >{source}")
    told.mesosctl("proxy", "set", "--yes", "--limit", "h1")

    only = f"-o Dir::Etc::sourcelist={source} -o Dir::Etc::sourceparts=-"
    told.sh("h1", f"apt-get -q update {only} -o APT::Update::Error-Mode=any && rm {source}")
    assert site.way("apt-domain/./Packages") == "direct"


def test_a_node_joins_and_leaves_without_a_restart_of_docker(told: Cluster) -> None:
    before, inventory = start_times(told), told.inventory.read_text()
    told.edit(lambda document: document["hosts"].update(newcomer={"address": "192.0.2.77", "roles": ["agent"]}))
    assert "waits for its next restart" in told.mesosctl("proxy", "set", "--yes", "--limit", "h1").stdout
    assert "192.0.2.77" in told.sh("h1", "systemctl show -p Environment docker")
    told.mesosctl("proxy", "show", "--limit", "h1")

    told.inventory.write_text(inventory)
    told.mesosctl("proxy", "set", "--yes", "--limit", "h1")
    assert start_times(told) == before


def test_our_own_profile_is_no_override_where_ssh_commands_read_it(told: Cluster) -> None:
    """Red Hat's /etc/bashrc makes them read it."""
    told.sh("h1", "sed -i '1i . /etc/profile.d/proxy.sh' /etc/bash.bashrc")
    other = ("proxy", "set", "http://127.0.0.1:9", "--accept", "proxy-unreachable")
    plan = told.mesosctl(*other, "--dry-run", "--limit", "h1", expect=ExitCode.CHANGES_PENDING)
    told.sh("h1", "sed -i 1d /etc/bash.bashrc")
    assert "overrides" not in plan.stderr


def test_docker_of_its_vendor_is_left_alone(told: Cluster) -> None:
    told.sh("h1", AS_DOCKER_CE)
    look = "docker inspect --format '{{.State.Pid}}' sleeper; systemctl show -p MainPID docker; dpkg -l docker-ce"
    before = told.sh("h1", look)
    assert told.changed("bootstrap", "--yes", "--limit", "h1,packages") == []
    assert told.sh("h1", look) == before
    assert "package docker" not in told.sh("h1", "cat /var/lib/mesosctl/manifest"), "reset would remove it"


def test_bootstrap_agrees_and_unset_gives_back_what_was_there(told: Cluster, original: str) -> None:
    assert told.changed("bootstrap", "--yes", "--limit", "h1") == []
    before = start_times(told)
    told.mesosctl("proxy", "unset", "--yes", "--limit", "h1")
    assert told.sh("h1", LOOK) == original
    told.sh("h1", "rm /etc/apt/apt.conf /root/.gitconfig /etc/profile.d/site.sh")
    container, daemon = start_times(told)
    assert container == before[0]
    assert daemon > before[1]
    pid = told.sh("h1", "systemctl show -p MainPID --value docker").strip()
    assert "PROXY" not in told.sh("h1", f"cat /proc/{pid}/environ")


def test_reset_leaves_the_vendors_docker_and_its_container(told: Cluster) -> None:
    container, _ = start_times(told)
    told.mesosctl("reset", "--data", "--yes-really", told.lab.name, "--limit", "h1")
    assert start_times(told)[0] == container
