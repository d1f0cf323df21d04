"""Deploys apps with an image through the command line."""

import json
import subprocess
import sys

from tests.integration.marathon import Marathon


def run_app(marathon: Marathon, *arguments: str, definition: object = None, status: int = 0) -> str:
    """Run `mesosctl app`, with a definition on standard input, and return its output on one line."""
    command = [sys.executable, "-m", "mesosctl", "app", *arguments, "--marathon", f"http://{marathon.address}"]
    text = json.dumps(definition)
    result = subprocess.run(
        command, input=text, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
    )
    print(result.stdout)
    assert result.returncode == status
    return " ".join(result.stdout.split())


def define(image: str, id: str = "/web", **fields: object) -> dict[str, object]:
    container = {"type": "DOCKER", "docker": {"image": image}}
    return {"id": id, "cmd": "sleep 1000", "cpus": 0.01, "mem": 32, "container": container, **fields}
