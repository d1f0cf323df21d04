"""The runtime's sessions over TLS, with a real ZooKeeper that has the settings of a secured cluster."""

import asyncio
import subprocess

import pytest

from mesosctl.inventory.load import load_inventory
from mesosctl.runtime.coordination.address import parse_zookeeper
from mesosctl.runtime.coordination.session import ZooKeeperSession
from mesosctl.tasks.zookeeper import session
from tests.helpers.sites.authority import Authority
from tests.helpers.sites.open_inventory import format_open_inventory
from tests.helpers.waiting import eventually_async
from tests.integration.candidate import candidate_process
from tests.integration.zookeeper import ZooKeeper

INVENTORY = """\
name: zookeeper-tls
secure: true
hosts:
  z: {address: 127.0.0.1, roles: [zookeeper, master, agent], zookeeper_id: 1}
"""
PASSWORD = "not-for-the-wire"


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("zookeeper-tls")


@pytest.fixture(scope="module")
def server(folder, state_home):
    (folder / "inventory.yaml").write_text(format_open_inventory(INVENTORY))
    server = ZooKeeper(folder)
    server.start(load_inventory(folder / "inventory.yaml"))
    yield server
    server.kill()


@pytest.fixture(autouse=True)
def environment(folder, monkeypatch):
    for name in ("ENABLED", "ZOOKEEPER", "VERIFY_SERVER_CERT", "SUPPORT_DOWNGRADE"):
        monkeypatch.setenv(f"LIBPROCESS_SSL_{name}", "true")
    monkeypatch.setenv("LIBPROCESS_SSL_CA_FILE", str(folder / "truststore.pem"))


def traffic(server, work, address="127.0.0.1"):
    """All bytes between the server and a session while `work(session)` runs. The session connects to `address`."""
    seen = bytearray()

    async def copy(reader, writer):
        try:
            while data := await reader.read(65536):
                seen.extend(data)
                writer.write(data)
        finally:
            writer.close()

    async def relay(reader, writer):
        answers, requests = await asyncio.open_connection("127.0.0.1", server.port)
        await asyncio.gather(copy(reader, requests), copy(answers, writer), return_exceptions=True)

    async def main():
        async with await asyncio.start_server(relay, address) as listener:
            port = listener.sockets[0].getsockname()[1]
            session = ZooKeeperSession(parse_zookeeper(f"zk://mesos:{PASSWORD}@{address}:{port}/x"), 60, lambda: None)
            session.start()
            try:
                await asyncio.wait_for(work(session), 180)
            finally:
                await session.close()

    asyncio.run(main())
    return bytes(seen)


async def write_and_read(session):
    await eventually_async(lambda: session.connected)
    # kazoo blocks its caller at about 270 unsent requests, which would stop the relay in the same event loop.
    values = [b"environment" * 50_000, *(b"environment %d" % number for number in range(200))]
    paths = await asyncio.gather(*(session.create("/n", each, ephemeral=True, sequence=True) for each in values))
    assert [value for value, _ in await asyncio.gather(*map(session.get, paths))] == values


@pytest.mark.parametrize("encrypted", [True, False])
def test_one_port_serves_both_and_tls_hides_password_and_data(server, monkeypatch, encrypted):
    monkeypatch.setenv("LIBPROCESS_SSL_ZOOKEEPER", str(encrypted))
    seen = traffic(server, write_and_read)
    assert (PASSWORD.encode() in seen, b"environment" in seen) == (not encrypted, not encrypted)


def test_rejects_a_server_of_another_authority(server, monkeypatch, tmp_path, caplog):
    monkeypatch.setenv("LIBPROCESS_SSL_CA_FILE", Authority(tmp_path).variables()["LIBPROCESS_SSL_CA_FILE"])
    assert PASSWORD.encode() not in traffic(
        server, lambda _: eventually_async(lambda: "certificate verify failed" in caplog.text)
    )


def test_rejects_a_certificate_for_another_address(server, caplog):
    assert PASSWORD.encode() not in traffic(
        server, lambda _: eventually_async(lambda: "mismatch" in caplog.text), "127.0.0.2"
    )


def test_does_not_fall_back_to_plain_text(zookeeper, caplog):
    assert PASSWORD.encode() not in traffic(
        zookeeper, lambda _: eventually_async(lambda: "Connection dropped" in caplog.text)
    )


def opens_session(port, tls):
    command = session.build_session_test(f"address=127.0.0.1 port={port} tls={'1' if tls else ''}")
    return subprocess.run(["sh", "-c", command], check=False).returncode == 0


def test_readiness_opens_a_session_with_and_without_tls(server, zookeeper):
    assert opens_session(server.port, tls=True)
    assert opens_session(server.port, tls=False)
    assert opens_session(zookeeper.port, tls=False)
    assert not opens_session(zookeeper.port, tls=True)


def test_the_session_of_a_killed_candidate_is_released_over_tls(server, tmp_path):
    with candidate_process(server.url("released", f"mesos:{PASSWORD}"), tmp_path / "log") as process:
        process.kill()
        process.stdout.read()
    assert (tmp_path / "log").read_text().endswith("of the exited process was closed\n")
