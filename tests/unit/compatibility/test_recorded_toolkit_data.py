"""Today's toolkit opens what each release stored on control machines and hosts, and finds the same values."""

import json
import re
import subprocess
import tarfile
import zlib
from collections.abc import Callable, Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from mesosctl.distribution.offline import contents as bundles
from mesosctl.engine import audit
from mesosctl.inventory.load import read
from mesosctl.model import Cluster, Host, Role, Secret
from mesosctl.model.state import ClusterState
from mesosctl.operations.backup import contents, control_machine, sealed, trees
from mesosctl.operations.backup.sealed import _derive_keys
from mesosctl.operations.parts import key_files as keys
from mesosctl.resources.program import STATE_DIR, Mode, compile_program
from mesosctl.resources.types import Block, Command, File, Resource, SettingLine
from mesosctl.security import vault
from mesosctl.tasks.common import former_version
from tests.helpers.recordings import backup_keys, recorded

PASSPHRASE = Secret("test", recorded.PASSPHRASE)
BUNDLES = [(release, format) for format in (1, 2) for release in recorded.releases(f"bundle-{format}.tar.gz")]


@pytest.fixture(params=recorded.releases("state.json.gz"))
def release(request: pytest.FixtureRequest) -> str:
    return str(request.param)


def cluster_with(state: Path) -> Cluster:
    host = Host(name="h1", address="192.0.2.1", roles=frozenset({Role.AGENT}))
    return Cluster(name="record", hosts=(host,), path=state / "inventory.yaml", state_dir=state)


@pytest.mark.parametrize(("release", "format"), BUNDLES)
def test_a_bundle_opens_with_all_its_members(release: str, format: int, tmp_path: Path) -> None:
    bundle = bundles.read(recorded.copy(release, f"bundle-{format}.tar.gz", tmp_path / "bundle.tar"))
    bundle.verify()
    with tarfile.open(bundle.path) as archive:
        stored = json.load(archive.extractfile("manifest.json"))  # type: ignore[arg-type]
    assert not recorded.lost(stored, json.loads(msgspec.json.encode(bundle.manifest)))
    os, manager = ("debian:12", "apt") if format == 1 else ("rocky:9", "dnf")
    system = bundle.system(os, "x86_64")
    assert system
    assert (system.manager, system.components) == (manager, {"socat": ("a",)})
    for name in (f"{system.folder}/{system.index}", bundle.manifest.runtimes[0].file, bundle.manifest.images[0].file):
        with bundle.open(name) as member:
            assert member.read().decode() == name


def test_a_passphrase_still_gives_the_recorded_keys() -> None:
    """The other tests look these keys up. This module has imported the real function before it was replaced."""
    salt, recorded_keys = min(backup_keys.read_keys().items())
    assert _derive_keys(PASSPHRASE, salt) == recorded_keys


@pytest.mark.parametrize("name", ["cluster.backup", "state.export"])
def test_a_backup_or_export_sets_up_a_new_control_machine(
    release: str, name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path, inventory = recorded.FOLDER / release / name, tmp_path / "inventory.yaml"
    opened = contents.read(sealed.read(path), PASSPHRASE, path)
    stored = msgspec.msgpack.decode(zlib.decompress(sealed.unseal(path.read_bytes(), PASSPHRASE, path)))
    assert not recorded.lost(stored, msgspec.msgpack.decode(msgspec.msgpack.encode(opened)))
    assert (opened.cluster, opened.by) == ("record", "root@control.example")
    assert (opened.data is None) == (name == "state.export")

    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
    control_machine.apply(list(control_machine.plan_import(opened, inventory)), opened, inventory)
    cluster = read(inventory).cluster
    assert cluster
    assert cluster.proxy.password
    assert cluster.proxy.password.reveal() == "secret"
    assert cluster.hosts[0].host_keys, "from known_hosts"
    for file, text in json.loads(recorded.content(release, "state.json.gz")).items():
        is_of_that_machine = file == "lock" or file.startswith(".")
        assert is_of_that_machine or (cluster.state_dir / file).read_text() == text


def test_a_backup_holds_apps_tasks_agents_and_settings(release: str) -> None:
    path = recorded.FOLDER / release / "cluster.backup"
    data = contents.read(sealed.read(path), PASSPHRASE, path).data
    assert data
    assert list(trees.list_app_versions(data)) == ["/web"]
    assert trees.count_running_tasks(data) == {"/web": 2}
    assert len(trees.list_agent_ids(data)) == 1
    assert json.loads(trees.list_master_settings(data)["weight of store"]) == {"role": "store", "weight": 2.5}
    assert trees.find_interrupted_restore(data) is None


@pytest.mark.parametrize("rotating", [False, True])
def test_secrets_keep_every_key_when_they_are_written_again(release: str, rotating: bool, tmp_path: Path) -> None:
    state = ClusterState(recorded.unpack(release, "state.json.gz", tmp_path))
    if rotating:
        recorded.copy(release, "rotating-secrets.json.gz", state.secrets)
    stored, password = json.loads(state.secrets.read_text()), state.password.read_text()
    secrets = vault.read(state)
    assert secrets
    assert (secrets.rotating, len(secrets.generations)) == (rotating, 2 if rotating else 1)
    assert secrets.passwords["operator"] == password.strip()
    assert secrets.trusted.startswith(state.authorities.read_text())
    assert list(secrets.hosts) == ([] if rotating else ["h1"])
    vault.write(state, secrets)
    assert not recorded.lost(stored, json.loads(state.secrets.read_text()))


def test_a_control_machine_keeps_its_keys_and_its_audit_log(release: str, tmp_path: Path) -> None:
    cluster = cluster_with(recorded.unpack(release, "state.json.gz", tmp_path))
    stored = json.loads(recorded.content(release, "state.json.gz"))
    in_use = keys.ensure_keys(cluster)
    assert in_use.operator_public.split()[:2] == stored["id_ed25519.pub"].split()[:2]
    assert in_use.node_public.split()[:2] == stored["nodes_ed25519.pub"].split()[:2]
    assert in_use.replaced.splitlines() == stored["replaced_keys"].splitlines() != []
    runs = list(audit.read_runs(cluster))
    assert {run["action"] for run in runs} == {"bootstrap", "start-cluster", "keys rotate", "proxy set"}
    assert {(run["user"], run["result"]) for run in runs} == {("root@control.example", "ok")}
    assert runs[-1]["changes"]["file /etc/profile.d/proxy.sh"] == ["h1"]


class RecordedHost:
    """A host's files below a folder, with its notes changed to refer to them there."""

    def __init__(self, release: str, root: Path) -> None:
        self.root = recorded.unpack(release, "host.json.gz", root)
        self.notes = root / STATE_DIR[1:]
        for path in (self.notes / "manifest", self.notes / "former/paths"):
            text = re.sub(r"(?m)(^| )/", rf"\1{root}/", path.read_text())
            unpacked = f":{path.stat().st_mode & 0o777:o}:{path.owner()}:{path.group()} "  # these are not recorded
            path.write_text(re.sub(r":\d{3}:\w+:\w+ ", unpacked, text))
        for path in list(self.notes.rglob("%*")):
            path.rename(path.with_name(str(root).replace("/", "%") + path.name))

    def run(self, resources: Sequence[Resource], mode: Mode) -> str:
        return self.sh(compile_program(resources, mode, nonce="n", step_timeout=60))

    def sh(self, program: str) -> str:
        assert STATE_DIR in program, "it would use this machine's own notes"
        program = program.replace(STATE_DIR, str(self.notes))
        program = f"sync() {{ :; }}\n{program}"  # the real one waits for all writes of this machine
        done = subprocess.run(["sh"], input=program, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout


@pytest.fixture
def host(release: str, tmp_path: Path) -> RecordedHost:
    return RecordedHost(release, tmp_path)


def test_changes_to_a_host_can_be_undone(host: RecordedHost) -> None:
    names = ("etc/profile.d/proxy.sh", "etc/wgetrc", "root/.wgetrc", "etc/selinux/config", "etc/gitproxy.auth")
    replaced, unended, private, config, created = (host.root / name for name in names)
    created.touch()
    resources = [
        *(File(path=str(path), content="") for path in (replaced, created)),
        *(Block(path=str(path), name="proxy", content="") for path in (unended, private)),
        SettingLine(path=str(config), key="SELINUX", value="disabled"),
    ]
    private.chmod(0o600)
    host.run(resources, Mode(write=True, revert=True))
    assert not created.exists()
    assert replaced.read_text() == "export EDITOR=ed\n"
    assert unended.read_text() == "tries = 3"
    assert (private.read_text(), private.stat().st_mode & 0o777) == ("tries = 4\n", 0o644)
    assert config.read_text() == "SELINUX=enforcing\n"


def test_an_upgrade_of_a_host_can_be_rolled_back(host: RecordedHost) -> None:
    host.run(former_version.make_restore_commands(["mesos-master"])[:1], Mode(write=True))
    settings = (host.root / "usr/local/etc/mesos/mesos-master-env.sh").read_text()
    assert "MESOS_work_dir" in settings
    assert "offer_timeout" not in settings, "the upgrade added it"
    assert (host.root / "opt/mesos/current").is_symlink()


def test_a_host_knows_what_was_installed_and_which_restart_is_due(host: RecordedHost) -> None:
    lines = ("package libzookeeper-java", "user zookeeper", "enabled marathon", "started marathon")
    checks = [*(f"recorded '{line}'" for line in lines), '[ -e "$S/dirty/mesos-master" ]']
    printed = host.run([Command(name=check, check=check, apply="false") for check in checks], Mode(write=False))
    assert [line.split()[2] for line in printed.splitlines()[:-1]] == ["ok"] * len(checks)


def test_the_audit_reads_a_hosts_log_of_changes(host: RecordedHost) -> None:
    def execute(program: str, on_line: Callable[[str], None], timeout: float) -> SimpleNamespace:
        for line in host.sh(program).splitlines():
            on_line(line)
        return SimpleNamespace(errors="")

    hosts = cluster_with(host.root).hosts
    run: Any = SimpleNamespace(
        hosts=hosts,
        alive=hosts,
        options=SimpleNamespace(host_timeout=60),
        connection=lambda _: SimpleNamespace(run=execute),
        on_hosts=lambda _, hosts, work: work(*hosts),
    )
    *_, upgrade, bootstrap = audit.read_host_logs(run)
    assert (upgrade["action"], upgrade["user"]) == ("upgrade", "root@control.example")
    assert bootstrap["changes"] == {"file /usr/local/etc/mesos/mesos-master-env.sh": ["h1"]}
