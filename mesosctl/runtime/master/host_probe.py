"""Tests over TCP whether the kernel of a Mesos agent's host is running. The agent process need not respond.

The master's `host_watch.py` asks for these probes, to tell a lost host from an agent that is busy or restarting. A host
is alive if it acknowledges the data on the agent's existing connection, or if it accepts or refuses a new one.
"""

from __future__ import annotations

import asyncio
import errno
import socket
import struct
from ipaddress import ip_address

from mesosctl.runtime.master.actions import HostAnswer
from mesosctl.runtime.master.host_watch import ROUND_SECONDS

PROBE_SECONDS = 0.9 * ROUND_SECONDS
"""The timeout for connecting, which must end before the next round of probes.

It is long enough for the kernel to repeat its SYN, which it does after a second.
"""
_NO_ANSWER_ERRNOS = frozenset({errno.EHOSTUNREACH, errno.EHOSTDOWN, errno.ENETUNREACH, errno.ETIMEDOUT})
"""The connection errors which mean that the host did not answer."""
_TCP_INFO = struct.Struct("=3xB20xI")
"""The fields `tcpi_probes` and `tcpi_unacked` of Linux's `struct tcp_info`."""


async def probe_host(ip: str, port: int, stream: asyncio.BaseTransport | None) -> HostAnswer:
    """Return whether and how the host of the agent at `ip` and `port` answers.

    `stream` is the agent's connection to this master, if it has one. A new connection is tried only if the stream does
    not show that the host is alive.
    """
    if _is_acknowledged(stream):
        return HostAnswer.ALIVE

    answer = await _try_connect(ip, port)
    # A firewall may drop new connections, and the host may have acknowledged the stream in the meantime.
    if answer is HostAnswer.SILENT and _is_acknowledged(stream):
        return HostAnswer.ALIVE
    return answer


def _is_acknowledged(stream: asyncio.BaseTransport | None) -> bool:
    """Check whether the peer's kernel has acknowledged all that was written to `stream`, which includes a recent ping.

    Linux counts only bytes that were sent as unacknowledged. Bytes can also be waiting on this host, either because its
    firewall drops them, or because a busy agent's receive buffer is full. The length of the send queue (SIOCOUTQ)
    cannot tell these cases apart. But in both cases the kernel sends TCP window probes, and only the host of a busy
    agent answers them. So unanswered window probes count as a missing acknowledgement too.
    """
    connection = stream.get_extra_info("socket") if stream and not stream.is_closing() else None
    if connection is None or not hasattr(socket, "TCP_INFO"):
        return False

    try:
        info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO.size)
    except OSError:
        return False

    unanswered_probes, unacknowledged_segments = _TCP_INFO.unpack(info)
    return not (unanswered_probes or unacknowledged_segments)


async def _try_connect(ip: str, port: int) -> HostAnswer:
    """Open and close a TCP connection to the agent's port, and return what the attempt shows about its host."""
    try:
        family = socket.AF_INET6 if ip_address(ip).version == 6 else socket.AF_INET
        with socket.socket(family) as connection:
            connection.setblocking(False)
            async with asyncio.timeout(PROBE_SECONDS):
                await asyncio.get_running_loop().sock_connect(connection, (ip, port))
    except ConnectionRefusedError:
        return HostAnswer.REFUSED
    except TimeoutError:
        return HostAnswer.SILENT
    except OSError as error:
        # Any other error, such as a lack of file descriptors, is this host's own and says nothing about the agent's.
        return HostAnswer.SILENT if error.errno in _NO_ANSWER_ERRNOS else HostAnswer.UNKNOWN
    except ValueError:
        # The agent advertises a host name instead of an address, and a DNS lookup could fail for unrelated reasons.
        return HostAnswer.UNKNOWN
    return HostAnswer.ALIVE
