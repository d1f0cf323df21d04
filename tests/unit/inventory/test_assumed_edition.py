"""`render` and `validate --effective` show the edition of a first `bootstrap`, or say that they cannot tell."""

import json
import re

import pytest
from mesosctl.inventory.editions import LATEST, assume_first_bootstrap

from mesosctl.inventory.load import load_inventory
from mesosctl.model.state import ClusterState
from tests.unit.cli import command_line

UNNAMED = "masters: [192.0.2.1]\nagents: [192.0.2.2]\n"
LISTS = f"name: shop\n{UNNAMED}"
NOTE = f"this shows edition 1 of the defaults, but `bootstrap` gives a new cluster edition {LATEST}"


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def run(inventory, *arguments):
        (tmp_path / "inventory.yaml").write_text(inventory)
        done = command_line.run(*arguments, HOME=str(tmp_path), MESOSCTL_STATE=str(tmp_path / "state"))
        assert done.returncode == 0, done.stderr
        return done

    return run


@pytest.mark.parametrize("command", ["render out", "validate --effective"])
@pytest.mark.parametrize(("line", "is_noted"), [("", True), ("defaults: 1\n", False), (f"defaults: {LATEST}\n", False)])
def test_only_an_open_edition_is_noted(run, command, line, is_noted):
    assert ("note: this shows edition" in run(LISTS + line, *command.split()).stderr) is is_noted


def test_the_note_belongs_to_the_list_of_settings(run):
    assert json.loads(run(LISTS, "validate", "--effective", "-o", "json").stdout)["notes"][-1].startswith(NOTE)
    assert NOTE not in run(LISTS, "validate").stderr


def test_an_inventory_without_a_name_shows_what_its_first_bootstrap_would_install(run, tmp_path):
    validated, rendered = run(UNNAMED, "validate", "--effective"), run(UNNAMED, "render", "out")

    assert re.search(rf"^defaults: +{LATEST} ", validated.stdout, re.MULTILINE)
    assert re.search(r"^task_ports.private: +true ", validated.stdout, re.MULTILINE)
    assert list(tmp_path.glob("out/*/etc/mesos-task-ports.nft"))
    assert "this shows edition" not in validated.stderr + rendered.stderr


@pytest.mark.parametrize("file", ["members", "secrets", "imported"])
def test_local_state_of_an_unnamed_cluster_leaves_the_edition_open(tmp_path, monkeypatch, file):
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
    (tmp_path / "inventory.yaml").write_text(UNNAMED)
    cluster = load_inventory(tmp_path / "inventory.yaml")
    assert assume_first_bootstrap(cluster).defaults == LATEST

    cluster.state_dir.mkdir(parents=True, exist_ok=True)
    getattr(ClusterState(cluster.state_dir), file).touch()
    assert assume_first_bootstrap(cluster).defaults == 1
