"""Which executors use TLS with their agent, and how they follow it when its settings change."""

from __future__ import annotations

import asyncio
import gc
import ssl
from asyncio.sslproto import SSLProtocol
from pathlib import Path

import pytest

from mesosctl.runtime.agent.environment import (
    AgentAddress,
    copy_cas_into_sandbox,
    make_executor_environment,
    write_tls_file,
)
from mesosctl.runtime.agent.records import ExecutorRecord
from mesosctl.runtime.executor.agent_link import TLS_FILE_VARIABLE, AgentEndpoint, parse_agent_endpoint
from mesosctl.runtime.protocol.basics import ExecutorID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.containers import ContainerInfo
from mesosctl.runtime.protocol.tasks import ExecutorInfo
from mesosctl.runtime.tls import CA_FILE, PREFIX, load_server_tls
from mesosctl.runtime.tls_choice import TlsChoice
from tests.helpers.sites.authority import Authority

DOCKER = ContainerInfo(type=ContainerInfo.Type.DOCKER)
AGENT = AgentAddress("127.0.0.1", 1, "a", "localhost", None, "/now")


def environment(inherited: dict[str, str], executor: ExecutorRecord, agent: AgentAddress = AGENT) -> dict[str, str]:
    made = make_executor_environment(inherited, agent, FrameworkInfo(user="u", name="n"), executor, 5.0, 900.0, 1.0)
    copy_cas_into_sandbox(made, executor, "/mnt/sandbox")
    return made


def record(folder: Path, *, is_command: bool = False, container: ContainerInfo | None = None) -> ExecutorRecord:
    info = ExecutorInfo(executor_id=ExecutorID("e"), container=container)
    return ExecutorRecord(info, "c", str(folder), None, is_command, 0.0)


def test_who_gets_what(tmp_path: Path) -> None:
    """Nobody gets the agent's key, and what a framework's own executor is given exists where it runs."""
    variables = Authority(tmp_path).variables()
    sandbox = tmp_path / "sandbox"
    sandbox.mkdir()
    built_in = environment(variables, record(sandbox, is_command=True, container=DOCKER))
    assert built_in[CA_FILE] == variables[CA_FILE]
    assert not [name for name in environment(variables, record(sandbox)) if name.startswith(PREFIX)]
    assert not [*sandbox.iterdir()]
    in_docker = environment(variables, record(sandbox, container=DOCKER))
    (copy,) = sandbox.iterdir()
    assert in_docker[CA_FILE] == f"/mnt/sandbox/{copy.name}"
    assert copy.read_bytes() == Path(variables[CA_FILE]).read_bytes()
    assert not [each for each in (built_in, in_docker) if PREFIX + "KEY_FILE" in each]


@pytest.mark.parametrize("is_off", [False, True])
def test_an_executor_follows_its_agent(tmp_path: Path, is_off: bool) -> None:
    """To another authority, or to plain HTTP: as the agent has written down, whoever may listen there."""
    variables = Authority(tmp_path).variables()
    write_tls_file(str(tmp_path), variables)
    agent = AgentAddress("127.0.0.1", 1, "a", "localhost", None, str(tmp_path / "executor-tls.json"))
    given = environment(variables, record(tmp_path, is_command=True), agent)
    assert Path(given[TLS_FILE_VARIABLE]).is_file()
    choice = parse_agent_endpoint(given).tls

    async def connects_by(port: int) -> str:
        found = await choice.choose_settings("127.0.0.1", port)
        return "http" if found is None else str(found.context.cert_store_stats()["x509_ca"])

    async def scenario() -> None:
        async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
            writer.close()

        async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
            port = server.sockets[0].getsockname()[1]
            choice.record_failure()
            assert await connects_by(port) == "1", "somebody else listens"
            more = tmp_path / "more"
            more.mkdir()
            both = Path(variables[CA_FILE]).read_bytes() + Authority(more).file.read_bytes()
            (more / "both.pem").write_bytes(both)
            write_tls_file(str(tmp_path), {} if is_off else variables | {CA_FILE: str(more / "both.pem")})
            choice.record_failure()
            assert await connects_by(port) == ("http" if is_off else "2")

    asyncio.run(scenario())


def test_refusing_an_expired_agent_again_and_again_takes_no_memory(tmp_path: Path) -> None:
    """Executors collect garbage rarely, and count against their task's memory limit."""
    secure = load_server_tls(Authority(tmp_path).variables(days=-0.01))

    def clients() -> int:
        return sum(isinstance(item, SSLProtocol) and not item._server_side for item in gc.get_objects())

    async def knock() -> int:
        async with await asyncio.start_server(lambda *_: None, "127.0.0.1", 0, ssl=secure.server) as server:
            agent = AgentEndpoint("127.0.0.1", server.sockets[0].getsockname()[1], TlsChoice(secure.client))
            before = clients()
            for _ in range(10):
                try:
                    await agent.open()
                except ssl.SSLCertVerificationError:
                    continue
                pytest.fail("an expired certificate was accepted")
            await asyncio.sleep(0)
            return clients() - before

    gc.disable()
    try:
        assert asyncio.run(knock()) <= 1
    finally:
        gc.enable()
