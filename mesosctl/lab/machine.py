"""Reads the facts about this machine that matter for running a lab on it.

A lab is a group of throw-away hosts that run as Docker containers. Before `lifecycle.py` starts them, it needs to know
which networks are in use, which name servers and Linux capabilities they can have, and how many of them the kernel's
limits allow.
"""

from __future__ import annotations

import ipaddress
import re
import socket
import struct
from collections.abc import Sequence
from pathlib import Path

RESOLV_CONF = (Path("/etc/resolv.conf"), Path("/run/systemd/resolve/resolv.conf"))
"""The files to look for name servers in. In the second, systemd-resolved lists the servers behind its 127.0.0.53."""
CAP_SYS_RESOURCE = 24
"""The capability's bit number in linux/capability.h."""
MAX_INOTIFY = Path("/proc/sys/fs/inotify/max_user_instances")
INOTIFY_PER_HOST = 9
"""How many inotify instances a lab host needs. They all count towards the limit of this machine's root.

A host's systemd, D-Bus, logind and containerd take 8, and a login briefly takes one or two more.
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
    """Return this machine's resolv.conf for use on lab hosts, or "" if they could not reach its name servers.

    With "", the hosts fall back to Docker's own name server. That is less realistic, because it resolves the names of
    the lab's hosts, which most real name servers would not.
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
