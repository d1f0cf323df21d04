"""The checks that `mesosctl verify` runs for ZooKeeper: each server's configuration and service, and the quorum."""

from collections.abc import Callable

import pytest
from testinfra.host import Host

from mesosctl.model import Cluster, Role
from mesosctl.model import Host as Node
from mesosctl.support.refused_logins import raise_if_refused
from mesosctl.support.text import bracket_ipv6
from mesosctl.tasks.common import endpoint
from mesosctl.tasks.zookeeper import service as zookeeper_service
from mesosctl.tasks.zookeeper import tls
from mesosctl.transport import TransportError
from mesosctl.verify.checks import check
from mesosctl.verify.rounds import map_in_same_rounds
from mesosctl.verify.services import (
    assert_open_files_limit,
    assert_restarts_on_exit,
    assert_running,
    assert_starts_at_boot,
)

TITLE = "ZooKeeper"

CONFIGURATION = "/etc/zookeeper/conf/zoo.cfg"
ConnectToNode = Callable[[Node], Host]
"""The type of the fixture `on`."""


def read_zoo_cfg(host: Host) -> dict[str, str]:
    lines = host.check_output("cat %s", CONFIGURATION).splitlines()
    values: dict[str, str] = {}
    for line in lines:
        name, sign, value = line.partition("=")
        if sign and not line.lstrip().startswith("#"):
            values[name.strip()] = value.strip()
    return values


def query_server_mode(host: Host, cluster: Cluster) -> str:
    """Return the server's mode: "leader", "follower" or "standalone", or "" if it is not serving.

    The mode comes from ZooKeeper's status command `srvr`.
    """
    answer = host.run(zookeeper_service.build_srvr_command(cluster))
    return next((line.removeprefix("Mode: ") for line in answer.stdout.splitlines() if line.startswith("Mode: ")), "")


def query_all_modes(on: ConnectToNode, cluster: Cluster) -> dict[str, str]:
    """Return the mode of each ZooKeeper server by host name.

    The mode is "" for a server that is unreachable or not serving.
    """

    def query_mode(node: Node) -> tuple[str, str]:
        try:
            return node.name, query_server_mode(on(node), cluster)
        except TransportError as error:
            raise_if_refused(error)
            return node.name, ""

    return dict(map_in_same_rounds(query_mode, cluster.with_role(Role.ZOOKEEPER)))


@check(Role.ZOOKEEPER)
def test_zookeeper_members(host: Host, cluster: Cluster) -> None:
    """zoo.cfg lists every member with its ports"""
    # A line is `server.ID=HOST:PEER_PORT:ELECTION_PORT`. A semicolon and a client address may follow, and are ignored.
    listed = {name: value.partition(";")[0] for name, value in read_zoo_cfg(host).items() if name.startswith("server.")}
    servers = cluster.with_role(Role.ZOOKEEPER)
    expected = {f"server.{node.zookeeper_id}": format_server_line(node, cluster) for node in servers}

    # A standalone server needs no `server.ID` lines.
    if len(servers) == 1 and not listed:
        return
    # `has_role_lists` means that the inventory lists its hosts by role (`masters`, `agents` …). Such an inventory
    # declares no server ids, so compare only the addresses and ports.
    if cluster.origins.has_role_lists:
        assert sorted(listed.values()) == sorted(expected.values()), f"it lists {listed}"
    else:
        assert listed == expected, f"it lists {listed}"


def format_server_line(node: Node, cluster: Cluster) -> str:
    """Return the value of a server's line `server.ID=…` in zoo.cfg."""
    return f"{bracket_ipv6(node.address)}:{cluster.zookeeper.peer_port}:{cluster.zookeeper.election_port}"


@check(Role.ZOOKEEPER)
def test_zookeeper_directories(host: Host, cluster: Cluster) -> None:
    """zoo.cfg names the data directory, and only ZooKeeper's user can access it"""
    assert read_zoo_cfg(host).get("dataDir") == cluster.zookeeper.data_dir, (
        f"dataDir is {read_zoo_cfg(host).get('dataDir')}"
    )
    owner, permissions = host.check_output("stat -c '%%U %%a' %s", cluster.zookeeper.data_dir).split()
    assert owner == cluster.zookeeper.user, f"{cluster.zookeeper.data_dir} belongs to {owner}"
    assert int(permissions, 8) & 0o022 == 0, f"{cluster.zookeeper.data_dir} has the mode {permissions}"


@check(Role.ZOOKEEPER)
def test_zookeeper_purges(host: Host, cluster: Cluster) -> None:
    """Old snapshots are purged as declared"""
    config, declared = read_zoo_cfg(host), cluster.zookeeper.autopurge
    assert config.get("autopurge.purgeInterval", "0") == str(declared.interval), "the interval is different"
    assert config.get("autopurge.snapRetainCount", "3") == str(declared.retain), (
        "it keeps a different number of snapshots"
    )


@check(Role.ZOOKEEPER)
def test_zookeeper_id(host: Host, node: Node, cluster: Cluster) -> None:
    """myid is the host's persistent id"""
    myid = host.check_output("cat %s", f"{cluster.zookeeper.data_dir}/myid").strip()
    if not cluster.origins.has_role_lists:
        assert myid == str(node.zookeeper_id), f"it is {myid}"
        return

    # The inventory lists its hosts by role (`has_role_lists`), and therefore declares no ids. Compare `myid` with the
    # id that zoo.cfg gives this host instead.
    assert myid.isdecimal(), f"it is {myid}"
    config = read_zoo_cfg(host)
    if len(cluster.with_role(Role.ZOOKEEPER)) > 1 or any(name.startswith("server.") for name in config):
        listed = config.get(f"server.{myid}", "").partition(";")[0]
        assert listed == format_server_line(node, cluster), (
            f"it is {myid}, which zoo.cfg gives to {listed or 'no server'}"
        )


@check(Role.ZOOKEEPER)
def test_zookeeper_starts_with_the_host(host: Host) -> None:
    """ZooKeeper starts with the host"""
    assert_starts_at_boot(host, "zookeeper")


@check(Role.ZOOKEEPER)
def test_zookeeper_starts_again(host: Host) -> None:
    """ZooKeeper starts again when its program ends"""
    assert_restarts_on_exit(host, "zookeeper")


@check(Role.ZOOKEEPER)
def test_zookeeper_runs(host: Host, cluster: Cluster) -> None:
    """ZooKeeper runs as its own user, with the declared heap, and may open the declared number of files"""
    assert_running(host, "zookeeper")
    # Get the user and the command line of the oldest ZooKeeper process, as a list of words.
    process = host.check_output("ps -ww -o user:32=,args= -p $(pgrep -o -f org.apache.zookeeper.server)").split()
    user = process[0]
    assert user == cluster.zookeeper.user, f"it runs as {user}"

    # If Java is given several -Xmx options, the last one counts.
    heaps = [word for word in process if word.startswith("-Xmx")]
    heap = heaps[-1] if heaps else "not set"
    assert heap == f"-Xmx{cluster.zookeeper.heap}m", f"its heap is {heap}"
    assert_open_files_limit(host, "zookeeper", cluster.limits.nofile)


@check(Role.ZOOKEEPER)
def test_zookeeper_takes_part(host: Host, cluster: Cluster) -> None:
    """The server takes part in the quorum"""
    server_mode = query_server_mode(host, cluster)
    is_only_server = len(cluster.with_role(Role.ZOOKEEPER)) == 1
    assert server_mode in (("standalone", "leader") if is_only_server else ("leader", "follower")), (
        f"it is {server_mode or 'not serving'}"
    )


def skip_if_too_old_for_tls(host: Host, cluster: Cluster) -> None:
    # The status has a line such as `Zookeeper version: 3.8.4-9316c2a, built on …`.
    status = host.run(zookeeper_service.build_srvr_command(cluster)).stdout
    version = status.partition("Zookeeper version: ")[2].partition("-")[0]
    if tls.is_too_old(version):
        pytest.skip(f"ZooKeeper {version} is too old for TLS")


@check(Role.ZOOKEEPER, when=tls.is_declared)
def test_zookeeper_requires_tls(host: Host, cluster: Cluster) -> None:
    """zoo.cfg requires TLS of the other servers"""
    skip_if_too_old_for_tls(host, cluster)
    config = read_zoo_cfg(host)
    assert config.get("sslQuorum") == "true", "sslQuorum is off"
    assert config.get("portUnification") != "true", "it accepts plain connections too (portUnification)"


@check(Role.ZOOKEEPER, when=tls.is_declared)
def test_zookeeper_certificate(host: Host, node: Node, cluster: Cluster) -> None:
    """The server shows its clients a valid certificate of the cluster's authority"""
    skip_if_too_old_for_tls(host, cluster)
    if host.run("command -v openssl").rc != 0:
        pytest.skip("the host has no openssl")

    address = endpoint(node.address, cluster.zookeeper.client_port)
    command = "timeout 30 openssl s_client -brief -verify_return_error -CAfile %s -connect %s </dev/null"
    answer = host.run(command, tls.TRUSTSTORE, address).stderr
    assert "Verification: OK" in answer, f"openssl says: {' '.join(answer.splitlines()[:2]) or 'nothing'}"


@check(Role.ZOOKEEPER, once=True, when=lambda cluster: len(cluster.with_role(Role.ZOOKEEPER)) > 1)
def test_one_zookeeper_leads(on: ConnectToNode, cluster: Cluster) -> None:
    """One server leads, and all others follow it"""
    modes = query_all_modes(on, cluster)
    summary = ", ".join(
        f"{name} {f'is {server_mode}' if server_mode else 'does not serve'}" for name, server_mode in modes.items()
    )
    assert sorted(modes.values()) == ["follower"] * (len(modes) - 1) + ["leader"], summary


@check(Role.ZOOKEEPER, once=True, when=lambda cluster: len(cluster.with_role(Role.ZOOKEEPER)) > 2)
def test_quorum_survives_a_loss(on: ConnectToNode, cluster: Cluster) -> None:
    """The quorum survives the loss of any server"""
    modes = query_all_modes(on, cluster)
    serving = [name for name, server_mode in modes.items() if server_mode in ("leader", "follower")]
    majority = len(modes) // 2 + 1
    assert len(serving) - 1 >= majority, f"{len(serving)} of {len(modes)} serve"
