"""Reads how the host resolves names, and writes the resolv.conf of tasks: our resolver, or else the host's servers."""

from __future__ import annotations

import contextlib
import ipaddress
import json
import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from mesosctl.runtime.names import published, routing
from mesosctl.runtime.names.settings import NamesSettings

UPLINK_FILES = ("/run/systemd/resolve/resolv.conf", "/run/NetworkManager/no-stub-resolv.conf")
"""They have the servers behind a resolver on loopback, which a bridge container cannot reach."""
_DEFAULT_BRIDGE = "docker0"
_BRIDGE = re.compile(r"docker_gwbridge|br-[0-9a-f]{12}")


class ResolvConf(NamedTuple):
    servers: tuple[str, ...] = ()
    search: tuple[str, ...] = ()
    options: tuple[str, ...] = ()

    def through(self, resolver: str) -> ResolvConf:
        """Without fallbacks: musl asks all servers at once, and would believe one that denies our names first."""
        return self._replace(servers=(resolver,))

    def text(self) -> str:
        lines = ["# Written by mesos-names from the host's settings. It is kept up to date."]
        lines += [f"nameserver {server}" for server in self.servers]
        if self.search:
            lines.append(f"search {' '.join(self.search)}")
        if self.options:
            lines.append(f"options {' '.join(self.options)}")
        return "\n".join(lines) + "\n"


class HostDns(NamedTuple):
    """How tasks would resolve names without us."""

    host: ResolvConf
    bridge: ResolvConf
    engine_has_servers: bool
    """Docker's `dns` setting: containers must not get the answers of the host's servers."""
    bridge_networks: tuple[str, ...]
    knows_default_bridge: bool
    """False if the engine's command line names another one, whose containers the resolver would refuse."""

    def servers_by_client(self, resolver: str) -> dict[str, tuple[str, ...]]:
        """The networks that may ask the resolver, each with the servers that get its other names."""
        own_network = "127.0.0.0/8" if ipaddress.ip_address(resolver).is_loopback else f"{resolver}/32"
        for_containers = self.bridge.servers if self.engine_has_servers else self.host.servers
        return {own_network: self.host.servers} | dict.fromkeys(self.bridge_networks, for_containers)


def parse(text: str, own: str) -> ResolvConf:
    """Without our `own` address: forwarding to it would be a loop."""
    servers, search, options = list[str](), list[str](), list[str]()
    for key, *values in filter(None, (re.split("[#;]", line)[0].split() for line in text.splitlines())):
        if key == "nameserver":
            servers += _addresses(values[:1], own)
        elif key in ("search", "domain"):
            search = values
        elif key == "options":
            options += values
    return ResolvConf(tuple(servers), tuple(search), tuple(options))


def _addresses(texts: Iterable[str], own: str) -> Iterator[str]:
    for text in texts:
        with contextlib.suppress(ValueError):
            if text != own:
                yield str(ipaddress.ip_address(text))


def _read(path: str) -> str:
    try:
        return Path(path).read_text(encoding="ascii", errors="ignore")
    except OSError:
        return ""


def _routable(conf: ResolvConf) -> ResolvConf:
    addresses = map(ipaddress.ip_address, conf.servers)
    routable = (address for address in addresses if address.version == 4 and not address.is_loopback)
    return conf._replace(servers=tuple(map(str, routable)))


def _read_engine(settings: NamesSettings) -> tuple[ResolvConf, str]:
    """What Docker's daemon.json sets for containers, and the name of its default bridge."""
    try:
        engine = json.loads(_read(settings.docker_settings) or "{}")
        servers, search, options = (tuple(map(str, engine.get(key) or ())) for key in ("dns", "dns-search", "dns-opts"))
    except (ValueError, AttributeError, TypeError):
        return ResolvConf(), _DEFAULT_BRIDGE
    conf = ResolvConf(tuple(_addresses(servers, settings.address)), search, options)
    return conf, str(engine.get("bridge") or _DEFAULT_BRIDGE)


def read_host(settings: NamesSettings) -> HostDns:
    host = parse(_read(settings.resolv_conf), settings.address)
    uplinks = (parse(_read(path), settings.address) for path in UPLINK_FILES)
    inherited = next((conf for conf in map(_routable, (host, *uplinks)) if conf.servers), _routable(host))
    engine, default_bridge = _read_engine(settings)
    bridges = [
        route
        for route in routing.read_table()
        if route.is_direct and (route.device == default_bridge or _BRIDGE.fullmatch(route.device))
    ]
    return HostDns(
        host=host._replace(servers=host.servers or ("127.0.0.1",)),  # as the C libraries do
        bridge=ResolvConf(
            servers=engine.servers or inherited.servers,
            search=engine.search or inherited.search,
            options=engine.options or inherited.options,
        ),
        engine_has_servers=bool(engine.servers),
        bridge_networks=tuple(sorted(str(route.network) for route in bridges)),
        knows_default_bridge=any(route.device == default_bridge for route in bridges),
    )


def publish(settings: NamesSettings, dns: HostDns, *, serving: bool, reachable: bool) -> None:
    """Write the files of tasks. `reachable`: whether bridge containers can reach the resolver. Raises OSError."""
    folder, resolver = Path(settings.run_dir, published.FOLDER), settings.address
    for_host = dns.host.through(resolver) if serving else dns.host
    for_bridge = dns.bridge.through(resolver) if serving and reachable and dns.knows_default_bridge else dns.bridge
    with_fallbacks = (resolver, *dns.bridge.servers) if reachable else dns.bridge.servers
    files = {
        published.HOST_FILE: for_host.text(),
        published.BRIDGE_FILE: for_bridge.text(),
        f"{published.HOST_FILE}.stopped": dns.host.text(),  # the unit copies these if this process is killed
        f"{published.BRIDGE_FILE}.stopped": dns.bridge.text(),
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
    """Replace the content of a mounted file. A reader never finds it empty, or with the end of the old content."""
    with open(os.open(path, os.O_RDWR | os.O_CREAT, 0o644), "r+b", buffering=0) as file:
        if (old := file.read()) != content:
            os.pwrite(file.fileno(), content.ljust(len(old), b"\n"), 0)
            file.truncate(len(content))
