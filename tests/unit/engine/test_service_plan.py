"""What a dry run announces for a service whose unit was deleted or masked."""

import subprocess
from pathlib import Path

import pytest

from mesosctl import resources

SERVICES = Path(resources.__path__[0]) / "services.sh"


@pytest.mark.parametrize(
    ("state", "announced"),
    [
        ("active=1 dirty=testd", ["does restart", "pending restart"]),
        ("active=1 dirty=testd masked=1", ["does restart", "pending unmask and restart"]),
        ("active=1 masked=1", ["pending unmask"]),
        ("dirty=testd", ["does enable", "pending enable"]),
    ],
)
def test_a_restart_is_announced_without_a_loaded_unit(tmp_path: Path, state: str, announced: list[str]) -> None:
    script = f"""
        . "$1"
        S=$2 w=0
        unit() {{ {state}; }}
        is_dry_run() {{ true; }}
        recorded() {{ false; }}
        say() {{ echo "$2 $3"; }}
        service 0 testd systemd '' 60 0 1 0 '' '' '' 0
    """
    output = subprocess.check_output(["sh", "-c", script, "sh", SERVICES, tmp_path], text=True)
    assert output.splitlines() == announced


@pytest.mark.parametrize(
    ("state", "is_kept"), [("active=1", True), ("active=1 _do=restart", False), ("active=", False)]
)
def test_a_restart_stays_due_while_the_old_process_runs(tmp_path: Path, state: str, is_kept: bool) -> None:
    marker = tmp_path / "dirty" / "testd"
    marker.parent.mkdir()
    marker.touch()
    script = f"""
        . "$1"
        S=$2 {state}
        for name in say forget record control; do eval "$name() {{ :; }}"; done
        apply_service 0 testd script '' 60 0 0 1 '' '' '' 0
    """
    subprocess.run(["sh", "-c", script, "sh", SERVICES.parent / "changes" / "services.sh", tmp_path], check=True)
    assert marker.exists() is is_kept
