"""A folder with a space or a quote in its name is quoted in commands, or refused with the name of its key."""

import base64
import shlex
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from mesosctl import templates
from mesosctl.inspection.status.disks import _make_filling_warning
from mesosctl.inventory.load import read_bytes
from mesosctl.shared.disk_space import DiskSpace
from mesosctl.tasks.marathon.configuration import _build_keystore
from mesosctl.templates.filters import Unquotable

INVENTORY = "name: demo\nmasters: [10.0.0.1]\nagents: [10.0.0.2]\n"
FOLDER = "/srv/bob's data"
HOST = SimpleNamespace(name="h1")


@pytest.mark.parametrize(("section", "key"), [("marathon", "home"), ("monitoring", "data_dir")])
def test_a_folder_that_a_unit_cannot_have_is_refused_at_its_key(section, key):
    [error] = read_bytes(f"{INVENTORY}{section}:\n  {key}: {FOLDER}\n".encode(), Path("i.yaml")).errors
    assert error.message.startswith(f"`{key}` is not an absolute path of letters, digits and ")


def test_a_value_that_cannot_be_written_is_reported_with_its_file():
    unit = "/etc/systemd/system/marathon.service"
    with pytest.raises(Unquotable, match=f"^{unit}: a value of 15 characters"):
        templates.render(unit, cluster="c", start=FOLDER, nofile=1, directories=())


def test_the_advice_for_a_filling_disk_quotes_its_mount_point():
    advice = _make_filling_warning(HOST, FOLDER, DiskSpace(15, 100), headroom=0).fix
    script = shlex.split(advice.split("`")[1])[-1]
    assert shlex.split(script)[:7] == ["du", "-x", "-h", "-d", "4", FOLDER, "|"]


def test_the_check_of_the_keystore_quotes_its_path(tmp_path):
    file = tmp_path / "bob's keystore"
    cluster = SimpleNamespace(
        marathon=SimpleNamespace(keystore=str(file), flags={"ssl_keystore_path": str(file)}),
        vault=SimpleNamespace(hosts={"h1": SimpleNamespace(keystore=base64.b64encode(b"keys").decode())}),
    )
    check = _build_keystore(cluster, HOST).check
    file.touch(0o600)
    assert subprocess.run(["sh", "-c", check], check=False).returncode == 1
    file.write_bytes(b"keys")
    assert subprocess.run(["sh", "-c", check], check=False).returncode == 0
