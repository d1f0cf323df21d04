"""Signing keys of apt's repositories, in every form in which repositories offer them."""

import base64
import subprocess
from pathlib import Path

import pytest

from mesosctl.model import Cluster
from mesosctl.tasks.packages import apt_key

CLUSTER = Cluster(name="c", hosts=(), path=Path("i"), state_dir=Path("s"))
BINARY = b"\x99\x01\x8d\x04" + bytes(range(256))
TEXT = b"-----BEGIN PGP PUBLIC KEY BLOCK-----\n\nmQGN\n-----END PGP PUBLIC KEY BLOCK-----\n"


def fetched(
    content: bytes, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> tuple[subprocess.CompletedProcess[str], Path]:
    """What comes of a key whose address has this content; `cp` downloads it."""
    monkeypatch.setattr(apt_key, "FOLDER", str(folder))
    source, path = folder / "offered", folder / "mesos.asc"
    source.write_bytes(content)
    key = apt_key.install_signing_key(CLUSTER, "key", address=str(source), path=str(path), revert="")
    assert subprocess.run(["sh", "-c", key.check], check=False).returncode
    program = key.apply.replace("/usr/lib/apt/apt-helper download-file", "cp")
    done = subprocess.run(["sh", "-c", program], capture_output=True, text=True, check=False)
    assert (subprocess.run(["sh", "-c", key.check], check=False).returncode == 0) is (done.returncode == 0)
    return done, path


def test_a_key_in_text_is_kept_as_it_is(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    _, path = fetched(TEXT, tmp_path, monkeypatch)
    assert path.read_bytes() == TEXT


def test_a_binary_key_becomes_text(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    _, path = fetched(BINARY, tmp_path, monkeypatch)
    begin, empty, *lines, end = path.read_text().splitlines()
    assert (begin, empty) == ("-----BEGIN PGP PUBLIC KEY BLOCK-----", "")
    assert end == "-----END PGP PUBLIC KEY BLOCK-----"
    assert base64.b64decode("".join(lines)) == BINARY


def test_a_page_in_place_of_a_key_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    done, path = fetched(b"<html>Please log in</html>", tmp_path, monkeypatch)
    assert done.returncode == 1
    assert done.stdout == f"{tmp_path}/offered is not a signing key: open it in a browser, and correct the address\n"
    assert not path.exists()


@pytest.mark.needs("gpgv")
def test_an_expired_key_is_replaced_once_a_renewed_one_is_offered(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The data are a key that expired in 2020, the same key without an end, and a list that it signed in time."""
    data = Path(__file__).parents[2] / "data" / "apt_key"
    monkeypatch.setattr(apt_key, "FOLDER", str(tmp_path))
    monkeypatch.setattr(apt_key, "LISTS", str(data))
    path = tmp_path / "mesos.asc"
    path.write_bytes((data / "expired.asc").read_bytes())

    def run(part: str, offered: str) -> tuple[int, bool]:
        key = apt_key.install_signing_key(
            CLUSTER, "key", address=str(data / offered), path=str(path), revert="", renews=True
        )
        program = getattr(key, part).replace("/usr/lib/apt/apt-helper download-file", "cp")
        done = subprocess.run(["sh", "-c", program], capture_output=True, text=True, check=False)
        return done.returncode, done.stdout.startswith("note: the key has expired")

    assert run("check", "expired.asc") == run("check", "missing") == (0, True)
    assert run("check", "renewed.asc") == (1, False)
    assert path.read_bytes() == (data / "expired.asc").read_bytes()
    assert run("apply", "renewed.asc") == (0, False)
    assert run("check", "missing") == (0, False)
