"""Finding and deleting keys in all accounts, with real accounts and sshd's own answers, in a mount namespace."""

import os
import shutil
import subprocess
import tempfile
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.inspection.ssh_keys import Section, search_accounts
from mesosctl.model import Cluster, Host, Keys
from mesosctl.resources.program import APPLY, Mode, compile_program
from mesosctl.tasks.ssh import accounts

pytestmark = pytest.mark.slow
BEN = "ssh-ed25519 AAAAb+e/n mesosctl-shop ben@laptop"
CLEO = "ssh-ed25519 AAAAb+e/nX mesosctl-shop cleo@desk"
OTHER_CLUSTER = "ssh-ed25519 AAAAdora mesosctl-shop2 dora@desk"
PERSONAL = "ssh-rsa AAAApersonal ben\n"
CLUSTER = Cluster(name="shop", path=Path("inventory.yaml"), hosts=(), state_dir=Path(), keys=Keys(replaced=BEN))
IDS = {"root": 0, "ben": 61001, "eve": 61002, "hidden": 61003}
UNLISTING_GETENT = """#!/bin/sh
[ $# -gt 1 ] && exec {0} "$@"
{0} "$@" | grep -v ^hidden:
"""
"""Like a directory service that answers for an account, but does not enumerate it."""


def block(*lines: str, name: str = "operator") -> str:
    return "\n".join([f"# BEGIN mesosctl {name}", *lines, f"# END mesosctl {name}\n"])


class Machine:
    """Its folders replace those of this machine while a program runs."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        for name in ("home", "srv", "etc/ssh/sshd_config.d", "var/lib/mesosctl", "run/sshd", "usr/local/sbin"):
            (folder / name).mkdir(parents=True)
        subprocess.run(["ssh-keygen", "-qt", "ed25519", "-N", "", "-f", folder / "etc/ssh/ssh_host_ed25519_key"])
        self.write("etc/ssh/sshd_config", "Include sshd_config.d/*.conf\n")
        self.write("usr/local/sbin/getent", UNLISTING_GETENT.format(shutil.which("getent")), mode=0o755)
        self.live_in("/home")

    def live_in(self, homes: str) -> None:
        lines = (f"{name}:x:{number}:{number}::{homes}/{name}:/bin/sh\n" for name, number in IDS.items())
        self.write("etc/passwd", "".join(lines) + "sshd:x:61009:61009::/run/sshd:/usr/sbin/nologin\n")

    def write(self, name: str, text: str, owner: str = "root", mode: int = 0o644) -> Path:
        path = self.folder / name
        for folder in reversed([parent for parent in path.parents if not parent.exists()]):
            folder.mkdir(0o700 if folder.name == ".ssh" else 0o755)
            os.chown(folder, IDS[owner], IDS[owner])
        path.write_text(text)
        path.chmod(mode)
        os.chown(path, IDS[owner], IDS[owner])
        return path

    def keys_of(self, account: str, text: str, mode: int = 0o600) -> Path:
        return self.write(f"home/{account}/.ssh/authorized_keys", text, account, mode)

    def run(self, program: str, *, is_root_squashed: bool = False) -> str:
        names = "home srv etc/ssh etc/passwd var/lib run usr/local/sbin"
        mounts = f'for name in {names}; do mount --bind "$0/$name" "/$name" || exit; done; exec "$@"'
        # Root without these capabilities meets the permissions of files as it does on NFS with root_squash.
        squash = ["setpriv", "--bounding-set=-dac_override,-dac_read_search,-fowner,-chown"] if is_root_squashed else []
        command = ["unshare", "-m", "sh", "-c", mounts, str(self.folder), *squash, "sh"]
        return subprocess.run(command, input=program, capture_output=True, text=True, timeout=60).stdout

    def revoke(self, *, is_thorough: bool = True, is_root_squashed: bool = False) -> str:
        resources = accounts.build_revoked_key_removal(CLUSTER, is_thorough=is_thorough)
        program = compile_program(resources, APPLY, nonce="n", step_timeout=60)
        return self.run(program, is_root_squashed=is_root_squashed)

    def places(self) -> set[tuple[str, str, Section, bool]]:
        def execute(program, on_line, timeout):
            for line in self.run(program).splitlines():
                on_line(line)

        host = Host(name="h1", address="192.0.2.1", roles=frozenset())
        run = Mock(alive=[host], on_hosts=lambda stage, hosts, work, shown: work(host))
        run.connection.return_value.run = execute
        found = search_accounts(run, BEN)
        assert not found.unsearched
        return {(place.account, place.file, place.section, place.is_accepted) for place in found.places}


@pytest.fixture
def machine():
    with tempfile.TemporaryDirectory() as folder:
        yield Machine(Path(folder))


def test_only_the_revoked_key_goes_and_only_from_the_blocks(machine):
    outside = f"{BEN}\n{block(BEN, name='of something else')}# {BEN}\n"
    bens = machine.keys_of("ben", PERSONAL + block(f'from="192.0.2.0/24",command="a b" {BEN}'), mode=0o400)
    eves = machine.keys_of("eve", outside + block(CLEO, BEN, OTHER_CLUSTER) + block(BEN, name="nodes"))

    assert "n 0 changed" in machine.revoke()
    assert (bens.read_text(), eves.read_text()) == (PERSONAL, outside + block(CLEO, OTHER_CLUSTER))
    assert (bens.stat().st_uid, bens.stat().st_mode & 0o777) == (IDS["ben"], 0o400)

    assert "n 0 ok" in machine.revoke()
    file = "/home/eve/.ssh/authorized_keys"
    assert machine.places() == {("eve", file, Section.OUTSIDE, True), ("eve", file, Section.OPERATOR, True)}


def test_all_files_that_sshd_is_configured_with_are_searched(machine):
    settings = 'authorizedkeysfile="/etc/ssh/keys/%u" %h/.ssh/more%%\nMatch User eve\n\tAuthorizedKeysFile /srv/%U\n'
    machine.write("etc/ssh/sshd_config.d/keys.conf", settings)
    files = [
        machine.write("etc/ssh/keys/hidden", PERSONAL + block(BEN)),
        machine.write("home/ben/.ssh/more%", PERSONAL + block(BEN), "ben"),
        machine.write(f"srv/{IDS['eve']}", PERSONAL + block(BEN)),
        machine.keys_of("eve", PERSONAL + block(BEN)),
    ]
    assert {(file, is_accepted) for _, file, _, is_accepted in machine.places()} == {
        ("/etc/ssh/keys/hidden", True),
        ("/home/ben/.ssh/more%", True),
        (f"/srv/{IDS['eve']}", True),
        ("/home/eve/.ssh/authorized_keys", False),
    }

    assert "n 0 changed" in machine.revoke()
    assert {file.read_text() for file in files} == {PERSONAL}


@pytest.mark.parametrize("homes", ["home", "srv"])
def test_an_account_that_is_not_enumerated_is_found_by_its_home_or_the_log(machine, homes):
    machine.live_in(f"/{homes}")
    file = machine.write(f"{homes}/hidden/.ssh/authorized_keys", block(BEN), "hidden")
    if homes == "srv":
        machine.write(
            "var/lib/mesosctl/changes", "1\trun\tben\tpush\tblock operator in /srv/hidden/.ssh/authorized_keys\n"
        )
    machine.revoke()
    assert file.read_text() == ""


def test_links_give_an_account_none_of_roots_rights(machine):
    secret = machine.write("srv/secret", block(BEN), mode=0o600)
    target = machine.write("home/eve/dotfiles/keys", PERSONAL + block(BEN), "eve")
    link = machine.keys_of("eve", "")
    link.unlink()
    link.symlink_to("../dotfiles/keys")
    link.with_name("authorized_keys2").symlink_to("/srv/secret")
    os.mkfifo(machine.keys_of("ben", "").with_name("authorized_keys2"))

    assert {file for _, file, _, _ in machine.places()} == {"/home/eve/.ssh/authorized_keys"}
    assert "n 0 changed" in machine.revoke(is_thorough=False)
    assert (link.is_symlink(), target.read_text(), secret.read_text()) == (True, PERSONAL, block(BEN))


def test_a_home_that_root_cannot_enter_is_cleaned(machine):
    file = machine.keys_of("ben", block(BEN, CLEO))
    assert machine.run("cat /home/ben/.ssh/authorized_keys || echo denied", is_root_squashed=True) == "denied\n"
    machine.revoke(is_root_squashed=True)
    assert file.read_text() == block(CLEO)


def test_a_file_that_cannot_be_changed_is_named_and_the_others_are_cleaned(machine):
    machine.keys_of("ben", block(BEN)).parent.chmod(0o500)
    eves = machine.keys_of("eve", block(BEN))
    answer = machine.revoke()
    assert "n 0 out still in /home/ben/.ssh/authorized_keys, for ben\nn 0 failed" in answer
    assert eves.read_text() == ""


def test_a_reset_leaves_the_keys_of_another_cluster(machine):
    file = machine.keys_of("ben", f"{BEN}\n" + block(BEN, OTHER_CLUSTER, CLEO))
    resource = accounts.build_cluster_key_removal(replace(CLUSTER, keys=Keys()))
    program = compile_program([resource], Mode(write=True, revert=True), nonce="n", step_timeout=60)
    assert "n 0 changed" in machine.run(program)
    assert file.read_text() == f"{BEN}\n" + block(OTHER_CLUSTER)
