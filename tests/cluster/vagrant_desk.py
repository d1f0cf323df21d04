"""A user's clone and home, in which tests type the commands of the Vagrant job."""

import os
import re
import shutil
import subprocess
import sys
from contextlib import nullcontext
from pathlib import Path

import yaml

from mesosctl.lab.state import hold_machine_lock

ROOT = Path(__file__).parents[2]
FULL_INVENTORY = "inventory.vagrant.yaml"
CLONE = (".gitignore", "Vagrantfile", "examples", "vagrant", FULL_INVENTORY)
INVENTORY = "small.yaml"
NETWORK = f"192.168.{130 + os.getpid() % 100}"
"""Neither that of the repository's own inventory, whose machines may be up, nor one of libvirt's."""


def read_job() -> list[str]:
    """Return the lines of the CI job, which are the same for GitHub and GitLab."""
    github = yaml.safe_load((ROOT / ".github/workflows/vagrant.yml").read_text())["jobs"]["vagrant"]["steps"]
    gitlab = yaml.safe_load((ROOT / ".gitlab-ci.yml").read_text())["vagrant"]["script"]
    assert [step["run"].splitlines() for step in github if "vagrant up" in step.get("run", "")] == [gitlab]
    return [str(line) for line in gitlab]


class Desk:
    """A folder with what Vagrant needs of the repository, and a home of its own for keys and state."""

    def __init__(self, folder: Path, *, seconds: int = 800, **variables: str) -> None:
        # libvirt names machines and networks after the clone's folder.
        self.folder, self.home = folder / f"t{os.getpid()}", folder / "home"
        self.seconds = seconds
        """The time limit of one command."""
        self.home.mkdir()
        self.folder.mkdir()
        for name in CLONE:
            copy = shutil.copytree if (ROOT / name).is_dir() else shutil.copy
            copy(ROOT / name, self.folder / name)
        self.environment = {
            **{name: value for name, value in os.environ.items() if not name.startswith(("VAGRANT_", "MESOSCTL_"))},
            "HOME": str(self.home),
            "MESOSCTL_STATE": str(folder / "state"),
            "MESOSCTL_INVENTORY": INVENTORY,
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            **variables,
        }

    @property
    def known_hosts(self) -> Path:
        return Path(self.environment["MESOSCTL_STATE"]) / "vagrant" / "known_hosts"

    def write_inventory(self, **keys: object) -> None:
        """Write the repository's inventory with other hosts. Its proxy moves to the same address in `NETWORK`."""
        document = yaml.safe_load((self.folder / FULL_INVENTORY).read_text()) | keys
        document["proxy"] = re.sub(r"\d+\.\d+\.\d+(?=\.)", NETWORK, document["proxy"])
        (self.folder / INVENTORY).write_text(yaml.safe_dump(document, sort_keys=False))

    def attempt(self, *command: str, **variables: str) -> subprocess.CompletedProcess[str]:
        """Run a command, however it ends."""
        # Vagrant lists all containers of the engine and then inspects each, so it fails if another test removes one.
        lists_containers = command[0].startswith("vagrant") and self.environment["VAGRANT_DEFAULT_PROVIDER"] == "docker"
        with hold_machine_lock("labs", lambda: None) if lists_containers else nullcontext():
            return subprocess.run(
                command,
                cwd=self.folder,
                env={**self.environment, **variables},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                timeout=self.seconds,
            )

    def run(self, *command: str, expect: int = 0, **variables: str) -> str:
        """Return what a command prints; `expect` is the exit code that it must end with."""
        done = self.attempt(*command, **variables)
        assert done.returncode == expect, f"{command}: exit {done.returncode}\n{done.stdout}"
        return done.stdout

    def type(self, line: str) -> str:
        """Return what a line of the CI job prints."""
        return self.run(*line.split()) if line.startswith("vagrant ") else self.run("sh", "-c", line)

    def known_keys(self) -> dict[str, str]:
        """Return the keys that mesosctl trusts, by address."""
        return dict(line.split(" ", 1) for line in self.known_hosts.read_text().splitlines())
