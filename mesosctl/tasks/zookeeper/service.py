"""Declares the service that runs ZooKeeper on each of its hosts, and builds the shell commands that probe a server.

The probes use ZooKeeper's command `srvr`. Its reply has a mode, such as leader or follower, only while the server is
part of a quorum.

If a server's directories, port or user change, its data is moved while it is stopped for the restart (see `place.py`).
"""

from mesosctl.facts import Facts
from mesosctl.facts.zookeeper import CONF
from mesosctl.model import Cluster, Host, Role, TlsPhase
from mesosctl.resources.types import MEMBER_EXPIRED, MEMBER_RENEWABLE, Resource, Service
from mesosctl.tasks.common.local_http import HAS_EXPIRED, make_expiry_test
from mesosctl.tasks.zookeeper import place, session
from mesosctl.tasks.zookeeper.tls import KEYSTORE, get_phase
from mesosctl.templates.filters import sh

TITLE = "ZooKeeper service"

READY_TIMEOUT = 300
"""Seconds to wait for a restarted server to rejoin the quorum. This allows for a slow machine and a large snapshot."""

# Bash commands that set `address` and `port` to where the local server listens. The loop reads `clientPort` and
# `clientPortAddress` from zoo.cfg. It first deletes all backslashes from each line, because Java may write a colon as
# `\:`. The last command strips the brackets from an IPv6 address.
_FIND_ADDRESS = (
    "address=127.0.0.1",
    f"while read -r line; do line=${{line//\\\\/}}; case $line in clientPort=*) port=${{line#*=}} ;; "
    f"clientPortAddress=*) address=${{line#*=}} ;; esac; done <{CONF}/zoo.cfg",
    "address=${address#[} address=${address%]}",
)


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the desired state of a host's ZooKeeper service, preceded by the move of its data if a move is needed."""
    if not host.has(Role.ZOOKEEPER):
        return []

    service = Service(
        name="zookeeper",
        manager=facts.init,
        ready=_build_ready_test(cluster, host),
        ready_timeout=READY_TIMEOUT,
        log=log_file(cluster),
        port=cluster.zookeeper.client_port,
        member=_build_member_query(cluster, host),
    )

    move = place.build_move_command(cluster, host, facts)
    return [move, service] if move else [service]


def log_file(cluster: Cluster) -> str:
    return f"{cluster.zookeeper.log_dir}/zookeeper.log"


def build_srvr_command(cluster: Cluster) -> str:
    """Return a shell command that prints the local server's reply to `srvr`."""
    return build_four_letter_command(cluster, "srvr")


def build_four_letter_command(cluster: Cluster, word: str) -> str:
    """Return a shell command that prints the local server's reply to one of ZooKeeper's four-letter commands."""
    connect = f"exec 3<>/dev/tcp/$address/$port && printf {word} >&3 && cat <&3"
    script = "; ".join([f"port={cluster.zookeeper.client_port}", *_FIND_ADDRESS, connect])
    return f"timeout 5 bash -c {sh(script)} 2>/dev/null"


def build_session_refusal_test(cluster: Cluster, *, restart_marker: str = "") -> str:
    """Return a shell command that succeeds if the local server has answered `srvr`, but does not open a session.

    The shell variable `_srvr` must have the reply to `srvr`.

    If no client has written to the ensemble yet, the command fails without trying a session. A session would leave
    transactions in the log, and mesosctl's checks against data loss would mistake those for real data.

    The session uses TLS if zoo.cfg lists mesosctl's keystore. But a running server may still use an older zoo.cfg
    without TLS. For that case, `restart_marker` can be the path of a marker file for a pending restart. If that file
    exists, the session does not use TLS.
    """
    # Set the shell variable `tls` to 1 if zoo.cfg lists the keystore, and otherwise leave it empty.
    detect_tls = f"tls=; ! grep -qs '^ssl.keyStore.location={KEYSTORE}$' {CONF}/zoo.cfg || tls=1"
    find_server = "; ".join((f"port={cluster.zookeeper.client_port}", *_FIND_ADDRESS, detect_tls))
    if restart_marker:
        find_server += f"; [ ! -e {sh(restart_marker)} ] || tls="
    # Succeed if the ensemble has client data, and opening a session fails.
    return f"{{ {session.IN_USE_TEST} && ! {session.build_session_test(find_server)}; }}"


def _build_member_query(cluster: Cluster, host: Host) -> str:
    """Return a shell command that prints the local server's state, which decides the order of restarts.

    The state is the server's mode, or nothing outside the quorum. A server that is configured not to answer `srvr`
    might be in the quorum, so its state is `unknown`. An expired certificate takes precedence over the mode.
    """
    print_mode = f"{build_srvr_command(cluster)} | sed -n -e 's/^Mode: //p' -e 's/.*not in the whitelist.*/unknown/p'"
    # A server closes a port for its peers for good after errors, such as a lack of file descriptors. No restarted
    # follower can join such a leader, so it counts as broken and restarts first.
    ports = (cluster.zookeeper.peer_port, cluster.zookeeper.election_port)
    listens = " && ".join(f"""[ -n "$(ss -Hltn 'sport = :{port}' || echo unknown)" ]""" for port in ports)
    print_mode = f'_mode=$({print_mode}); if [ "$_mode" != leader ] || {{ {listens}; }}; then printf %s "$_mode"; fi'
    if get_phase(cluster) < TlsPhase.USED or len(cluster.with_role(Role.ZOOKEEPER)) == 1:
        return print_mode

    # Ask the port that the peers use. The client port loads the keystore separately, and may have a newer certificate.
    return (
        f"if ! {make_expiry_test(host.address, cluster.zookeeper.election_port)}; then {print_mode}; "
        f"elif <{KEYSTORE} {HAS_EXPIRED}; then echo {MEMBER_EXPIRED}; else echo {MEMBER_RENEWABLE}; fi"
    )


def _build_ready_test(cluster: Cluster, host: Host) -> str:
    """Return a shell command that succeeds once the local server is in the quorum and opens sessions.

    An ensemble of two is special, because neither server works without the other. When an ensemble grows from one
    server to two, the new server starts first. It cannot serve until the old server has been restarted with the new
    configuration. So in an ensemble of two, a server also counts as ready if it is waiting for a quorum while the other
    server serves.
    """
    refuses = build_session_refusal_test(cluster)
    # Ready means that the reply to `srvr` has a mode, and that the server does not refuse sessions.
    ready = (
        f"""{{ _srvr=$({build_srvr_command(cluster)}); printf '%s\\n' "$_srvr" | grep -q '^Mode: ' && ! {refuses}; }}"""
    )

    others = [other for other in cluster.with_role(Role.ZOOKEEPER) if other is not host]
    is_one_of_two = len(others) == 1
    if not is_one_of_two:
        return ready

    ask_other = f"exec 3<>/dev/tcp/{others[0].address}/{cluster.zookeeper.client_port} && printf srvr >&3 && cat <&3"
    other_serves = f"timeout 5 bash -c {sh(ask_other)} 2>/dev/null | grep -q '^Mode: '"
    waits_for_quorum = f"{build_srvr_command(cluster)} | grep -q 'not currently serving'"
    return f"{ready} || {{ {waits_for_quorum} && {other_serves}; }}"
