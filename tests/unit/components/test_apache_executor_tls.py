"""The files and variables that executors of Apache Mesos need where the cluster has TLS."""

import json
import socket
import ssl
import subprocess
import threading
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.model import Cluster, Host, Mesos, MesosAgent, Role, Tls
from mesosctl.resources.program import APPLY, Mode, compile_program
from mesosctl.resources.types import Command, FileReverted
from mesosctl.tasks.mesos import configuration, executor_tls
from mesosctl.tasks.mesos.flags import agent_flags
from tests.helpers.sites.authority import Authority

HOST = Host(name="a1", address="127.0.0.1", roles=frozenset({Role.AGENT}))


@pytest.fixture
def cluster(tmp_path: Path) -> Cluster:
    """One with TLS, whose agent has its certificate in a folder of the test's."""
    folder = tmp_path / "etc/mesos"
    folder.mkdir(parents=True)
    certificate, key = Authority(folder).certificate("a1.example", "127.0.0.1", "::1")
    certificate.rename(folder / "certificate.pem")
    key.rename(folder / "key.pem")
    mesos = Mesos(prefix=str(tmp_path), tls=Tls(certificate="", key="", ca=(folder / "ca.pem").read_text()))
    return Cluster(
        name="c", hosts=(HOST,), path=Path("i"), state_dir=Path("s"), mesos=mesos, distribution="preinstalled"
    )


def run(cluster: Cluster, mode: Mode, state: Path) -> str:
    """What came of the files."""
    found = executor_tls.build_file_resources(cluster, cluster.hosts[0], f"{cluster.mesos.prefix}/etc/mesos")
    program = compile_program(found, mode, nonce="n", step_timeout=9).replace("/var/lib/mesosctl", str(state))
    done = subprocess.run(["sh"], input=program, capture_output=True, text=True, check=False)
    return [line for line in done.stdout.splitlines() if line.startswith("n 0 ")][-1].split(" ", 2)[2]


def executor(cluster: Cluster) -> dict[str, str]:
    """The variables of the agent's executors."""
    found = json.loads(agent_flags(cluster, HOST)["executor_environment_variables"])
    assert isinstance(found, dict)
    return found


def handshake(variables: dict[str, str], trusted: str) -> str:
    """Connect as Apache's agent to an executor; what speaks against its certificate."""
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(variables["LIBPROCESS_SSL_CERT_FILE"], variables["LIBPROCESS_SSL_KEY_FILE"])
    client = ssl.create_default_context(cafile=trusted)
    for context in (server, client):
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        context.set_ciphers(variables["LIBPROCESS_SSL_CIPHERS"])
    near, far = socket.socketpair()

    def serve() -> None:
        try:
            server.wrap_socket(far, server_side=True).close()
        except OSError:
            far.close()

    thread = threading.Thread(target=serve)
    thread.start()
    try:
        client.wrap_socket(near, server_hostname="127.0.0.1").close()
    except ssl.SSLCertVerificationError as error:
        return error.verify_message
    finally:
        near.close()
        thread.join()
    return ""


@pytest.mark.needs("openssl")
def test_executors_have_a_key_that_only_their_agent_trusts(cluster: Cluster, tmp_path: Path) -> None:
    folder = tmp_path / "etc/mesos"
    assert run(cluster, APPLY, tmp_path / "state").startswith("changed")
    assert run(cluster, APPLY, tmp_path / "state").startswith("ok")
    variables = executor(cluster)
    for name in ("LIBPROCESS_SSL_CERT_FILE", "LIBPROCESS_SSL_KEY_FILE"):
        assert Path(variables[name]).stat().st_mode & 0o777 == 0o644, "tasks have users of their own"
    assert Path(variables["LIBPROCESS_SSL_KEY_FILE"]).read_text() != (folder / "key.pem").read_text()
    flags = agent_flags(cluster, HOST)
    assert handshake(variables, flags["LIBPROCESS_SSL_CA_FILE"]) == ""
    assert "self-signed" in handshake(variables, str(folder / "ca.pem"))

    (folder / "ca.pem").write_text(flags["LIBPROCESS_SSL_CA_FILE"])
    key = Path(variables["LIBPROCESS_SSL_KEY_FILE"]).read_text()
    assert run(cluster, APPLY, tmp_path / "state").startswith("changed"), "the cluster has another authority"
    assert Path(variables["LIBPROCESS_SSL_KEY_FILE"]).read_text() == key, "running executors keep theirs"

    assert run(cluster, Mode(write=True, revert=True), tmp_path / "state").startswith("changed")
    assert {path.name for path in folder.iterdir()} == {"ca.pem", "certificate.pem", "key.pem"}


def test_variables_of_the_inventory_are_added(cluster: Cluster) -> None:
    def given(value: str) -> Cluster:
        agent = MesosAgent(flags={"executor_environment_variables": value})
        return replace(cluster, mesos=replace(cluster.mesos, agent=agent))

    assert executor(given('{"PATH": "/opt/bin"}')) == {**executor(cluster), "PATH": "/opt/bin"}
    file = agent_flags(given("file:///etc/variables"), HOST)
    assert file["executor_environment_variables"] == "file:///etc/variables"


def test_the_bundled_runtime_needs_none(cluster: Cluster) -> None:
    bundled = replace(cluster, distribution="bundled")
    assert "executor_environment_variables" not in agent_flags(bundled, HOST)
    found = configuration.resources(bundled, HOST, make_typical_facts("debian"))
    path = f"{cluster.mesos.prefix}/etc/mesos/{executor_tls.KEY}"
    assert FileReverted(path=path) in found
    assert not any(isinstance(item, Command) for item in found)
