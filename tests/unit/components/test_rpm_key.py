"""The renewal of a key in rpm's database, with real keys and a database of one file."""

import os
import subprocess
from pathlib import Path

import pytest

from mesosctl.model import Cluster
from mesosctl.tasks.packages import rpm_key

KEYS = Path(__file__).parents[2] / "data/apt_key"
RPM = """#!/bin/sh
case $1 in
-qa) echo gpg-pubkey-1 ;;
-q) cat installed ;;
-e) rm installed ;;
--import) [ -e installed ] || cp "$2" installed ;;
esac
"""


@pytest.mark.needs("gpgv")
def test_an_expired_key_is_replaced_once_a_renewed_one_is_offered(tmp_path):
    (tmp_path / "rpm").write_text(RPM)
    (tmp_path / "rpm").chmod(0o755)
    (tmp_path / "installed").write_bytes((KEYS / "expired.asc").read_bytes())
    cluster = Cluster(name="c", hosts=(), path=Path("i"), state_dir=Path("s"))

    def run(part, offered):
        program = getattr(rpm_key.renew_signing_key(cluster, "key", address=(KEYS / offered).as_uri()), part)
        return subprocess.call(["sh", "-c", program], cwd=tmp_path, env={"PATH": f"{tmp_path}:{os.environ['PATH']}"})

    assert run("check", "expired.asc") == run("check", "missing") == 0
    assert run("check", "renewed.asc") == 1
    assert run("apply", "renewed.asc") == run("check", "renewed.asc") == 0
    assert (tmp_path / "installed").read_bytes() == (KEYS / "renewed.asc").read_bytes()
