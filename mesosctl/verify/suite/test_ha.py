"""The checks that `mesosctl verify` runs for high availability: the masters must agree on one elected leader."""

from testinfra.host import Host

from mesosctl.model import Cluster, Role
from mesosctl.model import Host as Node
from mesosctl.verify.checks import check
from mesosctl.verify.http import Ask, ask_all
from mesosctl.verify.suite.test_mesos import (
    format_host_port,
    has_zookeeper,
    list_zookeeper_servers,
    parse_zk_url,
    read_address_flag,
    read_flags,
)

TITLE = "HA"


def has_several_masters(cluster: Cluster) -> bool:
    return len(cluster.with_role(Role.MASTER)) > 1


@check(Role.MASTER, when=has_zookeeper)
def test_master_zookeeper(host: Host, cluster: Cluster) -> None:
    """The master is elected in the cluster's ZooKeeper"""
    flags = read_flags(host, cluster, "master")
    # The flag `zk` is either a ZooKeeper URL, or the path of a file that contains the URL.
    configured = read_address_flag(host, flags.get("zk", ""))
    assert parse_zk_url(configured) == (list_zookeeper_servers(cluster), cluster.mesos.zk_path), (
        "MESOS_zk leads elsewhere"
    )


@check(Role.MASTER, when=has_zookeeper)
def test_master_quorum(host: Host, cluster: Cluster) -> None:
    """The quorum is a majority of the masters"""
    configured = read_flags(host, cluster, "master").get("quorum", "")
    assert configured.isdigit(), f"MESOS_quorum is {configured or 'not set'}"
    assert int(configured) > len(cluster.with_role(Role.MASTER)) / 2, f"{configured} is not a majority"


@check(Role.MASTER, once=True)
def test_one_leading_master(cluster: Cluster, ask: Ask) -> None:
    """One master leads"""
    answers = ask_all(ask, cluster, Role.MASTER, "/metrics/snapshot")
    leading = [name for name, answer in answers.items() if answer.json.get("master/elected") == 1]
    assert len(leading) == 1, f"{', '.join(leading) or 'none'} leads"


@check(Role.MASTER, when=has_several_masters)
def test_redirects(node: Node, cluster: Cluster, ask: Ask) -> None:
    """The master redirects clients to the leader"""
    answer = ask(node, Role.MASTER, "/redirect")
    assert answer.status == 307, f"/redirect answers {answer.status}"
    # The location is `[scheme:]//host:port[/path]`.
    leader_address = answer.headers.get("location", "").partition("//")[2].partition("/")[0]
    master_addresses = {format_host_port(other, cluster.mesos.master.port) for other in cluster.with_role(Role.MASTER)}
    assert leader_address in master_addresses, f"it sends them to {leader_address or 'nowhere'}"


@check(Role.MASTER, once=True, when=has_several_masters)
def test_masters_agree(cluster: Cluster, ask: Ask) -> None:
    """All masters name the same leader"""
    answers = ask_all(ask, cluster, Role.MASTER, "/redirect")
    leaders = {name: answer.headers.get("location", "nobody") for name, answer in answers.items()}
    assert len(set(leaders.values())) == 1, f"they name {leaders or 'nobody'}"
