"""Today's `restore` and `volume import` recognise the progress that each release stored, since 0.12.0."""

import json
from pathlib import Path

import pytest

from mesosctl.model import Cluster, Secret
from mesosctl.model.state import ClusterState
from mesosctl.operations.backup import contents, instances, sealed
from mesosctl.operations.storage.fill_progress import FillProgress
from mesosctl.operations.storage.volume_file import TarSource
from tests.helpers.recordings import recorded

pytestmark = pytest.mark.parametrize("release", recorded.releases("restore-progress.json"))


@pytest.fixture
def cluster(tmp_path: Path) -> Cluster:
    return Cluster(name="record", hosts=(), path=tmp_path / "inventory.yaml", state_dir=tmp_path)


def place_progress(release: str, name: str, cluster: Cluster) -> Path:
    return recorded.copy(release, name, cluster.state_dir / ".fill-progress")


def test_a_restore_of_the_same_backup_knows_which_app_is_filled(release: str, cluster: Cluster) -> None:
    place_progress(release, "restore-progress.json", cluster)
    path = recorded.FOLDER / release / "volumes.backup"
    backup = contents.read(sealed.read(path), Secret("test", recorded.PASSPHRASE), path)

    entries = FillProgress(cluster, instances.format_hold_reason(backup.made)).read()
    (instance,) = (volume.instance for volume in backup.volumes if volume.app == "/reserved")
    assert {app: entry.filled for app, entry in entries.items()} == {"/reserved": (instance,), "/switched": ()}


def test_an_import_of_the_same_file_knows_the_earlier_entries_of_the_trash(release: str, cluster: Cluster) -> None:
    place_progress(release, "import-progress.json", cluster)
    with recorded.copy(release, "volume.tar.gz", cluster.state_dir / "volume.tar").open("rb") as file:
        source = TarSource("volume.tar", file)
        source.verify()
    assert source.summary

    ((volume_id, entry),) = FillProgress(cluster, source.summary.sha256).read().items()
    assert volume_id.startswith("reserved#data#")
    assert (entry.filled, len(entry.trash or ())) == ((), 1)


@pytest.mark.parametrize("name", ["restore-progress.json", "import-progress.json"])
def test_the_progress_keeps_every_key_when_it_is_written_again(release: str, name: str, cluster: Cluster) -> None:
    stored = json.loads(place_progress(release, name, cluster).read_text())
    FillProgress(cluster, "another backup").note(["/other"])
    written = json.loads(ClusterState(cluster.state_dir).fill_progress.read_text())
    assert "/other" in written
    assert not recorded.lost(stored, written)
