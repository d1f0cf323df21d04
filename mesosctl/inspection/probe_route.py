"""How the probe of the agents reaches a cluster: over SSH, with a login to masters and Marathon's hosts only."""

from __future__ import annotations

import secrets
import socket
from collections.abc import Mapping, Sequence

from mesosctl.engine.scripts import TELL
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.program import assemble
from mesosctl.templates.filters import sh
from mesosctl.transport import NoTunnel, TransportError
from mesosctl.transport.http import CONNECT_SECONDS, dial_directly
from mesosctl.transport.route import Routes
from mesosctl.transport.tunnel import Forwarder

_AT_ONCE = 128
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


class SshRoute:
    def __init__(self, cluster: Cluster) -> None:
        self._masters = {host.address: host for host in cluster.with_role(Role.MASTER)}
        self._master_port = cluster.mesos.master.port
        self._forwarder = Forwarder(cluster)
        self._routes = Routes(cluster)
        self._via: Host | None = None
        """The master that was dialled last, which is the leader once one is found."""
        self._direct = False

    def dial(self, host: str, port: int) -> socket.socket:
        if port == self._master_port and host in self._masters:
            self._via = self._masters[host]
        if self._via and not self._direct:
            try:
                return self._forwarder.dial_from(self._via, host, port)
            except NoTunnel as error:
                if error.cause != "unreachable" or host != self._via.address or self._routes.is_only_inside(host):
                    raise
                self._direct = True
        return dial_directly(host, port)

    def knock(self, source: Host, targets: Sequence[tuple[str, int]]) -> Mapping[tuple[str, int], str]:
        lines = [
            f"knock {sh(address)} {port} &\n" + ("" if number % _AT_ONCE else "wait\n")
            for number, (address, port) in enumerate(targets, 1)
        ]
        nonce = secrets.token_hex(8)
        answer = PrintedValues(nonce)
        program = assemble([TELL, _KNOCK, *lines, "wait\n"], nonce=nonce, write=False)
        self._forwarder.connection(source).run(program, answer.line, timeout=60 + len(targets))
        if not answer.complete:
            raise TransportError("connection-lost", "the connection was lost", host=source.name)
        blocked = (line.split(" ", 2) for line in answer.all("blocked"))
        return {(address, int(port)): reason for address, port, reason in blocked}

    def close(self) -> None:
        self._forwarder.close()
