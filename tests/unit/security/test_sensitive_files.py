"""Files that hold keys or passwords: the host never sends what they held, and no line of them is shown.

The programs are dry runs of the real shell code over prepared files.
"""

import base64
import subprocess
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Proxy, Zookeeper
from mesosctl.resources.program import PLAN, Mode, compile_program
from mesosctl.resources.reader import SECRET_DIFF_TEXT, ResultReader
from mesosctl.resources.types import Block, File, FileReverted, Resource
from mesosctl.settings.mask import Mask
from mesosctl.tasks import STAGES, resources_of

OLD = "old-secret\n"


def plan(resources: Sequence[Resource], mode: Mode = PLAN) -> tuple[str, ResultReader]:
    """What a dry run printed, and what was made of it."""
    program = compile_program(resources, mode, nonce="n0", step_timeout=5)
    said = subprocess.run(["sh", "-s"], input=program, capture_output=True, text=True, check=True).stdout
    reader = ResultReader(resources, "n0", mask=str, revert=mode.revert)
    for line in said.splitlines():
        reader.read_line(line)
    assert reader.complete
    return said, reader


def sends_old_content(said: str) -> bool:
    contents = [line.split()[3] for line in said.splitlines() if line.split()[2:3] == ["old"]]
    return any(b"old-secret" in base64.b64decode(text) for text in contents)


@pytest.mark.parametrize("secret", [True, False])
def test_old_content_is_sent_only_if_it_is_not_secret(tmp_path: Path, secret: bool) -> None:
    path = tmp_path / "file"
    path.write_text(f"# BEGIN mesosctl x\n{OLD}# END mesosctl x\n")
    file = File(path=str(path), content="new-secret\n", mode="0600", secret=secret)
    block = Block(path=str(path), name="x", content="new-secret\n", secret=secret)
    said, reader = plan([file, block])
    assert sends_old_content(said) is not secret
    diffs = [result.diff for result in reader.results.values()]
    assert [result.message for result in reader.results.values()] == ["change", "change"]
    assert (diffs == [SECRET_DIFF_TEXT, SECRET_DIFF_TEXT]) is secret
    assert any("new-secret" in diff for diff in diffs) is not secret


def test_what_follows_a_secret_file_keeps_its_diff(tmp_path: Path) -> None:
    (tmp_path / "plain").write_text(OLD)
    files = [File(path=f"{tmp_path}/{name}", content="new\n", secret=name == "key") for name in ("key", "plain")]
    _, reader = plan(files)
    assert reader.results[0].diff == SECRET_DIFF_TEXT
    assert "-old-secret" in reader.results[1].diff


def test_a_new_mode_is_no_new_content(tmp_path: Path) -> None:
    path = tmp_path / "file"
    path.write_text(OLD)
    path.chmod(0o604)
    _, reader = plan([File(path=str(path), content=OLD, mode="0600")])
    assert reader.results[0].message.startswith("mode and owner")
    assert reader.results[0].diff == ""


@pytest.mark.parametrize(
    ("old", "reason"),
    [(b"a\r\nb\r\n", "only the line ends differ: the host's file has CRLF"), (b"a\nb", "only the line ends differ")],
)
def test_other_line_ends_are_given_as_the_reason(tmp_path: Path, old: bytes, reason: str) -> None:
    path = tmp_path / "file"
    path.write_bytes(old)
    _, reader = plan([File(path=str(path), content="a\nb\n")])
    assert reader.results[0].diff == reason


def test_nothing_is_sent_of_a_file_that_goes(tmp_path: Path) -> None:
    """Only what was put there by mesosctl goes; its notes are in the program's S."""
    path = tmp_path / "key"
    path.write_text(OLD)
    for resource in (FileReverted(path=str(path)), File(path=str(path), content="", secret=True)):
        mode = replace(PLAN, revert=not isinstance(resource, FileReverted))
        program = compile_program([resource], mode, nonce="n0", step_timeout=5)
        program = program.replace("\nopen_state\n", f"\nmanifest='created {path}'\n")
        said = subprocess.run(["sh", "-s"], input=program, capture_output=True, text=True, check=True).stdout
        assert "n0 0 pending remove" in said
        assert " old " not in said


def test_a_key_in_a_file_that_is_not_marked_secret_is_hidden(tmp_path: Path) -> None:
    path = tmp_path / "both.pem"
    path.write_text("-----BEGIN PRIVATE KEY-----\nc2hvcnQ=\n-----END PRIVATE KEY-----\nname\n")
    same = path.read_text().replace("c2hvcnQ=", "b3RoZXI=")
    _, reader = plan([File(path=str(path), content=same), File(path=str(path), content=same + "more\n")])
    assert reader.results[0].diff == SECRET_DIFF_TEXT
    assert "c2hvcnQ" not in reader.results[1].diff
    assert "+more" in reader.results[1].diff


PASSWORDS = {"GOLDEN_PASSWORD": "p@:/%&<'\"$ \\é", "GOLDEN_ZK": "zk$ecret'"}


@pytest.mark.parametrize("family", ["debian", "redhat"])
@pytest.mark.parametrize("case", ["guide", "odd"])
def test_a_password_that_the_inventory_no_longer_names_is_not_shown(
    case: str, family: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Whatever a component writes that holds a password is marked secret, or is masked by the look of it."""
    for name, value in PASSWORDS.items():
        monkeypatch.setenv(name, value)
    cluster = load_inventory(Path(__file__).parents[1] / "golden" / case / "inventory.yaml")
    cluster = replace(cluster, state_dir=tmp_path)
    knowing, guessing = Mask(cluster), Mask(replace(cluster, proxy=Proxy(), zookeeper=Zookeeper()))
    masked = []
    for host in cluster.hosts:
        for resource in (
            each for stage in STAGES for each in resources_of(stage, cluster, host, make_typical_facts(family))
        ):
            if isinstance(resource, File | Block) and not resource.secret:
                shown = guessing(resource.content)
                assert knowing(shown) == shown, resource.id
                masked += [resource.path] if shown != resource.content else []
    assert ("/etc/mesosctl-proxy.sh" in masked) is (case == "guide")
