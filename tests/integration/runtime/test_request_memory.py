"""Real servers under caps on memory and CPU time refuse oversized requests, and give the memory back."""

import gzip
import http.client
import resource
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from mesosctl.runtime.protocol.wire import head
from tests.helpers.ports import free_port
from tests.helpers.waiting import eventually
from tests.integration.programs import Programs

MIB = 2**20
SPARE_BYTES, CPU_SECONDS = 500 * MIB, 30
"""What a server may use beyond its start. Decoding one of the bodies below would take gigabytes."""


def read_memory(pid: int, field: str) -> int:
    return 1024 * int(Path(f"/proc/{pid}/status").read_text().partition(f"{field}:")[2].split()[0])


def cap(pid: int) -> None:
    # RLIMIT_AS would also count the address space that the C library reserves for each thread.
    resource.prlimit(pid, resource.RLIMIT_DATA, (read_memory(pid, "VmData") + SPARE_BYTES,) * 2)
    resource.prlimit(pid, resource.RLIMIT_CPU, (CPU_SECONDS,) * 2)


def send(port: int, path: str, body: bytes | None = None, headers: dict[str, str] | None = None) -> int | None:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=120)
    try:
        with suppress(ConnectionRefusedError):
            method = "GET" if body is None else "POST"
            connection.request(method, path, body, {"Content-Type": "application/json", **(headers or {})})
            return connection.getresponse().status
        return None
    finally:
        connection.close()


@pytest.fixture
def marathon(programs: Programs) -> Iterator[tuple[int, int]]:
    """The process id and the port of a Marathon."""
    port = free_port()
    flags = f"--master=127.0.0.1:{programs.master_port} --http_address=127.0.0.1 --http_port={port} --disable_ha"
    command = [sys.executable, "-m", "mesosctl.runtime.marathon", *flags.split(), f"--zk=file://{programs.folder}/z"]
    with (programs.folder / "marathon.log").open("wb") as log, subprocess.Popen(command, stderr=log) as process:
        try:
            programs.wait(lambda: send(port, "/v2/apps") == 200)
            yield process.pid, port
        finally:
            process.kill()


def test_servers_refuse_huge_requests_under_a_cap(programs: Programs, marathon: tuple[int, int]) -> None:
    servers = [(programs.pid("master"), programs.master_port), marathon]
    before = {pid: read_memory(pid, "VmRSS") for pid, _ in servers}
    for pid in before:
        cap(pid)

    master = programs.master_port
    reserve = b'{"type":"RESERVE_RESOURCES","reserve_resources":{"agent_id":{"value":"a"},"resources":[%b{}]}}'
    assert send(master, "/api/v1", reserve % (b"{}," * 10**7)) == 422
    assert send(master, "/api/v1", reserve % (b"{}," * 4 * 10**5)) == 400
    assert send(master, "/machine/up", b"[" * 30 * MIB) == 400
    assert send(master, "/reserve", b"resources=" + b"%7B%7D," * 4 * 10**6) == 413
    assert send(master, "/api/v1", gzip.compress(b" " * 40 * MIB, 1), {"Content-Encoding": "gzip"}) == 413
    operations = head(2, 0) * 15 * 10**6
    accept = head(4, len(operations)) + operations
    assert send(master, "/api/v1/scheduler", accept, {"Content-Type": "application/x-protobuf"}) == 422
    for _ in range(4):
        assert send(marathon[1], "/v2/apps", b'{"id":"' + b"x" * 15 * MIB + b'"}') in (400, 422)

    eventually(lambda: all(read_memory(pid, "VmRSS") < start + 60 * MIB for pid, start in before.items()), 60)
    assert (send(master, "/health"), send(marathon[1], "/v2/apps")) == (200, 200)


def test_the_master_forwards_a_compressed_call_to_an_agent(programs: Programs) -> None:
    (agent,) = programs.state()["slaves"]
    path, call = f"/page/agents/{agent['id']}/api/v1", b'{"type":"GET_HEALTH"}'

    assert send(programs.master_port, path, call) == 200
    assert send(programs.master_port, path, gzip.compress(call), {"Content-Encoding": "gzip"}) == 200
