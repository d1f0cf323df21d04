"""examples/shop/pipeline.sh, with a mock of mesosctl that records its arguments."""

import os
import subprocess
from pathlib import Path
from typing import Any

import click

from mesosctl.apps.operations.apply import read_definitions_to_apply
from mesosctl.cli import root
from tests.unit.apps.definitions.definition_examples import admit_definition, get_kind

SCRIPT = Path(__file__).parents[3] / "examples" / "shop" / "pipeline.sh"
IMAGE = "registry.example.com/shop-web:1.10"
MOCK = """#!/bin/sh
(IFS='|'; echo "$*")
test "$1" != "$FAILING"
"""
Call = tuple[str, dict[str, Any]]


def run_pipeline(folder: Path, words: str, failing: str = "") -> tuple[int, list[Call]]:
    """Return the script's exit code, and each command that it ran, with the arguments as mesosctl parses them."""
    (folder / "mesosctl").write_text(MOCK)
    (folder / "mesosctl").chmod(0o755)
    variables = {"PATH": f"{folder}:{os.defpath}", "FAILING": failing}
    done = subprocess.run(["sh", SCRIPT, *words.split()], env=variables, capture_output=True, text=True, timeout=60)

    calls = []
    for line in done.stdout.splitlines():
        group_name, name, *arguments = line.split("|")
        group = root.get_command(click.Context(root), group_name)
        assert isinstance(group, click.Group)
        calls.append((f"{group_name} {name}", group.commands[name].make_context(name, arguments).params))
    return done.returncode, calls


def read_applied(arguments: dict[str, Any]) -> dict[str, Any]:
    """Return the definitions that a call of `app apply` sends, after checking that Marathon accepts them."""
    apps, jobs = read_definitions_to_apply(arguments["files"], arguments["file_variables"])
    for definition in (*apps, *jobs):
        admit_definition(get_kind(definition.body), definition.body)
    return {definition.id: definition.body for definition in (*apps, *jobs)}


def test_release_migrates_and_deploys_staging_and_then_production(tmp_path: Path) -> None:
    code, calls = run_pipeline(tmp_path, "release 1.10")
    assert (code, [name for name, _ in calls]) == (0, ["job run", "app apply"] * 2)

    for index, (name, instances) in enumerate((("staging", 1), ("production", 2))):
        (_, migration), (_, release) = calls[2 * index : 2 * index + 2]
        assert (migration["app"], migration["image"]) == (f"/{name}/web", IMAGE)
        definitions = read_applied(release)
        assert sorted(definitions) == [f"/{name}/db", f"/{name}/web", f"{name}.report"]
        web = definitions[f"/{name}/web"]
        assert (web["container"]["docker"]["image"], web["instances"]) == (IMAGE, instances)
        assert "${var." not in str(definitions)


def test_failed_migration_releases_nothing(tmp_path: Path) -> None:
    code, calls = run_pipeline(tmp_path, "release 1.10", failing="job")
    assert (code, [name for name, _ in calls]) == (1, ["job run"])


def test_preview_is_created_and_removed_with_its_jobs(tmp_path: Path) -> None:
    code, calls = run_pipeline(tmp_path, "create pr-42 1.10")
    assert (code, [name for name, _ in calls]) == (0, ["app apply", "app run", "job run", "app apply"])
    assert list(read_applied(calls[0][1])) == ["/pr-42/db"]

    code, ((_, destroy), (last, _)) = run_pipeline(tmp_path, "remove 42")
    assert (code, destroy["ids"], destroy["with_jobs"], last) == (0, ("/pr-42",), True, "secret remove")
