"""A subclass of Fabric's `Connection`. `ssh.py` uses it to open SSH connections."""

from __future__ import annotations

import time
from typing import Any

import fabric
from paramiko import Channel, ChannelException, SSHException
from paramiko.common import OPEN_FAILED_CONNECT_FAILED

FabricConfig = fabric.Config


class FabricConnection(fabric.Connection):  # type: ignore[misc]
    """A Fabric connection with two changes: a time limit for bastions, and faster attribute assignment.

    `gateway_timeout` limits how many seconds a bastion (Fabric's "gateway") may take to reach the host.

    Fabric builds on the library Invoke, whose `__setattr__` is slow. It calls `dir` on every assignment to see whether
    the name is a configuration key. mesosctl does not need that feature, so this class restores the plain
    `__setattr__`.
    """

    __setattr__ = object.__setattr__

    def __init__(self, host: str, *, gateway_timeout: float, **options: Any) -> None:
        super().__init__(host, **options)
        self._gateway_timeout = gateway_timeout

    def open_gateway(self) -> Channel:
        """Open a channel through the bastion to the host. Raises ChannelException if that takes too long.

        The limit is needed if the host is switched off. The bastion may then keep trying for minutes without reporting
        anything.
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
