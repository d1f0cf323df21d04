"""A cluster with the section `frameworks`, and the files that its hosts get."""

from pathlib import Path

import pytest

from mesosctl import tasks
from mesosctl.facts import make_typical_facts
from mesosctl.inventory.load import Loaded, read
from mesosctl.resources.types import File
from mesosctl.security import vault

HOSTS = "name: demo\nmasters: [192.0.2.1]\nagents: [192.0.2.1, 192.0.2.2]\n"
FRAMEWORKS = """\
frameworks:
  spark: {limit: {mem: 16384, cpus: 8}}
  nightly: {role: batch, weight: 0.5, users: [etl], secret: env:NIGHTLY_SECRET}
"""


@pytest.fixture
def validate(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """Returns a function that validates an inventory with further lines, and stores its secrets."""
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
    monkeypatch.setenv("NIGHTLY_SECRET", "password of nightly")

    def validate(more: str = FRAMEWORKS, **options: bool) -> Loaded:
        (tmp_path / "inventory.yaml").write_text(HOSTS + more)
        loaded = read(tmp_path / "inventory.yaml", is_strict=True, **options)
        if loaded.cluster:
            vault.store_vault(loaded.cluster)
        return loaded

    return validate


def list_resources(cluster, host=0, facts=None):
    stage = tasks.get_stage("configure")
    return tasks.resources_of(stage, cluster, cluster.hosts[host], facts or make_typical_facts("debian"))


def render_files(cluster, host=0) -> dict[str, File]:
    return {Path(item.path).name: item for item in list_resources(cluster, host) if isinstance(item, File)}
