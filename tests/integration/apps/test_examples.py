"""Every example that `mesosctl example` prints works on `mesosctl dev`, with the commands in its comments."""

import re
import subprocess
import sys
import urllib.request

from mesosctl import dev
from tests.helpers.waiting import eventually
from tests.integration.dev_state import own_state
from tests.unit.apps.definitions.definition_examples import PRINTED_EXAMPLES, print_example

__all__ = ["own_state"]  # fixtures


def run_mesosctl(folder, *arguments, stdin=""):
    command = [sys.executable, "-m", "mesosctl", *arguments]
    done = subprocess.run(command, input=stdin, cwd=folder, capture_output=True, text=True, timeout=180)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_every_example_without_an_image_runs(tmp_path):
    """The example `nginx` needs Docker. It is the same as examples/nginx.json, which the tests on hosts run."""
    folder = tmp_path / "examples"
    folder.mkdir()
    for name in set(PRINTED_EXAMPLES) - {"nginx"}:
        (folder / f"{name}.yaml").write_text(print_example(name))
    dev.start(keep=False)

    run_mesosctl(folder, "secret", "set", "demo/password", stdin="hunter2\n")
    run_mesosctl(folder, "app", "apply", "--stable", "0", ".")

    assert "Report for 2" in run_mesosctl(folder, "job", "run", "demo.report")
    eventually(lambda: "working on mail" in run_mesosctl(folder, "app", "logs", "/demo/worker"))

    # The second start finds the line of the first in the volume.
    run_mesosctl(folder, "app", "restart", "--stable", "0", "/demo/notes")
    port = re.search(r":(3\d{4})\b", run_mesosctl(folder, "app", "show", "/demo/notes"))[1]
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/starts.txt", timeout=60) as response:
        assert response.read().decode() == "started with a password of 7 characters\n" * 2
