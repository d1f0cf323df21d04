"""Facts that show which cluster a host belongs to: the cluster's name and servers, and the CAs that the host trusts.

Safety checks use these facts to notice when an inventory lists a host of another cluster. `facts/identity.sh` and
`facts/authorities.sh` collect them on the host, and `read` parses the output of those scripts.
"""

import re

from mesosctl.facts.answer import PrintedValues
from mesosctl.model.origins import ZooKeeperIds
from mesosctl.model.vault import Authority, parse_authorities
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class ClusterRecord:
    """A summary of the host's cluster, which mesosctl stores on every host.

    Despite the class's name, this is only an excerpt of the full cluster record. The full record is a file that lists
    all hosts. Only the hosts that run ZooKeeper or a master keep that file.
    """

    id: str = ""
    """The cluster's id, or "" if the excerpt was written by a version of mesosctl that stored no id."""
    name: str
    servers: tuple[str, ...]
    """The addresses of the ZooKeeper servers and masters."""
    addresses: tuple[str, ...]
    """Every address that the host itself has had in this cluster."""
    zookeeper: ZooKeeperIds = ZooKeeperIds()
    """The ids of the current and the removed ZooKeeper servers. The ids are only stored on hosts with the full
    record.
    """
    edition: int = 1
    """The edition from the full record, for a run that reaches no server."""
    has_operator_keys: bool = True
    """False if the cluster has chosen not to have operator keys. This is repeated here for the same reason."""


@frozen(kw_only=True)
class IdentityFacts:
    """What a host knows about the cluster that it belongs to."""

    record: ClusterRecord | None = None
    """None on a new host, and on a host that was set up by a version of mesosctl that stored no such record."""
    master_addresses: tuple[str, ...] = ()
    """The addresses at which the host's agent and Marathon look for the leading master.

    These are the addresses of the ZooKeeper servers, or of the masters themselves.
    """
    agents: tuple[str, ...] = ()
    """On a master, the addresses of all agents."""
    authorities: tuple[Authority, ...] = ()
    """The certificate authorities of mesosctl that the host trusts. The current authority comes first."""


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
        has_operator_keys=answer.first("cluster_operator_keys") != "off",
    )

    return IdentityFacts(
        record=record if record.name else None,
        master_addresses=tuple(
            address for text in answer.all("mesos_follows") for address in parse_server_addresses(text)
        ),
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
