"""Real one-time codes and a real Kerberos realm for an sshd on loopback."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.helpers.ports import free_port
from tests.helpers.waiting import wait_for_port
from tests.integration.sshd import Sshd

CODES = ("755224", "287082", "359152", "969429", "338314", "254676", "287922", "162583")
"""The codes that `SECRET` yields in turn (RFC 4226, appendix D). The server accepts each of them once."""
SECRET = b"12345678901234567890".hex()
CODE_PROMPT = "One-time password (OATH) for `{user}'"
REALM = "MESOSCTL.TEST"


def make_sshd_with_codes(
    folder: Path, key: Path, user: str, *, modules: str = "code", methods: str = "publickey,keyboard-interactive"
) -> Sshd:
    """Start an sshd whose PAM stack has these `modules` in turn: "code" (pam_oath), "password" or "nothing"."""
    (folder / "pam").mkdir(parents=True)
    (folder / "users.oath").write_text(f"HOTP {user} - {SECRET}\n")
    rules = {
        "code": f"pam_oath.so usersfile={folder}/users.oath window=3",
        "password": "pam_unix.so nodelay",
        "nothing": "pam_permit.so",
    }
    lines = [f"auth required {rules[module]}\n" for module in modules.split()]
    (folder / "pam/sshd").write_text(
        "".join(lines) + "account required pam_permit.so\nsession required pam_permit.so\n"
    )
    options = f"UsePAM yes\nKbdInteractiveAuthentication yes\nAuthenticationMethods {methods}\nLogLevel VERBOSE"
    return Sshd(folder, key, options=options, pam_folder=folder / "pam")


@contextmanager
def kerberos_realm(folder: Path, user: str, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Run a KDC that knows `user` and the host 127.0.0.1, and point all programs of this test at it."""
    folder.mkdir()
    port = free_port()
    (folder / "krb5.conf").write_text(
        f"[libdefaults]\ndefault_realm = {REALM}\nrdns = false\ndns_canonicalize_hostname = false\n"
        'dns_lookup_kdc = false\nqualify_shortname = ""\nignore_acceptor_hostname = true\n'
        f"[kdcdefaults]\nkdc_listen = 127.0.0.1:{port}\nkdc_tcp_listen = 127.0.0.1:{port}\n"
        f"[realms]\n{REALM} = {{\nkdc = 127.0.0.1:{port}\ndatabase_name = {folder}/principals\n"
        f"key_stash_file = {folder}/stash\n}}\n"
    )
    for name, file in [("KRB5_CONFIG", "krb5.conf"), ("KRB5_KDC_PROFILE", "krb5.conf"), ("KRB5_KTNAME", "keytab")]:
        monkeypatch.setenv(name, str(folder / file))
    monkeypatch.setenv("KRB5CCNAME", f"FILE:{folder}/tickets")
    monkeypatch.setenv("PATH", f"{os.environ['PATH']}:/usr/sbin")

    subprocess.run(["kdb5_util", "create", "-s", "-P", "made up"], check=True, capture_output=True)
    requests = (
        f"addprinc -pw ticket {user}\naddprinc -randkey host/127.0.0.1\nktadd -k {folder}/keytab host/127.0.0.1\n"
    )
    subprocess.run(["kadmin.local"], input=requests, text=True, check=True, capture_output=True)
    with subprocess.Popen(["krb5kdc", "-n"], stderr=subprocess.DEVNULL) as kdc:
        try:
            wait_for_port(port)
            yield
        finally:
            kdc.kill()


def get_ticket(user: str) -> None:
    subprocess.run(["kinit", user], input="ticket\n", text=True, check=True, capture_output=True)
