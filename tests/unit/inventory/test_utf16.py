"""Files that Windows has saved as UTF-16 are read, and stay UTF-16 when they are edited."""

import pytest

from mesosctl.apps.definitions import files as definition
from mesosctl.inventory import edit
from mesosctl.inventory.load import load_inventory
from mesosctl.settings.references import read_secret_reference
from mesosctl.support.text import read_text
from tests.unit.cli.command_line import INVENTORY


@pytest.fixture(params=["utf-16-le", "utf-16-be"])
def saved(request, tmp_path):
    def save(name, text):
        (tmp_path / name).write_text(f"\ufeff{text}", encoding=request.param, newline="\r\n")
        return tmp_path / name

    return save


def test_an_app_in_utf16_is_read(saved):
    assert definition.read(str(saved("app.json", '{"id": "web"}\n')))[0].id == "web"


def test_a_certificate_in_utf16_is_read(saved):
    assert read_text(saved("ca.pem", "one\ntwo\n")) == "one\ntwo\n"


def test_a_password_file_in_utf16_is_read(saved):
    assert read_secret_reference(f"file:{saved('password', 'sésame')}").reveal() == "sésame"
    path = saved("i.yaml", INVENTORY + "ssh: {password: 'file:password'}\n")
    assert load_inventory(path).hosts[0].ssh.password.reveal() == "sésame"


def test_an_inventory_is_edited(saved):
    path = saved("i.yaml", INVENTORY.replace("  a1:", "  a2: {address: 10.0.0.5, roles: [agent]}\n  a1:"))
    edit.write(path, edit.without_host(path, "a2"))
    assert path.read_bytes() == saved("expected.yaml", INVENTORY).read_bytes()
    assert b"secure: true" in edit.with_secure(path, True)
