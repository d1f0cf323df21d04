"""Runs `mesosctl app` against a real Marathon."""

import base64
import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

from mesosctl.errors import ExitCode
from tests.helpers import forked
from tests.integration.marathon import WAIT_SECONDS, Marathon

PASSWORD = "p:ss wörd"
LOGIN = {"Authorization": "Basic " + base64.b64encode(f"ops:{PASSWORD}".encode()).decode()}
NOWHERE = [["hostname", "LIKE", "no-such-host"]]


class Cli:
    """`mesosctl app …` of the operator `ops`."""

    def __init__(self, marathon: Marathon, folder: Path) -> None:
        self.marathon = marathon
        self.folder = folder
        self.environment = {
            **os.environ,
            "MESOSCTL_MARATHON": f"http://{marathon.address}",
            "SECRET": PASSWORD,
            "http_proxy": "http://127.0.0.1:1",
        }

    def command(self, name: str, *arguments: str) -> list[str]:
        return [sys.executable, "-m", "mesosctl", *_words(name, *arguments)]

    def __call__(
        self, name: str, *arguments: str, code: ExitCode | None = ExitCode.OK, given: object = None, **environment: str
    ) -> str:
        """What it prints, errors last. `code`: how it ends, None for anyhow; `given`: standard input."""
        done = forked.mesosctl(
            _words(name, *arguments),
            self.folder,
            {**self.environment, **environment},
            stdin="" if given is None else json.dumps(given),
            timeout=2 * WAIT_SECONDS,
        )
        assert code in (None, done.returncode), (done.returncode, done.stdout, done.stderr)
        assert "Traceback" not in done.stderr
        return done.stdout + done.stderr

    def start(self, name: str, *arguments: str, **how: Any) -> subprocess.Popen[str]:
        return subprocess.Popen(self.command(name, *arguments), text=True, env=self.environment, **how)

    def get(self, path: str) -> Any:
        return self.marathon.get(path, **LOGIN).json


def _words(name: str, *arguments: str) -> list[str]:
    if name in ("run", "update", "restart", "rollback") and "--stable" not in arguments:
        arguments = (*arguments, "--stable", "0")
    return ["app", name, *arguments, "--user", "ops:env:SECRET"]


def sleeper(id: str, **fields: Any) -> dict[str, Any]:
    return {"id": id, "cmd": "sleep 1000", "cpus": 0.01, "mem": 16, **fields}
