"""The settings of mesos-names, the service on each agent host that serves DNS names and virtual IPs (VIPs) for apps.

mesosctl writes them to a JSON file. When the file changes, the service applies new hosts and credentials without a
restart.
"""

from __future__ import annotations

import msgspec


class NamesSettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    marathons: tuple[str, ...]
    """The URLs of the Marathon servers."""
    login: str = ""
    """The credentials for Marathon, as `name:password`."""
    authorities: str = ""
    """The CA certificates that verify Marathon, as PEM."""
    masters: tuple[str, ...] = ()
    agents: tuple[str, ...] = ()
    agent_port: int = 5051
    work_dir: str
    """The directory in which the last known names are stored for the next start."""
    run_dir: str
    """The directory for unbound's and HAProxy's configurations and sockets, the tasks' resolv.conf and
    `status.json`.
    """
    address: str
    """The IP address of the DNS resolver that tasks use."""
    port: int = 53
    """The DNS port, both of the resolver and of the host's name servers."""
    vip_network: str
    """The IPv4 network from which VIPs get their addresses."""
    namespace: str = ""
    """The network namespace in which the VIPs listen. If empty, they listen in the host's own namespace.

    The network interface that connects the host to this namespace has the same name.
    """
    resolv_conf: str = "/etc/resolv.conf"
    docker_settings: str = "/etc/docker/daemon.json"
    unbound: str = "/usr/sbin/unbound"
    haproxy: str = "/usr/sbin/haproxy"
