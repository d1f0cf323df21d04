"""Tests over TCP whether the kernel of a Mesos agent's host is running. The agent process need not respond.

The master's `host_watch.py` asks for these probes, to distinguish a lost host from an agent that is only busy or
restarting. A host is alive if it acknowledges the data on the agent's existing connection. A host is also alive if it
accepts or refuses a new connection.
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
"""The timeout for connecting. A probe must end before the next round of probes begins.

The kernel repeats an unanswered SYN after a second, and the timeout leaves time for that second attempt.
"""
_NO_ANSWER_ERRNOS = frozenset({errno.EHOSTUNREACH, errno.EHOSTDOWN, errno.ENETUNREACH, errno.ETIMEDOUT})
"""The connection errors which mean that the host did not answer."""
_TCP_INFO = struct.Struct("=3xB20xI")
"""The layout that reads `tcpi_probes` and `tcpi_unacked` from Linux's `struct tcp_info`, and skips other fields."""


async def probe_host(ip: str, port: int, stream: asyncio.BaseTransport | None) -> HostAnswer:
    """Return whether and how the host of the agent at `ip` and `port` answers.

    `stream` is the agent's connection to this master, or None if the agent is not connected. A new connection is tried
    only if the stream does not show that the host is alive.
    """
    if _is_acknowledged(stream):
        return HostAnswer.ALIVE

    answer = await _try_connect(ip, port)
    # A firewall may drop new connections, and the host may have acknowledged the stream in the meantime.
    if answer is HostAnswer.SILENT and _is_acknowledged(stream):
        return HostAnswer.ALIVE
    return answer


def _is_acknowledged(stream: asyncio.BaseTransport | None) -> bool:
    """Return whether the agent's host has acknowledged everything written to `stream`, including a recent ping.

    Two of the kernel's counters must be zero. The first, `tcpi_unacked`, counts the segments that were sent and not
    acknowledged. But it does not count data that has not even left the master's host. Data stays behind in two cases.
    The master's own firewall may drop the packets. Or the agent may be so busy that its receive buffer is full, and
    then its host is alive.

    The length of the send queue (SIOCOUTQ) cannot tell these cases apart. But in both cases the kernel sends TCP window
    probes, which only the busy agent's host answers. So the second counter is `tcpi_probes`, the number of unanswered
    window probes.
    """
    connection = stream.get_extra_info("socket") if stream and not stream.is_closing() else None
    if connection is None:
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
        # Any other error, such as a lack of file descriptors, is local and says nothing about the agent's host.
        return HostAnswer.SILENT if error.errno in _NO_ANSWER_ERRNOS else HostAnswer.UNKNOWN
    except ValueError:
        # The agent advertises a host name instead of an address, and a DNS lookup could fail for unrelated reasons.
        return HostAnswer.UNKNOWN
    return HostAnswer.ALIVE
