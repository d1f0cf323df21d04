"""Facts that show which cluster a host belongs to: its recorded name and servers, and the CAs that it trusts.

Safety checks use them to notice when an inventory lists a host of another cluster. `facts/identity.sh` and
`facts/authorities.sh` collect them on the host, and `read` parses their output.
"""

from __future__ import annotations

import re

from mesosctl.facts.answer import PrintedValues
from mesosctl.model.origins import ZooKeeperIds
from mesosctl.model.vault import Authority, parse_authorities
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class ClusterRecord:
    """What mesosctl has stored on every host about the cluster that it belongs to.

    This is an excerpt of the full cluster record, which only the servers (ZooKeeper, masters and Marathon) keep.
    """

    id: str = ""
    """The cluster's id. It is "" if an earlier release of mesosctl wrote this host's excerpt."""
    name: str
    servers: tuple[str, ...]
    """The addresses of the ZooKeeper servers and masters."""
    addresses: tuple[str, ...]
    """Every address that the host itself has had in this cluster."""
    zookeeper: ZooKeeperIds = ZooKeeperIds()
    """The ids of the current and the retired ZooKeeper servers. Only servers store them."""
    edition: int = 1
    """Which edition (version) of the inventory's default values the cluster uses.

    The full record has it too. But an Ansible role on an agent cannot see the full record, and an earlier release of
    mesosctl may rewrite that record.
    """


@frozen(kw_only=True)
class IdentityFacts:
    record: ClusterRecord | None = None
    """None on a new host, and on a host that an earlier release of mesosctl has set up without such a record."""
    followed: tuple[str, ...] = ()
    """The addresses at which the host's agent and Marathon look for the leading master."""
    agents: tuple[str, ...] = ()
    """On a master, the addresses of all agents."""
    authorities: tuple[Authority, ...] = ()
    """The certificate authorities made by mesosctl that the host trusts. The one in use comes first."""


def read(answer: PrintedValues) -> IdentityFacts:
    """Parse the output of `facts/identity.sh` and `facts/authorities.sh`."""
    edition = answer.first("cluster_edition")
    record = ClusterRecord(
        id=answer.first("cluster_id"),
        name=answer.first("cluster_name"),
        servers=tuple(answer.first("cluster_servers").split()),
        addresses=tuple(answer.first("cluster_addresses").split()),
        zookeeper=_parse_zookeeper_ids(answer),
        edition=int(edition) if edition.isdecimal() else 1,
    )

    return IdentityFacts(
        record=record if record.name else None,
        followed=tuple(address for text in answer.all("mesos_follows") for address in parse_server_addresses(text)),
        agents=tuple(answer.first("cluster_agents").split()),
        authorities=parse_authorities(answer.first("authorities")),
    )


def _parse_zookeeper_ids(answer: PrintedValues) -> ZooKeeperIds:
    servers = re.findall(r"(\d+)=(\S+)", answer.first("cluster_zookeeper_ids"))
    return ZooKeeperIds(
        servers=tuple((int(number), address) for number, address in servers),
        retired=tuple(map(int, re.findall(r"\d+", answer.first("cluster_retired_ids")))),
    )


def parse_server_addresses(text: str) -> list[str]:
    """Return the hosts in a list such as `HOST:PORT,HOST:PORT`, which may be part of a `zk://` URL."""
    without_credentials = text.strip().removeprefix("zk://").rpartition("@")[2]
    servers = without_credentials.partition("/")[0]
    return [re.sub(r":\d+$", "", server).strip("[]") for server in servers.split(",") if server]
