"""Reads the DNS configuration of the host and of Docker, and writes the resolv.conf files that Mesos tasks use.

This is part of mesos-names, the service for the cluster's DNS names. Until the service is stopped, the files
point tasks to its resolver. Afterwards the files list the servers that tasks would use without the service. There is
one file for tasks in the host's network, and one for containers on a Docker bridge. The imported module `published` has
the names of the files.
"""

from __future__ import annotations

import contextlib
import ipaddress
import json
import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from mesosctl.runtime import routing
from mesosctl.runtime.names import published
from mesosctl.runtime.names.settings import NamesSettings

UPLINK_FILES = ("/run/systemd/resolve/resolv.conf", "/run/NetworkManager/no-stub-resolv.conf")
"""The files that list the real DNS servers if the host's resolv.conf names a local stub resolver.

A stub listens on loopback, where containers on a bridge cannot reach it.
"""
_DEFAULT_BRIDGE = "docker0"
_BRIDGE = re.compile(r"docker_gwbridge|br-[0-9a-f]{12}")
"""Matches the names of Docker's other bridges."""


class ResolvConf(NamedTuple):
    """The content of a resolv.conf file."""

    servers: tuple[str, ...] = ()
    search: tuple[str, ...] = ()
    options: tuple[str, ...] = ()

    def with_only_server(self, resolver: str) -> ResolvConf:
        """Return a copy that has `resolver` as its only server.

        There must be no fallback servers. musl asks all servers at once and believes the first reply. A fallback server
        could reply first, and would say that the cluster's names do not exist.
        """
        return self._replace(servers=(resolver,))

    def render(self) -> str:
        lines = ["# Written by mesos-names from the host's settings. It is kept up to date."]
        lines += [f"nameserver {server}" for server in self.servers]
        if self.search:
            lines.append(f"search {' '.join(self.search)}")
        if self.options:
            lines.append(f"options {' '.join(self.options)}")
        return "\n".join(lines) + "\n"


class HostDns(NamedTuple):
    """How tasks would resolve names without mesos-names.

    `host` applies to tasks in the host's network, and `bridge` to containers on Docker's bridges.
    """

    host: ResolvConf
    bridge: ResolvConf
    docker_has_dns_servers: bool
    """Whether Docker's `dns` setting lists servers. If so, containers use those instead of the host's servers."""
    bridge_networks: tuple[str, ...]
    """The IP networks of Docker's bridges."""
    knows_default_bridge: bool
    """Whether Docker's default bridge was found.

    Only Docker's daemon.json is read. So the default bridge is not found if an option on dockerd's command line selects
    another bridge. That bridge is then missing from `bridge_networks`, and the resolver would refuse the queries of the
    containers on it.
    """

    def servers_by_client(self, resolver: str) -> dict[str, tuple[str, ...]]:
        """Return the networks that may query the resolver, each with the DNS servers for names outside the cluster.

        `resolver` is the resolver's own address, which is also the source address of queries from the host.
        """
        own_network = "127.0.0.0/8" if ipaddress.ip_address(resolver).is_loopback else f"{resolver}/32"
        for_containers = self.bridge.servers if self.docker_has_dns_servers else self.host.servers
        return {own_network: self.host.servers} | dict.fromkeys(self.bridge_networks, for_containers)


def parse(text: str, resolver_address: str) -> ResolvConf:
    """Parse a resolv.conf. The server `resolver_address` is left out, so that the resolver never forwards to itself."""
    servers, search, options = list[str](), list[str](), list[str]()
    for line in text.splitlines():
        without_comment = re.split("[#;]", line)[0]
        words = without_comment.split()
        if not words:
            continue
        key, *values = words
        if key == "nameserver":
            servers += _parse_addresses(values[:1], resolver_address)
        elif key in ("search", "domain"):
            search = values
        elif key == "options":
            options += values
    return ResolvConf(tuple(servers), tuple(search), tuple(options))


def _parse_addresses(texts: Iterable[str], resolver_address: str) -> Iterator[str]:
    """Yield the texts that are valid IP addresses, except `resolver_address`."""
    for text in texts:
        with contextlib.suppress(ValueError):
            if text != resolver_address:
                yield str(ipaddress.ip_address(text))


def _read(path: str) -> str:
    try:
        return Path(path).read_text(encoding="ascii", errors="ignore")
    except OSError:
        return ""


def _keep_routable_servers(conf: ResolvConf) -> ResolvConf:
    """Return a copy with only the servers that a bridge container can reach: IPv4, and not on loopback."""
    addresses = map(ipaddress.ip_address, conf.servers)
    routable = (address for address in addresses if address.version == 4 and not address.is_loopback)
    return conf._replace(servers=tuple(map(str, routable)))


def _read_docker_settings(settings: NamesSettings) -> tuple[ResolvConf, str]:
    """Return the DNS settings for containers in Docker's daemon.json, and the name of the default bridge."""
    try:
        daemon_json = json.loads(_read(settings.docker_settings) or "{}")
        servers, search, options = (
            tuple(map(str, daemon_json.get(key) or ())) for key in ("dns", "dns-search", "dns-opts")
        )
    except (ValueError, AttributeError, TypeError):
        return ResolvConf(), _DEFAULT_BRIDGE
    conf = ResolvConf(tuple(_parse_addresses(servers, settings.address)), search, options)
    return conf, str(daemon_json.get("bridge") or _DEFAULT_BRIDGE)


def read_host(settings: NamesSettings) -> HostDns:
    """Read the host's resolv.conf, Docker's settings and the routes, and return how tasks would resolve names.

    Bridge containers get the servers, search domains and options from Docker's settings. Whatever is not set there is
    inherited from the host.
    """
    host = parse(_read(settings.resolv_conf), settings.address)
    uplinks = (parse(_read(path), settings.address) for path in UPLINK_FILES)
    # Containers inherit from the host's resolv.conf. That file may have no server that containers can reach. They then
    # inherit from the first of `UPLINK_FILES` that has such a server.
    candidates = map(_keep_routable_servers, (host, *uplinks))
    inherited = next((conf for conf in candidates if conf.servers), _keep_routable_servers(host))

    docker, default_bridge = _read_docker_settings(settings)
    direct_routes = (route for route in routing.read_table() if route.is_direct)
    bridges = [route for route in direct_routes if route.device == default_bridge or _BRIDGE.fullmatch(route.device)]

    return HostDns(
        # Without any server, the C libraries use 127.0.0.1.
        host=host._replace(servers=host.servers or ("127.0.0.1",)),
        bridge=ResolvConf(
            servers=docker.servers or inherited.servers,
            search=docker.search or inherited.search,
            options=docker.options or inherited.options,
        ),
        docker_has_dns_servers=bool(docker.servers),
        bridge_networks=tuple(sorted(str(route.network) for route in bridges)),
        knows_default_bridge=any(route.device == default_bridge for route in bridges),
    )


def publish(settings: NamesSettings, dns: HostDns, *, serving: bool, reachable: bool) -> None:
    """Write the files that tell tasks and the Mesos agent how to resolve names. Raises OSError.

    The main files are the two resolv.conf files. For some containers, Docker writes the resolv.conf itself, so a third
    file has a plain list of DNS servers for them. A marker file exists only while `serving`.

    `serving` is whether the service is on. `reachable` is whether containers on a bridge can reach the resolver.
    """
    folder, resolver = Path(settings.run_dir, published.FOLDER), settings.address
    for_host = dns.host.with_only_server(resolver) if serving else dns.host
    bridge_can_use_resolver = serving and reachable and dns.knows_default_bridge
    for_bridge = dns.bridge.with_only_server(resolver) if bridge_can_use_resolver else dns.bridge
    with_fallbacks = (resolver, *dns.bridge.servers) if reachable else dns.bridge.servers

    files = {
        published.HOST_FILE: for_host.render(),
        published.BRIDGE_FILE: for_bridge.render(),
        # After a stop, `after_controller.sh` copies each `.stopped` file over the file without that suffix.
        # Tasks then fall back to their usual DNS servers.
        f"{published.HOST_FILE}.stopped": dns.host.render(),
        f"{published.BRIDGE_FILE}.stopped": dns.bridge.render(),
        published.SERVERS_FILE: " ".join(with_fallbacks),
    }

    folder.mkdir(exist_ok=True)
    for name, text in files.items():
        _overwrite(folder / name, text.encode())
    if serving:
        (folder / published.SERVING).touch()
    else:
        (folder / published.SERVING).unlink(missing_ok=True)


def _overwrite(path: Path, content: bytes) -> None:
    """Replace a file's content in place.

    The file is mounted into tasks, and the tasks would not see a new file of the same name. The new content is padded
    with newlines to the old length, and the file is truncated afterwards. So a reader never sees an empty file or
    leftovers of the old content.
    """
    with open(os.open(path, os.O_RDWR | os.O_CREAT, 0o644), "r+b", buffering=0) as file:
        if (old := file.read()) != content:
            os.pwrite(file.fileno(), content.ljust(len(old), b"\n"), 0)
            file.truncate(len(content))
