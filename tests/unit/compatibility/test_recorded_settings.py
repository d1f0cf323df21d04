"""Today's plan understands the applied settings that each release left on a host, since 0.12.0."""

import json
from pathlib import Path

import pytest

from mesosctl.inventory import applied
from mesosctl.inventory.load import read
from mesosctl.model import Cluster, Secret
from mesosctl.model.applied_settings import AppliedValue, SettingsByScope, parse_applied_settings
from mesosctl.operations.backup import contents, control_machine, sealed
from mesosctl.resources.program import APPLIED_SETTINGS
from tests.helpers.recordings import recorded
from tests.helpers.releases import COMMITS

RELEASES = list(COMMITS.values())[list(COMMITS).index("0.12.0") :]
COMPONENTS = {scope.component for scope in applied.SCOPES.values()}


def read_stored(release: str, name: str) -> str:
    return str(json.loads(recorded.content(release, name))[APPLIED_SETTINGS[1:]])


def list_changes(cluster: Cluster, stored: str, new: SettingsByScope) -> list[tuple[str, object, object]]:
    changes = applied.compare_settings(cluster, {"h1": parse_applied_settings(stored).scopes}, {"h1": new})
    return [(change.key, change.old, change.new) for change in changes]


@pytest.fixture
def inventory(release: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The inventory of the cluster in `features-host.json.gz`, on a control machine that has imported its backup."""
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
    path, inventory = recorded.FOLDER / release / "features.backup", tmp_path / "inventory.yaml"
    backup = contents.read(sealed.read(path), Secret("test", recorded.PASSPHRASE), path)
    control_machine.apply(list(control_machine.plan_import(backup, inventory)), backup, inventory)
    return inventory


def load(inventory: Path) -> Cluster:
    cluster = read(inventory).cluster
    assert cluster
    return cluster


@pytest.mark.parametrize("name", ["host.json.gz", "features-host.json.gz", "finalized-host.json.gz"])
@pytest.mark.parametrize("release", RELEASES)
def test_the_settings_keep_every_scope_and_key(release: str, name: str) -> None:
    stored = read_stored(release, name)
    settings = parse_applied_settings(stored)
    assert settings.scopes[""]["name"] == AppliedValue("record", is_stated=True)
    assert settings.scopes.keys() <= applied.SCOPES.keys(), "a renamed scope would count as never applied"
    for scope, values in json.loads(stored)["scopes"].items():
        assert settings.scopes[scope] == {key: AppliedValue(*fields) for key, fields in values.items()}


@pytest.mark.parametrize("release", RELEASES)
def test_the_plan_lists_only_the_setting_that_was_edited(release: str, inventory: Path) -> None:
    inventory.write_text(inventory.read_text() + "volume_retention: 1days\n")
    cluster = load(inventory)
    new = applied.list_settings(cluster, {"h1": COMPONENTS})["h1"]
    changes = list_changes(cluster, read_stored(release, "features-host.json.gz"), new)
    assert changes == [("volume_retention", "7days", "1days")]


@pytest.mark.parametrize("release", [COMMITS["0.12.0"]])
def test_a_key_that_the_file_omits_keeps_the_default_of_its_release(release: str, inventory: Path) -> None:
    """The cluster in `host.json.gz` had no edition, and so no limit on a task's processes."""
    new = {"tasks": {"tasks.process_limit": AppliedValue(100, is_stated=True)}}
    changes = list_changes(load(inventory), read_stored(release, "host.json.gz"), new)
    assert ("tasks.process_limit", None, 100) in changes
