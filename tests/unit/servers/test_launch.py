"""How the runtime's programs start: what they load, and when they read the system's certificates."""

from __future__ import annotations

import ssl
import subprocess
import sys

from mesosctl.runtime.certificates import defer_loading_certificates

LATE = (
    "kazoo.client",
    "google.protobuf",
    "cryptography",
    "mesosctl.runtime.docker",
    "mesosctl.runtime.executor.program",
)
"""What takes long to load and is needed by few."""


def test_programs_load_what_few_need_when_they_need_it() -> None:
    programs = [f"mesosctl.runtime.{name}.program" for name in ("master", "agent", "marathon")]
    code = f"import sys, {', '.join(programs)}; print([name for name in {LATE} if name in sys.modules])"
    assert subprocess.run([sys.executable, "-c", code], capture_output=True, check=True).stdout == b"[]\n"


def test_certificates_are_read_before_the_first_connection() -> None:
    with defer_loading_certificates():
        context = ssl.create_default_context()
        unverified = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        unverified.check_hostname, unverified.verify_mode = False, ssl.CERT_NONE
        unverified.set_default_verify_paths()
    usual = ssl.create_default_context()
    assert context.cert_store_stats()["x509"] == 0
    for each in (context, unverified):
        each.wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), server_hostname="a.corp")
        assert type(each) is ssl.SSLContext
    assert context.cert_store_stats() == usual.cert_store_stats()
    assert (context.verify_mode, context.check_hostname) == (ssl.CERT_REQUIRED, True)
