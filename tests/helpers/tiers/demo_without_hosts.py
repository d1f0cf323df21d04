"""`make demo` on a machine that cannot make hosts.

python -m tests.helpers.tiers.demo_without_hosts up FOLDER    # renders an inventory, and runs an app on `mesosctl dev`
python -m tests.helpers.tiers.demo_without_hosts down FOLDER
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from mesosctl import dev
from tests.helpers.tiers.demo import get, read_readme_inventory

MESOSCTL = (sys.executable, "-m", "mesosctl")
HOST = "172.30.0.11"
EXCERPTS = {
    "etc/profile.d/proxy.sh": r"export https?_proxy",
    "etc/apt/apt.conf.d/90mesosctl-proxy": r"Acquire::https?::Proxy ",
    "etc/zookeeper/conf/zoo.cfg": r"dataDir|clientPort|server\.",
    "usr/local/etc/mesos/mesos-master-env.sh": r"export MESOS_(ip|zk|quorum|work_dir)=",
}
"""The files that the demo shows, each with a pattern for the beginning of its main lines."""


def up(folder: Path) -> None:
    down(folder)
    folder.mkdir(parents=True)
    app = folder / "web.json"
    _show_host_files(folder)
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


def _show_host_files(folder: Path) -> None:
    """Print the main lines of one host's files, and what another proxy changes there."""
    inventory = read_readme_inventory()
    print(f"So the demo renders the README's inventory, and runs an app on this machine.\n\n{inventory}", end="")
    before = _render(folder / "hosts", inventory)
    print(f"\nExcerpts of what `bootstrap` would write to {HOST}; all files are in {folder / 'hosts'}")
    for path, pattern in EXCERPTS.items():
        print(f"/{path}", *(line for line in before[path] if re.match(pattern, line)), sep="\n    ")

    after = _render(folder / "other-proxy", inventory.replace("proxy.example.com", "new.example.com"))
    print("\nWith the proxy new.example.com instead, the first change in each file is:")
    for path, lines in before.items():
        # Placeholders for keys and passwords may differ too.
        changes = [(old, new) for old, new in zip(lines, after[path], strict=False) if "new.example.com" in new]
        if changes:
            old, new = changes[0]
            print(f"/{path.removesuffix('.block-proxy')}\n  - {old.strip()}\n  + {new.strip()}")


def _render(target: Path, inventory_text: str) -> dict[str, list[str]]:
    """Run `mesosctl render`, and return the lines of each file of `HOST`, by its path."""
    inventory = target.with_suffix(".yaml")
    inventory.write_text(inventory_text)
    done = subprocess.run([*MESOSCTL, "render", target, inventory], capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(done.stderr)

    files = sorted(path for path in (target / HOST).rglob("*") if path.is_file())
    return {str(path.relative_to(target / HOST)): path.read_text().splitlines() for path in files}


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
