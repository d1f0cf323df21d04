"""Checks the hosts' names, their addresses and how SSH logs in to them."""

import re
import unicodedata

from mesosctl.errors import Severity
from mesosctl.inventory import ports
from mesosctl.model import DeclaredCluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.settings.reader import SettingsReader

_SHELL_VARIABLE = re.compile(r"\$\{|^\$[A-Za-z_]")
"""Matches `${NAME}` and a leading `$NAME`. Any other `$` may be part of a real user name, such as `host$`."""


def check_host_names(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report hosts whose names differ only in case, and a host whose address is the name of another host."""
    names: dict[str, Host] = {}
    for host in cluster.hosts:
        first = names.setdefault(host.name.lower(), host)
        if first is not host:
            reader.report_at_path(("hosts", host.name), f"`{host.name}` and `{first.name}` are the same name")

    for host in cluster.hosts:
        other = names.get(host.entry.lower())
        if other and other.name != host.name and other.entry != host.entry:
            reader.report_at_path(
                ("hosts", host.name, "address"),
                f"the address of `{host.name}` is the name of another host, which has the address {other.entry}",
                involved=(("hosts", other.name, "address"),),
            )


def check_distinct_addresses(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report hosts that are listed with the same address. If their SSH ports differ, this is only a warning."""
    seen: dict[str, Host] = {}
    for host in cluster.hosts:
        first = seen.setdefault(host.entry.lower(), host)
        if first is host:
            continue
        same_port = first.ssh.port == host.ssh.port
        reader.report_at_path(
            ("hosts", host.name, "address"),
            f"`{host.name}` and `{first.name}` have the same address {host.entry}"
            + ("" if same_port else "; only their SSH ports differ"),
            involved=(("hosts", first.name, "address"), ("hosts", host.name, "ssh", "port")),
            severity=Severity.ERROR if same_port else Severity.WARNING,
        )


def check_distinct_ssh_addresses(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report hosts that are listed with different addresses, but that SSH would reach at the same address and port."""
    seen: dict[tuple[object, ...], Host] = {}
    for host in cluster.hosts:
        ssh = host.ssh
        first = seen.setdefault(((ssh.address or host.entry).lower(), ssh.port, ssh.jump, ssh.config), host)
        if first.entry.lower() != host.entry.lower():
            reader.report_at_path(
                ("hosts", host.name, "ssh", "address"),
                f"SSH would reach `{host.name}` and `{first.name}` at the same address, {ssh.address or host.entry}",
                involved=(("ssh", "address"), ("hosts", first.name, "ssh", "address")),
                expected="a different ssh.address for each host",
            )


def check_ipv6(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    hosts = [host for host in cluster.hosts if ":" in host.address and host.roles & {Role.MASTER, Role.AGENT}]
    if hosts and not cluster.can(Capability.IPV6):
        reader.report_at_path(
            ("hosts", hosts[0].name, "address"),
            "masters and agents of Apache Mesos and Clusterd listen only on IPv4 addresses",
            involved=(("distribution",),),
            expected="an IPv4 address, or the bundled runtime",
            severity=Severity.WARNING,
        )


def check_lost_hosts(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report a current host whose address is listed in `lost_hosts`. That key is only for former hosts."""
    for host in cluster.hosts:
        if host.entry in cluster.lost_hosts:
            message = f"`{host.name}` has the address {host.entry}, which is listed in lost_hosts"
            reader.report_at_path(
                ("lost_hosts",),
                message,
                involved=(("hosts", host.name, "address"),),
                expected="the addresses of former hosts only",
            )


def check_ssh_users(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Warn if an SSH user is written as an environment variable, or with look-alikes of ordinary letters."""
    for host in cluster.hosts:
        if _SHELL_VARIABLE.search(host.ssh.user):
            reader.report_at_path(
                ports.locate_ssh_setting(host, "user", reader),
                f"mesosctl does not expand variables in the SSH user `{host.ssh.user}`",
                severity=Severity.WARNING,
                expected="the user name itself, or no user here and a `User` line in your SSH configuration",
            )
        elif not host.ssh.user.isascii() and (plain := unicodedata.normalize("NFKC", host.ssh.user)).isascii():
            reader.report_at_path(
                ports.locate_ssh_setting(host, "user", reader),
                f"the SSH user `{host.ssh.user}` has characters that only look like ASCII",
                severity=Severity.WARNING,
                expected=f"`{plain}`",
            )


def check_root_access(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report a host on which the SSH user cannot become root, and a sudo password that would not be used."""
    for host in cluster.hosts:
        involved = (("ssh", "sudo"), ("hosts", host.name, "ssh", "sudo"), ("ssh", "user"))
        if host.ssh.user != "root" and not host.ssh.sudo:
            reader.report_at_path(
                ports.locate_ssh_setting(host, "user", reader),
                f"the user {host.ssh.user} cannot become root",
                involved=involved,
                expected="sudo: true, or the user root",
            )
        elif host.ssh.sudo_password and not host.ssh.sudo:
            reader.report_at_path(
                ports.locate_ssh_setting(host, "sudo_password", reader),
                "a sudo password is set, but sudo is off",
                involved=involved,
                severity=Severity.WARNING,
                expected="sudo: true",
            )
