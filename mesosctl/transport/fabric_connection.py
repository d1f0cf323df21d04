"""A subclass of Fabric's `Connection`, with which `ssh.py` opens its SSH connections.

It adds a time limit for reaching a host through a bastion (Fabric's "gateway"), and avoids the cost of Invoke's
attribute handling, which mesosctl does not need.
"""

from __future__ import annotations

import time
from typing import Any

import fabric
from paramiko import Channel, ChannelException, SSHException
from paramiko.common import OPEN_FAILED_CONNECT_FAILED

FabricConfig = fabric.Config


class FabricConnection(fabric.Connection):  # type: ignore[misc]
    """A Fabric connection that has a time limit behind a bastion, and sets its attributes directly.

    Fabric builds on the library Invoke, whose `__setattr__` is slow: it calls `dir` on every assignment to see whether
    the name is a configuration key.
    """

    __setattr__ = object.__setattr__

    def __init__(self, host: str, *, gateway_timeout: float, **options: Any) -> None:
        super().__init__(host, **options)
        self._gateway_timeout = gateway_timeout

    def open_gateway(self) -> Channel:
        """Open a channel through the bastion to the host. Raises ChannelException if it takes too long.

        The limit is needed because a bastion stays silent while it waits for a host that is switched off, which may
        take minutes.
        """
        self.gateway.open()
        bastion = self.gateway.transport

        began = time.monotonic()
        try:
            channel: Channel = bastion.open_channel(
                "direct-tcpip", (self.host, int(self.port)), ("", 0), timeout=self._gateway_timeout
            )
        except SSHException:
            if time.monotonic() - began < self._gateway_timeout:
                raise
            reason = f"no answer within {self._gateway_timeout:g} s"
            raise ChannelException(OPEN_FAILED_CONNECT_FAILED, reason) from None
        return channel
