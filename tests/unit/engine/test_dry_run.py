"""A dry run leaves a real folder untouched, and never reaches a function that it was not sent."""

import random
import re
import subprocess

import pytest

from mesosctl.resources.program import STATE_DIR, Mode, compile_program
from mesosctl.resources.types import Updates
from tests.helpers.cases import limit_cases
from tests.unit.engine.sample_resources import build_resources

# They answer questions, and complain about anything else.
FAKE_PROGRAMS = {
    "systemctl": '[ "$1" = show ] && printf "LoadState=loaded\\nActiveState=active\\n"',
    "apt-get": 'case " $* " in *" -s "*) echo Inst sample ;; *) false ;; esac',
    "dpkg-query": "true",
    **dict.fromkeys(("apt-mark", "dpkg", "useradd", "groupadd"), "false"),
}
CONTENTS = ["text", "sample=1\n", "# BEGIN mesosctl sample\ntext\n# END mesosctl sample\n"]


def create_host(root, seed):
    """Create a host on which the path `item` and the manifest are in an arbitrary state."""
    for folder in ("bin", "state/dirty", "state/original"):
        (root / folder).mkdir(parents=True)
    for name, script in FAKE_PROGRAMS.items():
        (root / "bin" / name).write_text(f'#!/bin/sh\n{script} || echo "$*" >{root}/changed-by-{name}\n')
        (root / "bin" / name).chmod(0o755)

    dice, item = random.Random(seed), root / "item"
    if seed % 3 == 0:
        item.write_text(CONTENTS[seed // 3 % 3])
    elif seed % 3 == 1:
        item.mkdir()
    (root / ".item.mesosctl-new").touch()

    lines = [f"created {item}", f"original {item}", f"adopted {item}", f"setting {item} sample"]
    lines += ["package sample", "site-package sample", "started sample", "enabled sample"]
    (root / "state/manifest").write_text("\n".join(dice.sample(lines, 5)) + "\n")


def take_snapshot(root):
    return {path: (path.stat().st_ctime_ns, path.is_file() and path.read_bytes()) for path in (root, *root.rglob("*"))}


@pytest.mark.parametrize("revert", [False, True])
@pytest.mark.parametrize("seed", range(limit_cases(15)))
def test_a_dry_run_changes_nothing(tmp_path, seed, revert):
    create_host(tmp_path, seed)
    before = take_snapshot(tmp_path)
    resources = build_resources(f"{tmp_path}/item", "sample", "text")
    if not revert:
        resources.append(Updates(manager="apt"))

    for resource in resources:
        program = compile_program([resource], Mode(write=False, revert=revert, diff=True), nonce="n", step_timeout=9)
        program = program.replace(STATE_DIR, f"{tmp_path}/state").replace("\nPATH=", f"\nPATH={tmp_path}/bin:")
        done = subprocess.run(["sh"], input=program, capture_output=True, text=True, check=False)

        assert re.search(r"(?m)^n 0 (ok|pending|skipped|failed) ", done.stdout), resource
        assert done.stderr == "", resource
        assert take_snapshot(tmp_path) == before, resource
