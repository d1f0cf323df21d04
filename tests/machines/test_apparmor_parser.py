"""Debian 12's Docker on a kernel with AppArmor, but without the package `apparmor`. The tests follow each other."""

import shlex
import subprocess
from pathlib import Path

import pytest

from mesosctl.errors import ExitCode
from mesosctl.facts.docker import PARSER, PARSER_DROP_IN
from tests.cluster.playbooks import play
from tests.machines.conftest import Site, SiteFactory

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]
HOST = "h1"
SOFTWARE = ("--limit", "packages")
KERNEL = "/sys/kernel/security/apparmor"
OWN_FILES = f"{PARSER.rpartition('/')[0]} {PARSER_DROP_IN}"
LIST_PROFILES = f"cat {KERNEL}/profiles"
LIST_OWN_FILES = f"ls -d {OWN_FILES} 2>/dev/null || true"
RUN = (
    "docker run --rm --network none --entrypoint /bin/sh nginx -c 'read -r label </proc/self/attr/current; echo $label'"
)
OFFER_PACKAGE = """set -e; cd /srv
{ dpkg-deb --field apparmor.deb; echo Filename: ./apparmor.deb; echo Size: $(stat -c %s apparmor.deb)
  echo SHA256: $(sha256sum <apparmor.deb | cut -d ' ' -f 1); } >Packages
rm -rf /etc/apt/sources.list.d/*; echo 'deb [trusted=yes] file:/srv ./' >/etc/apt/sources.list"""


@pytest.fixture(scope="module")
def site(make_site: SiteFactory, tmp_path_factory: pytest.TempPathFactory) -> Site:
    """The machine reaches no mirror, so its apt finds the package in a folder."""
    site = make_site({HOST: ["zookeeper", "master", "agent"]}, "lsm=apparmor")
    machine, folder = site.lab.host(HOST), tmp_path_factory.mktemp("package")
    subprocess.run(["apt-get", "download", "apparmor"], cwd=folder, check=True)
    [package] = folder.iterdir()
    subprocess.run([*machine.ssh_command(), "cat >/srv/apparmor.deb"], input=package.read_bytes(), check=True)

    machine.sh(f"aa-teardown && dpkg --purge apparmor && sh -c {shlex.quote(OFFER_PACKAGE)} && systemctl start docker")
    machine.load_nginx()
    return site


def run(site: Site, *arguments: str, expect: int = 0) -> str:
    done = site.mesosctl(*arguments, *SOFTWARE, expect=expect)
    return " ".join((done.stdout + done.stderr).split())


def test_the_sites_own_engine_gets_advice(site: Site) -> None:
    assert "apt-get install apparmor" in run(site, "bootstrap", "--yes")
    assert site.sh(HOST, LIST_OWN_FILES) == ""
    assert "apparmor_parser" in site.lab.host(HOST).ssh(RUN).stderr


def test_an_engine_that_mesosctl_has_installed_is_repaired_and_nothing_else_is_confined(site: Site) -> None:
    site.sh(HOST, "echo 'package docker.io' >>/var/lib/mesosctl/manifest")
    site.sh(HOST, "docker run --detach --name unconfined --network none --security-opt apparmor=unconfined nginx")
    started = "docker inspect --format '{{.State.Running}} {{.State.StartedAt}}' unconfined"
    before = site.sh(HOST, started)

    plan = run(site, "plan", expect=ExitCode.CHANGES_PENDING)
    assert "AppArmor's parser" in plan
    assert "restart docker" in plan.lower()
    assert site.sh(HOST, LIST_OWN_FILES) == ""

    run(site, "bootstrap", "--yes")
    assert site.sh(HOST, RUN) == "docker-default (enforce)\n"
    assert site.sh(HOST, f"ls /etc/apparmor.d/usr.sbin.unbound >/dev/null && {LIST_PROFILES}") == site.sh(HOST, RUN)
    assert site.sh(HOST, started) == before
    assert site.sh(HOST, "command -v apparmor_parser || true") == ""
    run(site, "plan")
    site.sh(HOST, "docker rm --force unconfined")


def test_the_sites_own_path_stays_and_causes_no_further_restart(site: Site) -> None:
    site.sh(HOST, "echo PATH=/usr/sbin:/usr/bin >>/etc/default/docker")
    site.sh(HOST, f"echo -n docker-default >{KERNEL}/.remove && systemctl restart docker")
    assert "the host sets Docker's PATH" in run(site, "plan")
    site.sh(HOST, "sed -i '/^PATH=/d' /etc/default/docker")


def test_the_role_repairs_it_too(site: Site) -> None:
    site.sh(HOST, f"rm -r {OWN_FILES} && systemctl daemon-reload && systemctl restart docker")
    assert "apparmor_parser" in site.lab.host(HOST).ssh(RUN).stderr

    assert play(site, "--tags", "docker")[HOST]
    assert site.sh(HOST, RUN) == "docker-default (enforce)\n"
    run(site, "plan")


def test_a_bundle_puts_a_deleted_parser_back_and_it_works_after_a_reboot(site: Site, tmp_path: Path) -> None:
    bundle = str(tmp_path / "bundle.tar")
    site.mesosctl("bundle", "create", "--os", "debian:12", "-o", bundle, "--yes")
    site.sh(HOST, f"rm {PARSER} /srv/apparmor.deb")
    assert "restart docker" not in run(site, "plan", expect=ExitCode.CHANGES_PENDING).lower()

    run(site, "bootstrap", "--yes", "--bundle", bundle)
    run(site, "plan", "--bundle", bundle)
    site.lab.host(HOST).reboot()
    assert site.sh(HOST, RUN) == site.sh(HOST, LIST_PROFILES) == "docker-default (enforce)\n"
    run(site, "plan")


def test_the_parser_stays_as_long_as_the_engine(site: Site) -> None:
    site.sh(HOST, "echo 'site-package docker.io' >>/var/lib/mesosctl/manifest")
    assert "AppArmor" not in run(site, "reset", "--dry-run", expect=ExitCode.CHANGES_PENDING)
    run(site, "reset", "--yes-really", site.lab.name)
    assert len(site.sh(HOST, LIST_OWN_FILES).split()) == 2

    site.sh(HOST, "sed -i 's/^site-package docker.io/package docker.io/' /var/lib/mesosctl/manifest")
    assert "AppArmor" in run(site, "reset", "--dry-run", expect=ExitCode.CHANGES_PENDING)
    run(site, "reset", "--yes-really", site.lab.name)
    assert site.sh(HOST, f"{LIST_OWN_FILES}; command -v dockerd || true") == ""


def test_a_profile_that_is_left_in_the_kernel_does_not_hide_a_new_engines_need(site: Site) -> None:
    assert "docker-default" in site.sh(HOST, LIST_PROFILES)
    assert "AppArmor's parser" in run(site, "plan", expect=ExitCode.CHANGES_PENDING)
