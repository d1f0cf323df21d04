"""Today's code opens the volume exports, backups with volumes and unfinished moves that each release stored."""

import io
import json
import subprocess
import tarfile
from urllib.parse import unquote

import msgspec
import pytest

from mesosctl.model import Secret
from mesosctl.operations.backup import contents, sealed
from mesosctl.operations.storage.volume_file import TarSource
from mesosctl.resources.program import STATE_DIR, Mode, compile_program
from mesosctl.resources.types import File
from mesosctl.runtime.marathon.store import records
from tests.helpers.recordings import recorded
from tests.helpers.releases import COMMITS

PASSPHRASE = Secret("test", recorded.PASSPHRASE)
pytestmark = pytest.mark.parametrize("release", recorded.releases("volumes.backup"))


def rows(chunks):
    with tarfile.open(fileobj=io.BytesIO(b"".join(chunks))) as archive:
        return archive.extractfile("./rows").read()


def test_an_export_has_its_data_and_a_valid_checksum(release):
    source = TarSource("volume.tar", io.BytesIO(recorded.content(release, "volume.tar.gz")))
    assert rows(source.chunks()) == b"row\n"
    assert source.summary.has_checksum


def test_a_backup_has_the_data_of_every_volume(release):
    path = recorded.FOLDER / release / "volumes.backup"
    volumes = contents.read(sealed.read(path), PASSPHRASE, path).volumes
    streams = sealed.Streams(path, PASSPHRASE, len(volumes))
    saved = {(volume.app, volume.path): rows(streams.read(number)) for number, volume in enumerate(volumes)}
    assert saved == {("/reserved", "data"): b"row\n", ("/switched", "data"): b"row\n"}


def test_an_unfinished_move_keeps_both_ends_and_knows_the_valid_one(release):
    path = recorded.FOLDER / release / "moves.backup"
    instances = {}
    for name, node in contents.read(sealed.read(path), PASSPHRASE, path).data.marathon.items():
        if unquote(name.rpartition("/")[2]).startswith(records.INSTANCE):
            instance = records.decode_value(node.data, records.StoredInstance)
            assert not recorded.lost(json.loads(node.data), json.loads(msgspec.json.encode(instance)))
            assert instance.reservation.confirmed
            assert instance.spare.reservation.confirmed
            instances[instance.app[0]] = instance
    assert instances["/reserved"].move.switched_at is None
    assert instances["/reserved"].hold.reason == "the move of its volume"
    assert instances["/switched"].move.switched_at == instances["/switched"].incarnation


def test_a_host_can_be_changed_after_a_finalized_upgrade(release, tmp_path):
    notes = recorded.unpack(release, "finalized-host.json.gz", tmp_path) / STATE_DIR[1:]
    if release == COMMITS["0.12.0"]:  # the last release that raised the format
        assert (notes / "format").read_text() == "2\n"
    before = (notes / "manifest").read_text().splitlines()
    program = compile_program([File(path=f"{tmp_path}/new", content="x")], Mode(write=True), nonce="n", step_timeout=60)
    subprocess.run(["sh"], input=program.replace(STATE_DIR, str(notes)), capture_output=True, text=True, check=True)
    assert (tmp_path / "new").read_text() == "x"
    assert set(before) < set((notes / "manifest").read_text().splitlines())
