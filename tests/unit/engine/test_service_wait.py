"""How long a host waits for a service, and how often it asks. The clock is simulated."""

import subprocess
from collections import Counter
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


def count_probes(*, listens_at: int, ready_at: int) -> Counter[str]:
    """Wait for a service, and count the looks at its port, the probes, and the quarters of a second that pass."""
    script = f"""
        . "$1/changes/services.sh"
        quarters=0
        sleep() {{
            case $1 in 0.25) set -- x ;; 0.5) set -- x x ;; *) set -- $(seq $(($1 * 4))) ;; esac
            for _; do echo quarter; quarters=$((quarters + 1)); done
        }}
        date() {{ echo $((quarters / 4)); }}
        speak() {{ :; }}
        restarts() {{ echo 0; }}
        may_listen() {{ echo look; [ "$(date)" -ge {listens_at} ]; }}
        is_ready() {{ echo probe; [ "$(date)" -ge {ready_at} ]; }}
        wait_ready 300 probe systemd agent "" 5051
    """
    return Counter(subprocess.check_output(["sh", "-c", script, "sh", RESOURCES], text=True).split())


def test_a_slow_start_is_probed_rarely():
    assert count_probes(listens_at=8, ready_at=10) == {"look": 16, "probe": 4, "quarter": 40}


def test_a_service_at_another_port_is_still_found_ready():
    assert count_probes(listens_at=999, ready_at=1)["quarter"] == 52


def test_an_agent_that_waits_long_for_its_master_is_probed_every_five_seconds():
    """Each round also asks the masters, and all waiting agents do that."""
    after_one_minute, after_two = (count_probes(listens_at=0, ready_at=seconds)["probe"] for seconds in (60, 120))
    assert after_two - after_one_minute == 12
