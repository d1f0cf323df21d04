"""Marathon's CPU time for pruning apps, against creating them: `python -m tests.bench.pruning [--checkout FOLDER]`.

`mesosctl app apply` creates the apps from a folder of files. All files but one are then deleted, and the command runs
again with `--prune`. The master is real, and the agents are simulated.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from contextlib import ExitStack, chdir
from pathlib import Path

from tests.bench.marathon import GROUP, app, start_leading
from tests.bench.master import Master, SwarmProcesses, wait_until
from tests.bench.processes import run_seconds
from tests.integration.marathon import Marathon

THIS_CHECKOUT = Path(__file__).parents[2]
AGENTS = 10


def measure(folder: Path, apps: int, instances: int, checkout: Path = THIS_CHECKOUT) -> tuple[float, float]:
    """Return the CPU seconds for creating and for pruning, with the Marathon and the command of `checkout`."""
    (folder / "apps").mkdir()
    files = [folder / "apps" / f"app-{number}.json" for number in range(apps)]
    for file in files:
        file.write_text(json.dumps(app(f"{GROUP}/{file.stem}", instances)))

    with ExitStack() as cleanup:
        master = Master(folder)
        master.start()
        cleanup.callback(master.kill)
        swarm = SwarmProcesses(master.port, AGENTS, 0)
        cleanup.callback(swarm.end)
        wait_until(lambda: swarm.registered == AGENTS)

        # `python -m` takes the package from the current folder.
        cleanup.enter_context(chdir(checkout))
        marathon = Marathon(folder, f"127.0.0.1:{master.port}", f"file://{folder / 'state'}")
        cleanup.callback(marathon.kill)
        start_leading(marathon, "--disable_ha")

        creating = measure_apply(marathon, folder)
        for file in files[1:]:
            file.unlink()
        pruning = measure_apply(marathon, folder, "--prune", "--group", GROUP, "--yes")

        if len(marathon.get("/v2/apps").json["apps"]) != 1:
            raise RuntimeError("pruning has not left exactly one app")
    return creating, pruning


def measure_apply(marathon: Marathon, folder: Path, *options: str) -> float:
    """Run `app apply`, and return the CPU seconds that Marathon has used meanwhile."""
    # Polling during the wait for stability would count as part of the creation, and flatter the ratio.
    command = [sys.executable, "-m", "mesosctl", "app", "apply", str(folder / "apps"), "--stable", "0", *options]
    command += ["--marathon", f"http://{marathon.address}"]
    environment = os.environ | {"MESOSCTL_STATE": str(folder / "client")}

    before = run_seconds(marathon.pid)
    subprocess.run(command, env=environment, stdout=subprocess.DEVNULL, check=True)
    return run_seconds(marathon.pid) - before


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.pruning", description=__doc__)
    parser.add_argument("--apps", type=int, default=1000, help="(default: 1000)")
    parser.add_argument("--instances", type=int, default=0, help="of each app (default: 0)")
    parser.add_argument("--checkout", type=Path, default=THIS_CHECKOUT, help="measure this checkout instead")
    options = parser.parse_args()

    with tempfile.TemporaryDirectory(prefix="bench-", dir="/tmp") as folder:
        creating, pruning = measure(Path(folder), options.apps, options.instances, options.checkout)
    print("| apps | CPU for creating, s | CPU for pruning, s | ratio |\n|---|---|---|---|")
    print(f"| {options.apps} | {creating:.2f} | {pruning:.2f} | {pruning / creating:.2f} |")


if __name__ == "__main__":
    main()
