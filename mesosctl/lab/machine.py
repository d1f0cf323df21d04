"""Reads the facts about this machine that matter for running a lab on it.

Before the hosts are started, mesosctl must know which networks are already in use, and how many hosts the kernel's
limits allow. It must also know which name servers and Linux capabilities the hosts can get.
"""

import ipaddress
import re
import socket
import struct
from collections.abc import Sequence
from pathlib import Path

RESOLV_CONF = (Path("/etc/resolv.conf"), Path("/run/systemd/resolve/resolv.conf"))
"""The files that are searched for name servers, in this order.

With systemd-resolved, the first file only names the local address 127.0.0.53, and the second has the real servers.
"""
CAP_SYS_RESOURCE = 24
"""The capability's bit number in linux/capability.h."""
MAX_INOTIFY = Path("/proc/sys/fs/inotify/max_user_instances")
INOTIFY_PER_HOST = 9
"""How many inotify instances are reckoned for each lab host. They all count towards root's limit on this machine.

A host's systemd, D-Bus, logind and containerd take 8 instances permanently. The ninth is a reserve for logins. A login
takes one or two instances, but only briefly, and the hosts share their reserves.
"""


def list_routed_networks() -> list[ipaddress.IPv4Network]:
    """Return the IPv4 networks that this machine has routes to, except the default route.

    See /proc/net/route in proc(5).
    """
    networks = []
    for line in Path("/proc/net/route").read_text().splitlines()[1:]:  # the first line has the headings
        fields = line.split()
        # Columns 1 and 7 are the destination and its mask, as hexadecimal numbers in this machine's byte order.
        address, mask = (socket.inet_ntoa(struct.pack("=I", int(fields[column], 16))) for column in (1, 7))
        if mask != "0.0.0.0":
            networks.append(ipaddress.IPv4Network(f"{address}/{mask}", strict=False))
    return networks


def read_usable_resolv_conf(files: Sequence[Path] = RESOLV_CONF) -> str:
    """Return this machine's resolv.conf for use on lab hosts, or "" if the hosts could not reach its name servers.

    A container cannot reach a name server at this machine's loopback address. If the result is "", the hosts fall back
    to Docker's own name server. That fallback is less realistic, because Docker resolves the names of the lab's hosts,
    and most real name servers would not.
    """
    for file in files:
        text = file.read_text() if file.exists() else ""
        servers = re.findall(r"^nameserver\s+(\S+)", text, re.MULTILINE)
        if servers and not any(server.startswith("127.") or server == "::1" for server in servers):
            return text.strip()
    return ""


def has_capability(number: int) -> bool:
    """Return whether a capability is in this process's bounding set. A container can get no other capabilities."""
    status = Path("/proc/self/status").read_text()
    bounding = re.search(r"^CapBnd:\s*([0-9a-f]+)$", status, re.MULTILINE)
    return bounding is not None and bool(int(bounding[1], 16) >> number & 1)


def read_host_limit(file: Path = MAX_INOTIFY) -> int:
    """Return how many lab hosts can run before their systemd fails with "Too many open files". See inotify(7)."""
    return int(file.read_text()) // INOTIFY_PER_HOST
