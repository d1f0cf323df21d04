"""TLS for ZooKeeper: the hosts' files, the phases of a running ensemble, and what `check` says."""

import subprocess
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import product

import pytest
from click.testing import CliRunner
from cryptography import x509

from mesosctl.cli.setup.render import render
from mesosctl.engine.scripts import render_script
from mesosctl.facts import make_typical_facts
from mesosctl.facts.zookeeper import ZooKeeperFacts
from mesosctl.inspection.check import zookeeper_tls
from mesosctl.inspection.doctor.causes import diagnose
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.inventory.load import load_inventory
from mesosctl.model import TlsPhase
from mesosctl.problems import Severity
from mesosctl.resources.types import File, FileReverted
from mesosctl.security import certificates, vault
from mesosctl.tasks import get_stage, resources_of
from mesosctl.tasks.zookeeper import tls

OFF, ACCEPTED, USED, REQUIRED = TlsPhase
NEW = make_typical_facts("debian")
INVENTORY = """\
name: demo
hosts:
  z1: {address: 192.0.2.1, roles: [zookeeper], zookeeper_id: 1}
  z2: {address: 192.0.2.2, roles: [zookeeper], zookeeper_id: 2}
  z3: {address: 192.0.2.3, roles: [zookeeper], zookeeper_id: 3}
  m1: {address: 192.0.2.4, roles: [master, marathon, agent]}
"""
SECURE, OPEN = "secure: true\n", "secure: false\n"
WITHOUT = SECURE + "zookeeper: {tls: false}\n"
APACHE = SECURE + "distribution: preinstalled\n"


def tarball(version):
    location = f"https://example.com/zookeeper-{version}.tar.gz"
    return SECURE + f"zookeeper: {{tarball: {{location: '{location}', sha256: {'a' * 64}}}}}"


@pytest.fixture
def declare(tmp_path, monkeypatch):
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))

    def load(more=SECURE):
        (tmp_path / "inventory.yaml").write_text(INVENTORY + more)
        return load_inventory(tmp_path / "inventory.yaml")

    return load


def files(cluster, host):
    found = resources_of(get_stage("configure"), cluster, cluster.host(host), NEW)
    return {item.path.rpartition("/")[2]: item for item in found if isinstance(item, File)}


def clients(cluster):
    """The files of m1 that turn on TLS to ZooKeeper."""
    return {name for name, file in files(cluster, "m1").items() if tls.CLIENT_VARIABLE in file.content}


def servers(cluster, *phases, **more):
    """The facts of servers that run in these phases."""

    def server(phase):
        records = frozenset((tls.KEYSTORE, tls.TRUSTSTORE) if phase else ())
        settings = tls.build_settings(tls.with_phase(cluster, phase))
        its = ZooKeeperFacts(config="read", ours=True, mode="follower", settings=settings, records=records)
        return replace(NEW, zookeeper=replace(its, **more))

    return {f"z{number}": server(phase) for number, phase in enumerate(phases, 1)}


def phases(cluster, facts):
    return tls.plan_phases(tls.keep_current_phase(cluster, facts), facts)


def test_a_new_cluster_requires_tls_from_the_start(declare):
    facts = dict.fromkeys(("z1", "z2", "z3"), NEW)
    cluster = tls.keep_current_phase(declare(), facts)
    found = files(cluster, "z1")
    assert tls.plan_phases(cluster, facts) == []
    assert {"sslQuorum=true", "portUnification=false"} <= set(found["zoo.cfg"].content.splitlines())
    keystore = found["keystore.pem"]
    assert (keystore.owner, keystore.mode, keystore.secret) == ("zookeeper", "0600", True)
    assert "key.pem" not in found
    assert clients(cluster) == {"mesos-master-env.sh", "mesos-agent-env.sh", "credentials.env"}


def test_rendered_keys_are_private(declare, tmp_path):
    CliRunner().invoke(render, ["-i", str(declare().path), str(tmp_path / "out")], catch_exceptions=False)
    keystores = list((tmp_path / "out").rglob("keystore.pem"))
    assert [path.stat().st_mode & 0o777 for path in keystores] == [0o600] * 3


def test_only_the_bundled_marathon_uses_tls_with_apache_mesos(declare):
    assert clients(declare(APACHE)) == {"credentials.env"}


@pytest.mark.parametrize("more", [OPEN, WITHOUT, SECURE + "zookeeper: {settings: {sslQuorum: 'true'}}"])
def test_no_tls_unless_mesosctl_is_asked_for_it(declare, more):
    cluster = declare(more)
    assert not clients(cluster)
    assert "keystore.pem" not in files(cluster, "z1")
    assert "Netty" not in files(cluster, "z1")["zoo.cfg"].content


def test_a_running_ensemble_goes_through_every_phase(declare):
    on, off = declare(), declare(WITHOUT)
    assert phases(on, servers(on, OFF, OFF, OFF)) == [ACCEPTED, USED, REQUIRED]
    assert phases(off, servers(on, REQUIRED, REQUIRED, REQUIRED)) == [USED, ACCEPTED, OFF]


@pytest.mark.parametrize(("more", "goal"), [(SECURE, REQUIRED), (WITHOUT, OFF), (OPEN, OFF)])
def test_servers_stay_at_most_one_phase_apart_after_any_interruption(declare, more, goal):
    cluster = declare(more)
    for running in (each for each in product(TlsPhase, repeat=3) if max(each) - min(each) <= 1):
        facts = servers(cluster, *running)
        for phase in phases(cluster, facts) or [tls.get_phase(tls.keep_current_phase(cluster, facts))]:
            assert all(abs(phase - other) <= 1 for other in running)
            running = (phase,)
        assert running == (goal,)


def test_a_phase_is_repeated_if_its_restart_is_still_due(declare):
    cluster = declare()
    assert phases(cluster, servers(cluster, USED, USED, USED, pending=True)) == [USED, REQUIRED]


def test_a_stopped_ensemble_skips_the_phases_only_if_all_servers_are_known(declare):
    cluster = declare()
    assert phases(cluster, servers(cluster, OFF, OFF, OFF, mode="silent")) == [REQUIRED]
    assert phases(cluster, servers(cluster, OFF, mode="silent"))[0] is ACCEPTED


def test_servers_that_were_left_behind_do_not_hold_back_those_that_serve(declare):
    cluster = declare()
    facts = servers(cluster, OFF, OFF, OFF, mode="idle") | servers(cluster, REQUIRED)
    assert tls.get_phase(tls.keep_current_phase(cluster, facts)) is REQUIRED


def test_clients_wait_until_the_servers_accept_tls(declare):
    cluster = declare()
    assert not clients(tls.keep_current_phase(cluster, servers(cluster, OFF, OFF, OFF)))
    assert clients(tls.keep_current_phase(cluster, servers(cluster, ACCEPTED, ACCEPTED, ACCEPTED)))


@pytest.mark.parametrize(("phase", "removed"), [(ACCEPTED, False), (OFF, True)])
def test_a_server_keeps_its_key_until_tls_is_off(declare, phase, removed):
    cluster = tls.with_phase(declare(OPEN), phase)
    found = resources_of(get_stage("configure"), cluster, cluster.host("z1"), servers(cluster, USED)["z1"])
    assert (FileReverted(path=tls.KEYSTORE) in found) is removed


@pytest.mark.parametrize(
    ("more", "system", "running", "old"),
    [
        (SECURE, "debian 12", "", ""),
        (SECURE, "debian ", "", ""),
        (SECURE, "ubuntu 24.04", "", ""),
        (SECURE, "debian 11", "", "3.4"),
        (SECURE, "ubuntu 22.04", "", "3.4"),
        (SECURE, "debian 12", "3.4.13", "3.4.13"),
        (tarball("3.5.10"), "ubuntu 22.04", "", ""),
        (tarball("3.5.6"), "rocky 9.3", "", "3.5.6"),
    ],
)
def test_old_releases_do_without_tls(declare, more, system, running, old):
    name, release = system.split(" ")
    cluster = declare(more)
    facts = {"z1": replace(NEW, os_id=name, os_version=release, zookeeper=ZooKeeperFacts(version=running))}
    assert tls.find_too_old_version(cluster, facts) == old
    assert bool(clients(tls.keep_current_phase(cluster, facts))) is not bool(old)


@pytest.mark.parametrize(
    ("more", "phase", "severity", "words"),
    [
        (SECURE, REQUIRED, Severity.OK, "also accepts clients without it"),
        (SECURE, USED, Severity.WARNING, "z1 does not require TLS"),
        (WITHOUT, OFF, Severity.WARNING, "zookeeper.tls is off"),
        (APACHE, REQUIRED, Severity.WARNING, "Apache Mesos cannot"),
        (tarball("3.4.14"), OFF, Severity.WARNING, "3.4.14 is too old"),
        (SECURE + "zookeeper: {settings: {sslQuorum: 'true'}}", OFF, Severity.WARNING, "has sslQuorum"),
    ],
)
def test_check_says_what_is_not_encrypted(declare, more, phase, severity, words):
    cluster = declare(more)
    [finding] = zookeeper_tls.check_zookeeper_tls(cluster, servers(cluster, phase))
    assert finding.severity is severity
    assert words in finding.text


@pytest.mark.parametrize("more", [SECURE, WITHOUT])
def test_doctor_advises_a_rotation_only_when_the_certificates_end_with_the_ca(declare, more):
    cluster = declare(more)
    vault.store_vault(cluster)
    now, status = datetime.now(UTC), ClusterStatus(hosts=())
    assert not diagnose(cluster, {}, (), status, now + timedelta(days=801))
    [cause] = diagnose(cluster, {}, (), status, now + certificates.CA_LIFETIME + timedelta(days=1))
    assert cause.fix == "mesosctl secure --rotate"


def test_authorities_of_the_same_moment_have_different_names():
    now = datetime.now(UTC)
    made = [certificates.create_ca("demo" * 20, now).certificate.encode() for _ in range(2)]
    assert len({x509.load_pem_x509_certificate(each).subject for each in made}) == 2


@pytest.mark.parametrize(
    ("name", "before", "now", "refused"),
    [
        ("zoo.cfg", "tickTime=1\n", "tickTime=2\n", False),
        ("zoo.cfg", "tickTime=1\n", "tickTime=1\nsslQuorum=true\n", True),
        ("ca.pem", "old\n", "old\n", False),
        ("ca.pem", "old\n", "new\n", True),
        ("truststore.pem", "old\n", "new\n", True),
    ],
)
def test_no_rollback_across_a_change_of_tls(tmp_path, name, before, now, refused):
    path, former = tmp_path / name, tmp_path / "former"
    (former / "files").mkdir(parents=True)
    path.write_text(now)
    (former / "files" / str(path).replace("/", "%")).write_text(before)
    (former / "paths").write_text(f"{path} file - -\n")
    program = render_script(
        "operations/upgrade/rollback.sh", dict.fromkeys(("release", "former_release", "zookeeper"), f"{tmp_path}/none")
    )
    output = subprocess.check_output(["sh", "-c", f'S={tmp_path}; tell() {{ echo "$@"; }}\n{program}'], text=True)
    assert (f"secured {path}" in output) is refused
