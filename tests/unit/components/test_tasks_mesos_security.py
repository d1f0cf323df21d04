"""What hosts are given for authentication and TLS, read by the programs' own code."""

import json
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Cluster
from mesosctl.resources.types import Command, File, FileReverted
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.flags.base import load
from mesosctl.runtime.flags.master import MasterFlags
from mesosctl.runtime.http.credentials import read_credential, read_credentials
from mesosctl.settings.mask import Mask
from mesosctl.tasks.marathon import configuration as marathon
from mesosctl.tasks.mesos import configuration as mesos
from mesosctl.tasks.mesos import service as mesos_service
from mesosctl.tasks.mesos.flags import agent_flags, master_flags
from tests.helpers.toolkit.without_defaults import with_defaults_off

INVENTORY = with_defaults_off("""\
name: demo
hosts:
  m1: {address: 192.0.2.1, roles: [zookeeper, master, marathon], zookeeper_id: 1}
  a1: {address: 192.0.2.2, roles: [agent]}
mesos:
  authentication:
    credentials: {agent: env:AGENT, marathon: env:MARATHON, operator: env:OPERATOR}
    agents: agent
    marathon: marathon
    operators: all
    acls: acls.json
  tls: {certificate: "{host}.pem", key: "{host}.key", ca: ca.pem}
""")
CERTIFICATE = "-----BEGIN CERTIFICATE-----\nof {}\n-----END CERTIFICATE-----\n"
KEY = "-----BEGIN PRIVATE KEY-----\nthe private key of {}\n-----END PRIVATE KEY-----\n"


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    for name in ("AGENT", "MARATHON", "OPERATOR"):
        monkeypatch.setenv(name, f"secret of {name.lower()}, é")
    for host in ("m1", "a1"):
        (tmp_path / f"{host}.pem").write_text(CERTIFICATE.format(host))
        (tmp_path / f"{host}.key").write_text(KEY.format(host))
        (tmp_path / f"{host}.key").chmod(0o600)
    (tmp_path / "ca.pem").write_text(CERTIFICATE.format("all"))
    (tmp_path / "acls.json").write_text('{"permissive": true}')
    (tmp_path / "inventory.yaml").write_text(INVENTORY)
    return load_inventory(tmp_path / "inventory.yaml")


def placed(cluster: Cluster, name: str, folder: Path) -> dict[str, str]:
    """The environment of a host's program, with its files placed below a folder in place of the host's root."""
    host = cluster.host(name)
    for item in mesos.resources(cluster, host, make_typical_facts("debian")):
        if isinstance(item, File):
            path = folder / item.path.lstrip("/")
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(item.content)
            secret = path.name in mesos.READ_BY and not path.name.endswith((".sh", "ca.pem"))
            assert item.mode == ("0600" if secret else "0644"), path
            assert ("secret of" in item.content or "PRIVATE" in item.content) <= secret
    flags = master_flags(cluster, host) if name == "m1" else agent_flags(cluster, host)
    return {
        (key if key.startswith("LIBPROCESS") else f"MESOS_{key}"): value.replace("file:///", f"file://{folder}/")
        for key, value in flags.items()
    }


def test_a_master_has_all_credentials(cluster: Cluster, tmp_path: Path) -> None:
    flags, _ = load(MasterFlags, [], placed(cluster, "m1", tmp_path))
    assert flags.credentials
    assert list(read_credentials(flags.credentials)) == ["operator", "agent", "marathon"], "the first is for questions"
    assert flags.authenticate_agents
    assert flags.authenticate_http_frameworks
    assert flags.authenticate_http_readonly
    assert flags.authenticate_http_readwrite
    assert flags.acls


def test_an_agent_has_its_own_and_those_of_operators(cluster: Cluster, tmp_path: Path) -> None:
    environment = placed(cluster, "a1", tmp_path)
    flags, _ = load(AgentFlags, [], environment)
    assert flags.credential
    assert read_credential(flags.credential).secret == "secret of agent, é"
    assert flags.http_credentials
    assert list(read_credentials(flags.http_credentials)) == ["operator"]
    assert environment["LIBPROCESS_SSL_KEY_FILE"] == "/usr/local/etc/mesos/key.pem"
    assert environment["LIBPROCESS_SSL_VERIFY_SERVER_CERT"] == "true"
    assert "of a1" in (tmp_path / "usr/local/etc/mesos/certificate.pem").read_text()


def test_marathon_registers_with_its_own(cluster: Cluster) -> None:
    found = marathon.resources(cluster, cluster.host("m1"), make_typical_facts("debian"))
    script, secrets = (item for item in found[:2] if isinstance(item, File))
    assert "--mesos_authentication_principal marathon" in script.content
    assert "--mesos_authentication" in script.content.replace('"$@"', "").split()
    assert "secret of" not in script.content
    assert (secrets.mode, "secret of marathon" in secrets.content) == ("0600", True)
    assert "LIBPROCESS_SSL_ENABLED=true" in secrets.content


def test_the_probes_use_both(cluster: Cluster) -> None:
    question = mesos_service.build_leadership_query(cluster, cluster.host("m1"))
    assert "openssl s_client" in question
    assert "/usr/local/etc/mesos/credentials" in question


def test_nothing_of_it_is_shown(cluster: Cluster) -> None:
    mask = Mask(cluster)
    for text in ("secret of agent, é", json.dumps("secret of operator, é"), KEY.format("a1")):
        assert "of a" not in mask(text)
        assert "of operator" not in mask(text)


def test_switched_off_it_goes(cluster: Cluster) -> None:
    host = cluster.host("a1")
    on = [item.id for item in mesos.resources(cluster, host, make_typical_facts("debian")) if isinstance(item, Command)]
    assert on == ["key /usr/local/etc/mesos/executor_key"]
    plain = replace(cluster, mesos=replace(cluster.mesos, authentication=None, tls=None))
    plain = replace(plain, hosts=tuple(replace(each, certificate="", key=None) for each in plain.hosts))
    gone = {
        item.path
        for item in mesos.resources(plain, plain.host("a1"), make_typical_facts("debian"))
        if isinstance(item, FileReverted)
    }
    names = ("credential", "http_credentials", "acls.json", "certificate.pem", "key.pem", "ca.pem", "executor_key")
    assert {f"/usr/local/etc/mesos/{name}" for name in names} <= gone


def test_another_prefix_takes_the_key_of_the_executors_along(cluster: Cluster, tmp_path: Path) -> None:
    old = tmp_path / "old/executor_key"
    old.parent.mkdir()
    old.write_text("key")
    moved = replace(cluster, mesos=replace(cluster.mesos, prefix=str(tmp_path)))
    (tmp_path / "etc/mesos").mkdir(parents=True)
    agent = ServiceConfiguration(flags={"jwt_secret_key": f"file://{old}"})
    facts = replace(make_typical_facts("debian"), mesos=MesosFacts(agent=agent))
    [made] = [item for item in mesos.resources(moved, moved.host("a1"), facts) if isinstance(item, Command)]
    subprocess.run(["sh", "-c", f"record() {{ :; }}; {made.apply}"], check=True)
    assert (tmp_path / "etc/mesos/executor_key").read_text() == "key"


def test_a_host_without_a_ca_gets_only_its_own_certificate_and_key(cluster, tmp_path):
    (tmp_path / "inventory.yaml").write_text(INVENTORY.replace(", ca: ca.pem", ""))
    flags = placed(load_inventory(tmp_path / "inventory.yaml"), "a1", tmp_path / "root")

    files = {path.name: path.read_text() for path in (tmp_path / "root").rglob("*.pem")}
    assert files == {"certificate.pem": CERTIFICATE.format("a1"), "key.pem": KEY.format("a1")}
    assert "LIBPROCESS_SSL_CA_FILE" not in flags
