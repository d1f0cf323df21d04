"""`rollback` finds out from a release's modules which features it lacks."""

import subprocess
from pathlib import Path

import pytest

from mesosctl.engine.scripts import script
from mesosctl.operations.upgrade.steps import FEATURES

SITE_PACKAGES = "lib/mesosctl/lib/python3.11/site-packages"


@pytest.mark.parametrize("folder", ["", "shared/"], ids=["before 0.5", "since 0.5"])
def test_a_module_counts_wherever_its_release_keeps_it(tmp_path, folder):
    current, earlier = (tmp_path / release / SITE_PACKAGES for release in ("current", "earlier"))
    current.parent.mkdir(parents=True)
    current.symlink_to(Path(__file__).parents[3])
    logins = earlier / f"mesosctl/{folder}logins.py"
    logins.parent.mkdir(parents=True)
    logins.touch()
    (tmp_path / "link").symlink_to("earlier")
    (tmp_path / "former").mkdir()
    (tmp_path / "former/paths").touch()
    variables = {
        "release": f"{tmp_path}/current",
        "former_release": f"{tmp_path}/link",
        "bundled": f"{tmp_path}/current",
        "former_bundled": f"{tmp_path}/link",
        "zookeeper": f"{tmp_path}/none",
        "features": " ".join(f"{feature}:{module}" for feature, module in FEATURES.items()),
    }
    program = f'S={tmp_path}; tell() {{ echo "$@"; }}\n' + script("operations/upgrade/rollback.sh", variables)
    lines = subprocess.check_output(["sh", "-c", program], text=True).splitlines()
    assert {line.split()[1] for line in lines if line.startswith("lacks ")} == FEATURES.keys() - {"users"}
