"""Users' files are UTF-8, with or without a byte-order mark. Any other encoding gets the same advice."""

from pathlib import Path

import pytest

from mesosctl.apps.definitions import files as definition
from mesosctl.errors import MesosctlError
from mesosctl.inventory import edit
from mesosctl.inventory.load import load_inventory, read
from mesosctl.operations.parts.key_files import read_public_key
from mesosctl.settings.references import read_secret_reference

INVENTORY = """\
name: demo
secure: false
hosts:
  m1: {address: 10.0.0.1, roles: [zookeeper, master, marathon], zookeeper_id: 1}
  a1: {address: 10.0.0.4, roles: [agent]}
"""
PROXY = "proxy: {http: 'http://proxy.example:3128', username: ann, password: 'file:given'}\n"
SSH = "ssh: {password: 'file:given'}\n"
PUBLIC_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIA== jürgen"


@pytest.fixture
def save(tmp_path):
    """Write a private file with Windows' line ends."""

    def write(text, encoding="utf-8-sig", name="given"):
        path = tmp_path / name
        path.write_text(text, encoding=encoding, newline="\r\n")
        path.chmod(0o600)
        return path

    return write


def write_inventory(beside: Path, settings: str) -> Path:
    path = beside.with_name("inventory.yaml")
    path.write_text(INVENTORY + settings)
    return path


READERS = {
    "inventory": (INVENTORY + "# é", "demo", lambda path: load_inventory(path).name),
    "definition": ('{"id": "web", "cmd": "é"}', "web", lambda path: definition.read(str(path))[0].id),
    "public key": (PUBLIC_KEY, PUBLIC_KEY, lambda path: read_public_key(str(path))),
    "option": ("sésame", "sésame", lambda path: read_secret_reference(f"file:{path}").reveal()),
    "password": ("sésame", "sésame", lambda path: load_inventory(write_inventory(path, PROXY)).proxy.password.reveal()),
}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize("kind", READERS)
def test_a_byte_order_mark_makes_no_difference(save, kind, encoding):
    text, expected, read_file = READERS[kind]
    assert read_file(save(f"{text}\n", encoding)) == expected


@pytest.mark.parametrize("encoding", ["utf-16", "cp1252"])
@pytest.mark.parametrize("kind", READERS)
def test_another_encoding_is_refused_with_the_name_of_the_file(save, kind, encoding):
    text, _, read_file = READERS[kind]
    path = save(f"{text}\n", encoding)
    with pytest.raises(MesosctlError, match=f"{path}.*: it is not UTF-8 text; save it as UTF-8"):
        read_file(path)


@pytest.mark.parametrize("end", ["", "\r", "\n\n\n", "\n  \n"])
@pytest.mark.parametrize("kind", ["option", "password"])
def test_blank_lines_after_a_password_are_ignored(save, kind, end):
    _, _, read_file = READERS[kind]
    assert read_file(save(f" sésame {end}")) == " sésame "


def test_the_line_of_the_first_wrong_byte_is_named(save):
    [error] = read(save("name: demo\n\n# Köln\n# Zürich\n", "cp1252")).errors
    assert error.line == 3


@pytest.mark.parametrize("settings", ["proxy: {ca: given}\n", SSH])
def test_an_optional_file_in_another_encoding_is_reported(save, settings):
    path = save("text\n", "utf-16")
    messages = [problem.message for problem in read(write_inventory(path, settings)).problems]
    assert any(str(path) in message and message.endswith("save it as UTF-8") for message in messages), messages


@pytest.mark.parametrize(
    ("settings", "encoding", "warnings"),
    [
        (PROXY, "utf-8-sig", 1),
        ("marathon: {flags: {http_credentials: 'file:given'}}\n", "utf-8-sig", 1),
        (PROXY, "utf-8", 0),
        (SSH, "utf-8-sig", 0),
    ],
)
def test_a_password_that_the_hosts_may_have_with_its_mark_is_announced(save, settings, encoding, warnings):
    loaded = read(write_inventory(save("ann:secret\n", encoding), settings))
    assert loaded.cluster
    assert sum("`bootstrap` changes it on the hosts" in warning.message for warning in loaded.warnings) == warnings


def test_an_edited_inventory_keeps_its_line_ends(save):
    path = save(INVENTORY + "  a2: {address: 10.0.0.5, roles: [agent]}\n")
    edit.write(path, edit.without_host(path, "a2"))
    assert path.read_bytes() == INVENTORY.replace("\n", "\r\n").encode()
