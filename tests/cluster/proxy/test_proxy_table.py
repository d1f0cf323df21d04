"""For each kind of proxy, the six commands that test a proxy must agree with what apt and Docker can do.

Every tool must also take the route that the inventory declares, which `route_matrix.py` measures.

The host reaches only real Squid and Cntlm. Behind them are a Debian mirror and a Docker registry of the test's own.
"""

import json
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from mesosctl.model import ProxyUrl
from mesosctl.security import certificates
from tests.cluster.conftest import Cluster
from tests.cluster.labs import cluster_on
from tests.cluster.proxy import route_matrix
from tests.conftest import temporary_lab
from tests.helpers.ports import free_port
from tests.helpers.sites import company_proxy, lab_proxy, proxies
from tests.helpers.sites.proxies import OUTSIDE

pytestmark = pytest.mark.slow

APT_UPDATE = "rm -f /var/lib/apt/lists/*Release; apt-get -q update -o APT::Update::Error-Mode=any -o Acquire::Retries=0"
IMPORT_IMAGE = (
    "programs='/bin/sh /usr/bin/sleep /usr/bin/wget'; "
    "tar -chf - $programs $(ldd $programs | grep -o '/[^ ]*\\.so[^ ]*' | sort -u) 2>/dev/null | docker import - "
)
"""The beginning of a command that makes an image from the host's own files. The image's name must follow."""


@dataclass
class Company:
    cluster: Cluster
    proxies: dict[str, dict[str, Any]]
    """The inventory's settings for each kind of proxy."""
    mirror: str
    image: str
    squid_log: Path

    def declare(self, kind: str) -> None:
        self.cluster.edit(lambda document: document.update(proxy=self.proxies[kind]))

    def try_tools(self) -> tuple[bool, bool]:
        """Return whether apt can read the mirror, and whether Docker can pull from the registry."""
        pull = f"docker rmi --force {self.image} >/dev/null 2>&1; docker pull --quiet {self.image}"
        apt, docker = (self.cluster.lab.exec("h1", ["sh", "-c", script]) for script in (APT_UPDATE, pull))
        print(f"apt: {apt.stdout}{apt.stderr}\ndocker: {docker.stdout}{docker.stderr}")
        return apt.returncode == 0, docker.returncode == 0

    def run(self, command: str, expect: int) -> str:
        """Run a mesosctl command, and return all that it printed as one line."""
        done = self.cluster.mesosctl(*command.split(), expect=expect)
        print(f"$ mesosctl {command}\n{done.stdout}{done.stderr}")
        return " ".join(f"{done.stdout} {done.stderr}".split())


def make_repository(folder: Path) -> Path:
    """Write a signed apt repository without packages, and return the file with its public key."""
    gpg = ["gpg", "--homedir", str(folder / "keys"), "--batch", "--quiet", "--passphrase", ""]
    (folder / "keys").mkdir(mode=0o700)
    (folder / "Packages").write_text("")
    digest = subprocess.check_output(["sha256sum", "Packages"], cwd=folder, text=True).split()[0]
    release = f"Date: {datetime.now(UTC):%a, %d %b %Y} 00:00:00 UTC\nSHA256:\n {digest} 0 Packages\n"
    try:
        subprocess.run([*gpg, "--quick-generate-key", "mirror", "ed25519"], check=True)
        (folder / "InRelease").write_bytes(subprocess.check_output([*gpg, "--clearsign"], input=release.encode()))
        (folder / "key.asc").write_bytes(subprocess.check_output([*gpg, "--export", "--armor"]))
    finally:
        subprocess.run(["gpgconf", "--homedir", str(folder / "keys"), "--kill", "all"], check=True)
    return folder / "key.asc"


@contextmanager
def run_registry(folder: Path) -> Iterator[str]:
    """Run a Docker registry on loopback, and yield its name behind the proxy. Its CA is `registry-ca.pem`."""
    now, port, identity = datetime.now(UTC), free_port(), folder / "registry.pem"
    authority = certificates.create_ca("registry", now)
    (folder / "registry-ca.pem").write_text(authority.certificate)
    identity.write_text("".join(certificates.issue_certificate(authority, (OUTSIDE,), now).identity))
    settings = {
        "version": "0.1",
        "log": {"level": "error", "accesslog": {"disabled": True}},
        "storage": {"filesystem": {"rootdirectory": str(folder / "images")}},
        "http": {"addr": f"127.0.0.1:{port}", "tls": {"certificate": str(identity), "key": str(identity)}},
    }
    (folder / "registry.yml").write_text(json.dumps(settings))
    with proxies.running(["docker-registry", "serve", str(folder / "registry.yml")], "127.0.0.1", port):
        yield f"{OUTSIDE}:{port}"


def describe_proxy(url: ProxyUrl, **others: Any) -> dict[str, Any]:
    return {"http": str(url), "https": str(url), **others}


@pytest.fixture(scope="module")
def company(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Company]:
    folder, files = tmp_path_factory.mktemp("company"), tmp_path_factory.mktemp("mirror")
    key = make_repository(files)
    with ExitStack() as stack:
        stack.enter_context(pytest.MonkeyPatch.context()).setenv("SQUID_PASSWORD", proxies.PASSWORD)
        lab = stack.enter_context(temporary_lab("proxies", 1, ImageKind.BAKED))
        lab_proxy.cut_off(lab)
        gateway = str(lab_proxy.network_of(lab.hosts[0].address)[1])
        squids = stack.enter_context(company_proxy.run_squids(gateway))
        squid = squids.urls
        relay = stack.enter_context(company_proxy.run_cntlm(folder, squid["ntlm"], gateway))
        mirror = stack.enter_context(company_proxy.serve_mirror(files))
        registry = stack.enter_context(run_registry(folder))

        login = {"username": proxies.USER, "password": "env:SQUID_PASSWORD"}
        kinds = {
            "no login": describe_proxy(squid["open"]),
            "Basic": describe_proxy(squid["basic"], **login),
            "two proxies": describe_proxy(squid["open"], https=str(relay)),
            "Cntlm": describe_proxy(relay, tools={"containers": True}),
            "dead": describe_proxy(ProxyUrl("http", gateway, free_port(gateway))),
            "Negotiate": describe_proxy(squid["negotiate"], **login),
            "forbids all": describe_proxy(squid["closed"]),
            "block page": describe_proxy(squid["filter"]),
            "https for a plain port": describe_proxy(replace(squid["open"], scheme="https")),
        }
        cluster = cluster_on(lab, {"h1": "zookeeper master marathon agent"}, folder / "inventory.yaml")
        company = Company(cluster, kinds, mirror, f"{registry}/tools:1", squids.log)

        cluster.sh("h1", "rm -f /etc/apt/sources.list.d/*; grep -lis proxy /etc/apt/apt.conf.d/* | xargs rm -f")
        cluster.sh("h1", f"echo 'deb {mirror} ./' >/etc/apt/sources.list")
        cluster.sh("h1", f"echo '{key.read_text()}' >/etc/apt/trusted.gpg.d/mirror.asc")
        docker = {"mirrors": [f"https://{registry}"], "authorities": {registry: "registry-ca.pem"}}
        cluster.edit(lambda document: document.update(docker=docker))
        company.declare("Cntlm")
        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        cluster.sh("h1", f"{IMPORT_IMAGE} {company.image} && docker push --quiet {company.image}")
        yield company


def test_the_manuals_relay_serves_pulls_and_containers(company: Company) -> None:
    company.cluster.sh("h1", f"docker rmi {company.image}")
    container = {"docker": {"image": company.image}, "type": "DOCKER"}
    command = f"wget -qO- {company.mirror}InRelease && sleep 3600"
    app = {"id": "/download", "cmd": command, "cpus": 0.1, "mem": 32, "container": container}
    definition = company.cluster.inventory.with_name("app.json")
    definition.write_text(json.dumps(app | {"networks": [{"mode": "container/bridge"}]}))

    company.run(f"app run {definition}", ExitCode.OK)
    assert "BEGIN PGP SIGNED MESSAGE" in company.run("app logs /download", ExitCode.OK)
    company.run("app destroy /download --yes", ExitCode.OK)


def test_each_tool_takes_the_route_that_the_manual_promises(company: Company) -> None:
    matrix = route_matrix.RouteMatrix(company.cluster, company.squid_log)
    proxy = company.proxies["no login"] | {"no_proxy": route_matrix.NO_PROXY}
    with matrix.serve_destinations():
        company.cluster.edit(lambda document: document.update(proxy=proxy))
        # Only a network in no_proxy covers this source.
        source = "/etc/apt/sources.list.d/internal.list"
        company.cluster.sh("h1", f"echo 'deb [trusted=yes] http://203.0.113.9/debs ./' >{source}")
        company.run("proxy set --yes", ExitCode.OK)
        assert "203.0.113.9/debs" not in company.squid_log.read_text()
        company.cluster.sh("h1", f"rm {source}")

        assert route_matrix.list_wrong_cells(matrix.measure()) == []
        company.run("proxy show", ExitCode.OK)
        company.run("proxy test", ExitCode.OK)
        columns = (route_matrix.OUTSIDE, "names and addresses", "IPv4 networks", "IPv6 addresses")
        urls = [f"http://{server}/" for column in columns for server in route_matrix.DESTINATIONS[column]]
        company.run(f"proxy test {' '.join(urls)}", ExitCode.OK)


@pytest.mark.parametrize("kind", ["Cntlm", "no login", "Basic", "two proxies"])
def test_a_proxy_that_works_passes_everywhere(company: Company, kind: str) -> None:
    company.declare(kind)
    for command in ("check", "proxy set --yes", "bootstrap --yes", "doctor --no-probe", "verify -k proxy"):
        assert "not shown" not in company.run(command, ExitCode.OK)

    said = company.run("proxy test", ExitCode.OK)
    assert f"{company.mirror}./" in said
    assert f"https://{company.image.partition('/')[0]}/v2/" in said
    assert company.try_tools() == (True, True)


@pytest.mark.parametrize(
    ("kind", "refusal", "words"),
    [
        ("dead", "proxy-unreachable", "the proxy cannot be reached"),
        ("forbids all", "proxy-blocked", "status 403"),
        ("Negotiate", "proxy-login", "the proxy offers only Negotiate"),
        ("block page", "proxy-blocked", "the proxy answers with a block page"),
        ("https for a plain port", "proxy-scheme", "the proxy speaks plain HTTP"),
    ],
)
def test_a_proxy_that_cannot_work_fails_everywhere(company: Company, kind: str, refusal: str, words: str) -> None:
    if kind in ("dead", "forbids all"):  # such a proxy is refused only in place of a working one
        company.declare("two proxies")
        company.run("proxy set --yes", ExitCode.OK)

    company.declare(kind)
    checked = company.run("check", ExitCode.FAILED)
    assert words in checked
    for command in ("bootstrap --yes", "proxy set --yes"):
        said = company.run(command, ExitCode.REFUSED)
        assert words in said
        assert f"[{refusal}]" in said

    company.run(f"proxy set --yes --accept {refusal}", ExitCode.OK)
    assert company.try_tools() == (False, False)
    for command in ("proxy test", "doctor --no-probe", "verify -k proxy"):
        assert words in company.run(command, ExitCode.FAILED)

    # Now that the proxy is unchanged, it blocks no operation.
    company.run("bootstrap --yes", ExitCode.OK)
