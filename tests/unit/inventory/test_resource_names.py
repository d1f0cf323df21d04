"""Near misses of the standard resources get a warning, and custom resources get none."""

from pathlib import Path

import pytest

from mesosctl.inventory.load import read_bytes


def list_suggestions(name: str, folder: Path) -> list[tuple[int, str]]:
    text = (
        f"mesos:\n  agent:\n    resources:\n      {name}: 2\n"
        f"hosts:\n  n1: {{address: 192.0.2.1, roles: [master, agent], resources: {{{name}: 2}}}}\n"
    )
    loaded = read_bytes(text.encode(), folder / "inventory.yaml", state_dir=folder)
    assert loaded.cluster is not None
    return [(warning.line, warning.suggestion) for warning in loaded.warnings if "custom resource" in warning.message]


@pytest.mark.parametrize(
    ("name", "intended"),
    [
        *((name, "cpus") for name in ("cpu", "CPUs", "cores", "cups")),
        *((name, "mem") for name in ("memory", "memroy", "RAM", "mem_mb")),
        ("disks", "disk"),
        ("gpu", "gpus"),
        ("port", "ports"),
        ("cpu(web)", "cpus(web)"),
    ],
)
def test_a_near_miss_has_a_warning(name: str, intended: str, tmp_path: Path) -> None:
    assert list_suggestions(name, tmp_path) == [(4, intended), (6, intended)]


@pytest.mark.parametrize("name", ["cpus", "mem(web)", "licences", "tpus", "fpgas", "gpu_mem", "ssd_disk", "slots"])
def test_other_names_have_none(name: str, tmp_path: Path) -> None:
    assert list_suggestions(name, tmp_path) == []
