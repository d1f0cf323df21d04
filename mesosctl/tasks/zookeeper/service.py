"""The service of the ensemble: ZooKeeper runs on every host with the role, and takes part in the quorum.

`member` queries the server with `srvr`: it names a mode only while the server takes part. `ready` also opens a session.
A server that may not answer counts as a member, so that it restarts in its turn. A server whose data, port or user
change is moved in its turn, while it is stopped.
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.facts.zookeeper import CONF
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import Resource, Service
from mesosctl.tasks.zookeeper import place, session
from mesosctl.tasks.zookeeper.tls import KEYSTORE
from mesosctl.templates.filters import sh

TITLE = "ZooKeeper service"

READY_TIMEOUT = 300
"""Seconds until a restarted member takes part again, with room for a slow machine and a large snapshot."""

_FIND_ADDRESS = (
    "address=127.0.0.1",
    f"while read -r line; do line=${{line//\\\\/}}; case $line in clientPort=*) port=${{line#*=}} ;; "
    f"clientPortAddress=*) address=${{line#*=}} ;; esac; done <{CONF}/zoo.cfg",
    "address=${address#[} address=${address%]}",
)
"""Bash commands that find out where the server listens, from its own configuration."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    if not host.has(Role.ZOOKEEPER):
        return []

    service = Service(
        name="zookeeper",
        manager=facts.init,
        ready=_ready(cluster, host),
        ready_timeout=READY_TIMEOUT,
        log=log_file(cluster),
        port=cluster.zookeeper.client_port,
        member=f"{srvr(cluster)} | sed -n -e 's/^Mode: //p' -e 's/.*not in the whitelist.*/unknown/p'",
    )

    move = place.move(cluster, host, facts)
    return [move, service] if move else [service]


def log_file(cluster: Cluster) -> str:
    return f"{cluster.zookeeper.log_dir}/zookeeper.log"


def srvr(cluster: Cluster) -> str:
    """A sh command that prints the answer of the host's own server to `srvr`."""
    return answer(cluster, "srvr")


def answer(cluster: Cluster, word: str) -> str:
    """A sh command that prints the answer of the host's own server to a four-letter word."""
    connect = f"exec 3<>/dev/tcp/$address/$port && printf {word} >&3 && cat <&3"
    script = "; ".join([f"port={cluster.zookeeper.client_port}", *_FIND_ADDRESS, connect])
    return f"timeout 5 bash -c {sh(script)} 2>/dev/null"


def refuses_sessions(cluster: Cluster, variable: str, *, tls_unless: str = "") -> str:
    """A sh command that succeeds if the host's server has answered `srvr`, but opens no session.

    `variable` holds that answer.
    `tls_unless`: a file whose existence means that the server may not have read its zoo.cfg yet.
    """
    detect_tls = f"tls=; ! grep -qs '^ssl.keyStore.location={KEYSTORE}$' {CONF}/zoo.cfg || tls=1"
    find_server = "; ".join((f"port={cluster.zookeeper.client_port}", *_FIND_ADDRESS, detect_tls))
    if tls_unless:
        find_server += f"; [ ! -e {sh(tls_unless)} ] || tls="
    return f"{{ {session.is_in_use(variable)} && ! {session.opens(find_server)}; }}"


def _ready(cluster: Cluster, host: Host) -> str:
    """A sh command that succeeds once the server works.

    Of two servers neither works without the other. If a single server gets a second one, that one starts first, and has
    to wait until the first one, which still serves alone, is restarted with the new configuration.
    """
    refuses = refuses_sessions(cluster, "_srvr")
    ready = f"""{{ _srvr=$({srvr(cluster)}); printf '%s\\n' "$_srvr" | grep -q '^Mode: ' && ! {refuses}; }}"""

    others = [other for other in cluster.with_role(Role.ZOOKEEPER) if other is not host]
    is_one_of_two = len(others) == 1
    if not is_one_of_two:
        return ready

    ask_other = f"exec 3<>/dev/tcp/{others[0].address}/{cluster.zookeeper.client_port} && printf srvr >&3 && cat <&3"
    other_serves = f"timeout 5 bash -c {sh(ask_other)} 2>/dev/null | grep -q '^Mode: '"
    waits_for_quorum = f"{srvr(cluster)} | grep -q 'not currently serving'"
    return f"{ready} || {{ {waits_for_quorum} && {other_serves}; }}"
