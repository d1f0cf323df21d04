"""Turns a lab into one of the sites of tests/helpers/sites/site_table.py.

with sites.site_of("example", GATE["readme"], 2, folder) as site:
    site.write_inventory(masters=["h1"], zookeepers=["h1"], slaves=["h2"], proxy=proxy.url)
    site.type("mesosctl bootstrap inventory.yaml")

The test brings the proxy, because some need two, or one with other servers behind it.
"""

import shlex
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from itertools import cycle
from pathlib import Path

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind, Lab, LabHost
from tests.cluster.control_machines import Mounts, desk_on_host, local_desk, real_ssh_folder, sh
from tests.cluster.desk import Desk
from tests.cluster.name_server import DOMAIN, NameServer, gateway
from tests.cluster.second_factor import behind_second_factor
from tests.conftest import temporary_lab
from tests.helpers.sites.site_table import GATE, Control, Downloads, Layout, Listing, Login

ACCOUNTS = {Login.ROOT: "root", Login.SUDO: "ops"}
MIXED = (Listing.FULL_NAME, Listing.ADDRESS, Listing.ALIAS, Listing.SHORT_NAME)
"""How a mix lists its first, second, third and fourth host."""


@dataclass
class Site:
    """A lab, and a person at its control machine whose default SSH key opens the hosts."""

    lab: Lab
    layout: Layout
    desk: Desk
    entries: Mapping[str, str]
    """What this person types after `ssh`, for each lab host that can be part of a cluster."""
    mounts: Mounts
    name_server: NameServer
    """It runs only where hosts are listed by names."""

    @property
    def account(self) -> str:
        return ACCOUNTS[self.layout.login]

    def type(self, command: str, expect: int = ExitCode.OK) -> str:
        """What a command prints on the control machine."""
        return self.desk.type(command, expect)

    def write_inventory(self, *, proxy: str | None = None, **lists: Sequence[str]) -> None:
        """The README's lines. Each list has names of lab hosts."""
        lines = [f"{key}: [{', '.join(self.entries[name] for name in names)}]\n" for key, names in lists.items()]
        self.desk.save("inventory.yaml", "".join(lines) + (f"proxy: {proxy}\n" if proxy else ""))

    def page(self, url: str) -> str:
        """What is served there, "" where nothing answers."""
        return self._curl("--fail", url)

    def status_of(self, url: str) -> int:
        """The HTTP status of the answer, whoever signed the certificate. 0 where nothing answers."""
        return int(self._curl("--insecure", "--output", "/dev/null", "--write-out", "%{http_code}", url))

    def _curl(self, *arguments: str) -> str:
        """h1 asks, because a bastion hides the hosts from us. A minimal RHEL has curl, but no wget."""
        command = ["curl", "--silent", "--noproxy", "*", "--max-time", "5", *arguments]
        return self.lab.exec("h1", command).stdout.decode()


@contextmanager
def site_of(name: str, layout: Layout, hosts: int, folder: Path, kind: ImageKind = ImageKind.BAKED) -> Iterator[Site]:
    """A new lab with that many hosts for a cluster, and one more if it needs a bastion."""
    with (
        temporary_lab(name, hosts + (layout.control is Control.BASTION), kind) as lab,
        arranged(lab, layout, folder) as site,
    ):
        yield site


@contextmanager
def arranged(lab: Lab, layout: Layout, folder: Path) -> Iterator[Site]:
    """If the site has a bastion, that is the lab's last host."""
    bastion = lab.hosts[-1] if layout.control is Control.BASTION else None
    members = [host for host in lab.hosts if host != bastion]
    listings = cycle(MIXED if layout.listing is Listing.MIX else [layout.listing])
    entries = {host.name: _entry(host, listing) for host, listing in zip(members, listings, strict=False)}

    home = _home(lab, folder, _ssh_config(members, bastion, ACCOUNTS[layout.login]))
    mounts = {real_ssh_folder(): home / ".ssh"}

    if layout.login is Login.SUDO:
        for host in lab.hosts:
            configure_sshd(lab, host.name, "PermitRootLogin no")
    if bastion:
        for host in members:
            hide(lab, host.name)

    name_server = NameServer(lab, folder, forwards=layout.downloads is Downloads.DIRECT)
    try:
        if layout.listing not in (Listing.ADDRESS, Listing.ALIAS):
            _give_names(lab, name_server)
            if not bastion:  # the names behind a bastion are not known in front of it
                mounts[Path("/etc/resolv.conf")] = folder / "resolv.conf"
                (folder / "resolv.conf").write_text(name_server.resolv_conf)

        if layout.control is Control.FIRST_MASTER:
            desk = desk_on_host(lab, "h1", ACCOUNTS[layout.login], home)
        else:
            desk = local_desk(home, mounts)
        asks_for_code = bastion and layout == GATE["readme"]
        with behind_second_factor(lab, bastion, ACCOUNTS[layout.login], desk) if asks_for_code else nullcontext():
            yield Site(lab, layout, desk, entries, mounts, name_server)
    finally:
        name_server.stop()


def _entry(host: LabHost, listing: Listing) -> str:
    return {
        Listing.ADDRESS: host.address,
        Listing.FULL_NAME: f"{host.name}.{DOMAIN}",
        Listing.SHORT_NAME: host.name,
        Listing.ALIAS: f"prod-{host.name}",
    }[listing]


def _ssh_config(members: Sequence[LabHost], bastion: LabHost | None, account: str) -> str:
    blocks = [f"Host {_entry(host, Listing.ALIAS)}\n  HostName {host.address}\n" for host in members]
    if bastion:
        blocks += [f"Host gate\n  HostName {bastion.address}\n", "Host * !gate\n  ProxyJump gate\n"]
    if account != "root":
        blocks.append(f"Host *\n  User {account}\n")
    return "\n".join(blocks)


def _home(lab: Lab, folder: Path, ssh_config: str) -> Path:
    ssh = folder / "home" / ".ssh"
    ssh.mkdir(mode=0o700, parents=True)
    shutil.copy(lab.key, ssh / "id_ed25519")
    (ssh / "config").write_text(ssh_config)
    return ssh.parent


def _give_names(lab: Lab, name_server: NameServer) -> None:
    """Each host knows its own name from the line that Debian's installer writes, and the others' from the server."""
    name_server.serve({host.name: host.address for host in lab.hosts})
    for host in lab.hosts:
        lines = f"127.0.0.1\tlocalhost\n127.0.1.1\t{host.name}.{DOMAIN}\t{host.name}\n"
        sh(lab, host.name, "cat >/etc/hosts", lines.encode())
        sh(lab, host.name, "cat >/etc/resolv.conf", name_server.resolv_conf.encode())


def configure_sshd(lab: Lab, host: str, setting: str) -> None:
    sh(lab, host, f"echo {shlex.quote(setting)} >>/etc/ssh/sshd_config.d/00-site.conf; systemctl reload ssh")


def hide(lab: Lab, host: str) -> None:
    """Drop every connection from this machine to a host, until it reboots. The host still reaches this machine."""
    sh(lab, host, f"iptables -t raw -I PREROUTING -s {gateway(lab)} -p tcp --syn -j DROP")
