"""Every file that a user hands to mesosctl is refused past its limit, and is read below it."""

import ast
import io
import json
import os
import resource
import subprocess
import sys
import tarfile
from collections.abc import Callable
from pathlib import Path

import pytest

import mesosctl
from mesosctl.apps.definitions import edit, files, folders
from mesosctl.engine import audit
from mesosctl.errors import ExitCode, UsageError
from mesosctl.inventory.load import load_inventory, read_bytes
from mesosctl.model.known_hosts import KnownHosts
from mesosctl.model.state import ClusterState
from mesosctl.support import user_files
from mesosctl.support.user_files import GIB, KIB, LimitExceeded, SizeLimit, UnreadableFile

HEAD = "name: t\nmasters: [10.0.0.1]\nagents: [10.0.0.2]\n"
DEEP = "[" * 200_000
MARATHON = ("-m", "http://127.0.0.1:1")
"""The input is refused before a connection is made."""


def write_sparse(path: Path, start: bytes = b"") -> None:
    with path.open("wb") as file:
        file.write(start)
        file.truncate(3 * GIB)
    path.chmod(0o600)


def make_aliases(levels: int) -> str:
    lines = [f"    a{level + 1}: &a{level + 1} [{f'*a{level}, ' * 10}]\n" for level in range(levels)]
    return "docker:\n  settings:\n    a0: &a0 x\n" + "".join(lines)


def make_tar_header(name: str, size: int, kind: bytes = tarfile.REGTYPE) -> bytes:
    member = tarfile.TarInfo(name)
    member.size, member.type = size, kind
    return member.tobuf()


def make_backup_header(size: int, format: int = 1) -> bytes:
    head = {"format": format, "release": "0.12.0", "size": size, "salt": "AAAA", "check": "AAAA"}
    return b"mesosctl-backup " + json.dumps(head).encode() + b"\n"


INVENTORIES = {
    "shared file": ("extends: big", "16 MiB"),
    "secret": ("proxy: {http: 'http://p:1/', username: a, password: 'file:big'}", "64 KiB"),
    "proxy.ca": ("proxy: {http: 'http://p:1/', ca: big}", "16 MiB"),
    "mesos.tls": ("secure: false\nmesos: {tls: {certificate: big, key: big}}", "16 MiB"),
    "large acls": ("secure: false\nmesos: {authentication: {credentials: {a: b}, acls: big}}", "16 MiB"),
    "deep acls": ("secure: false\nmesos: {authentication: {credentials: {a: b}, acls: deep}}", "40 levels"),
    "JSON in a flag": (f"mesos: {{agent: {{flags: {{executor_environment_variables: '{DEEP}'}}}}}}", "40 levels"),
    "nesting": (f"packages: {DEEP}", "40 levels"),
    "aliases": (make_aliases(9), "2,000,000 values"),
    "items": (f"packages: [{'a, ' * 50_001}]", "50,000 items"),
}
CHECK = ("--check", "--passphrase", "env:PHRASE")
COMMANDS = {
    "inventory": (("validate", "big"), "16 MiB"),
    "endless inventory": (("validate", "/dev/zero"), "16 MiB"),
    "definition": (("app", "apply", "big", *MARATHON), "16 MiB"),
    "piped definition": (("app", "apply", "-", *MARATHON), "16 MiB"),
    "variables": (("app", "apply", "var.yaml", "--var", f"V={'x' * 100_000}", *MARATHON), "33,554,432 characters"),
    "request": (("api", "/v2/apps", "-d", "@big", *MARATHON), "32 MiB"),
    "piped request": (("api", "/v2/apps", "-d", "-", *MARATHON), "32 MiB"),
    "app's secret": (("secret", "set", "a", *MARATHON), "64 KiB"),
    "password": (("user", "add", "al", "--level", "read", "--password-stdin", "--dry-run"), "64 KiB"),
    "large manifest": (("bundle", "verify", "manifest.tar"), "32 MiB"),
    "large tar header": (("bundle", "verify", "header.tar"), "32 MiB"),
    "deep manifest": (("bundle", "show", "deep.tar"), "40 levels"),
    "appended data": (("backup", "appended", *CHECK), "of 100 bytes"),
    "size beyond the file": (("backup", "beyond", *CHECK), "truncated"),
    "size within the volumes": (("backup", "within", *CHECK), "2 GiB"),
    **{name: (("validate", f"{name}.yaml"), limit) for name, (_, limit) in INVENTORIES.items()},
}
RUN_EACH = """
import json, os, sys
from mesosctl.cli import main

results = {}
for name, arguments in json.load(open("commands.json")).items():
    sys.stdin = open("big")
    with open("printed", "w") as sys.stderr:
        try:
            main(arguments)
        except SystemExit as end:
            code = end.code
    sys.stderr = sys.__stderr__
    results[name] = code, open("printed").read()
json.dump(results, open("results.json", "w"))
"""


def cap_memory_and_time() -> None:
    resource.setrlimit(resource.RLIMIT_AS, (GIB, GIB))
    resource.setrlimit(resource.RLIMIT_CPU, (len(COMMANDS), len(COMMANDS)))


def test_an_input_past_its_limit_is_refused_in_little_memory_and_time(tmp_path: Path) -> None:
    """The commands run in one process, which may use one second of CPU time for each."""
    write_sparse(tmp_path / "big")
    write_sparse(tmp_path / "manifest.tar", make_tar_header("manifest.json", 2 * GIB))
    write_sparse(tmp_path / "header.tar", make_tar_header("pax", 2 * GIB, tarfile.XHDTYPE))
    write_sparse(tmp_path / "deep.tar", make_tar_header("manifest.json", len(DEEP)) + DEEP.encode())
    write_sparse(tmp_path / "appended", make_backup_header(100))
    write_sparse(tmp_path / "beyond", make_backup_header(10**12))
    write_sparse(tmp_path / "within", make_backup_header(2 * GIB + 1, format=2))
    texts = {f"{name}.yaml": HEAD + settings for name, (settings, _) in INVENTORIES.items()}
    texts |= {"deep": DEEP, "inventory.yaml": HEAD, "var.yaml": f"id: a\ncmd: a{'${var.V}' * 100_000}"}
    texts["commands.json"] = json.dumps({name: arguments for name, (arguments, _) in COMMANDS.items()})
    for name, text in texts.items():
        (tmp_path / name).write_text(text)

    environment = os.environ | {"PHRASE": "a long passphrase", "MESOSCTL_STATE": str(tmp_path / "state")}
    command = [sys.executable, "-c", RUN_EACH]
    subprocess.run(command, cwd=tmp_path, env=environment, preexec_fn=cap_memory_and_time, check=True)

    results = json.loads((tmp_path / "results.json").read_text())
    for name, (_, limit) in COMMANDS.items():
        code, printed = results[name]
        assert code in (ExitCode.INVALID_INVENTORY, ExitCode.REFUSED, ExitCode.USAGE), (name, printed)
        assert limit in printed, name


@pytest.mark.parametrize(("start", "end"), [(b"", b""), (b"", b"\n"), (b"\xef\xbb\xbf", b"\r\n")])
def test_what_an_editor_adds_does_not_count(start: bytes, end: bytes) -> None:
    limit = SizeLimit("a test", KIB)
    largest = start + b"x" * KIB + end
    assert user_files.read_stream(io.BytesIO(largest), "f", limit) == largest
    for larger in (start + b"x" * (KIB + 1) + end, largest + b"more"):
        with pytest.raises(LimitExceeded, match="f: cannot be read: it is larger than 1 KiB, the limit for a test"):
            user_files.read_stream(io.BytesIO(larger), "f", limit)


@pytest.mark.parametrize("name", ["missing", ".", "a\0b", "x" * 5000], ids=["missing", "folder", "null", "long"])
def test_a_file_that_cannot_be_opened_is_a_usage_error(tmp_path: Path, name: str) -> None:
    with pytest.raises(UnreadableFile, match="cannot be read: "):
        user_files.read_bytes(tmp_path / name, user_files.SETTINGS)


def test_an_inventory_with_many_aliases_and_comments_is_read(tmp_path: Path) -> None:
    text = HEAD + make_aliases(4) + f"# {'x' * 100}\n" * 20_000
    assert read_bytes(text.encode(), tmp_path / "i.yaml").cluster


@pytest.mark.parametrize(("shared_files", "errors"), [(40, []), (41, ["more than 40 files extend each other"])])
def test_a_chain_of_shared_files_has_a_limit(tmp_path: Path, shared_files: int, errors: list[str]) -> None:
    for number in range(1, shared_files):
        (tmp_path / f"{number}.yaml").write_text(f"extends: {number + 1}.yaml")
    (tmp_path / f"{shared_files}.yaml").touch()
    loaded = read_bytes(f"{HEAD}extends: 1.yaml".encode(), tmp_path / "i.yaml")
    assert [error.message for error in loaded.errors] == errors


def test_a_long_variable_may_be_used_often(tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text("id: a\nargs:\n" + "- ${var.V}\n" * 100)
    (definition,) = files.read(str(tmp_path / "a.yaml"), {"V": "x" * 100_000})
    assert definition.body["args"] == ["x" * 100_000] * 100


@pytest.mark.parametrize("word", [f"container{'.a' * 20_000}=1", f"args={DEEP}"], ids=["key", "value"])
def test_a_deep_assignment_is_refused(word: str) -> None:
    with pytest.raises(UsageError, match="40 levels"):
        edit.expand_assignment({}, word)


def test_a_known_hosts_file_has_a_limit(tmp_path: Path) -> None:
    write_sparse(tmp_path / "known_hosts")
    with pytest.raises(LimitExceeded, match="64 MiB"):
        KnownHosts(tmp_path / "known_hosts")


def add_file(folder: Path) -> None:
    (folder / "more.yaml").touch()


def add_level(folder: Path) -> None:
    folder.joinpath(*"d" * user_files.MAX_DEPTH).mkdir()


def add_byte(folder: Path) -> None:
    (folder / "b.yaml").write_text("x")


@pytest.mark.parametrize(("grow", "limit"), [(add_file, "2 files"), (add_level, "40 levels"), (add_byte, "128 MiB")])
def test_a_folder_is_refused_only_past_a_limit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, grow: Callable[[Path], None], limit: str
) -> None:
    monkeypatch.setattr(folders, "MAX_FILES", 2)
    folder = tmp_path / "apps"
    folder.joinpath(*"d" * (user_files.MAX_DEPTH - 1)).mkdir(parents=True)
    (folder / "b.yaml").touch()
    with (folder / "a.yaml").open("wb") as file:
        file.truncate(user_files.FOLDER.size)
    assert len(folders.list_files([str(folder)])) == 2

    grow(folder)
    with pytest.raises(LimitExceeded, match=limit):
        folders.list_files([str(folder)])


def test_damaged_lines_of_the_audit_log_are_skipped(tmp_path: Path) -> None:
    (tmp_path / "i.yaml").write_text(HEAD)
    cluster = load_inventory(tmp_path / "i.yaml", state_dir=tmp_path)
    damaged = [b"\xff\xfe", b"\0" * 100, b"7", b"{}", b'{"run": []}', DEEP.encode()]
    ClusterState(tmp_path).audit.write_bytes(b"\n".join([b'{"run": "a"}', *damaged, b'{"run": "b"}']))
    assert [run["run"] for run in audit.read_runs(cluster)] == ["a", "b"]


READERS_OF_OWN_FILES = {
    "cli/keyboard.py",
    "cli/local/example.py",
    "inventory/assemble.py",
    "inventory/unnamed.py",
    "settings/flag_values.py",
}
"""These read the terminal, the state folder, the machine's id and mesosctl's own package."""


def reads_directly(node: ast.AST) -> bool:
    if not isinstance(node, ast.Call):
        return False
    function = ast.unparse(node.func)
    is_method_of_path = function.endswith((".read_text", ".read_bytes")) and not node.args
    opens_to_read = function.endswith(".open") and [*map(ast.unparse, node.args)] in (["'r'"], ["'rb'"])
    return is_method_of_path or opens_to_read or function == "open" or function.startswith("sys.stdin.buffer.read")


def test_the_packages_that_get_users_files_read_them_with_the_one_reader() -> None:
    home = Path(mesosctl.__file__).parent
    packages = ("cli", "settings", "inventory", "apps/definitions")
    paths = (path for package in packages for path in (home / package).rglob("*.py"))
    readers = {
        str(path.relative_to(home)) for path in paths if any(map(reads_directly, ast.walk(ast.parse(path.read_text()))))
    }
    assert readers == READERS_OF_OWN_FILES
