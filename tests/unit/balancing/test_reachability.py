"""What the ingress makes of a task that speaks another protocol than its labels say, or hardly any."""

from __future__ import annotations

import asyncio
import contextlib
import ssl

import pytest

from mesosctl.runtime.ingress import findings, reachability
from mesosctl.runtime.ingress.reachability import TaskContact, find_contact_error
from mesosctl.shared.marathon_model.ingress import IngressRoute, Upstream
from tests.helpers.sites.server_certificates import chain_for

SETTINGS_FRAME = b"\0\0\0\x04\0\0\0\0\0"
NOT_IMPLEMENTED, BAD_REQUEST = b"HTTP/1.0 501 No\r\n\r\n", b"HTTP/1.1 400 No\r\n\r\n"


def verdict(protocol, answer_to, tls=None):
    """`answer_to` gets the first bytes of a connection. With None, the task waits for the client to leave."""

    async def task(reader, writer):
        with contextlib.closing(writer), contextlib.suppress(OSError):
            if (answer := answer_to(await reader.read(65536))) is None:
                await reader.read()
            else:
                writer.write(answer)

    async def run():
        async with await asyncio.start_server(task, "127.0.0.1", 0, ssl=tls) as server:
            return await find_contact_error(TaskContact(server.sockets[0].getsockname(), protocol, "web.example"))

    return asyncio.run(run())


@pytest.fixture(autouse=True)
def patient(monkeypatch):
    monkeypatch.setattr(reachability, "_CONNECT_SECONDS", 60)
    monkeypatch.setattr(reachability, "_ANSWER_SECONDS", 60)


@pytest.mark.parametrize(
    ("protocol", "to_http1", "to_http2", "error"),
    [
        ("http1", NOT_IMPLEMENTED, SETTINGS_FRAME, None),
        ("http1", BAD_REQUEST, SETTINGS_FRAME, None),
        ("http1", b"", b"", None),
        ("http1", SETTINGS_FRAME, SETTINGS_FRAME, "HTTP/2 instead of HTTP/1"),
        ("http1", b"", SETTINGS_FRAME, "HTTP/2 instead of HTTP/1"),
        ("h2", b"", SETTINGS_FRAME, None),
        ("h2", NOT_IMPLEMENTED, BAD_REQUEST, "no answer in HTTP/2"),
        ("h2", NOT_IMPLEMENTED, b"", "no answer in HTTP/2"),
    ],
)
def test_only_another_protocol_counts_against_a_task(protocol, to_http1, to_http2, error):
    assert verdict(protocol, lambda asked: to_http2 if asked.startswith(b"PRI ") else to_http1) == error


@pytest.mark.parametrize(
    ("protocol", "error"), [("http1", "TLS instead of plain HTTP"), ("h2", "TLS instead of plain HTTP/2"), ("", None)]
)
def test_a_task_with_tls_cannot_be_served_in_http(tmp_path, protocol, error):
    (tmp_path / "chain.pem").write_text(chain_for("web.example"))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "chain.pem")
    assert verdict(protocol, lambda asked: b"", tls) == error


@pytest.mark.parametrize("protocol", ["http1", "h2"])
def test_a_silent_task_passes(monkeypatch, protocol):
    monkeypatch.setattr(reachability, "_ANSWER_SECONDS", 0.01)
    assert verdict(protocol, lambda asked: None) is None


@pytest.mark.parametrize(
    ("fields", "protocol"),
    [({}, ""), ({"mode": "http"}, ""), ({"hosts": ("web.example",)}, "http1"), ({"protocol": "h2"}, "h2")],
)
def test_only_a_task_whose_labels_say_what_it_speaks_is_spoken_to(fields, protocol):
    assert (
        findings._make_task_contact(IngressRoute("/web", 0, **fields), Upstream("web.1", "a1", 31000)).protocol
        == protocol
    )
