"""A cluster that was set up by hand is taken over while its app runs."""

from __future__ import annotations

from pathlib import Path

import pytest

from mesosctl.distribution import bundled
from mesosctl.lab import ImageKind
from tests.cluster.by_hand import HOST, set_up, take_over
from tests.conftest import LabFactory


def test_tasks_run_on_while_a_cluster_is_taken_over(
    make_lab: LabFactory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab, programs = make_lab("hand", 1, ImageKind.BAKED), bundled.bundle(HOST, tmp_path / "bundles").path
    take_over(set_up(lab, "h1", programs, tmp_path, monkeypatch), "h1")
