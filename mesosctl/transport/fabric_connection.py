"""Fabric's connection, with a time limit behind bastions, and without a cost that mesosctl has no use for."""

from __future__ import annotations

import time
from typing import Any

import fabric
from paramiko import Channel, ChannelException, SSHException
from paramiko.common import OPEN_FAILED_CONNECT_FAILED

FabricConfig = fabric.Config


class FabricConnection(fabric.Connection):  # type: ignore[misc]
    """Sets attributes directly. Invoke calls `dir` for each one, to see whether it is a configuration key."""

    __setattr__ = object.__setattr__

    def __init__(self, host: str, *, gateway_timeout: float, **options: Any) -> None:
        super().__init__(host, **options)
        self._gateway_timeout = gateway_timeout

    def open_gateway(self) -> Channel:
        """A bastion says nothing while it waits for a host that is switched off, which may take minutes."""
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
