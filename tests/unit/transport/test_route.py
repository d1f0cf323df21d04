"""One place decides whether a service is reached directly or through SSH."""

import ast
import re
import socket
from dataclasses import replace
from pathlib import Path

import pytest

import mesosctl
from mesosctl.cli.output import status_table
from mesosctl.inspection.status import pages
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Cluster, Host, Role, Ssh
from mesosctl.model.addresses import AddressKind, ClusterAddress
from mesosctl.tasks.marathon.component import MarathonHealth
from mesosctl.tasks.mesos.master import MastersHealth
from mesosctl.tasks.status import HostStatus
from mesosctl.transport.http import route
from mesosctl.transport.http.route import Routes, Way
from tests.helpers.repository.advice import commands_in, parse

PACKAGE = Path(mesosctl.__file__).parent
OWN_KEY = "ssh-ed25519 AAAAours"
NAMES = {"m1.corp": "10.0.0.11", "public.corp": "203.0.113.10", "this-machine": "127.0.1.1", "localhost": "127.0.0.1"}


@pytest.fixture(autouse=True)
def ssh_config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A control machine with a name server, a host key, and an empty ~/.ssh/config."""
    resolve = socket.getaddrinfo

    def look_up(name: str, port: int | None, **options: int) -> object:
        return resolve(NAMES.get(name, name), port, **options, flags=socket.AI_NUMERICHOST)

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    (tmp_path / "ssh_host_ed25519_key.pub").write_text(f"{OWN_KEY} root@here\n")
    monkeypatch.setattr(route, "OWN_HOST_KEY_FOLDER", tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".ssh").mkdir()
    return tmp_path / ".ssh/config"


def way_to(host: Host, *others: Host, via_ssh: bool = False) -> Way:
    cluster = Cluster(name="test", hosts=(host, *others), path=Path("inventory.yaml"), state_dir=Path("state"))
    return Routes(cluster, via_ssh=via_ssh).find_way(host)


def server(address: str = "10.0.0.11", ssh: Ssh | None = None, name: str = "m1") -> Host:
    return Host(name=name, address=address, roles=frozenset({Role.MASTER}), ssh=ssh or Ssh())


@pytest.mark.parametrize(
    ("host", "configuration", "way"),
    [
        (server(), "", Way.DIRECT),
        (server(ssh=Ssh(port=2222)), "", Way.DIRECT),
        (server("unknown.corp"), "", Way.DIRECT),
        (server(), "HostName m1.corp", Way.DIRECT),
        (server(), "HostName this-machine", Way.DIRECT),
        (server(), "ProxyJump none", Way.DIRECT),
        (server(), 'HostName "', Way.DIRECT),
        (server("127.0.0.1"), "", Way.DIRECT),
        (server("localhost"), "", Way.DIRECT),
        (server(ssh=Ssh(jump="none")), "ProxyJump gate", Way.DIRECT),
        (server(ssh=Ssh(jump="gate")), "", Way.TUNNEL_FIRST),
        (server(ssh=Ssh(jump="gate")), 'HostName "', Way.TUNNEL_FIRST),
        (server(), "ProxyJump gate", Way.TUNNEL_FIRST),
        (server(), "ProxyCommand nc %h %p", Way.TUNNEL_FIRST),
        (server(), "HostName public.corp", Way.TUNNEL_FIRST),
        (server(), "HostName 203.0.113.10", Way.TUNNEL_FIRST),
        (server(), "HostName 127.0.0.1\nPort 2201", Way.TUNNEL_FIRST),
        (server(ssh=Ssh(address="203.0.113.10")), "", Way.TUNNEL),
        (server("127.0.0.1", Ssh(port=2201)), "", Way.TUNNEL),
        (server("127.0.0.1", Ssh(port=2201)), 'HostName "', Way.TUNNEL),
        (server("localhost"), "Port 2201", Way.TUNNEL),
        (server("127.0.0.1", Ssh(jump="gate")), "", Way.TUNNEL),
        (replace(server("127.0.0.1", Ssh(port=2222)), host_keys=(OWN_KEY,)), "", Way.DIRECT),
    ],
)
def test_the_way_follows_that_of_ssh(host: Host, configuration: str, way: Way, ssh_config: Path) -> None:
    ssh_config.write_text(configuration + "\n")
    assert way_to(host) is way


@pytest.mark.parametrize(
    ("entry", "port", "way"),
    [
        ("m1.corp", 22, Way.DIRECT),
        ("localhost", 22, Way.DIRECT),
        ("public.corp", 22, Way.TUNNEL_FIRST),
        ("203.0.113.10", 22, Way.TUNNEL_FIRST),
        ("127.0.0.1", 2201, Way.TUNNEL_FIRST),
    ],
)
def test_an_entry_is_direct_if_it_leads_to_the_address_that_the_survey_found(entry: str, port: int, way: Way) -> None:
    place = ClusterAddress(entry=entry, ip="10.0.0.11", kind=AddressKind.FOUND)
    assert way_to(replace(server(ssh=Ssh(port=port)), place=place)) is way


def test_via_ssh_and_any_ssh_address_apply_to_all_hosts() -> None:
    assert way_to(server(), via_ssh=True) is Way.TUNNEL
    assert way_to(server(), server("10.0.0.12", Ssh(address="203.0.113.12"), "m2")) is Way.TUNNEL
    assert way_to(server(), server("10.0.0.12", Ssh(jump="gate"), "m2")) is Way.DIRECT


CONNECTING = {
    "AsyncClient",
    "ClientSession",
    "Forwarder",
    "HTTPConnection",
    "HTTPSConnection",
    "HttpClient",
    "KazooClient",
    "build_opener",
    "create_connection",
    "dial_directly",
    "open_connection",
    "socket",
    "urlopen",
}
MAY_CONNECT = {
    ("clients/apis.py", "HttpClient"): "dials with Routes, unless --marathon has given a URL",
    ("clients/zookeeper.py", "KazooClient"): "dials with Routes",
    ("inspection/probes/agent_probes.py", "HttpClient"): "dials with SshRoute",
    ("inspection/probes/probe_route.py", "Forwarder"): "sees the agents as the leading master does",
    ("inspection/probes/probe_route.py", "dial_directly"): "only if sshd does not forward, and Routes allows it",
}
OUTSIDE_THE_RULE = ("runtime/", "transport/", "dev/", "lab/", "distribution/")
"""They run on the hosts, implement the rule, or connect to this machine's own programs and to download sites."""


def test_no_other_code_connects_to_a_cluster() -> None:
    """If this fails, get the client from `ClusterApis`, or its socket from `Routes.dial`."""
    calls = set()
    for path in PACKAGE.rglob("*.py"):
        name, text = path.relative_to(PACKAGE).as_posix(), path.read_text()
        if name.startswith(OUTSIDE_THE_RULE) or not any(f"{function}(" in text for function in CONNECTING):
            continue
        for node in ast.walk(ast.parse(text)):
            if isinstance(node, ast.Call) and (called := ast.unparse(node.func).rpartition(".")[2]) in CONNECTING:
                calls.add((name, called))
    assert calls == MAY_CONNECT.keys()


def status_text(folder, inventory, capsys, *, marathon, master, show=status_table.show_status):
    """What `status`, or the function `show`, prints while these hosts lead."""
    (folder / "inventory.yaml").write_text(inventory)
    cluster = load_inventory(folder / "inventory.yaml")
    healths = {
        "marathon": MarathonHealth(leaders=(marathon,), followers=(), missing=(), address="", apps=0, tasks=0),
        "masters": MastersHealth(
            leaders=(master,),
            followers=(),
            missing=(),
            address="",
            agents=1,
            agents_declared=1,
            drained=(),
            draining=(),
            frameworks=1,
            tasks=0,
        ),
    }
    show(cluster, ClusterStatus(hosts=(HostStatus(host=master),), healths=healths), verbose=False)
    return capsys.readouterr().out


LISTS = "name: test\nmasters: [m1=10.0.0.11, m2=10.0.0.12, m3=10.0.0.13]\nagents: [a1=10.0.0.21]\n"
BASTION = "ssh: {jump: gate}\n"


@pytest.mark.parametrize(
    ("ssh", "urls"),
    [
        ("", ["https://10.0.0.13:8080", "https://10.0.0.12:5050"]),
        (BASTION, ["https://localhost:8080", "https://localhost:5050"]),
    ],
)
def test_start_cluster_ends_with_the_web_uis_and_the_next_command(tmp_path, monkeypatch, capsys, ssh, urls):
    monkeypatch.setattr(ClusterStatus, "is_working", True)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(pages, "is_in_use", lambda port: False)
    text = status_text(
        tmp_path, LISTS + ssh, capsys, marathon="m3", master="m2", show=status_table.show_started_cluster
    )

    ending = text.partition("\n\nWeb UIs:\n")[2].splitlines()
    assert [line.split()[:2] for line in ending[:2]] == [["Marathon", urls[0]], ["Mesos", urls[1]]]
    assert ("mesosctl ssh m2 -N" in text) == bool(ssh)
    assert ending[-2:] == ["Next, run a first app:", "    mesosctl app run --id /hello --cmd 'echo Hello; sleep 1d'"]


def test_status_prints_a_tunnel_to_the_pages_of_the_leaders(tmp_path, monkeypatch, capsys) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(pages, "is_in_use", lambda port: False)
    monkeypatch.setattr("mesosctl.cli.screen.get_line_width", lambda err: 40)
    text = status_text(tmp_path, LISTS + BASTION, capsys, marathon="m3", master="m2")
    command = "mesosctl ssh m2 -N -L 8080:10.0.0.13:8080 -L 5050:10.0.0.12:5050"
    assert f"\n    {command}\n" in text
    assert "Marathon at https://localhost:8080 and Mesos at https://localhost:5050" in " ".join(text.split())
    [words] = commands_in(f"`{command}`")
    parse(words)

    assert "localhost" not in status_text(tmp_path, LISTS, capsys, marathon="m3", master="m2")


def test_a_marathon_on_other_hosts_gets_its_own_tunnel_with_the_same_inventory(tmp_path, monkeypatch, capsys) -> None:
    monkeypatch.setattr(pages, "is_in_use", lambda port: False)
    apart = "marathons: [w1=10.0.0.31]\nmarathon: {port: 443}\n"
    text = status_text(tmp_path, LISTS + BASTION + apart, capsys, marathon="w1", master="m1")
    assert f"mesosctl ssh -i {tmp_path}/inventory.yaml w1 -N -L 8443:10.0.0.31:443\n" in text
    assert f"mesosctl ssh -i {tmp_path}/inventory.yaml m1 -N -L 5050:10.0.0.11:5050\n" in text


def test_a_port_that_is_in_use_here_is_not_forwarded(tmp_path, capsys) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        used = listener.getsockname()[1]
        inventory = f"{LISTS}{BASTION}marathon: {{port: {used}}}\n"
        text = status_text(tmp_path, inventory, capsys, marathon="m1", master="m1")

    [local] = re.findall(rf"-L (\d+):10.0.0.11:{used} ", text)
    assert int(local) > used
    assert f"Marathon at https://localhost:{local} " in text
