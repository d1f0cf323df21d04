"""Rules for all commands: they log in through the pool, and they do not wait after a refused login.

The fixture `cli` also counts the logins of every command that a test runs on fake hosts.
"""

import ast
import re
from pathlib import Path
from unittest.mock import Mock

import pytest

import mesosctl
from mesosctl.apps.inspection.waiting import _Poller
from mesosctl.clients.master import Master
from mesosctl.errors import MesosctlError
from mesosctl.support.polling import retry, wait_until
from mesosctl.transport import NoTunnel, TransportError

PACKAGE = Path(mesosctl.__file__).parent
OWN_LOGINS = {
    ("operations/access/keys.py", "SingleKeyTransport"): "proves that a new key works",
    ("operations/access/operator_key.py", "TransportWithoutClusterKey"): "proves that other credentials work",
    ("engine/login_proof.py", "connect_anew"): "proves that sshd has survived an upgrade of packages",
}
POSSIBLE_LOGIN = re.compile(r"(Transport(?!Error\()\w*|connect_anew|LoginPool)\(")
"""Selects the files that are worth parsing."""


def test_no_code_logs_in_past_the_pool():
    """If this fails, get the transport from `pool.open_transport`."""
    calls = set()
    for path in PACKAGE.rglob("*.py"):
        name, text = path.relative_to(PACKAGE).as_posix(), path.read_text()
        if (
            name.startswith(("transport/", "runtime/"))
            or "mesosctl.transport" not in text
            or not POSSIBLE_LOGIN.search(text)
        ):
            continue
        for node in ast.walk(ast.parse(text)):
            called = ast.unparse(node.func).rpartition(".")[2] if isinstance(node, ast.Call) else ""
            is_transport = "Transport" in called and called not in ("TransportError", "AnsibleTransport")
            if is_transport or called in ("connect_anew", "LoginPool"):
                calls.add((name, called))
    assert calls == OWN_LOGINS.keys()


@pytest.mark.parametrize(
    "wait",
    [
        lambda request: wait_until(request, timeout=30, interval=0, ignoring=(MesosctlError,)),
        lambda request: retry(request, on=(TransportError,), timeout=30, interval=0),
    ],
)
@pytest.mark.parametrize("cause", ["authentication", "sudo-password", "account-expired"])
def test_waiting_goes_on_after_an_outage_and_ends_with_a_refused_login(wait, cause):
    request = Mock(side_effect=[NoTunnel("timeout", "down", host="m1"), NoTunnel(cause, "no login", host="m1"), True])
    with pytest.raises(NoTunnel, match="no login"):
        wait(request)
    assert len(request.call_args_list) == 2


def test_a_refused_tunnel_is_not_reported_as_silent_masters():
    server = Mock(request=Mock(side_effect=NoTunnel("authentication", "no login", host="m1")))
    with pytest.raises(NoTunnel, match="no login"):
        Master(lambda url: server, ["http://m1:5050"]).agents()


def test_a_release_does_not_wait_for_a_marathon_behind_a_refused_tunnel():
    errors = [NoTunnel("timeout", "down", host="m1"), NoTunnel("authentication", "no login", host="m1")]
    poller = _Poller(Mock(deployments=Mock(side_effect=errors)), ["/web"], deployments=(), gone=False)
    assert poller.take_snapshot().outage == "down"
    with pytest.raises(NoTunnel, match="no login"):
        poller.take_snapshot()
