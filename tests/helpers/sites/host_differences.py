"""The list of all that an installation may change on a bare host, in the terms of `host_state.sh`."""

from __future__ import annotations

import re
from typing import NamedTuple


class Difference(NamedTuple):
    pattern: str
    """Matches the beginning of a line that has appeared (`+`) or disappeared (`-`)."""
    mention: str
    """The words with which docs/reference/host-changes.md mentions it."""
    survives_reset: bool = False


_OUR_UNITS = r"(zookeeper|marathon|mesos-[a-z-]+|docker)\.(service|socket)"
_OUR_SERVERS = (
    r"(java|marathon|mesos-\w+|haproxy|prometheus\S*) tcp \S+:(2181|[23]888|505[01]|8080|80|443|909[03]|9100)$"
)

DECLARED = [
    Difference(r"\+(account|group): mesos-task:", "`mesos-task`"),
    Difference(rf"\+(process: {_OUR_UNITS} |unit: {_OUR_UNITS} enabled)", "Each service is a systemd unit"),
    Difference(rf"\+listener: {_OUR_SERVERS}", "the cluster's ports"),
    Difference(r"\+listener: \S+ (tcp|udp) (198\.19\.240\.1|127\.0\.53\.53):53$", "127.0.53.53"),
    Difference(r"\+(interface: |mount: /run/netns/)mesos-names$", "a network interface and a network namespace"),
    Difference(r"\+route: (unreachable )?198\.19\.24", "routes for `198.19.240.0/20`"),
    Difference(r"\+rule: table inet mesosctl_task_ports", "`inet mesosctl_task_ports`"),
    Difference(r"\+listener: named (tcp|udp) (198\.19\.240\.5|\[fe80:\S+%mesos-names):53$", "a network interface"),
    Difference(r"\+firewalld: public\s+(ports:|rule) ", "the cluster's ports"),
    Difference(r".file: /etc/hosts ", "`/etc/hosts`"),
    Difference(r".file: /etc/wgetrc ", "`/etc/wgetrc`"),
    Difference(r".file: /root/.ssh/authorized_keys ", "`~/.ssh/authorized_keys`"),
    Difference(r"\+file: /etc/docker/daemon.json ", "`/etc/docker/daemon.json`"),
    *(
        Difference(pattern, mention, survives_reset=True)
        for pattern, mention in [
            (r"\+(account|group): (zookeeper|prometheus):", "The accounts `zookeeper` and `prometheus` stay"),
            (r"\+(account|group): (docker|haproxy|unbound):", "their own accounts and groups"),
            (r".file: /etc/(passwd|group|g?shadow)-? ", "their own accounts and groups"),
            (r"\+alternative: \w+ auto /usr/lib/jvm/", "alternatives"),
            (r"\+(process: |unit: |listener: )containerd(\.service (\d|enabled)| tcp 127\.0\.0\.1:)", "containerd"),
            (r".sysctl: net/ipv4/(ip_forward|conf/\w+/forwarding):", "`net.ipv4.ip_forward`"),
            (r".sysctl: net/ipv4/conf/all/accept_redirects:", "ICMP redirects"),
            (r"\+rule: :FORWARD DROP", "the policy of the chain FORWARD"),
            (r"\+(interface: |route: .* dev |rule: -A .*)(docker0|DOCKER)", "`docker0` and its packet rules"),
            (r"\+listener: named (tcp|udp) 172\.17\.0\.1:53$", "its bridge `docker0`"),
            (r"\+firewalld: docker|.file: /etc/firewalld/(zones|policies)/", "reloads firewalld"),
            # A removed package leaves its init script, which becomes executable again with the package.
            (r"-file: /etc/init\.d/(docker|haproxy) 644 ", "leaves its configuration"),
            (r"\+mount: /run/netns$", "a network namespace"),
            (r".file: /etc/ld.so.cache ", "its dependencies"),
            (r"\+file: /etc/(\.java/|ssl/certs/java/|docker/key.json|apparmor.d/local/)", "leaves its configuration"),
        ]
    ),
]


def find_undeclared(before: set[str], after: set[str], *, after_reset: bool) -> list[str]:
    """Return the differences that are not declared.

    New packages and their new files need no entry. Nor do the files that mesosctl records as its creation, which
    `test_host_changes.py` compares with the manual.
    """
    added = [
        line
        for line in after - before
        if not line.startswith("package: ") and not (line.startswith("file: ") and f"owned: {line.split()[1]}" in after)
    ]
    lines = [*(f"+{line}" for line in added), *(f"-{line}" for line in before - after)]
    allowed = [".owned: ", *(entry.pattern for entry in DECLARED if entry.survives_reset or not after_reset)]
    return sorted(line for line in lines if not any(re.match(pattern, line) for pattern in allowed))
