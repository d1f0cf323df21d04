"""Connections through a VIP of the system's HAProxy, when one backend's packets are dropped."""

import asyncio
import socket
import subprocess
from contextlib import ExitStack, suppress

import pytest

from mesosctl.runtime.names.dead_connections import DeadConnections
from mesosctl.runtime.names.settings import NamesSettings
from mesosctl.runtime.names.vips import VipBalancer
from mesosctl.shared.marathon_model.ingress import IngressRoute, Upstream
from tests.lookups.network import private_network

pytestmark = pytest.mark.slow

VIP, LIVE, LOST = "127.0.54.1", 31000, 31001


def is_open(client: socket.socket) -> bool:
    established = b"\x01"
    return client.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1) == established


def fill_buffers(client: socket.socket) -> int:
    sent = 0
    client.settimeout(0.5)
    with suppress(TimeoutError):
        while True:
            sent += client.send(bytes(65536))
    return sent


def test_only_connections_to_a_silent_backend_are_closed(tmp_path):
    settings = NamesSettings(
        marathons=(), work_dir=str(tmp_path), run_dir=str(tmp_path), address="127.0.53.1", vip_network="127.0.54.0/24"
    )
    routes = [(VIP, IngressRoute("/db", port, upstreams=(Upstream("t", "127.0.0.1", port),))) for port in (LIVE, LOST)]

    def connect(port):
        client = sockets.enter_context(socket.create_connection((VIP, port), timeout=60))
        return client, sockets.enter_context(servers[port].accept()[0])

    async def run():
        balancer = VipBalancer(settings)
        await balancer.serve(routes)
        watch = asyncio.create_task(DeadConnections(balancer).watch())
        (idle, _), (uploader, slow_reader) = connect(LIVE), connect(LIVE)
        uploaded = fill_buffers(uploader)
        lost = {"before a reload": connect(LOST)[0]}
        await balancer.serve(routes[::-1])
        lost |= {name: connect(LOST)[0] for name in ("idle", "sending", "blocked")}
        fill_buffers(lost["blocked"])

        # Both tasks leave their routes, as when their agents are unreachable.
        await balancer.serve([(VIP, IngressRoute("/db", port)) for port in (LOST, LIVE)])
        subprocess.run(f"iptables -A INPUT -p tcp -d 127.0.0.1 --dport {LOST} -j DROP".split(), check=True)
        for name in ("before a reload", "sending"):
            lost[name].sendall(b"query")
        for second in range(45):
            for name in [name for name, client in lost.items() if not is_open(client)]:
                print(f"{name}: closed after {second} s")
                del lost[name]
            await asyncio.sleep(1)

        assert list(lost) == []
        assert f"db:{LOST}" not in await balancer.ask("show sess"), "a client that only writes would still hang"
        assert is_open(idle)
        assert is_open(uploader)
        assert len(slow_reader.recv(uploaded, socket.MSG_WAITALL)) == uploaded
        watch.cancel()
        sockets.close()
        await balancer.stop()

    with private_network(), ExitStack() as sockets:
        servers = {port: sockets.enter_context(socket.create_server(("127.0.0.1", port))) for port in (LIVE, LOST)}
        asyncio.run(run())
