"""The masters' SSH client configuration as OpenSSH reads it, and the ports in it."""

import getpass
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts import Facts, make_typical_facts
from mesosctl.facts.ssh import SshFacts
from mesosctl.model import Cluster, Hardening, Host, Keys, Role, Secret, Ssh, learned
from mesosctl.model.addresses import AddressKind, ClusterAddress
from mesosctl.model.state import ClusterState
from mesosctl.resources.types import Block, File
from mesosctl.tasks import ports
from mesosctl.tasks.network.ssh_ports import resolve_ssh_ports
from mesosctl.tasks.ssh import client as ssh_client
from mesosctl.tasks.ssh import keys as ssh_keys

needs_ssh = pytest.mark.needs("ssh")

DEBIAN = make_typical_facts("debian")
NODE_KEY = "/root/.ssh/id_ed25519_mesosctl"
MASTER = Host(name="m1", address="10.0.0.1", roles=frozenset({Role.MASTER}), host_keys=("ssh-ed25519 AAAAm",))
AGENT = Host(name="a1", address="10.0.0.2", roles=frozenset({Role.AGENT}), host_keys=("ssh-ed25519 AAAAa",))
CLUSTER = Cluster(
    name="test",
    hosts=(MASTER, replace(AGENT, learned_ssh_port=2222)),
    path=Path("inventory.yaml"),
    state_dir=Path("/nonexistent"),
    keys=Keys(node_public="ssh-ed25519 AAAAn", node_private=Secret("file:key", "private")),
)


def written(cluster: Cluster, facts: Facts = DEBIAN) -> dict[str, str]:
    resources = ssh_keys.resources(cluster, MASTER, facts)
    return {item.path: item.content for item in resources if isinstance(item, File | Block)}


def settings(folder: Path, text: str, *arguments: str) -> dict[str, list[str]]:
    """What `ssh -G` makes of a configuration if root runs it."""
    (folder / "config").write_text(text.replace("localuser root", f"localuser {getpass.getuser()}"))
    done = subprocess.run(["ssh", "-F", folder / "config", "-TG", *arguments], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    values: dict[str, list[str]] = {}
    for keyword, _, value in (line.partition(" ") for line in done.stdout.splitlines()):
        values.setdefault(keyword, []).append(value)
    return values


def with_port(port: int) -> Facts:
    return replace(DEBIAN, ssh=SshFacts(port=port))


@needs_ssh
def test_a_plain_login_gets_the_port_and_the_nodes_key_after_the_default_keys(tmp_path: Path) -> None:
    drop_in = written(CLUSTER)[ssh_client.DROP_IN]
    default_keys = settings(tmp_path, "", "root@a1")["identityfile"]
    for name in ("a1", "10.0.0.2"):
        login = settings(tmp_path, drop_in, f"root@{name}")
        assert login["port"] == ["2222"]
        assert set(default_keys) <= set(login["identityfile"][:-1])
        assert login["identityfile"][-1] == NODE_KEY


@needs_ssh
@pytest.mark.parametrize(
    ("own", "target"), [("", "git@a1"), ("", "root@other"), ("Host a1\nHostName elsewhere\n", "root@a1")]
)
def test_other_logins_stay_as_they_are(own: str, target: str, tmp_path: Path) -> None:
    drop_in = written(CLUSTER)[ssh_client.DROP_IN]
    assert settings(tmp_path, own + drop_in, target) == settings(tmp_path, own, target)


@needs_ssh
def test_the_start_scripts_have_the_port_of_each_node(tmp_path: Path) -> None:
    config = written(CLUSTER)["/root/.ssh/config_mesosctl"]
    logins = [settings(tmp_path, config, address) for address in ("10.0.0.1", "10.0.0.2")]
    assert [(*login["user"], *login["port"]) for login in logins] == [("root", "22"), ("root", "2222")]


def test_a_restricted_key_is_only_for_the_start_scripts() -> None:
    files = written(replace(CLUSTER, hosts=(MASTER, AGENT), hardening=Hardening(restrict_node_key=True)))
    assert files[ssh_client.DROP_IN] == files[ssh_client.SYSTEM_CONFIG] == ""


def test_a_nodes_key_that_is_left_alone_is_still_used() -> None:
    cluster = replace(CLUSTER, keys=Keys(keeps_present_node_key=True))
    files = written(cluster, replace(DEBIAN, ssh=SshFacts(has_node_key=True)))
    assert NODE_KEY in files[ssh_client.DROP_IN]


def test_a_system_without_drop_ins_gets_a_block_in_its_main_file() -> None:
    files = written(CLUSTER, replace(DEBIAN, ssh=SshFacts(has_client_drop_ins=False)))
    assert (files[ssh_client.DROP_IN], files[ssh_client.SYSTEM_CONFIG]) == ("", written(CLUSTER)[ssh_client.DROP_IN])


def test_many_nodes_make_no_long_line() -> None:
    agents = (replace(AGENT, name=f"agent-{number}", address=f"10.0.1.{number}") for number in range(200))
    drop_in = written(replace(CLUSTER, hosts=(MASTER, *agents)))[ssh_client.DROP_IN]
    assert max(map(len, drop_in.splitlines())) < 1024
    assert drop_in.count("agent-") == 200


@pytest.mark.parametrize(
    ("name", "entry", "kind", "ssh", "known_as"),
    [
        ("a1", "a1.corp", AddressKind.RESOLVED, Ssh(), "a1,10.0.0.2,a1.corp"),
        ("prod-a1", "prod-a1", AddressKind.FOUND, Ssh(), "prod-a1,10.0.0.2"),
        ("a1", "gateway", AddressKind.FOUND, Ssh(port=2201), "a1,10.0.0.2"),
        ("gateway", "gateway", AddressKind.FOUND, Ssh(port=2201), "10.0.0.2"),
        ("gateway", "gateway", AddressKind.FOUND, Ssh(address="gateway:2201"), "10.0.0.2"),
        ("localhost", "localhost", AddressKind.FOUND, Ssh(), "10.0.0.2"),
        ("127.0.0.1", "127.0.0.1", AddressKind.FOUND, Ssh(port=2201), "10.0.0.2"),
    ],
)
def test_a_key_is_not_known_under_the_name_of_another_machine(
    name: str, entry: str, kind: AddressKind, ssh: Ssh, known_as: str
) -> None:
    place = ClusterAddress(entry=entry, ip=AGENT.address, kind=kind)
    agent = replace(AGENT, name=name, place=place, ssh=ssh, learned_ssh_port=22)
    assert f"\n{known_as} ssh-ed25519 AAAAa" in written(replace(CLUSTER, hosts=(MASTER, agent)))[ssh_client.KNOWN_HOSTS]


def test_the_port_comes_from_the_host_and_is_remembered_for_runs_without_it(tmp_path: Path) -> None:
    declared = replace(CLUSTER, hosts=(replace(MASTER, ssh=Ssh(port=2201)), AGENT))
    whole = resolve_ssh_ports(declared, {"m1": with_port(22), "a1": with_port(2222)})
    assert [next(ports.list_listening_ports(whole, host)).number for host in whole.hosts] == [22, 2222]
    assert "[a1]:2222,[10.0.0.2]:2222 " in written(whole)[ssh_client.KNOWN_HOSTS]

    state = ClusterState(tmp_path)
    state.learned.write_text(learned.format_learned(whole.origins.learned))
    later = learned.apply_learned(declared, learned.read(state))
    assert written(resolve_ssh_ports(later, {"m1": with_port(22)})) == written(whole)

    assert resolve_ssh_ports(later, {"a1": with_port(22)}).origins.learned.ssh_ports == (("m1", 22),)
