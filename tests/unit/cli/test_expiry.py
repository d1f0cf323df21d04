"""How certificates that expire are reported. A command never accepts an expired one."""

import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from mesosctl.cli import main
from mesosctl.security import certificates
from mesosctl.support.expiry import HOST, Expiry, find_expiring
from mesosctl.tasks.monitoring.certificate_expiry import find_earliest_expiries
from tests.helpers.sites.authority import Authority


class _Marathon(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"{}")

    def log_message(self, *_: object) -> None: ...


@contextmanager
def marathon(authority: Authority, days: float) -> Iterator[str]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*authority.certificate("localhost", "127.0.0.1", days=days))
    with HTTPServer(("127.0.0.1", 0), _Marathon) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"https://127.0.0.1:{server.server_port}"
        server.shutdown()


def ask(tmp_path, capsys, *, host_days: float) -> tuple[int, str, str]:
    authority = Authority(tmp_path, 999)
    with marathon(authority, host_days) as url, pytest.raises(SystemExit) as ended:
        main(["api", "/v2/info", "--marathon", url, "--ca-file", str(authority.file)])
    out, err = capsys.readouterr()
    return ended.value.code, out, " ".join(err.split())


@pytest.mark.parametrize(("days", "end"), [(10, "2030-01-11"), (60, "2030-01-11 (a1; later on the other hosts)")])
def test_the_earliest_date_is_not_claimed_for_other_hosts(days, end):
    now = datetime(2030, 1, 1, tzinfo=UTC)
    of_host = {host: [Expiry(HOST, int(now.timestamp()) + left * 86400)] for host, left in (("a1", 10), ("a2", days))}
    (ending,) = find_expiring(of_host, now)
    assert (ending.hosts, ending.message) == (("a1", "a2"), f"the certificate expires in 10 days, on {end}")


def test_an_expired_certificate_is_refused_with_the_way_to_renew_it(tmp_path, capsys):
    code, _, err = ask(tmp_path, capsys, host_days=-0.01)
    assert code == 1
    assert "certificate has expired" in err
    assert "says how to renew it" in err


@pytest.mark.parametrize("days", [(-1, 80), (80, -1)])
def test_an_expired_certificate_does_not_hide_behind_a_later_one(days) -> None:
    now = datetime.now(UTC)
    expiries = [Expiry(HOST, int(now.timestamp()) + day * 86400) for day in days]
    (warning,) = find_expiring({"h1": expiries}, now)
    assert warning.has_expired


def test_the_last_day_of_a_certificate_of_the_ingress_has_its_name_and_the_time() -> None:
    now = datetime(2030, 1, 1, 16, 7, tzinfo=UTC)
    issued = certificates.issue_certificate(certificates.create_ca("test", now), ("shop.example",), now)
    (expiry,) = find_earliest_expiries([f"ingress\n{issued.identity.certificate}"])
    (warning,) = find_expiring({"h1": [expiry]}, expiry.end - timedelta(minutes=9))
    assert warning.message.startswith("a certificate of the ingress for shop.example expires")
    assert warning.message.endswith("at 16:07 UTC")
