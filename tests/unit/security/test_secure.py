"""`secure: true`: what it makes, where it keeps it, and that the programs accept it."""

import hashlib
import json
import socket
import ssl
import subprocess
import threading
from dataclasses import replace
from itertools import pairwise
from pathlib import Path

import pytest

from mesosctl.clients import endpoints
from mesosctl.errors import RefusedError
from mesosctl.facts import Facts, make_typical_facts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.inspection.doctor.causes import diagnose
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.inventory import edit
from mesosctl.inventory.load import load_inventory, read
from mesosctl.model import Cluster, Role, Tls
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import parse_authorities
from mesosctl.operations.backup import control_machine
from mesosctl.resources.types import Command, File
from mesosctl.runtime.marathon import tls as marathon_tls
from mesosctl.runtime.tls import load_server_tls
from mesosctl.security import vault
from mesosctl.settings.mask import Mask
from mesosctl.shared.logins import parse_logins, verify_password
from mesosctl.tasks.common import configuration_directory, zookeeper_logins
from mesosctl.tasks.components import find_open_ports
from mesosctl.tasks.marathon import configuration as marathon
from mesosctl.tasks.marathon.flags import build_marathon_flags
from mesosctl.tasks.mesos import configuration as mesos
from mesosctl.tasks.mesos.flags import agent_flags, master_flags
from mesosctl.tasks.safety_checks import find_refusals
from mesosctl.tasks.safety_checks.authority import check_machine_is_current

INVENTORY = """\
name: demo
secure: true
hosts:
  m1: {address: 127.0.0.1, roles: [zookeeper, master, marathon], zookeeper_id: 1}
  a1: {address: 192.0.2.2, roles: [agent]}
"""


@pytest.fixture
def inventory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
    (tmp_path / "inventory.yaml").write_text(INVENTORY)
    return tmp_path / "inventory.yaml"


@pytest.fixture
def cluster(inventory: Path) -> Cluster:
    found = load_inventory(inventory)
    vault.store_vault(found)
    return found


def greeting(server: ssl.SSLContext, client: ssl.SSLContext, name: str) -> bytes:
    """What a client gets that connects to a server under this name."""
    listening = socket.create_server(("127.0.0.1", 0))

    def serve() -> None:
        with listening, listening.accept()[0] as raw, server.wrap_socket(raw, server_side=True) as connection:
            connection.sendall(b"hello")

    thread = threading.Thread(target=serve, daemon=True)
    thread.start()
    with (
        socket.create_connection(listening.getsockname()[:2]) as raw,
        client.wrap_socket(raw, server_hostname=name) as connection,
    ):
        found = connection.recv(5)
    thread.join()
    return found


@pytest.mark.parametrize("name", ["m1", "127.0.0.1"])
def test_a_master_is_trusted_under_its_name_and_its_address(cluster: Cluster, tmp_path: Path, name: str) -> None:
    for item in mesos.resources(cluster, cluster.host("m1"), make_typical_facts("debian")):
        if isinstance(item, File) and item.path.endswith(".pem"):
            (tmp_path / Path(item.path).name).write_text(item.content)
    folder = configuration_directory(cluster)
    flags = master_flags(cluster, cluster.host("m1"))
    found = load_server_tls(
        {key: value.replace(folder, str(tmp_path)) for key, value in flags.items() if key.isupper()}
    )
    assert found
    client = ssl.create_default_context(cadata=endpoints.get_ca_certificates(cluster))
    assert greeting(found.server, client, name) == b"hello"
    assert greeting(found.server, found.client.context, "127.0.0.1") == b"hello", "masters reach each other"


def test_marathon_serves_with_its_keystore(cluster: Cluster, tmp_path: Path) -> None:
    path = tmp_path / "keystore.p12"
    items = marathon.resources(cluster, cluster.host("m1"), make_typical_facts("debian"))
    [item] = [item for item in items if isinstance(item, Command)]
    words = item.apply.replace(cluster.marathon.keystore, str(path))
    subprocess.run(["sh", "-c", f"record() {{ :; }}; {words}"], check=True)
    check = ["sh", "-c", item.check.replace(cluster.marathon.keystore, str(path))]
    subprocess.run(check, check=True)
    path.chmod(0o644)
    assert subprocess.run(check, check=False).returncode == 1, "a key that others can read is written again"
    password = cluster.marathon.flags["ssl_keystore_password"]
    server = marathon_tls.server_context(str(path), password)
    client = ssl.create_default_context(cadata=endpoints.get_ca_certificates(cluster))
    assert greeting(server, client, "m1") == b"hello"
    other = marathon_tls.client_context(str(path), password, ignore_hostname=False)
    assert greeting(server, other, "127.0.0.1") == b"hello", "Marathons forward requests to each other"


def test_executors_of_every_user_can_verify_their_agent(cluster: Cluster) -> None:
    files = {
        item.path: item
        for item in mesos.resources(cluster, cluster.host("a1"), make_typical_facts("debian"))
        if isinstance(item, File)
    }
    authorities = files[agent_flags(cluster, cluster.host("a1"))["LIBPROCESS_SSL_CA_FILE"]]
    assert (authorities.mode, "PRIVATE" in authorities.content) == ("0644", False)


def test_no_port_is_open_to_all(cluster: Cluster) -> None:
    assert not find_open_ports(cluster)


def test_the_secrets_are_made_once_and_kept_private(inventory: Path, cluster: Cluster) -> None:
    state = ClusterState(cluster.state_dir)
    assert load_inventory(inventory).vault == cluster.vault
    assert {path.stat().st_mode & 0o777 for path in (state.secrets, state.password)} == {0o600}
    login = endpoints.find_login(cluster)
    assert login
    assert login.password == state.password.read_text().strip()
    assert endpoints.find_login(cluster, Role.MASTER) == login


def test_a_plan_stores_nothing(inventory: Path) -> None:
    assert not load_inventory(inventory).state_dir.exists()


def test_secrets_that_another_run_has_made_are_not_replaced(inventory: Path) -> None:
    first, second = load_inventory(inventory), load_inventory(inventory)
    vault.store_vault(first)
    with pytest.raises(RefusedError, match="run this again"):
        vault.store_vault(second)
    assert load_inventory(inventory).vault == first.vault


def test_a_certificate_that_ends_before_the_ca_is_replaced(inventory: Path, cluster: Cluster) -> None:
    state = ClusterState(cluster.state_dir)
    document = json.loads(state.secrets.read_text())
    document["hosts"]["agent@a1"]["until"] -= 18 * 365 * 24 * 3600  # as short as those of 0.12.0
    state.secrets.write_text(json.dumps(document))
    found = load_inventory(inventory)
    assert found.host("m1") == cluster.host("m1")
    assert found.host("a1").certificate != cluster.host("a1").certificate
    vault.store_vault(found)
    assert load_inventory(inventory).vault == found.vault


def test_further_credentials_and_an_own_login_of_zookeeper_stay(
    inventory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SECRET", "of jenkins")
    more = "mesos: {authentication: {credentials: {jenkins: env:SECRET}}}\n"
    more += "zookeeper: {credentials: {username: old, password: env:SECRET}}\n"
    inventory.write_text(INVENTORY + more)
    cluster = load_inventory(inventory)
    granted = cluster.mesos.authentication
    assert granted
    assert set(granted.credentials) == {"operator", "agent", "marathon", "jenkins"}
    assert granted.operators == "all"
    assert cluster.zookeeper.credentials
    assert cluster.zookeeper.credentials.username == "old"


def test_certificates_of_the_user_exclude_it(inventory: Path) -> None:
    inventory.write_text(INVENTORY + 'mesos: {tls: {certificate: "{host}.pem", key: "{host}.key"}}\n')
    assert "`secure`, which is on by default, creates its own certificates" in [
        error.message for error in read(inventory).errors
    ]


def test_the_messages_lead_a_secured_cluster_to_certificates_of_the_user(inventory: Path, cluster: Cluster) -> None:
    assert cluster.vault
    section = "docs/reference/servers.md#move-a-secured-cluster-to-your-own-certificates"
    inventory.write_text(INVENTORY + 'mesos: {tls: {certificate: "{host}.pem", key: "{host}.key"}}\n')
    assert any(section in error.expected for error in read(inventory).errors)

    own_tls = replace(cluster.mesos, tls=Tls(certificate="m1.pem", key="m1.key"))
    changed = replace(cluster, vault=None, mesos=own_tls, zookeeper=replace(cluster.zookeeper, credentials=None))
    refusal = check_machine_is_current(changed, {"m1": parse_authorities(cluster.vault.trusted)})
    assert refusal
    assert (refusal.id, "out of date" in refusal.text, section in refusal.fix) == ("cluster-secured", False, True)

    login = hashlib.sha256(f"mesos:{cluster.vault.zookeeper}".encode()).hexdigest()
    before = ServiceConfiguration(started=True, zookeeper=("127.0.0.1:2181",), zk_path="/mesos", login=login)
    facts = {"m1": replace(make_typical_facts("debian"), mesos=MesosFacts(master=before))}
    [refusal] = [problem for problem in find_refusals(changed, facts) if problem.id == "zookeeper-login"]
    assert refusal.fix.startswith("set zookeeper.credentials")
    assert "/usr/local/etc/mesos/zk on a master" in refusal.fix


def test_damaged_secrets_are_an_error_of_the_inventory(inventory: Path, cluster: Cluster) -> None:
    ClusterState(cluster.state_dir).secrets.write_text("{")
    [error] = read(inventory).errors
    assert "damaged" in error.message


def test_nothing_shows_a_password(cluster: Cluster) -> None:
    assert cluster.vault
    for password in (*cluster.vault.passwords.values(), cluster.vault.zookeeper, cluster.vault.keystore):
        assert password not in Mask(cluster)(f"a line with {password} in it")


def test_a_backup_takes_them_to_another_machine(
    inventory: Path, cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    contents = control_machine.collect(inventory, read(inventory), cluster)
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "other"))
    control_machine.apply(list(control_machine.plan_import(contents, inventory)), contents, inventory)
    assert load_inventory(inventory).vault == cluster.vault


def test_a_machine_without_the_passwords_cannot_replace_them(
    inventory: Path, cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert cluster.vault
    login = hashlib.sha256(f"mesos:{cluster.vault.zookeeper}".encode()).hexdigest()
    before = ServiceConfiguration(started=True, zookeeper=("127.0.0.1:2181",), zk_path="/mesos", login=login)
    facts = {"m1": replace(make_typical_facts("debian"), mesos=MesosFacts(master=before))}
    assert "zookeeper-login" not in {each.id for each in find_refusals(cluster, facts)}
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "other"))
    [refused] = [each for each in find_refusals(load_inventory(inventory), facts) if each.id == "zookeeper-login"]
    assert "state import" in refused.fix


def files(cluster: Cluster, host: str) -> dict[str, str]:
    items = mesos.resources(cluster, cluster.host(host), make_typical_facts("debian"))
    return {Path(item.path).name: item.content for item in items if isinstance(item, File)}


def accepts(cluster: Cluster, principal: str, password: str) -> bool:
    """Whether the masters accept a credential."""
    of_master = files(cluster, "m1")
    login = parse_logins(of_master["master-logins.json"]).get(principal)
    is_listed = {"principal": principal, "secret": password} in json.loads(of_master["credentials"])["credentials"]
    return is_listed or any(verify_password(password, hashed) for hashed in (login.hashes if login else ()))


def shown(cluster: Cluster) -> set[tuple[str, str]]:
    """What an agent and mesosctl's commands show to masters."""
    agent = json.loads(files(cluster, "a1")["credential"])
    login = endpoints.find_login(cluster, Role.MASTER)
    assert login
    return {(agent["principal"], agent["secret"]), (login.user, login.password)}


def is_trusted(server: Cluster, client: Cluster, folder: Path) -> bool:
    for name, content in (("trusted", client), ("presented", server)):
        (folder / name).write_text(files(content, "m1")["ca.pem" if name == "trusted" else "certificate.pem"])
    command = ["openssl", "verify", "-CAfile", str(folder / "trusted"), str(folder / "presented")]
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


@pytest.mark.needs("openssl")
def test_no_step_of_a_rotation_locks_anybody_out(inventory: Path, cluster: Cluster, tmp_path: Path) -> None:
    steps = [cluster]
    while len(vault.advance_rotation(cluster).generations) > 1:
        steps.append(load_inventory(inventory))
        vault.store_vault(steps[-1])
    steps.append(load_inventory(inventory))
    assert len(steps) == 4
    for before, after in pairwise(steps):
        for server, client in ((before, after), (after, before)):
            assert all(accepts(server, *credential) for credential in shown(client))
            assert is_trusted(server, client, tmp_path)
        its = [set(zookeeper_logins(each)) for each in (before, after)]
        assert its[0] & its[1], "each can change what the other has made in ZooKeeper"
        assert zookeeper_logins(after)[0] in its[0]
    assert not any(accepts(steps[-1], *credential) for credential in shown(steps[0]))
    assert not {*zookeeper_logins(steps[0])} & {*zookeeper_logins(steps[-1])}
    assert not is_trusted(steps[0], steps[-1], tmp_path)


def test_programs_have_both_logins_for_zookeeper_during_a_rotation(cluster: Cluster, inventory: Path) -> None:
    vault.advance_rotation(cluster)
    rotating = load_inventory(inventory)
    assert rotating.vault
    old, new = (each.zookeeper for each in rotating.vault.generations)
    assert files(rotating, "m1")["zk"] == f"zk://mesos:{old}@127.0.0.1:2181/mesos"
    assert files(rotating, "m1")["zk-logins"] == f"mesos:{new}\n"
    path = f"{configuration_directory(rotating)}/zk-logins"
    for flags in (master_flags, build_marathon_flags):
        assert flags(rotating, rotating.host("m1"))["zk_logins"] == path
        assert "zk_logins" not in flags(cluster, cluster.host("m1"))
    assert build_marathon_flags(rotating, rotating.host("m1"))["http_logins"].endswith("/http-logins")
    assert files(rotating, "m1")["http-logins"] == f"operator:{rotating.vault.generations[1].passwords['operator']}\n"
    assert new not in Mask(rotating)(f"a line with {new} in it")


def test_the_doctor_names_a_rotation_until_it_is_finished(cluster: Cluster) -> None:
    def causes() -> list[str]:
        return [cause.id for cause in diagnose(cluster, {}, [], ClusterStatus(hosts=(), healths={}))]

    found = []
    for step in (vault.advance_rotation, vault.advance_rotation, vault.advance_rotation, vault.finish_rotation):
        step(cluster)
        found.append(causes())
    assert found == [["rotation"]] * 3 + [[]]


def test_secrets_of_an_earlier_release_have_one_password_for_zookeeper(inventory: Path, cluster: Cluster) -> None:
    state = ClusterState(cluster.state_dir)
    vault.advance_rotation(cluster)
    document = json.loads(state.secrets.read_text())
    del document["rotating"]
    for each in document["generations"]:
        del each["zookeeper"]
    state.secrets.write_text(json.dumps({**document, "zookeeper": "kept"}))
    found = vault.read(state)
    assert found
    assert found.rotating
    assert zookeeper_logins(load_inventory(inventory)) == ("mesos:kept",)


def test_a_cluster_on_the_way_requires_nothing_yet(inventory: Path) -> None:
    inventory.write_text(INVENTORY.replace("secure: true", "secure: moving"))
    cluster = load_inventory(inventory)
    for flags in (master_flags(cluster, cluster.host("m1")), agent_flags(cluster, cluster.host("a1"))):
        assert flags["LIBPROCESS_SSL_SUPPORT_DOWNGRADE"] == "true"
        assert not [flag for flag in flags if flag.startswith("authenticate")]
    assert endpoints.list_marathon_urls(cluster) == ["http://127.0.0.1:8080"]
    assert endpoints.find_login(cluster, Role.MASTER) is None, "a password must not go over an open connection"
    assert find_open_ports(cluster)


@pytest.mark.parametrize("before", ["", "secure: false  # later\n", "secure: moving\n"])
def test_the_switch_is_written_into_the_inventory(inventory: Path, before: str) -> None:
    inventory.write_text("# a cluster\n" + INVENTORY.replace("secure: true\n", before))
    after = edit.with_secure(inventory, True).decode()
    line = before.replace("false", "true").replace("moving", "true") or "secure: true\n"
    assert after == "# a cluster\n" + INVENTORY.replace("secure: true\n", line)


def test_an_inventory_in_one_line_is_left_alone(inventory: Path) -> None:
    inventory.write_text("{name: demo, hosts: {m1: {roles: [master]}}}\n")
    with pytest.raises(RefusedError, match="cannot be edited safely"):
        edit.with_secure(inventory, True)


def running(cluster: Cluster) -> dict[str, Facts]:
    """The facts of hosts that run the services of a cluster, with tasks."""
    its = master_flags(cluster, cluster.host("m1")), agent_flags(cluster, cluster.host("a1"))
    master, agent = (ServiceConfiguration(runtime="bundled", started=True, flags=flags) for flags in its)
    principal = build_marathon_flags(cluster, cluster.host("m1")).get("mesos_authentication_principal")
    flags = {"mesos_authentication_principal": principal} if principal else {}
    framework = ServiceConfiguration(
        runtime="bundled",
        started=True,
        flags=flags,
        zk_path="/marathon",
        zookeeper=(f"{cluster.host('m1').address}:2181",),
    )
    facts = make_typical_facts("debian")
    return {
        "m1": replace(facts, mesos=MesosFacts(master=master, marathon=framework)),
        "a1": replace(facts, mesos=MesosFacts(agent=agent, tasks=("web.1", "pod.1"), grouped_tasks=("pod.1",))),
    }


def test_a_running_cluster_is_secured_in_two_steps_only(inventory: Path) -> None:
    clusters = {}
    for value in ("false", "moving", "true"):
        inventory.write_text(INVENTORY.replace("secure: true", f"secure: {value}").replace("127.0.0.1", "192.0.2.1"))
        clusters[value] = load_inventory(inventory)
    refused = {
        (before, after): {each.id for each in find_refusals(clusters[after], running(clusters[before]))}
        for before, after in (("false", "true"), ("false", "moving"), ("moving", "true"))
    }
    assert refused["false", "true"] >= {"agent-tls", "agent-authentication", "framework-authentication"}
    assert refused["false", "moving"] == set()
    assert refused["moving", "true"] == {"framework-authentication"}, "`mesosctl secure` asks the masters"
