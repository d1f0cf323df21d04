"""On a host in FIPS mode, Python refuses some digests. The runtime must not need one of those."""

import re
from pathlib import Path

import mesosctl

PACKAGE = Path(mesosctl.__file__).parent
REFUSED = re.compile(r"""hashlib\.(md5|blake2)|\buuid3\(|["'](md5|blake2[bs])["']""")
DICTATED = {"runtime/master/drivers/login.py"}
"""libmesos' drivers log in with CRAM-MD5, and with nothing else."""


def test_the_runtime_uses_no_digest_that_fips_mode_refuses() -> None:
    modules = [path for folder in ("runtime", "shared") for path in (PACKAGE / folder).rglob("*.py")]
    assert {str(path.relative_to(PACKAGE)) for path in modules if REFUSED.search(path.read_text())} == DICTATED
