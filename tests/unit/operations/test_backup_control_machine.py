"""`mesosctl state export` and `import`: what a second control machine takes over, and what it keeps."""

import os
import subprocess
from dataclasses import replace
from itertools import permutations
from pathlib import Path

import msgspec
import pytest

from mesosctl.engine.lock import LocalLock
from mesosctl.errors import RefusedError
from mesosctl.inventory.load import read
from mesosctl.model import Cluster
from mesosctl.model.state import ClusterState
from mesosctl.operations.backup import control_machine
from mesosctl.operations.backup.contents import BackupFile, Contents
from mesosctl.operations.parts import key_files as keys
from mesosctl.security import vault
from tests.helpers.cases import sample_cases

INVENTORY = """\
name: c1
ssh: {key: KEY}
proxy: {http: "http://proxy.example:3128", username: me, password: "file:secrets/proxy"}
hosts:
  m1: {address: 192.0.2.1, roles: [zookeeper, master, marathon, agent], zookeeper_id: 1}
"""


class Machine:
    """A control machine with its own state folder."""

    def __init__(self, folder: Path, patch: pytest.MonkeyPatch) -> None:
        self.folder = folder
        self.inventory = folder / "cluster" / "inventory.yaml"
        self.state = ClusterState(folder / "state" / "c1")
        self._patch = patch

    @property
    def cluster(self) -> Cluster:
        self._patch.setenv("MESOSCTL_STATE", str(self.folder / "state"))
        found = read(self.inventory, require_secrets=False).cluster
        assert found
        return found

    def export(self) -> Contents:
        cluster = self.cluster
        contents = control_machine.collect(self.inventory, read(self.inventory), cluster)
        control_machine.record_revisions(contents)
        return contents

    def take(self, contents: Contents, *accepted: str) -> list[str]:
        """Import, and return the names of the files that were written."""
        self._patch.setenv("MESOSCTL_STATE", str(self.folder / "state"))
        found = list(control_machine.plan_import(contents, self.inventory, accepted))
        control_machine.apply(found, contents, self.inventory)
        assert not list(control_machine.plan_import(contents, self.inventory)), "a second import changes nothing"
        return [change.path.name for change in found]


@pytest.fixture
def anna(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    machine = Machine(tmp_path / "anna", monkeypatch)
    (machine.inventory.parent / "secrets").mkdir(parents=True)
    (machine.inventory.parent / "secrets" / "proxy").write_text("hidden\n")
    (tmp_path / "anna" / "personal").write_text("her own key")
    machine.inventory.write_text(INVENTORY.replace("KEY", str(tmp_path / "anna" / "personal")))
    keys.ensure_keys(machine.cluster)
    machine.state.known_hosts.write_text("192.0.2.1 ssh-ed25519 AAAAone\n")
    machine.state.audit.write_text('{"run": "a", "time": "2026-01-01T00:00:00Z"}\n')
    return machine


@pytest.fixture
def bea(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    return Machine(tmp_path / "bea", monkeypatch)


def test_a_new_machine_has_all_that_the_lost_one_had(anna: Machine, bea: Machine) -> None:
    before = anna.cluster
    bea.take(anna.export())
    assert bea.cluster.keys == replace(before.keys, node_private=bea.cluster.keys.node_private)
    assert bea.cluster.proxy.password
    assert bea.cluster.proxy.password.reveal() == "hidden"
    assert bea.state.known_hosts.read_text() == anna.state.known_hosts.read_text()
    assert bea.state.operator_key.stat().st_mode & 0o777 == 0o600
    assert not (bea.folder / "personal").exists(), "files outside of the inventory's folder may be personal"


def test_operators_take_turns(anna: Machine, bea: Machine) -> None:
    bea.take(anna.export())
    bea.inventory.write_text(bea.inventory.read_text() + "hosts_file: false\n")
    with bea.state.audit.open("a") as file:
        file.write('{"run": "b", "time": "2026-01-02T00:00:00Z"}\n')
    assert anna.take(bea.export()) == ["inventory.yaml", "audit.jsonl"]
    assert not anna.cluster.hosts_file
    assert "hosts_file" not in anna.inventory.with_name("inventory.yaml.before-import").read_text()
    assert bea.take(anna.export()) == []


@pytest.mark.needs("git")
def test_files_that_git_tracks_keep_their_edits(anna: Machine, bea: Machine) -> None:
    untracked = bea.inventory.parent / "secrets" / "proxy"
    untracked.parent.mkdir(parents=True)
    untracked.write_text("outdated\n")
    edited = anna.inventory.read_text() + "  a1: {address: 192.0.2.2, roles: [agent]}\n"
    bea.inventory.write_text(edited)
    for words in (["init", "-q"], ["add", "inventory.yaml"]):
        subprocess.run(["git", *words], cwd=bea.inventory.parent, check=True)
    bea.take(anna.export())
    assert bea.inventory.read_text() == edited
    assert untracked.read_text() == "hidden\n"


def test_an_old_export_changes_nothing_that_is_newer(anna: Machine, bea: Machine) -> None:
    old = anna.export()
    anna.inventory.write_text(anna.inventory.read_text() + "hosts_file: false\n")
    anna.state.known_hosts.write_text("192.0.2.1 ssh-ed25519 AAAAtwo\n192.0.2.2 ssh-ed25519 AAAAthree\n")
    for path in (anna.inventory, anna.state.known_hosts):
        os.utime(path, (0, 0))  # times say nothing
    assert anna.take(old) == []
    bea.take(old)
    assert set(bea.take(anna.export())) == {"inventory.yaml", "known_hosts"}
    assert bea.state.known_hosts.read_text() == anna.state.known_hosts.read_text()


def test_a_machine_keeps_its_own_key_but_none_that_was_replaced(anna: Machine, bea: Machine) -> None:
    exported = anna.export()
    bea.inventory.parent.mkdir(parents=True)
    bea.inventory.write_bytes(anna.inventory.read_bytes())
    own = keys.ensure_keys(bea.cluster).operator_public
    assert "id_ed25519" not in bea.take(exported)
    assert bea.cluster.keys.operator_public == own
    keys.stage_rotation(anna.cluster)
    keys.adopt_staged_keys(anna.cluster)
    rotated = anna.cluster.keys.operator_public
    assert anna.take(exported) == []
    assert anna.cluster.keys.operator_public == rotated


def test_the_inventory_of_another_cluster_is_not_touched(anna: Machine, bea: Machine) -> None:
    bea.inventory.parent.mkdir(parents=True)
    bea.inventory.write_text(INVENTORY.replace("c1", "c2"))
    with pytest.raises(RefusedError, match="this is the inventory of c2, but the file belongs to the cluster c1"):
        bea.take(anna.export())


def test_both_machines_name_a_tarball_that_is_left_out(anna: Machine, bea: Machine) -> None:
    (anna.inventory.parent / "zk.tar.gz").write_bytes(bytes(control_machine.MAX_FILE_BYTES + 1))
    with anna.inventory.open("a") as file:
        file.write(f"zookeeper: {{tarball: {{location: zk.tar.gz, sha256: {'a' * 64}}}}}\n")
    contents = anna.export()
    assert "zk.tar.gz" in list(control_machine.describe_export(contents, anna.inventory, read(anna.inventory)))[-1]
    bea.take(contents)
    assert control_machine.find_missing_files(bea.inventory) == [bea.inventory.parent / "zk.tar.gz"]


def secure(machine: Machine) -> None:
    machine.inventory.write_text(machine.inventory.read_text() + "secure: true\n")
    vault.store_vault(machine.cluster)


def test_an_edit_that_is_undone_travels_too(anna: Machine, bea: Machine) -> None:
    original = anna.inventory.read_text()
    for text in (original, original + "hosts_file: false\n", original):
        anna.inventory.write_text(text)
        bea.take(anna.export())
        assert bea.inventory.read_text() == text
    assert len(list(bea.inventory.parent.glob("inventory.yaml.before-import*"))) == 2


def test_an_export_of_a_release_without_revisions_replaces_no_later_inventory(anna: Machine) -> None:
    old = control_machine.collect(anna.inventory, read(anna.inventory), anna.cluster)
    state = {name: file for name, file in old.state.items() if name != control_machine.REVISIONS}
    anna.inventory.write_text(anna.inventory.read_text() + "# edited\n")
    anna.export()
    noted = anna.state.revisions.read_bytes()
    assert anna.take(msgspec.structs.replace(old, state=state)) == []
    assert anna.state.revisions.read_bytes() == noted


@pytest.mark.parametrize("name", ["secrets.json", "ca.pem", "operator-password", "id_ed25519", "inventory.yaml"])
def test_a_damaged_file_is_replaced(name: str, anna: Machine) -> None:
    secure(anna)
    exported, path = anna.export(), anna.inventory if name == "inventory.yaml" else anna.state.folder / name
    whole = path.read_bytes()
    path.write_bytes(whole[:20])
    assert name in anna.take(exported)
    assert path.read_bytes() == whole


def test_damaged_secrets_in_the_file_replace_nothing(anna: Machine) -> None:
    secure(anna)
    exported = anna.export()
    with pytest.raises(RefusedError, match="in the file are damaged"):
        anna.take(
            msgspec.structs.replace(
                exported, state={**exported.state, "secrets.json": BackupFile(b'{"generations": []}', 0)}
            )
        )


def test_later_steps_of_rotations_replace_earlier_ones_and_never_the_reverse(anna: Machine, bea: Machine) -> None:
    secure(anna)
    exports = [anna.export()]
    for _ in range(6):
        vault.advance_rotation(anna.cluster)
        exports.append(anna.export())
    for one, other in sample_cases(permutations((0, 1, 2, 3, 6), 2)):
        bea.state.secrets.unlink(missing_ok=True)
        bea.take(exports[one])
        bea.take(exports[other])
        assert bea.state.secrets.read_bytes() == exports[max(one, other)].state["secrets.json"].content


def test_a_damaged_list_of_users_does_not_let_an_older_vault_replace_a_newer_one(anna: Machine) -> None:
    secure(anna)
    older = anna.export()
    vault.advance_rotation(anna.cluster)
    newer = anna.state.secrets.read_bytes()
    anna.state.users.write_text("{")
    assert "secrets.json" not in anna.take(older)
    assert anna.state.secrets.read_bytes() == newer


def test_unrelated_authorities_are_a_conflict(anna: Machine, bea: Machine) -> None:
    bea.take(anna.export())
    secure(anna)
    secure(bea)
    own, exported = bea.state.secrets.read_bytes(), anna.export()
    with pytest.raises(RefusedError, match="different certificate authorities"):
        bea.take(exported)
    bea.take(exported, "other-authority")
    assert bea.state.password.read_text() == anna.state.password.read_text()
    assert bea.state.secrets.with_name("secrets.json.before-import").read_bytes() == own


def test_an_import_does_not_run_beside_an_operation(anna: Machine) -> None:
    lock = LocalLock(anna.cluster, "run", "secure")
    with (
        pytest.raises(RefusedError, match="another mesosctl is working"),
        control_machine.lock_control_state(anna.export(), anna.inventory),
    ):
        pass
    lock.release()


PERSONAL_KEY = "-----BEGIN OPENSSH PRIVATE KEY-----\nanna\n-----END OPENSSH PRIVATE KEY-----\n"


def live_beside_the_inventory(machine: Machine, patch: pytest.MonkeyPatch, key: str = PERSONAL_KEY) -> Path:
    """Make the inventory's folder the home directory. Returns the key in its .ssh."""
    patch.setenv("HOME", str(machine.inventory.parent))
    path = machine.inventory.parent / ".ssh" / "id_ed25519"
    path.parent.mkdir(parents=True)
    path.write_text(key)
    return path


@pytest.mark.parametrize(
    "named",
    ["~/.ssh/id_ed25519", ".ssh/id_ed25519", "secrets/../.ssh/id_ed25519", "soft", "hard", "copy", "keys/id_ed25519"],
)
def test_a_personal_key_is_not_exported_under_any_name(anna, monkeypatch, named):
    key, folder = live_beside_the_inventory(anna, monkeypatch), anna.inventory.parent
    (folder / "soft").symlink_to(key)
    (folder / "hard").hardlink_to(key)
    (folder / "copy").write_text(PERSONAL_KEY.replace("\n", "\r\n"))
    (folder / "keys").symlink_to(key.parent)
    anna.inventory.write_text(INVENTORY.replace("KEY", named))

    contents = anna.export()
    assert list(contents.files) == ["secrets/proxy"]
    assert list(control_machine.describe_export(contents, anna.inventory, read(anna.inventory)))[-1].endswith(
        "are personal"
    )


def test_a_key_that_a_link_in_the_ssh_folder_leads_to_is_personal(anna, monkeypatch):
    key, dotfile = live_beside_the_inventory(anna, monkeypatch), anna.inventory.with_name("dotfile")
    key.rename(dotfile)
    key.symlink_to(dotfile)
    anna.inventory.write_text(INVENTORY.replace("KEY", "dotfile"))
    assert "dotfile" not in anna.export().files


def test_the_clusters_own_keys_are_exported_although_the_ssh_folder_has_them(anna, monkeypatch):
    folder = live_beside_the_inventory(anna, monkeypatch).parent
    (folder / "id_ed25519_mesosctl").write_bytes(anna.state.node_key.read_bytes())  # as on a master
    (folder / "id_cluster").symlink_to(anna.state.operator_key)
    anna.inventory.with_name("deploy").write_text(PERSONAL_KEY.replace("anna", "team"))
    anna.inventory.write_text(INVENTORY.replace("KEY", "deploy"))

    contents = anna.export()
    assert {"deploy", anna.state.node_key.name, anna.state.operator_key.name} <= {*contents.files, *contents.state}


def test_a_personal_key_in_place_of_the_operators_is_not_exported(anna, monkeypatch):
    anna.state.operator_key.unlink()
    anna.state.operator_key.symlink_to(live_beside_the_inventory(anna, monkeypatch))
    assert anna.state.operator_key.name not in anna.export().state


def test_the_personal_key_in_an_earlier_export_is_imported_only_on_request(anna, bea):
    exported = anna.export()
    files = {**exported.files, ".ssh/id_ed25519": BackupFile(PERSONAL_KEY.encode(), 0)}
    earlier, path = msgspec.structs.replace(exported, files=files), bea.inventory.parent / ".ssh" / "id_ed25519"

    assert "proxy" in bea.take(earlier)
    assert not path.exists()
    bea.take(earlier, control_machine.PERSONAL_KEY)
    assert path.read_text() == PERSONAL_KEY


def test_an_import_never_replaces_a_file_in_the_users_ssh_folder(anna, bea, monkeypatch):
    exported, theirs = anna.export(), BackupFile(PERSONAL_KEY.encode(), 0)
    earlier = msgspec.structs.replace(exported, files={**exported.files, ".ssh/id_ed25519": theirs, "link": theirs})
    own = live_beside_the_inventory(bea, monkeypatch, "her own key")
    bea.inventory.with_name("link").symlink_to(own)

    bea.take(earlier, control_machine.PERSONAL_KEY)
    assert (own.read_text(), list(own.parent.iterdir())) == ("her own key", [own])


SHARED = """\
proxy: {http: "http://proxy.example:3128", username: me, password: "file:secrets/proxy"}
docker: {logins: {registry.example: {username: me, password: "file:secrets/proxy"}}}
"""


def share_settings(machine: Machine, shared: Path, link: str) -> None:
    """Move the proxy of a machine's inventory into a shared file, which the inventory refers to as `link`."""
    (shared.parent / "secrets").mkdir(parents=True, exist_ok=True)
    (shared.parent / "secrets" / "proxy").write_text("shared password\n")
    shared.write_text(SHARED)
    machine.inventory.parent.mkdir(exist_ok=True)
    machine.inventory.write_text(f"extends: {link}\nname: c1\nhosts:{INVENTORY.partition('hosts:')[2]}")


@pytest.mark.parametrize("is_chain", [False, True])
@pytest.mark.parametrize("is_absolute", [False, True])
@pytest.mark.parametrize("link", ["common.yaml", "site/common.yaml", "../common.yaml", "../../site/common.yaml"])
def test_an_import_has_the_shared_files_in_the_inventorys_folder(
    anna: Machine, bea: Machine, link: str, is_absolute: bool, is_chain: bool
) -> None:
    shared = Path(os.path.normpath(anna.inventory.parent / link))
    share_settings(anna, shared, str(shared) if is_absolute else link)
    if is_chain:
        (anna.folder / "base.yaml").write_text("packages: [htop]\n")
        shared.write_text(f"extends: {os.path.relpath(anna.folder / 'base.yaml', shared.parent)}\n{SHARED}")
    contents = msgspec.msgpack.decode(msgspec.msgpack.encode(anna.export()), type=Contents)

    bea.take(contents)

    assert bea.cluster.proxy.password.reveal() == "shared password"
    assert bea.cluster.packages == (("htop",) if is_chain else ())
    assert all(path.resolve().is_relative_to(bea.inventory.parent) for path in read(bea.inventory).files)
    assert sorted(path.name for path in bea.folder.iterdir()) == ["cluster", "state"]
    assert control_machine.find_kept_files(contents, bea.inventory, []) == []
    assert control_machine.list_registry_names(contents) == ["registry.example"]


def test_a_later_export_updates_a_moved_shared_file(anna: Machine, bea: Machine) -> None:
    share_settings(anna, anna.folder / "common.yaml", "../common.yaml")
    bea.take(anna.export())
    (anna.folder / "common.yaml").write_text(SHARED + "packages: [htop]\n")

    assert bea.take(anna.export()) == ["common.yaml"]
    assert bea.cluster.packages == ("htop",)


def test_an_import_leaves_the_shared_file_of_a_checkout_alone(anna: Machine, bea: Machine) -> None:
    for machine in (anna, bea):
        share_settings(machine, machine.folder / "common.yaml", "../common.yaml")
    (anna.folder / "common.yaml").write_text(SHARED + "packages: [htop]\n")
    contents = anna.export()

    assert not {"inventory.yaml", "common.yaml", "proxy"} & set(bea.take(contents))
    assert control_machine.find_kept_files(contents, bea.inventory, []) == [bea.folder / "common.yaml"]


def test_an_old_export_keeps_the_shared_file_that_another_cluster_has_brought(anna: Machine, bea: Machine) -> None:
    share_settings(anna, anna.inventory.with_name("common.yaml"), "common.yaml")
    os.utime(anna.inventory.with_name("common.yaml"), (1000, 1000))
    bea.inventory.parent.mkdir(parents=True)
    bea.inventory.with_name("common.yaml").write_text(SHARED + "packages: [htop]\n")

    bea.take(anna.export())

    assert bea.cluster.packages == ("htop",)
