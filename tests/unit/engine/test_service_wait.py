"""How long a host waits for a service that needs another one. The clock is simulated."""

import subprocess
from pathlib import Path

import pytest

from mesosctl import resources

RESOURCES = Path(resources.__path__[0])
ABSENT = "echo no-master none is running"
ELECTING = "{ echo no-master none leads; exit 75; }"


@pytest.mark.parametrize(
    ("needs", "ready_at", "outcome"),
    [
        (ELECTING, 120, "120 ready"),
        (ELECTING, 999, "300 no-master: none leads"),
        (ABSENT, 999, "30 no-master: none is running"),
        # A master is restarted again and again, and is away for ten seconds each time.
        (f"if [ $((time / 10 % 2)) = 0 ]; then {ABSENT}; else {ELECTING}; fi", 120, "120 ready"),
        (f"if [ $time -lt 100 ]; then {ELECTING}; else {ABSENT}; fi", 999, "120 no-master: none is running"),
        ("true", 999, "300 : not ready within 300 seconds"),
    ],
)
def test_only_a_lasting_absence_ends_the_wait_early(needs, ready_at, outcome):
    script = f"""
        . "$1/services.sh"
        . "$1/changes/services.sh"
        time=0
        date() {{ echo $time; }}
        speak() {{ :; }}
        restarts() {{ echo 0; }}
        gets_ready() {{ time=$((time + 10)); [ $time -ge {ready_at} ]; }}
        if wait_ready 300 false systemd agent "$2" 0; then echo "$time ready"; else echo "$time $cause: $late"; fi
    """
    assert subprocess.check_output(["sh", "-c", script, "sh", RESOURCES, needs], text=True).strip() == outcome
