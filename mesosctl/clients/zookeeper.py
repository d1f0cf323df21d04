"""Connects to a cluster's ZooKeeper through SSH, so that ZooKeeper's port need not be open to this machine.

This module uses the ZooKeeper client of the kazoo library, and replaces the client's sockets with SSH tunnels.
"""

import logging
import socket
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import cycle
from typing import Any

lazy from kazoo.client import KazooClient
lazy from kazoo.exceptions import KazooException, NoAuthError
lazy from kazoo.handlers.threading import SequentialThreadingHandler
lazy from kazoo.security import CREATOR_ALL_ACL, OPEN_ACL_UNSAFE, READ_ACL_UNSAFE

from mesosctl.errors import MesosctlError
from mesosctl.model import DeclaredCluster, Host, Role
from mesosctl.support.refused_logins import is_refused_login
from mesosctl.tasks.common import zookeeper_logins
from mesosctl.transport import TransportError
lazy from mesosctl.transport.http.route import Routes

CONNECT_SECONDS = 60
CREDENTIALS_ADVICE = (
    "zookeeper.credentials must be those with which the nodes were made; "
    "`mesosctl status` says if this machine is out of date"
)
"""The advice for a request that ZooKeeper refuses for lack of permission."""


class ForeignError(MesosctlError):
    """ZooKeeper refused a request, because its znodes were created with other credentials."""


@contextmanager
def open_session(
    cluster: DeclaredCluster, servers: Sequence[Host] = (), seconds: float = CONNECT_SECONDS
) -> Iterator[Any]:
    """Yield a connected kazoo client that has the cluster's credentials, and close it afterwards.

    The client tries `servers` in turn for up to `seconds`. By default it tries all ZooKeeper hosts. Raises
    MesosctlError if no server answers. Errors of kazoo inside the `with` block are converted to MesosctlError too.
    """
    servers = servers or cluster.with_role(Role.ZOOKEEPER)
    if not servers:
        raise MesosctlError("no host has the role zookeeper", where=str(cluster.path))

    routes = Routes(cluster, via_ssh=True)
    next_servers = cycle(servers)
    failures: list[TransportError] = []

    def dial(**_: object) -> socket.socket:
        """Open a tunnel to the next server. The address that kazoo passes is only a placeholder, and is ignored."""
        try:
            return routes.dial(next(next_servers).name, cluster.zookeeper.client_port)
        except TransportError as error:
            failures.append(error)
            raise ConnectionRefusedError(str(error)) from None

    handler = SequentialThreadingHandler()
    handler.create_connection = dial
    logins = zookeeper_logins(cluster)

    # Give kazoo a logger that prints nothing. Failures are reported as errors below.
    log = logging.getLogger(__name__)
    log.addHandler(logging.NullHandler())
    log.propagate = False

    client = KazooClient(
        hosts=",".join(["127.0.0.1"] * len(servers)),  # a placeholder for each server; see `dial`
        timeout=30,
        handler=handler,
        # With credentials, new znodes can be read by everybody, but changed only by their creator.
        default_acl=[*CREATOR_ALL_ACL, *READ_ACL_UNSAFE] if logins else OPEN_ACL_UNSAFE,
        auth_data=[("digest", login) for login in logins],
        logger=log,
    )

    fix = "mesosctl status shows its state; start it with: mesosctl start-cluster"
    try:
        # kazoo keeps dialling the servers in turn. That is useless once all of them have refused the SSH login.
        connected, deadline = client.start_async(), time.monotonic() + seconds
        while not connected.wait(0.1):
            if len(failures) >= len(servers) and all(map(is_refused_login, failures[-len(servers) :])):
                raise failures[-1]
            if time.monotonic() > deadline:
                why = f" ({failures[-1].what})" if failures else ""
                raise MesosctlError(f"ZooKeeper does not answer{why}", fix=fix)
        yield client
    except NoAuthError:
        raise ForeignError("ZooKeeper does not allow this", fix=CREDENTIALS_ADVICE) from None
    except KazooException as error:
        raise MesosctlError(f"ZooKeeper failed: {type(error).__name__} {error}".rstrip(), fix=fix) from None
    finally:
        client.stop()
        client.close()
        routes.close()
