"""Gives a test of `mesosctl dev` its own state folder, and stops its cluster afterwards."""

import pytest

from mesosctl import dev


@pytest.fixture(autouse=True)
def own_state(tmp_path, monkeypatch):
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path))
    yield
    if cluster := dev.read_cluster_record():
        dev.stop(cluster)
