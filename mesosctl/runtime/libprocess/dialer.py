"""Opens the connection back to a libmesos driver that has sent a message.

A driver is the part of Apache's C++ library through which older schedulers and executors talk to Mesos. Its protocol is
called libprocess. In libprocess, a reply does not travel on the connection of the request. Instead, a master or an
agent must connect to the address in the message, which has the form `id@ip:port`.
"""

from __future__ import annotations

from collections.abc import Callable

from mesosctl.runtime.addresses import format_host_and_port
from mesosctl.runtime.libprocess.inbox import Incoming
from mesosctl.runtime.libprocess.link import Link, connect
from mesosctl.runtime.tls import Client


class Dialer:
    """Connects to the senders of messages, with this server's own address and TLS settings."""

    def __init__(self, advertised: str | None = None, tls: Client | None = None) -> None:
        """Remember how to connect.

        `advertised` is the ip:port that this server puts into its messages as the sender's address. The default is the
        local address at which the driver's message arrived. `tls` is used if the driver's message came over TLS.
        """
        self._advertised = advertised
        self._tls = tls

    async def connect(
        self,
        message: Incoming,
        process: str | None = None,
        hostname: str | None = None,
        ended: Callable[[], None] = lambda: None,
    ) -> Link:
        """Connect to the sender of `message`, and return the link. Raises OSError with advice for the user.

        `process` is the `id` in this server's own libprocess address. The default is the id that the message was
        addressed to. `hostname` is the sender's host name, for checking its certificate. The callback `ended` is called
        once, when either side has closed the connection.
        """
        own_id = process or message.receiver
        own_host_and_port = self._advertised or format_host_and_port(*message.reached)
        own_address = f"{own_id}@{own_host_and_port}"

        context, tls_name = None, None
        if message.secure and self._tls:
            context, tls_name = self._tls.context, self._tls.choose_expected_name(hostname)

        try:
            return await connect(message.sender, own_address, ended, context, tls_name)
        except OSError as error:
            raise OSError(
                f"cannot connect to {message.sender}: {error}. Set LIBPROCESS_IP in the framework's environment to an"
                " address that can be reached from here, and LIBPROCESS_PORT if only some ports are open"
            ) from None
