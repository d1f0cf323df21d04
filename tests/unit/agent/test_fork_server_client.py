"""What the agent does with its requests when the fork server dies."""

import asyncio
import socket
import subprocess
from types import SimpleNamespace

import msgspec

from mesosctl.runtime.agent.fork_server_client import ForkServer
from mesosctl.runtime.process.spawn import MAX_MESSAGE_BYTES, SpawnRequest


def test_a_new_server_does_not_get_the_requests_that_were_queued_for_a_dead_one(monkeypatch):
    server_sockets = []

    def start_server_that_reads_nothing(command, stdin, **options):
        server_sockets.append(socket.fromfd(stdin, socket.AF_UNIX, socket.SOCK_SEQPACKET))
        return SimpleNamespace(wait=lambda: 1)

    monkeypatch.setattr(subprocess, "Popen", start_server_that_reads_nothing)

    async def main():
        exited = asyncio.Queue()
        client = ForkServer(lambda name, pid: None, lambda name, status: exited.put_nowait(name))

        # These are far more than the socket's buffer holds, so that most of them stay in the client's queue.
        names = [f"old-{number}" for number in range(200)]
        for name in names:
            client.launch(SpawnRequest(name, "/sandbox", {"PADDING": "x" * 30_000}))
        server_sockets[0].close()
        assert [await exited.get() for _ in names] == names

        client.launch(SpawnRequest("new", "/sandbox", {}))
        with server_sockets[1] as second_server:
            first_request = second_server.recv(MAX_MESSAGE_BYTES)
            client.stop()
        return msgspec.json.decode(first_request, type=SpawnRequest)

    assert asyncio.run(main()).container_id == "new"
