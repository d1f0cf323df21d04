"""Files in the homes of accounts, written by real programs on which root has no rights beyond those of any user."""

import os
import subprocess
import tempfile
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.model.user_account import UserAccount
from mesosctl.resources.home_files import HomeBlock, HomeFile
from mesosctl.resources.program import APPLY, PLAN, STATE_DIR, Mode, compile_program
from mesosctl.resources.reader import ResultReader
from tests.helpers.tiers.needs import ROOT

pytestmark = pytest.mark.needs(ROOT, "setpriv")

UID, GID = 1234501, 1234513
REVERT = Mode(write=True, revert=True)
BLOCK = "# BEGIN mesosctl operator\nssh-ed25519 AAAAbob\n# END mesosctl operator\n"
# Without these capabilities, root meets the permissions of files as it does on NFS with root_squash.
SQUASH_ROOT = ("setpriv", "--bounding-set=-dac_override,-dac_read_search,-fowner")


class Machine:
    """A folder with a state folder and Bob's home, whose name contains a space."""

    def __init__(self, folder: Path, shell: str) -> None:
        folder.chmod(0o755)
        self.folder, self.shell = folder, shell
        self.home = folder / "home" / "Bob Miller@corp.example"
        self.bob = UserAccount(name="bob@corp.example", uid=UID, gid=GID, home=str(self.home))
        self.keys = self.home / ".ssh" / "authorized_keys"
        self.block = HomeBlock(
            path=str(self.keys), name="operator", content="ssh-ed25519 AAAAbob\n", mode="0600", writer=self.bob
        )

    def create(self, path: Path, text: str | None = None, mode: int = 0o700) -> None:
        """Create a file of Bob's, or a folder if there is no text."""
        if path != self.home and not path.parent.exists():
            self.create(path.parent)
        path.mkdir(parents=True) if text is None else path.write_text(text)
        path.chmod(mode)
        os.chown(path, UID, GID)

    def run(self, resource, mode=APPLY) -> str:
        """Return the resource's status. `self.reader` has the details."""
        program = compile_program([resource], mode, nonce="n", step_timeout=60)
        program = program.replace(f"S={STATE_DIR}\n", f"S={self.folder}/state\n")
        output = subprocess.run([*SQUASH_ROOT, self.shell], input=program, capture_output=True, text=True, timeout=60)

        self.reader = ResultReader([resource], "n", mask=str, revert=mode.revert)
        for line in output.stdout.splitlines():
            self.reader.read_line(line)
        assert not output.stderr
        return str(self.reader.results[0].status)

    @property
    def manifest(self) -> Path:
        return self.folder / "state" / "manifest"


def describe(path: Path) -> tuple[int, int, int]:
    return path.stat().st_uid, path.stat().st_gid, path.stat().st_mode & 0o777


@pytest.fixture(params=["dash", "bash"])
def machine(request):
    with tempfile.TemporaryDirectory() as folder:
        yield Machine(Path(folder), request.param)


def test_a_block_is_added_and_removed_in_a_home_that_root_cannot_enter(machine):
    machine.create(machine.keys, "ssh-rsa AAAApersonal", 0o644)

    assert machine.run(machine.block, PLAN) == "pending"
    assert "+ssh-ed25519 AAAAbob" in machine.reader.results[0].diff
    assert [machine.run(machine.block), machine.run(machine.block)] == ["changed", "ok"]
    assert machine.keys.read_text() == f"ssh-rsa AAAApersonal\n{BLOCK}"
    assert describe(machine.keys) == (UID, GID, 0o600)

    assert [machine.run(machine.block, REVERT), machine.run(machine.block, REVERT)] == ["changed", "ok"]
    assert (machine.keys.read_text(), describe(machine.keys)) == ("ssh-rsa AAAApersonal", (UID, GID, 0o644))
    assert machine.manifest.read_text() == ""
    assert os.listdir(machine.keys.parent) == ["authorized_keys"]


def test_a_missing_home_is_created_for_its_account_and_removed_again(machine):
    assert machine.run(machine.block, PLAN) == "pending"
    assert not machine.home.exists()

    assert machine.run(machine.block) == "changed"
    assert describe(machine.home) == describe(machine.keys.parent) == (UID, GID, 0o700)
    assert describe(machine.home.parent) == (0, 0, 0o755)

    assert machine.run(machine.block, REVERT) == "changed"
    assert (machine.home.parent.exists(), machine.manifest.read_text()) == (False, "")


def test_an_unwritable_file_is_a_warning_or_a_failure(machine):
    machine.create(machine.home, mode=0o500)
    optional = replace(machine.block, warning_if_unwritable="no key")

    for mode in (PLAN, APPLY):
        assert machine.run(optional, mode) == "skipped"
        [note] = machine.reader.notes
        assert note.startswith(f"warning: no key (cannot write {machine.keys}: {machine.home} is not writable")
        assert machine.reader.complete
        assert machine.run(machine.block, mode) == "failed"
    assert not machine.manifest.exists()


def test_a_link_leads_nowhere_that_the_account_cannot_write(machine):
    roots_file = machine.folder / "of-root"
    roots_file.write_text("root's\n")
    machine.create(machine.keys.parent)
    machine.keys.symlink_to(roots_file)

    assert machine.run(machine.block) == "failed"
    assert roots_file.read_text() == "root's\n"


def test_a_link_within_the_home_is_followed(machine):
    target = machine.home / "dotfiles" / "keys"
    machine.create(target, "", 0o600)
    machine.create(machine.keys.parent)
    machine.keys.symlink_to(target)

    assert machine.run(machine.block) == "changed"
    assert (machine.keys.is_symlink(), target.read_text()) == (True, BLOCK)


def test_a_block_without_its_end_is_left_alone(machine):
    text = "# BEGIN mesosctl operator\nssh-rsa AAAApersonal\n"
    machine.create(machine.keys, text, 0o600)

    assert machine.run(machine.block) == "failed"
    assert machine.keys.read_text() == text


def test_a_whole_file_gets_its_original_back(machine):
    path = machine.home / ".m2" / "settings.xml"
    machine.create(path, "<settings/>\n\n", 0o640)
    file = HomeFile(path=str(path), content="<proxy>'$x'</proxy>\n", mode="0600", secret=True, writer=machine.bob)

    assert [machine.run(file, PLAN), machine.run(file), machine.run(file)] == ["pending", "changed", "ok"]
    assert (path.read_text(), describe(path)) == (file.content, (UID, GID, 0o600))

    assert machine.run(file, REVERT) == "changed"
    assert (path.read_text(), describe(path)) == ("<settings/>\n\n", (UID, GID, 0o640))
    assert machine.manifest.read_text() == ""


def test_a_new_file_is_removed_with_its_folder(machine):
    machine.create(machine.home)
    file = HomeFile(path=f"{machine.home}/.m2/settings.xml", content="<proxy/>\n", mode="0600", writer=machine.bob)

    assert [machine.run(file), machine.run(file, REVERT)] == ["changed", "changed"]
    assert (os.listdir(machine.home), machine.manifest.read_text()) == ([], "")
