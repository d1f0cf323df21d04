"""Builds the cluster's DNS records: A, AAAA and SRV records for apps, virtual IPs (VIPs), masters and agents.

The names follow the scheme of Mesos-DNS, an older DNS server for Mesos. Apps are in `DOMAIN`, which is
`marathon.mesos`.

The records are written into the configuration of the DNS server unbound without escaping. That is safe because every
part of a record is either an IP address, or was validated when Marathon's answer or the settings were decoded.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping

from mesosctl.runtime.names.settings import NamesSettings
from mesosctl.shared.marathon_model.names import DOMAIN, VIP_DOMAIN, NamedApp
from mesosctl.shared.marathon_model.names_trouble import PROBE_NAME

ZONES = ("mesos", "l4lb.thisdcos.directory")
TTL = 1
"""The TTL in seconds. It can be this short because the resolver runs on the same host as its clients."""

Records = dict[str, frozenset[str]]
"""For each name, its records as type and data, such as `A 192.0.2.1`."""
AddressOf = Callable[[str], str]
"""A function that returns the IP address of a host, or "" if it is not known."""
Leader = tuple[str, int] | None
"""The host and port of a leader, or None if none is known."""

_AGENT_DOMAIN = "marathon.slave.mesos"


def build_app_records(app: NamedApp, address_of: AddressOf) -> Records:
    """Return the address and SRV records of an app and its tasks. Tasks on hosts without a known address are left out.

    Mesos-DNS gives a task's own address under `marathon.mesos`, and the address of the task's agent under
    `marathon.slave.mesos`. Here a task's address is always its agent's address, so both domains get the same records.
    """

    def iter_records(domain: str) -> Iterator[tuple[str, str]]:
        for task in app.tasks:
            if not (address := address_of(task.host)):
                continue
            yield from ((f"{name}.{domain}", _format_address(address)) for name in (task.name, *app.names))
            for port in task.ports:
                service = _format_srv(f"{task.name}.{domain}", port.number)
                for app_name in app.names:
                    srv_name = f"_{app_name}._{port.protocol}.{domain}"
                    yield srv_name, service
                    if port.name:
                        yield f"_{port.name}.{srv_name}", service

    return _group_by_name((*iter_records(DOMAIN), *iter_records(_AGENT_DOMAIN)))


def build_cluster_records(settings: NamesSettings, master: Leader, marathon: Leader, address_of: AddressOf) -> Records:
    """Return the records for the masters, the agents, the leading master and the leading Marathon."""
    hosts = [
        *(("master.mesos", host) for host in settings.masters),
        *((f"master{number}.mesos", host) for number, host in enumerate(settings.masters)),
        *(("slave.mesos", host) for host in settings.agents),
    ]
    services = [("_slave._tcp.mesos", _format_srv("slave.mesos", settings.agent_port))]

    if master:
        master_host, master_port = master
        hosts.append(("leader.mesos", master_host))
        services += [
            (f"_leader._{protocol}.mesos", _format_srv("leader.mesos", master_port)) for protocol in ("tcp", "udp")
        ]
    if marathon:
        marathon_host, marathon_port = marathon
        hosts.append((DOMAIN, marathon_host))
        services.append((f"_framework._tcp.{DOMAIN}", _format_srv(DOMAIN, marathon_port)))

    addresses = [(name, _format_address(address_of(host))) for name, host in hosts if address_of(host)]
    return _group_by_name((*addresses, *services))


def build_vip_records(addresses: Mapping[str, str]) -> Records:
    return _group_by_name((f"{name}.{VIP_DOMAIN}", _format_address(address)) for name, address in addresses.items())


def build_probe_records(address: str) -> Records:
    """Return the record for the VIP that exists only for health probes."""
    return _group_by_name([(PROBE_NAME, _format_address(address))])


def _format_address(address: str) -> str:
    return f"{'AAAA' if ':' in address else 'A'} {address}"


def _format_srv(target: str, port: int) -> str:
    return f"SRV 0 0 {port} {target}."


def _group_by_name(pairs: Iterable[tuple[str, str]]) -> Records:
    """Group (name, data) pairs by name, and drop names with a label of more than 63 characters, the limit of DNS.

    Such labels can arise because an SRV name puts an underscore before a label that is itself valid.
    """
    records: dict[str, set[str]] = {}
    for name, data in pairs:
        records.setdefault(name, set()).add(data)
    return {name: frozenset(data) for name, data in records.items() if max(map(len, name.split("."))) < 64}
