"""Facts about the cluster that a host belongs to. `facts/identity.sh` and `facts/authorities.sh` collect them."""

from __future__ import annotations

import re

from mesosctl.facts.answer import PrintedValues
from mesosctl.model.origins import ZooKeeperIds
from mesosctl.model.vault import Authority, authorities
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class ClusterRecord:
    """What a host has written down about its cluster."""

    id: str = ""
    """That of the cluster's record; "" if an earlier release has written the file."""
    name: str
    servers: tuple[str, ...]
    """The addresses of the ZooKeeper servers and masters."""
    addresses: tuple[str, ...]
    """Every address that the host itself has had in this cluster."""
    zookeeper: ZooKeeperIds = ZooKeeperIds()
    """Only servers record them."""
    edition: int = 1
    """As in the cluster's record, which an Ansible role on an agent cannot see, and an earlier release may rewrite."""


@frozen(kw_only=True)
class IdentityFacts:
    record: ClusterRecord | None = None
    """None on a new host, and on one that an earlier release has set up."""
    followed: tuple[str, ...] = ()
    """The addresses at which its agent and its Marathon look for the leading master."""
    agents: tuple[str, ...] = ()
    """On a master, the addresses of all agents."""
    authorities: tuple[Authority, ...] = ()
    """Those made by mesosctl that it trusts, the one in use first."""


def read(answer: PrintedValues) -> IdentityFacts:
    """The facts in a host's answer."""
    edition = answer.first("cluster_edition")
    record = ClusterRecord(
        id=answer.first("cluster_id"),
        name=answer.first("cluster_name"),
        servers=tuple(answer.first("cluster_servers").split()),
        addresses=tuple(answer.first("cluster_addresses").split()),
        zookeeper=_zookeeper_ids(answer),
        edition=int(edition) if edition.isdecimal() else 1,
    )
    return IdentityFacts(
        record=record if record.name else None,
        followed=tuple(address for text in answer.all("mesos_follows") for address in addresses_in(text)),
        agents=tuple(answer.first("cluster_agents").split()),
        authorities=authorities(answer.first("authorities")),
    )


def _zookeeper_ids(answer: PrintedValues) -> ZooKeeperIds:
    servers = re.findall(r"(\d+)=(\S+)", answer.first("cluster_zookeeper_ids"))
    return ZooKeeperIds(
        servers=tuple((int(number), address) for number, address in servers),
        retired=tuple(map(int, re.findall(r"\d+", answer.first("cluster_retired_ids")))),
    )


def addresses_in(text: str) -> list[str]:
    """The addresses in `HOST:PORT,HOST:PORT`, which may be a part of a URL."""
    servers = text.strip().removeprefix("zk://").rpartition("@")[2].partition("/")[0]
    return [re.sub(r":\d+$", "", server).strip("[]") for server in servers.split(",") if server]
