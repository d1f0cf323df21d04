"""`make demo` on a machine without hosts: one app on the real runtime. Unlike its neighbours, part of `make test`."""

import re
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest


def demo(action: str, folder: Path) -> str:
    return subprocess.check_output(
        [sys.executable, "-m", "tests.helpers.tiers.demo_without_hosts", action, folder], text=True
    )


def test_an_app_answers_until_the_demo_is_removed(tmp_path: Path) -> None:
    folder = tmp_path / "demo"
    without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    try:
        screen = demo("up", folder)
        for line in ("server.3=172.30.0.13", "MESOS_quorum=2", "+ export http_proxy=http://new.example.com:8080/"):
            assert line in screen

        [url] = re.findall(r"The app: +(\S+)", screen)
        with without_proxy.open(url, timeout=60) as answer:
            assert b"<title>" in answer.read()
    finally:
        demo("down", folder)

    assert not folder.exists()
    with pytest.raises(OSError, match="Connection refused"):
        without_proxy.open(url, timeout=60)
