"""What the hosts of a secured cluster get: an agent-only host nothing but its own identity."""

import json
import re
import socket
import ssl
import subprocess
import threading
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl import tasks
from mesosctl.ansible import agent_logins as ansible_logins
from mesosctl.clients import endpoints
from mesosctl.facts import Facts, make_typical_facts
from mesosctl.facts.mesos import LoginFacts, MesosFacts, ServiceConfiguration
from mesosctl.inspection.check import security
from mesosctl.inventory.initial import generate_inventory, parse_given_hosts
from mesosctl.inventory.load import load_inventory, read
from mesosctl.inventory.spec import INVENTORY
from mesosctl.inventory.yaml_text import format_flow
from mesosctl.model import Cluster, Keys
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import METRICS, fingerprint
from mesosctl.operations.access import agent_logins, secure
from mesosctl.operations.recovery.recover_vault import SEEDS, rebuild_vault
from mesosctl.problems import Severity
from mesosctl.resources.types import Block, File
from mesosctl.runtime import tls, tls_revocation
from mesosctl.security import vault
from mesosctl.security.vault_merge import merge_vaults
from mesosctl.shared.acls import OBJECT_KEYS
from mesosctl.shared.logins import LoginEntry, parse_logins, verify_password
from mesosctl.tasks.common import configuration_directory
from mesosctl.tasks.mesos import shared_login
from mesosctl.tasks.mesos.flags import agent_flags, master_flags
from mesosctl.tasks.safety_checks import agents
from mesosctl.tasks.ssh import keys as ssh_keys
from tests.helpers.toolkit.without_defaults import turn_off_defaults

HOSTS = {
    "m1": "{address: 192.0.2.1, roles: [zookeeper, master, marathon, monitoring], zookeeper_id: 1}",
    "a1": "{address: 192.0.2.2, roles: [agent]}",
    "a2": "{address: 192.0.2.3, roles: [agent]}",
}
CREDENTIALS = "mesos: {authentication: {credentials: {jenkins: env:JENKINS, alice: env:ALICE}}}\n"


@pytest.fixture
def declare(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """Returns the cluster with further lines and with other hosts (None: without it), after storing its secrets."""
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
    monkeypatch.setenv("JENKINS", "password of jenkins")
    monkeypatch.setenv("ALICE", "password of alice")

    def declare(more: str = "", **hosts: str | None) -> Cluster:
        lines = "".join(f"  {name}: {text}\n" for name, text in (HOSTS | hosts).items() if text)
        (tmp_path / "inventory.yaml").write_text(f"name: demo\nsecure: true\n{more}hosts:\n{lines}")
        cluster = load_inventory(tmp_path / "inventory.yaml")
        vault.store_vault(cluster)
        return cluster

    return declare


def files(cluster: Cluster, host: str, facts: Facts | None = None) -> dict[str, File]:
    stages = (tasks.get_stage("configure"), tasks.get_stage("monitoring"))
    facts = facts or make_typical_facts("debian")
    resources = [item for stage in stages for item in tasks.resources_of(stage, cluster, cluster.host(host), facts)]
    return {Path(item.path).name: item for item in resources if isinstance(item, File)}


def logins(cluster: Cluster, host: str, program: str, facts: Facts | None = None) -> dict[str, LoginEntry]:
    return parse_logins(files(cluster, host, facts)[f"{program}-logins.json"].content)


def kinds(cluster: Cluster, host: str, program: str) -> dict[str, str]:
    return {name: login.kind for name, login in logins(cluster, host, program).items()}


def credential(cluster: Cluster, host: str) -> tuple[str, str]:
    document = json.loads(files(cluster, host)["credential"].content)
    return document["principal"], document["secret"]


def accepts(cluster: Cluster, principal: str, password: str) -> bool:
    login = logins(cluster, "m1", "master").get(principal)
    return any(verify_password(password, hashed) for hashed in (login.hashes if login else ()))


def warnings(cluster: Cluster, check: str, facts: dict[str, Facts] | None = None) -> list[str]:
    results = [each for each in security.check_security(cluster, facts or {}) if each.id == check]
    return [f"{each.text}; {each.fix}" for each in results if each.severity is Severity.WARNING]


def test_an_agent_only_host_has_no_secret_but_its_own(declare):
    cluster = declare(CREDENTIALS)
    stored = cluster.vault
    secrets = {
        **{name: secret.reveal() for name, secret in cluster.mesos.authentication.credentials.items()},
        **{name: stored.derive_passwords(name)[0] for name in (METRICS, "agent@a1", "agent@a2")},
        **{f"key of {name}": each.identity.key for name, each in stored.hosts.items()},
        "zookeeper": stored.zookeeper,
        "seed": stored.generations[0].seed,
    }
    text = "".join(file.content for file in files(cluster, "a1").values())
    assert {name for name, secret in secrets.items() if secret in text} == {"agent@a1", "key of agent@a1"}


def test_mesosctl_shows_an_agent_a_password_that_is_valid_nowhere_else(declare):
    cluster = declare()
    login = endpoints.find_agent_login(cluster, "https://192.0.2.2:5051")
    hashes = {host: logins(cluster, host, "agent")[login.user].hashes for host in ("a1", "a2")}
    assert [host for host in hashes if any(verify_password(login.password, each) for each in hashes[host])] == ["a1"]
    assert login.password == credential(cluster, "a1")[1]
    assert endpoints.find_agent_login(cluster, "https://192.0.2.1:5050") == endpoints.find_login(cluster)


def test_the_programs_have_only_the_rights_that_they_use(declare):
    cluster = declare()
    own = {"agent@a1": "agent", "agent@a2": "agent", "marathon": "framework", "operator": "admin", METRICS: "metrics"}
    assert kinds(cluster, "m1", "master") == own
    assert logins(cluster, "m1", "master")["agent@a1"].host == agent_flags(cluster, cluster.host("a1"))["hostname"]
    assert kinds(cluster, "a1", "agent") == {"operator": "admin", METRICS: "metrics"}
    assert kinds(cluster, "m1", "marathon") == {METRICS: "metrics", "mesosctl-names": "names"}
    of_prometheus = [file.content for file in files(cluster, "m1").values() if file.group == "prometheus"]
    assert cluster.vault.derive_passwords(METRICS)[0] in of_prometheus
    assert cluster.vault.passwords["operator"] not in of_prometheus


def test_credentials_of_the_inventory_are_administrators_only_if_it_lists_them_or_sets_null(declare):
    assert {"jenkins": "framework", "alice": "framework"}.items() <= kinds(declare(CREDENTIALS), "m1", "master").items()
    cluster = declare(CREDENTIALS + "hardening: {admin_credentials: null}\n")
    for host, program in (("m1", "master"), ("a1", "agent")):
        assert {"jenkins": "admin", "alice": "admin"}.items() <= kinds(cluster, host, program).items()
    cluster = declare(CREDENTIALS + "hardening: {admin_credentials: [alice]}\n")
    assert {"jenkins": "framework", "alice": "admin"}.items() <= kinds(cluster, "m1", "master").items()
    assert {*kinds(cluster, "a1", "agent")} == {"alice", "operator", METRICS}


def test_an_administrator_without_a_credential_is_an_error(declare):
    path = declare(CREDENTIALS).path
    path.write_text(path.read_text() + "hardening: {admin_credentials: [alcie]}\n")
    assert [error.message for error in read(path).errors] == ["there is no credential for `alcie`"]


def test_adding_or_removing_an_agent_restarts_nothing_on_the_other_hosts(declare):
    def restarting(cluster: Cluster) -> list[File]:
        every = (file for host in ("m1", "a1") for file in files(cluster, host).values())
        return [file for file in every if {"mesos-master", "mesos-agent", "marathon", "zookeeper"} & {*file.notify}]

    assert restarting(declare(a2=None)) == restarting(declare()) == restarting(declare(a2=None))


def test_a_removed_agent_is_refused_even_if_a_new_host_takes_its_name(declare):
    removed = credential(declare(), "a2")
    assert accepts(declare(), *removed)
    assert not accepts(declare(a2=None), *removed)
    successor = declare()
    assert not accepts(successor, *removed)
    assert accepts(successor, *credential(successor, "a2"))


def test_an_import_keeps_the_revocations_of_both_machines(declare):
    before, after = declare().vault, declare(a2=None).vault
    assert merge_vaults(before, after, may_replace=False) == merge_vaults(after, before, may_replace=False) == after


def written(cluster: Cluster, host: str, folder: Path) -> dict[str, str]:
    """The TLS variables of a host, with its files in a folder."""
    (folder / host).mkdir(exist_ok=True)
    for name, file in files(cluster, host).items():
        (folder / host / name).write_text(file.content)
    flags = agent_flags(cluster, cluster.host(host))
    directory = configuration_directory(cluster)
    return {name: value.replace(directory, str(folder / host)) for name, value in flags.items() if name.isupper()}


def connects(server: dict[str, str], client: ssl.SSLContext, name: str) -> bool:
    """Whether a client gets an answer from a server with these TLS variables."""
    near, far = socket.socketpair()

    def serve() -> None:
        with (
            suppress(OSError),
            far,
            tls.load_server_tls(server).server.wrap_socket(far, server_side=True) as connection,
        ):
            connection.sendall(b"hello")

    thread = threading.Thread(target=serve)
    thread.start()
    try:
        with near, client.wrap_socket(near, server_hostname=name) as connection:
            return connection.recv(5) == b"hello"
    except OSError:
        return False
    finally:
        thread.join()


def test_an_agents_certificate_passes_only_as_that_agent(declare, tmp_path):
    cluster = declare("browser_hosts: [marathon.example.com]\n")
    master, agent = (written(cluster, host, tmp_path) for host in ("m1", "a1"))
    names = ("a1", "192.0.2.2", "m1", "192.0.2.1", "marathon.example.com", "localhost", "127.0.0.1")
    assert [name for name in names if connects(agent, tls.load_client_tls(master).context, name)] == ["a1", "192.0.2.2"]
    peer = {**master, "LIBPROCESS_SSL_REQUIRE_CLIENT_CERT": "true"}
    assert [connects(peer, tls.load_client_tls(each).context, "m1") for each in (master, agent)] == [True, False]


def test_running_programs_refuse_the_certificate_of_a_removed_host(declare, tmp_path):
    master, stays, leaves = (written(declare(), host, tmp_path) for host in HOSTS)
    client = tls.load_client_tls(master).context
    assert connects(leaves, client, "a2")
    written(declare(a2=None), "m1", tmp_path)
    assert (connects(stays, client, "a1"), connects(leaves, client, "a2")) == (True, False)


def test_a_rotation_is_needed_after_a_host_with_the_secrets_of_servers_has_left(declare):
    cluster = declare(a2="{address: 192.0.2.3, roles: [agent, marathon]}")
    assert warnings(cluster, "mixed-roles")[0].startswith("tasks run next to servers on a2:")
    assert [agent_logins.find_revoked_secrets(cluster, cluster.host(name)).needs_rotation for name in ("a1", "a2")] == [
        False,
        True,
    ]
    for later in (declare(), declare(a2=None)):
        [warning] = warnings(later, "agent-secrets")
        assert re.fullmatch("a2 once held .* mesosctl secure --rotate", warning)
    for _ in range(3):
        vault.advance_rotation(cluster)
    assert not warnings(declare(a2=None), "agent-secrets")


def test_a_rotation_names_the_passwords_that_it_keeps(declare):
    assert secure.list_unrotated_passwords(declare()) == []
    assert secure.list_unrotated_passwords(declare(CREDENTIALS)) == [
        f"mesos.authentication.credentials.{name}" for name in ("jenkins", "alice")
    ]


def test_the_passwords_of_agents_survive_a_release_that_drops_unknown_fields(declare):
    cluster = declare()
    path = ClusterState(cluster.state_dir).secrets
    path.write_text(json.dumps({**json.loads(path.read_text()), "hosts": {}}).replace('"revoked"', '"dropped"'))
    assert credential(declare(), "a1") == credential(cluster, "a1")


def state(*, has_logins: bool = False, **login: bool) -> Facts:
    master = ServiceConfiguration(flags={"logins": "master-logins.json"} if has_logins else {})
    return replace(make_typical_facts("debian"), mesos=MesosFacts(master=master, logins=LoginFacts(**login)))


WITHOUT_LOGINS, WITH_LOGINS = state(accepts_shared=True), state(accepts_shared=True, has_logins=True)
SHARING, OWN = state(uses_shared=True), state(uses_own=True)


@pytest.mark.parametrize(
    ("facts", "updated", "principal", "is_accepted"),
    [
        pytest.param({"a1": SHARING}, ["a1"], "agent", True, id="master down"),
        pytest.param({"m1": WITHOUT_LOGINS, "a1": SHARING, "a2": SHARING}, [*HOSTS], "agent@a1", True, id="all hosts"),
        pytest.param({"m1": WITH_LOGINS, "a1": SHARING}, ["a1"], "agent@a1", True, id="masters first"),
        pytest.param({"m1": WITH_LOGINS, "a1": OWN}, ["m1", "a1"], "agent@a1", True, id="agent down"),
        pytest.param(
            {"m1": WITH_LOGINS, "a1": OWN, "a2": state(uses_own=True, rollback_needs_shared=True)},
            [*HOSTS],
            "agent@a1",
            True,
            id="rollback possible",
        ),
        pytest.param({"m1": WITH_LOGINS, "a1": OWN, "a2": OWN}, [*HOSTS], "agent@a1", False, id="finalized"),
        pytest.param({"m1": state(), "a1": state()}, ["m1", "a1"], "agent@a1", False, id="new cluster"),
    ],
)
def test_masters_accept_whatever_an_agent_uses_or_may_use(declare, facts, updated, principal, is_accepted):
    cluster = shared_login.keep_shared_login_while_needed(declare(), facts, updated)
    assert credential(cluster, "a1")[0] == principal
    assert ("agent" in logins(cluster, "m1", "master", facts.get("m1"))) == is_accepted


def test_under_ansible_an_agent_keeps_the_shared_credential_until_the_masters_are_updated(declare):
    cluster, principals = declare(), []
    for master in (WITHOUT_LOGINS, WITH_LOGINS):
        ansible_logins.mark_master_updated(cluster, cluster.host("m1"), master)
        principals.append(
            credential(ansible_logins.keep_shared_login_if_needed(cluster, cluster.host("a1"), SHARING), "a1")[0]
        )
    assert principals == ["agent", "agent@a1"]


def test_agents_keep_sharing_a_credential_that_the_acls_name(declare, tmp_path):
    rule = {"principals": {"values": ["agent"]}, "agents": {"type": "ANY"}}
    (tmp_path / "acls.json").write_text(json.dumps({"permissive": False, "register_agents": [rule]}))
    cluster = declare("mesos: {authentication: {credentials: {alice: env:ALICE}, acls: acls.json}}\n")
    assert (credential(cluster, "a1")[0], kinds(cluster, "m1", "master")["agent"]) == ("agent", "agent")
    assert METRICS in files(cluster, "a1")["acls.json"].content
    assert warnings(cluster, "agent-secrets")[0].startswith("agents share one credential")


def test_apache_mesos_gets_acls_instead_of_logins(declare):
    cluster = declare(CREDENTIALS + "distribution: preinstalled\nhardening: {admin_credentials: [alice]}\n")
    assert "logins" not in master_flags(cluster, cluster.host("m1"))
    lists = json.loads(files(cluster, "m1")["acls.json"].content)
    assert all(rule[OBJECT_KEYS[action]] == {"type": "NONE"} for action, rules in lists.items() for rule in rules)
    denied = {action: {rule["principals"]["values"][0] for rule in rules} for action, rules in lists.items()}
    assert (denied["run_tasks"], denied["register_agents"]) == ({"agent"}, {"marathon", "jenkins"})
    assert denied["update_weights"] == {"agent", "marathon", "jenkins"}
    assert "jenkins" not in files(cluster, "a1")["http_credentials"].content
    assert "zk://192.0.2.1" in files(cluster, "a1")["zk"].content


@pytest.mark.parametrize(("dropped", "refused"), [((), []), (("jwt_secret_key",), ["agent-authentication"])])
def test_requiring_tokens_is_refused_only_if_running_executors_have_none(declare, dropped, refused):
    cluster = declare()
    flags = agent_flags(cluster, cluster.host("a1"))
    assert flags.pop("authenticate_http_executors") == "true"
    agent = ServiceConfiguration(
        started=True, flags={name: value for name, value in flags.items() if name not in dropped}
    )
    facts = {"a1": replace(make_typical_facts("debian"), mesos=MesosFacts(agent=agent, tasks=("web.1",)))}
    assert [refusal.id for refusal in agents.find_refusals(cluster, facts)] == refused


@pytest.mark.parametrize(
    ("flag", "mode"),
    [
        ("""docker_config: '{"auths": {"registry.example.com": {"auth": "YTpi"}}}'""", "0600"),
        ("""executor_environment_variables: '{"http_proxy": "http://anna:secret@proxy:3128"}'""", "0600"),
        ("docker_config: file:///root/.docker/config.json", "0644"),
    ],
)
def test_only_root_can_read_a_flag_that_holds_a_secret(declare, flag, mode):
    assert files(declare(f"mesos: {{agent: {{flags: {{{flag}}}}}}}\n"), "a1")["mesos-agent-env.sh"].mode == mode


def test_check_names_every_option_of_hardening_until_it_is_on(declare, tmp_path):
    turned_off = format_flow(turn_off_defaults({})["hardening"])
    advised = "\n".join(warnings(declare(f"hardening: {turned_off}\n"), "hardening-keys"))
    assert [key for key in INVENTORY.keys["hardening"].kind.keys if key not in advised] == []
    (tmp_path / "new.yaml").write_text(generate_inventory("new", parse_given_hosts(["192.0.2.1"]), secure=True))
    new = load_inventory(tmp_path / "new.yaml")
    assert not warnings(new, "hardening-keys")
    assert master_flags(new, new.hosts[0])["zk_protect_root"] == "true"


@pytest.mark.parametrize(
    ("command", "output"),
    [
        ("true", ""),
        ("{daemon} mesos-agent", "mesos-agent\n"),
        ("{daemon} --stop mesos-master", "--stop mesos-master\n"),
        ("", None),
        ("id", None),
        ("{daemon} mesos-agent --launcher_dir=/tmp", None),
        ("{daemon} mesos-agent; id", None),
    ],
)
def test_the_restricted_key_runs_only_the_commands_of_the_start_scripts(declare, tmp_path, command, output):
    daemon = tmp_path / "sbin/mesos-daemon.sh"
    daemon.parent.mkdir()
    daemon.write_text('#!/bin/sh\necho "$@"\n')
    daemon.chmod(0o755)
    cluster = declare(f"hardening: {{restrict_node_key: true}}\nmesos: {{prefix: {tmp_path}}}\n")
    cluster = replace(cluster, keys=Keys(node_public="ssh-ed25519 AAAAC3 nodes"))
    resources = ssh_keys.resources(cluster, cluster.host("a1"), make_typical_facts("debian"))
    [line] = [item.content for item in resources if isinstance(item, Block) and "AAAAC3" in item.content]
    forced = re.fullmatch(r'restrict,from="192.0.2.1",command="(.*)" ssh-ed25519 AAAAC3 nodes\n', line)[1]
    environment = {"SSH_ORIGINAL_COMMAND": command.format(daemon=daemon)}
    done = subprocess.run(["sh", "-c", forced.replace(r"\"", '"')], env=environment, capture_output=True, text=True)
    assert (done.returncode, done.stdout) == ((1, "") if output is None else (0, output))


def test_the_certificate_of_a_renamed_host_is_revoked_under_its_new_name(declare):
    stored = replace(declare().vault, issued=())
    certificate = fingerprint(stored.hosts["m1"].identity.certificate)

    renamed = vault.rename_holders(stored, {"m1": "m2"})

    assert "m1" not in renamed.hosts
    assert certificate in vault.make_revocation(renamed, "m2").certificates


def test_a_vault_without_passwords_is_damaged(declare):
    document = json.loads(vault.format_for_masters(declare().vault))
    document["generations"][0]["passwords"] = {}
    with pytest.raises(ValueError, match="a password is missing"):
        vault.parse(json.dumps(document).encode())


@pytest.mark.parametrize("damage", [{"credentials": "{"}, {"credentials": "{}"}, {SEEDS: "[]"}, {"ca.pem": ""}])
def test_a_vault_is_rebuilt_only_from_a_master_with_intact_files(declare, damage):
    cluster = declare(m2="{address: 192.0.2.4, roles: [master]}")
    intact = {"zk-logins": ""} | {name: file.content for name, file in files(cluster, "m2").items()}

    assert rebuild_vault(cluster, {"m1": intact | damage}) is None

    rebuilt = rebuild_vault(cluster, {"m1": intact | damage, "m2": intact})
    assert rebuilt.passwords.items() >= cluster.vault.passwords.items()
    assert rebuilt.derive_passwords("agent@a1")[0] == cluster.vault.derive_passwords("agent@a1")[0]


def shake_hands_in_memory(server: ssl.SSLContext, client: ssl.SSLContext) -> None:
    """Complete the client's TLS handshake through buffers, as asyncio does."""
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    client_end = client.wrap_bio(to_client, to_server, server_hostname="192.0.2.1")
    server_end = server.wrap_bio(to_server, to_client, server_side=True)
    for end in (client_end, server_end) * 2:
        with suppress(ssl.SSLWantReadError):
            end.do_handshake()
    client_end.do_handshake()


def test_an_asynchronous_client_refuses_a_certificate_once_it_is_revoked(declare, tmp_path):
    stored = declare().vault
    identity = stored.hosts["m1"].identity
    (tmp_path / "server.pem").write_text(identity.certificate + identity.key)
    server, client = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.create_default_context(cadata=stored.trusted)
    server.load_cert_chain(tmp_path / "server.pem")
    tls_revocation.refuse_revoked(client, str(tmp_path / "revoked"))
    shake_hands_in_memory(server, client)

    (tmp_path / "revoked").write_text(fingerprint(identity.certificate))
    with pytest.raises(ssl.SSLCertVerificationError, match="it is revoked"):
        shake_hands_in_memory(server, client)
