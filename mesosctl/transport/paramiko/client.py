"""Makes SSH connections with Fabric and Paramiko, the built-in client."""

import time
from collections.abc import Callable

import fabric
from paramiko import ChannelException, MissingHostKeyPolicy, PKey, SSHClient, SSHConfig, SSHException
from paramiko.common import OPEN_FAILED_CONNECT_FAILED

from mesosctl.transport.logins.login import LoginAttempt
from mesosctl.transport.paramiko.login import ParamikoLogin
from mesosctl.transport.paramiko.protocol import SshProtocol
from mesosctl.transport.paramiko.session import ParamikoSession
from mesosctl.transport.sessions.session import ConnectionLost
from mesosctl.transport.sockets import BufferedSocket, Tunnel
from mesosctl.transport.trust.host_keys import HostKey

FABRIC_CONFIG = fabric.Config(lazy=True, ssh_config=SSHConfig())
"""The settings of all connections. They leave out ~/.ssh/config, which `Endpoints` has already applied."""


class FabricConnection(fabric.Connection):  # type: ignore[misc]
    """A Fabric connection with faster attribute assignment.

    Fabric builds on the library Invoke, whose `__setattr__` is slow. It calls `dir` on every assignment to see whether
    the name is a configuration key. mesosctl does not need that feature, so this class restores the plain
    `__setattr__`.
    """

    __setattr__ = object.__setattr__


class CallbackHostKeyPolicy(MissingHostKeyPolicy):
    """A host key policy that passes every key to a function.

    Paramiko consults its policy only for "missing" keys. Paramiko's own tables of host keys are left empty, so every
    key counts as missing.
    """

    def __init__(self, check: Callable[[HostKey], None]) -> None:
        self._check = check

    def missing_host_key(self, client: SSHClient, hostname: str, key: PKey) -> None:
        certificate = key.public_blob.key_blob if key.public_blob else b""
        self._check(HostKey(key.get_name(), key.asbytes(), "the server", certificate))


class ParamikoConnection:
    """A `ServerConnection` that Paramiko has made."""

    def __init__(self, wire: BufferedSocket, attempt: LoginAttempt) -> None:
        """Log in over a connected socket. Raises TransportError, NeedsOpenSsh, and the exceptions of Paramiko."""
        endpoint, stored = attempt.endpoint, attempt.stored_keys
        # Paramiko calls this object a `Transport`. It is called `protocol` here, to keep it apart from `SshTransport`.
        self._protocol = SshProtocol(wire, endpoint.timeout, [key.type for key in stored.keys])
        self._protocol.certificates_first = bool(stored.authorities)

        login = ParamikoLogin(attempt)
        self._fabric = FabricConnection(
            endpoint.address,
            user=endpoint.user,
            port=endpoint.port,
            # With None, Fabric would look for a bastion in its own configuration, and accept any host key from it.
            gateway=False,
            config=FABRIC_CONFIG,
            connect_kwargs={"sock": wire, "transport_factory": lambda *_, **__: self._protocol, "auth_strategy": login},
        )
        self._fabric.client.set_missing_host_key_policy(CallbackHostKeyPolicy(attempt.check_host_key))
        try:
            self._fabric.open()
        except BaseException:
            self.close()
            raise
        self.login_method = login.method

    @property
    def is_connected(self) -> bool:
        return self._protocol.is_active()

    def open_session(
        self, command: str, on_output: Callable[[bytes], None], deadline: float, *, is_bulk: bool
    ) -> ParamikoSession:
        return ParamikoSession(self._protocol, command, on_output, deadline, is_bulk=is_bulk)

    def open_tunnel(self, address: str, port: int, timeout: float) -> Tunnel:
        protocol = self._protocol
        began = time.monotonic()
        try:
            # Ping the host first. If opening the channel then times out, a reply to the ping shows that the host is up,
            # and that only the target address does not answer.
            protocol.ping()
            return protocol.open_channel("direct-tcpip", (address, port), ("127.0.0.1", 0), timeout=timeout)
        except ChannelException:
            raise
        except (SSHException, EOFError, OSError) as error:
            if protocol.is_active() and protocol.wire.heard >= began:
                raise ChannelException(OPEN_FAILED_CONNECT_FAILED, f"no answer within {timeout:g} s") from None
            raise ConnectionLost(str(error)) from None

    def close(self) -> None:
        self._protocol.wire.close()
        self._fabric.client.close()
