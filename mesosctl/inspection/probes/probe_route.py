"""Makes the network connections for the agent probes (`agent_probes.py`), over SSH.

A probe launches a test task on an agent. mesosctl logs in only to the masters and to Marathon's hosts for this.
Requests to masters and agents are tunnelled through a master. The connections to the test tasks are tried from
Marathon's hosts, because Marathon must be able to reach tasks for its health checks.
"""

import secrets
import socket
from collections.abc import Mapping, Sequence

from mesosctl.engine.scripts import TELL
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.program import assemble_program
from mesosctl.templates.filters import sh
from mesosctl.transport import NoTunnel, TransportError
from mesosctl.transport.http.client import CONNECT_SECONDS, dial_directly
from mesosctl.transport.http.route import Routes
from mesosctl.transport.http.tunnel import Forwarder

_AT_ONCE = 128
"""How many connections a host tries at the same time."""
# bash opens a TCP connection when a file is redirected to /dev/tcp/ADDRESS/PORT. Exit status 0 means success, and 124
# means that `timeout` has ended the attempt. For any other status, the reason is the end of bash's error message, such
# as "Connection refused". `tell KEY VALUE` sends a value back to mesosctl.
_KNOCK = f"""\
knock() {{
	_said=$(LC_ALL=C timeout {CONNECT_SECONDS:g} bash -c 'exec 3<>"/dev/tcp/$0/$1"' "$1" "$2" 2>&1)
	case $? in
	0) ;;
	124) tell blocked "$1 $2 no answer within {CONNECT_SECONDS:g} s" ;;
	*) tell blocked "$1 $2 ${{_said##*: }}" ;;
	esac
}}
"""
"""A shell function `knock ADDRESS PORT` that tries a TCP connection, and reports the reason if it fails."""


class SshRoute:
    """Connects to masters and agents through SSH tunnels, and lets hosts test connections to each other."""

    def __init__(self, cluster: Cluster) -> None:
        self._masters = {host.address: host for host in cluster.with_role(Role.MASTER)}
        self._master_port = cluster.mesos.master.port
        self._forwarder = Forwarder(cluster)
        self._routes = Routes(cluster)
        self._via: Host | None = None
        """The master that the tunnel goes through.

        This is the master that was last passed to `dial`. The probe tries the masters in turn until it finds the
        leader, so in the end this is the leader.
        """
        self._direct = False
        """Whether tunnelling has failed, so that all further connections are made directly."""

    def dial(self, host: str, port: int) -> socket.socket:
        """Return a socket to a master or an agent, tunnelled through the master that was dialled last.

        If the tunnel cannot even connect to that master's own address, the master's sshd probably forbids forwarding.
        This connection and all later connections are then made directly. There is no such fallback for a loopback
        address, because a direct connection would reach this machine instead of the master's host.
        """
        if port == self._master_port and host in self._masters:
            self._via = self._masters[host]

        if self._via and not self._direct:
            try:
                return self._forwarder.dial_from(self._via, host, port)
            except NoTunnel as error:
                cannot_reach_own_host = error.cause == "unreachable" and host == self._via.address
                if not cannot_reach_own_host or self._routes.is_remote_loopback(host):
                    raise
                self._direct = True
        return dial_directly(host, port)

    def try_connections(self, source: Host, targets: Sequence[tuple[str, int]]) -> Mapping[tuple[str, int], str]:
        """Connect from the host `source` to each (address, port). Returns the reason for each target that failed."""
        # The attempts run in the background, with a `wait` after every `_AT_ONCE` of them.
        lines = [
            f"knock {sh(address)} {port} &\n" + ("" if number % _AT_ONCE else "wait\n")
            for number, (address, port) in enumerate(targets, 1)
        ]

        # `tell`, which `TELL` defines, begins each of its lines with a random word, the nonce. `answer` collects those
        # lines, and ignores any other output.
        nonce = secrets.token_hex(8)
        answer = PrintedValues(nonce)
        program = assemble_program([TELL, _KNOCK, *lines, "wait\n"], nonce=nonce, write=False)
        self._forwarder.get_connection(source).run(program, answer.add_line, timeout=60 + len(targets))
        if not answer.complete:
            raise TransportError("connection-lost", "the connection was lost", host=source.name)

        blocked = (line.split(" ", 2) for line in answer.all("blocked"))
        return {(address, int(port)): reason for address, port, reason in blocked}

    def close(self) -> None:
        self._forwarder.close()
