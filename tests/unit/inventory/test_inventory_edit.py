"""Hosts are taken out of an inventory file, and the rest of it stays as it was written."""

from pathlib import Path

import pytest

from mesosctl.errors import RefusedError
from mesosctl.inventory import edit
from mesosctl.inventory.document import Document

TEXT = """\
name: c   # the cluster
hosts:
  # first rack
  m1:
    address: 10.0.0.1
    roles: [zookeeper, master]
    zookeeper_id: 1

  a1:   # the old one
    address: 10.0.0.2
    # its disk is slow
    roles:
    - agent

  # second rack
  a2: {address: 10.0.0.3,
    roles: [agent]}
# the end
selinux: permissive
"""
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBLgcH7fIlPA1K2N978sEKJWr29vglxJ/2VP3Ckmk24w"


def without(tmp_path: Path, text: str, name: str) -> str:
    path = tmp_path / "inventory.yaml"
    path.write_bytes(text.encode())
    edit.write(path, edit.without_host(path, name))
    return path.read_bytes().decode()


@pytest.mark.parametrize("end", ["\n", "\r\n"])
def test_only_the_lines_of_the_host_go(tmp_path: Path, end: str) -> None:
    lines = TEXT.splitlines()
    assert without(tmp_path, end.join(lines), "a1").split(end) == lines[:8] + lines[13:]
    assert without(tmp_path, end.join(lines), "a2").split(end) == lines[:15] + lines[17:]


def test_mode_and_link_stay(tmp_path: Path) -> None:
    (tmp_path / "real.yaml").write_text(TEXT)
    (tmp_path / "real.yaml").chmod(0o640)
    link = tmp_path / "link.yaml"
    link.symlink_to("real.yaml")
    edit.write(link, edit.without_host(link, "a2"))
    assert link.is_symlink()
    assert (tmp_path / "real.yaml").stat().st_mode & 0o777 == 0o640
    assert "10.0.0.3" not in link.read_text()
    assert sorted(path.name for path in tmp_path.iterdir()) == ["link.yaml", "real.yaml"]


LISTS = "name: c\nmasters: [10.0.0.1]\nslaves: [10.0.0.2, 10.0.0.3]\n"
OLD, OTHER = "10.0.0.2: {attributes: {rack: 'a,}'}}", "10.0.0.3: {attributes: {rack: b}}"


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (f"{{{OLD}}}  # racks", "{}  # racks"),
        (f"{{{OLD}, {OTHER}}}", f"{{{OTHER}}}"),
        (f"{{{OTHER}, {OLD}}}", f"{{{OTHER}}}"),
        (f"{{\n  {OLD},  # old\n  {OTHER},\n  }}", f"{{\n  {OTHER},\n  }}"),
    ],
)
def test_host_settings_may_be_written_in_braces(tmp_path: Path, before: str, after: str) -> None:
    path, text = tmp_path / "inventory.yaml", f"{LISTS}host_settings: {before}\n"
    path.write_text(text)
    assert edit.without_host(path, "10.0.0.2").decode() == f"{LISTS.replace('10.0.0.2, ', '')}host_settings: {after}\n"

    def replaced(*, keep: bool) -> str:
        return edit.with_successor(path, "10.0.0.2", "10.0.0.9", "10.0.0.9", keep=keep, zookeeper_id=0).decode()

    assert replaced(keep=False) == text.replace("10.0.0.2", "10.0.0.9")
    assert f"{OLD}, {OLD.replace('10.0.0.2', '10.0.0.9')}" in replaced(keep=True)


@pytest.mark.parametrize(("before", "after"), [("{}", "{c: 3}"), ("{b: 2}", "{c: 3, b: 2}")])
def test_a_key_is_added_within_braces(before: str, after: str) -> None:
    assert Document(f"a: {before}\n".encode()).with_key(("a", "c"), "3", "3").data.decode() == f"a: {after}\n"


def test_hosts_may_be_written_in_braces(tmp_path: Path) -> None:
    text = "name: c\nhosts: {m1: {address: 10.0.0.1, roles: [zookeeper, master, agent]}, a1: {roles: [agent]}}\n"
    (tmp_path / "inventory.yaml").write_text(text)
    assert edit.without_host(tmp_path / "inventory.yaml", "a1").decode() == text.replace(", a1: {roles: [agent]}", "")


def test_a_refusal_names_host_settings(tmp_path: Path) -> None:
    text = f"{LISTS}host_settings:\n  10.0.0.2: &shared {{attributes: {{rack: a}}}}\n  10.0.0.3: *shared\n"
    with pytest.raises(RefusedError, match="from its lists and from host_settings"):
        without(tmp_path, text, "10.0.0.2")


ANCHOR = TEXT.replace("a1:   # the old one", "a1: &old").replace("{address: 10.0.0.3,", "{<<: *old, address: 10.0.0.3,")


@pytest.mark.parametrize(
    ("text", "name", "why"),
    [
        (ANCHOR, "a1", "delete the host a1 in lines 9 to 13"),
        (TEXT, "m1", "the remaining hosts would not form a cluster"),
    ],
)
def test_what_cannot_be_edited_is_left_alone(tmp_path: Path, text: str, name: str, why: str) -> None:
    with pytest.raises(RefusedError, match=why):
        without(tmp_path, text, name)
    assert (tmp_path / "inventory.yaml").read_text() == text


def test_ids_by_order_do_not_shift(tmp_path: Path) -> None:
    hosts = "".join(f"  m{n}: {{address: 10.0.0.{n}, roles: [zookeeper, master]}}\n" for n in (1, 2, 3))
    with pytest.raises(RefusedError, match="m2: 2, m3: 3"):
        without(tmp_path, f"name: c\nhosts:\n{hosts}", "m1")


@pytest.mark.parametrize("keys", [f"host_keys:\n    - {KEY}\n", f"host_keys: [{KEY},\n      {KEY}]\n"])
def test_a_successor_has_the_settings_of_the_old_host(tmp_path: Path, keys: str) -> None:
    path = tmp_path / "inventory.yaml"
    text = TEXT.replace("    zookeeper_id: 1\n", f"    zookeeper_id: 1  # for ever\n    {keys}")
    path.write_text(text)
    new = "  m2:\n    address: 10.0.0.9\n    roles: [zookeeper, master]\n    zookeeper_id: 2  # for ever\n"
    old = text[text.index("  m1:") : text.index("\n  a1:")]
    assert edit.with_successor(path, "m1", "m2", "10.0.0.9", keep=False, zookeeper_id=2).decode() == text.replace(
        old, new
    )
    assert edit.with_successor(path, "m1", "m2", "10.0.0.9", keep=True, zookeeper_id=2).decode() == text.replace(
        old, old + new
    )
    one_line = edit.with_successor(path, "a2", "a3", "10.0.0.9", keep=False, zookeeper_id=2).decode()
    assert one_line == text.replace("a2: {address: 10.0.0.3", "a3: {address: 10.0.0.9")


def test_lost_hosts_are_one_line(tmp_path: Path) -> None:
    path = tmp_path / "inventory.yaml"
    one = edit.with_lost_host(path, TEXT.encode(), "10.0.0.8")
    assert one.decode() == TEXT + "lost_hosts: [10.0.0.8]\n"
    two = edit.with_lost_host(path, one + b"# end\n", "fd00::8")
    assert two.decode() == TEXT + 'lost_hosts: [10.0.0.8, "fd00::8"]\n# end\n'
    assert edit.with_lost_host(path, two, "10.0.0.8") == two


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("lost_hosts:\n- 10.0.0.8  # burnt\n", "lost_hosts:\n- 10.0.0.8  # burnt\n- 10.0.0.9\n"),
        ("lost_hosts: [10.0.0.8]  # burnt\n", "lost_hosts: [10.0.0.8, 10.0.0.9]  # burnt\n"),
        ("lost_hosts: 10.0.0.8", "lost_hosts: 10.0.0.8, 10.0.0.9"),
        ("lost_hosts: []  # none\n", "lost_hosts: [10.0.0.9]  # none\n"),
        ("name: c", "name: c\nlost_hosts: [10.0.0.9]\n"),
    ],
)
def test_lost_hosts_keep_their_form(before: str, after: str) -> None:
    assert edit.with_lost_host(Path("inventory.yaml"), before.encode(), "10.0.0.9").decode() == after
