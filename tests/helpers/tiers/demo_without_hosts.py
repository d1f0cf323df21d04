"""`make demo` on a machine that cannot make hosts.

python -m tests.helpers.tiers.demo_without_hosts up FOLDER    # renders an inventory, and runs an app on `mesosctl dev`
python -m tests.helpers.tiers.demo_without_hosts down FOLDER
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

from mesosctl import dev
from tests.helpers.tiers.demo import four_lines, get

MESOSCTL = (sys.executable, "-m", "mesosctl")


def up(folder: Path) -> None:
    down(folder)
    folder.mkdir(parents=True)
    inventory, app = folder / "inventory.yaml", folder / "web.json"
    inventory.write_text(four_lines())
    print(f"So the demo renders the README's inventory, and runs an app on this machine.\n\n{four_lines()}", end="")
    _type("render", str(folder / "hosts"), str(inventory))
    if sys.platform != "linux":
        print("\nThe app is left out: `mesosctl dev` needs Linux.")
        return

    print("\n$ mesosctl dev --detach", flush=True)
    _output_of("dev", "--detach")  # its advice would not find the demo's own state
    cluster = dev.read_cluster_record()
    assert cluster
    marathon = cluster.urls["marathon"]
    app.write_text(_output_of("example", "web"))
    _type("app", "apply", "-m", marathon, str(app))
    task = json.loads(get(f"{marathon}/v2/apps/web/tasks"))["tasks"][0]
    web = f"http://{task['host']}:{task['ports'][0]}"
    title = get(web).partition("<title>")[2].partition("</title>")[0]
    print(f"\nThe app:     {web}  ({title})\nThe master:  {cluster.urls['master']}\nMarathon:    {marathon}")
    print("Stop it all with: make demo-down")


def down(folder: Path) -> None:
    if folder.exists():
        _type("dev", "stop")
        shutil.rmtree(folder)


def _type(*arguments: str) -> None:
    print("\n$ mesosctl", *arguments, flush=True)
    subprocess.run([*MESOSCTL, *arguments], check=True)


def _output_of(*arguments: str) -> str:
    return subprocess.check_output([*MESOSCTL, *arguments], text=True)


if __name__ == "__main__":
    action, folder = {"up": up, "down": down}[sys.argv[1]], Path(sys.argv[2])
    # The developer's own `mesosctl dev` is left alone, and no proxy of theirs can reach this machine's loopback.
    os.environ |= {"MESOSCTL_STATE": str(folder.absolute() / "state"), "no_proxy": "*"}
    try:
        action(folder)
    except subprocess.CalledProcessError as error:
        sys.exit(error.returncode)
