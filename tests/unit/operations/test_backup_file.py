"""The file of `mesosctl backup` and `state export`: whole, secret, and refused if anything is wrong with it."""

import errno
import json
import os
from pathlib import Path

import msgspec
import pytest

from mesosctl import __version__
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model import Secret
from mesosctl.operations.backup import contents, generations, previous, saving, sealed
from mesosctl.operations.backup.contents import BackupFile, Contents, Data, SavedVolume, Znode
from tests.unit.cli.command_line import run

PASSPHRASE = Secret("test", "correct horse")
CONTENTS = Contents(
    cluster="c1",
    made=1.0,
    by="anna@desk",
    inventory=BackupFile(b"name: c1\n", 1.0),
    files={"tls/ca.pem": BackupFile(b"\x00\xff", 2.0)},
    state={"id_ed25519": BackupFile(b"PRIVATE", 3.0)},
    data=Data(
        mesos={"": Znode()}, marathon={"/registry": Znode(b"4")}, others={"/kafka": Znode(acl=((31, "a", "b"),))}
    ),
)


@pytest.fixture(scope="module")
def written(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("backup") / "file"
    assert previous.write_over(path, CONTENTS, PASSPHRASE) is None
    return path


def refused(data: bytes, folder: Path, passphrase: Secret = PASSPHRASE) -> str:
    """The message with which a file is refused."""
    path = folder / "changed"
    path.write_bytes(data)
    with pytest.raises(RefusedError) as error:
        contents.read(sealed.read(path), passphrase, path)
    assert str(path) in str(error.value)
    return str(error.value)


def test_what_is_written_is_read_again(written: Path) -> None:
    assert contents.read(sealed.read(written), PASSPHRASE, written) == CONTENTS


def test_only_its_owner_reads_it_and_it_shows_nothing(written: Path) -> None:
    assert written.stat().st_mode & 0o777 == 0o600
    assert b"PRIVATE" not in written.read_bytes()
    head = json.loads(written.read_bytes().partition(b"\n")[0].removeprefix(sealed.MAGIC))
    del head["salt"], head["check"]  # random base64, which can spell anything
    assert head == {"format": 1, "release": __version__, "size": head["size"]}


def test_a_wrong_passphrase(written: Path, tmp_path: Path) -> None:
    assert "the passphrase is wrong" in refused(written.read_bytes(), tmp_path, Secret("test", "Correct horse"))


@pytest.mark.parametrize("kept", [0, 5, 30, 140, -1])
def test_a_file_that_was_cut_off(kept: int, written: Path, tmp_path: Path) -> None:
    message = refused(written.read_bytes()[:kept], tmp_path)
    assert "truncated" in message or (kept == 5 and "not written by" in message)


def test_a_file_that_was_changed(written: Path, tmp_path: Path) -> None:
    data = written.read_bytes()
    assert "changed or damaged" in refused(data[:-20] + bytes([data[-20] ^ 1]) + data[-19:], tmp_path)
    assert "changed or damaged" in refused(data.replace(b'"release":"', b'"release":"9', 1), tmp_path)
    assert "was changed" in refused(data + b"\n", tmp_path)
    assert "not written by" in refused(data.replace(b'"salt"', b'"sale"', 1), tmp_path)


@pytest.mark.parametrize(
    "data", [b"name: c1\n", b"\x1f\x8b\x08" * 3000, b"mesosctl-backup []\n", b"mesosctl-backup \n"]
)
def test_a_file_of_something_else(data: bytes, tmp_path: Path) -> None:
    assert "not written by `mesosctl backup`" in refused(data, tmp_path)


def test_a_file_of_a_later_format(tmp_path: Path) -> None:
    message = refused(b'mesosctl-backup {"format":3,"release":"3.1.0","chunks":7}\n...', tmp_path)
    assert "is in format 3; this mesosctl knows formats 1 and 2" in message
    assert "install mesosctl 3.1.0, or a newer one" in message
    assert "the file is damaged, so use another copy" in message


def test_a_later_release_may_add_fields(tmp_path: Path) -> None:
    later = {**msgspec.to_builtins(CONTENTS, builtin_types=(bytes,)), "more": [1]}
    import zlib

    path = tmp_path / "later"
    with path.open("wb") as file:
        sealed.Writer(file, zlib.compress(msgspec.msgpack.encode(later)), PASSPHRASE)
    assert contents.read(sealed.read(path), PASSPHRASE, path) == CONTENTS


def test_a_backup_without_volumes_has_the_format_that_earlier_releases_read(written: Path) -> None:
    assert written.read_bytes().startswith(b'mesosctl-backup {"format":1,')


STREAMS = ([b"ROWS" * 10, b"", b"more" * 10], [], [os.urandom(sealed.MAX_FRAME_BYTES + 5)])
FIRST_FRAME = sealed.FRAME_SIZE.size + 40 + sealed.TAG_BYTES


@pytest.fixture
def with_volumes(tmp_path: Path) -> Path:
    volume = SavedVolume(app="/db", instance="db.1", path="data", id="db#data#1", host="h1")
    path = tmp_path / "with volumes"
    with contents.open_for_writing(
        path, msgspec.structs.replace(CONTENTS, volumes=(volume,) * 3), PASSPHRASE
    ) as writer:
        for chunks in STREAMS:
            writer.add_stream(chunks)
    return path


def test_volumes_are_encrypted_and_can_be_read_in_any_order(with_volumes: Path) -> None:
    assert b"ROWS" * 2 not in with_volumes.read_bytes()
    assert len(contents.read(sealed.read(with_volumes), PASSPHRASE, with_volumes).volumes) == 3
    streams = sealed.Streams(with_volumes, PASSPHRASE, 3)
    for number in (2, 0, 1):
        data = b"".join(STREAMS[number])
        assert (b"".join(streams.read(number)), streams.size(number)) == (data, len(data))


@pytest.mark.parametrize("damage", ["cut", "no end", "extended", "flipped", "frame dropped", "frames swapped"])
def test_damaged_volumes_are_refused_before_any_is_used(with_volumes: Path, damage: str) -> None:
    start = sealed.read(with_volumes)
    frames = with_volumes.read_bytes().removeprefix(start)
    first, second, rest = frames[:FIRST_FRAME], frames[FIRST_FRAME : 2 * FIRST_FRAME], frames[2 * FIRST_FRAME :]
    damaged = {
        "cut": frames[:5000],
        "no end": frames[: -sealed.FRAME_SIZE.size - sealed.TAG_BYTES],
        "extended": frames + b"\n",
        "flipped": frames[:5000] + bytes([frames[5000] ^ 1]) + frames[5001:],
        "frame dropped": first + rest,
        "frames swapped": second + first + rest,
    }
    with_volumes.write_bytes(start + damaged[damage])
    with pytest.raises(RefusedError, match=r"truncated|changed or damaged"):
        sealed.Streams(with_volumes, PASSPHRASE, 3)


def test_a_full_disk_leaves_the_former_file(written: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "file"
    path.write_bytes(written.read_bytes())

    def full(descriptor: int) -> None:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(MesosctlError, match="cannot be written: No space left"):
        previous.write_over(path, CONTENTS, PASSPHRASE)
    assert path.read_bytes() == written.read_bytes()
    assert list(tmp_path.iterdir()) == [path]


def test_no_other_file_is_overwritten(tmp_path: Path) -> None:
    inventory = tmp_path / "inventory.yaml"
    inventory.write_text(
        "name: c1\nhosts: {m1: {address: 192.0.2.1, roles: [zookeeper, master, agent], zookeeper_id: 1}}\n"
    )
    command = ["state", "export", str(inventory), "-i", str(inventory), "--passphrase", "env:PASSPHRASE", "--yes"]
    done = run(*command, PASSPHRASE="correct horse")
    assert (done.returncode, done.stdout) == (4, "")
    assert "exists and is not a backup" in done.stderr
    assert inventory.read_text().startswith("name: c1")


VOLUME = SavedVolume(app="/db", instance="db.1", path="data", id="db#data#1", host="a1")


@pytest.mark.parametrize(
    ("old", "passphrase", "reason"),
    [
        (
            msgspec.structs.replace(CONTENTS, volumes=(VOLUME,)),
            PASSPHRASE,
            "the new one lacks its copy of an earlier or omitted volume of /db",
        ),
        (msgspec.structs.replace(CONTENTS, cluster="c2"), PASSPHRASE, "it belongs to the cluster c2"),
        (CONTENTS, Secret("test", "another one"), "it cannot be opened: the passphrase is wrong"),
    ],
)
def test_no_run_overwrites_a_file_that_was_kept(old: Contents, passphrase: Secret, reason: str, tmp_path: Path) -> None:
    path, originals = tmp_path / "file[1]", []
    for _ in range(2):
        with contents.open_for_writing(path, old, passphrase):
            pass
        os.utime(path, (0, 0))
        originals.append(path.read_bytes())
        kept = previous.write_over(path, CONTENTS, PASSPHRASE)
        assert kept
        assert kept.reason == reason
        assert previous.write_over(path, CONTENTS, PASSPHRASE) is None
    assert [kept.read_bytes() for kept in previous.list_kept_backups(path)] == originals


def test_all_reasons_to_keep_a_file_are_given(tmp_path: Path) -> None:
    with_job = Data(mesos={}, marathon={"/registry/00/job%3Adump": Znode(b"{}")})
    previous.write_over(
        tmp_path / "file", msgspec.structs.replace(CONTENTS, data=with_job, volumes=(VOLUME,)), PASSPHRASE
    )
    kept = previous.write_over(tmp_path / "file", CONTENTS, PASSPHRASE)
    assert kept
    assert kept.reason == "the new one lacks its jobs and its copy of an earlier or omitted volume of /db"


@pytest.mark.parametrize(
    ("ids", "is_kept"),
    [([], True), (["db#data#2"], True), ([VOLUME.id], False), ([VOLUME.id, "db#data#2"], False)],
    ids=["destroyed", "created again", "unchanged", "scaled up"],
)
def test_the_last_copy_of_each_volume_is_kept(ids: list[str], is_kept: bool, tmp_path: Path) -> None:
    path, other = tmp_path / "file", msgspec.structs.replace(VOLUME, app="/mq", id="mq#data#1")
    previous.write_over(path, msgspec.structs.replace(CONTENTS, volumes=(other, VOLUME)), PASSPHRASE)
    volumes = (other, *(msgspec.structs.replace(VOLUME, id=id) for id in ids))
    kept = previous.write_over(path, msgspec.structs.replace(CONTENTS, volumes=volumes), PASSPHRASE)
    assert bool(kept) == is_kept
    assert not kept or "its copy of an earlier or omitted volume of /db" in kept.reason


def test_check_needs_no_inventory_and_reads_every_volume(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    path, archive = Path("file"), msgspec.structs.replace(CONTENTS, volumes=(VOLUME,))
    previous.write_over(path, archive, PASSPHRASE, lambda writer: writer.add_stream([b"rows" * 100]))
    whole = path.read_bytes()
    check = ("backup", "file", "--check", "--passphrase", "env:PHRASE")
    monkeypatch.setenv("PHRASE", PASSPHRASE.reveal())

    done = run(*check, "-o", "json")
    assert (done.returncode, json.loads(done.stdout)["contents"]["volumes"][0]["app"]) == (0, "/db")
    assert run(*check, "--keep", "1").returncode == 64
    assert run(*check, PHRASE="another one").returncode == 4
    for damaged in (b"", whole[:-1], whole + b"\n", whole[:-100] + bytes(50) + whole[-50:]):
        path.write_bytes(damaged)
        assert run(*check).returncode == 4


def test_backups_through_a_link_are_stored_at_its_target(tmp_path: Path) -> None:
    link, disk = tmp_path / "link", tmp_path / "disk"
    disk.mkdir()
    link.symlink_to("disk/file")
    for _ in range(2):
        generations.store(saving.follow_link(link), CONTENTS, PASSPHRASE, keep=2)

    assert (link.is_symlink(), len(list(disk.iterdir()))) == (True, 2)
    assert saving.follow_link(Path("no-link")) == Path("no-link")


def test_a_loop_of_links_is_refused(tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to("link")
    with pytest.raises(RefusedError, match="symbolic links"):
        saving.follow_link(tmp_path / "link")
