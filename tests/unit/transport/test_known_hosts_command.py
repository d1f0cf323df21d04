"""The host keys that a KnownHostsCommand prints count only for their host, and only if the command succeeds."""

from unittest.mock import Mock

import pytest

from mesosctl.transport.configuration.endpoint import SshEndpoint
from mesosctl.transport.trust import host_keys

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43


@pytest.mark.parametrize(
    ("prefix", "status", "trusted", "revoked"),
    [("192.0.2.1", 0, 1, 0), ("192.0.2.2", 0, 0, 0), ("@revoked 192.0.2.1", 0, 0, 1), ("192.0.2.1", 1, 0, 0)],
)
def test_the_keys_of_a_command(tmp_path, monkeypatch, prefix, status, trusted, revoked):
    warnings = Mock()
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(host_keys, "SYSTEM_KNOWN_HOSTS", tmp_path / "missing")
    monkeypatch.setattr(host_keys, "config_warnings", warnings)
    endpoint = SshEndpoint(
        host="h1",
        name="h1",
        address="192.0.2.1",
        port=22,
        user="root",
        identities=(),
        password=None,
        host_keys=(),
        timeout=60,
        known_hosts_command=("sh", "-c", f"echo {prefix} {KEY}; exit {status}"),
    )

    stored = host_keys.TrustedKeys(tmp_path / "missing").look_up(endpoint)

    assert (len(stored.keys), len(stored.revoked)) == (trusted, revoked)
    assert warnings.record.called is (status != 0)
