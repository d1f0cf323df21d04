"""A cluster that was set up by hand is taken over while its app runs."""

from pathlib import Path

import pytest

from mesosctl.distribution import bundled
from mesosctl.lab import Lab
from tests.cluster.by_hand import HOST, set_up, take_over


def test_tasks_run_on_while_a_cluster_is_taken_over(
    used_host: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No `reset` removes what was installed by hand, so this is the last cluster on its host."""
    programs = bundled.ensure_bundle(HOST, tmp_path / "bundles").path
    take_over(set_up(used_host, "h1", programs, tmp_path, monkeypatch), "h1")
    assert used_host.exec("h1", ["systemctl", "is-enabled", "mesos-slave"]).stdout == b"disabled\n"
