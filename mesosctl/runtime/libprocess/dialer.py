"""Opens connections to the senders of messages."""

from __future__ import annotations

from collections.abc import Callable

from mesosctl.runtime.addresses import address_text
from mesosctl.runtime.libprocess.inbox import Incoming
from mesosctl.runtime.libprocess.link import Link, connect
from mesosctl.runtime.tls import Client


class Dialer:
    def __init__(self, advertised: str | None = None, tls: Client | None = None) -> None:
        """`advertised`: this program's address (ip:port) for others, if that is not the one at which they reach it.

        `tls`: for connections to programs that use TLS themselves.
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
        """Connect to the sender of a message. Raises OSError, which says what to do.

        `process`: the id of the process that connects, if it did not receive the message itself. `hostname`: that of
        the sender, for its certificate. `ended`: called once, when the connection has ended on either side.
        """
        own = f"{process or message.receiver}@{self._advertised or address_text(*message.reached)}"
        context, name = None, None
        if message.secure and self._tls:
            context, name = self._tls.context, self._tls.name(hostname)
        try:
            return await connect(message.sender, own, ended, context, name)
        except OSError as error:
            raise OSError(
                f"cannot connect to {message.sender}: {error}. Set LIBPROCESS_IP in the framework's environment to an"
                " address that can be reached from here, and LIBPROCESS_PORT if only some ports are open"
            ) from None
