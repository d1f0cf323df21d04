"""Assertions about a service on a host, shared by the acceptance checks of `mesosctl verify`.

They check that the service runs, starts at boot, is restarted after it exits, and may open enough files. They work with
systemd and with init scripts.

The report prints an assertion's message after the check's title, which names the service. That is why the messages call
the service "it".
"""

import functools
import re

import pytest
from testinfra.host import Host

from mesosctl.inspection.probes.host_faults import FaultProbe, read_functions

RUNLEVELS = ("2", "3", "4", "5")
"""Multi-user runlevels, in which services start without systemd (Linux Standard Base)."""

# Prints nothing if the host's init is not systemd (sd_booted(3)). The property UnitFileState cannot replace
# `is-enabled`, because systemd caches it, and would miss a link that was deleted by hand.
_SHOW_UNIT = """\
[ -d /run/systemd/system ] || exit 0
systemctl show -p ActiveState -p Restart -p LimitNOFILE "$unit" || exit
printf IsEnabled=
systemctl is-enabled "$unit" || true
"""


@functools.cache
def _read_unit(host: Host, name: str) -> dict[str, str]:
    """Return all that the checks need to know of a service's unit. The result is empty on a host without systemd."""
    lines = host.check_output(f"unit=%s\n{_SHOW_UNIT}", name).splitlines()
    return {key: value for key, _, value in (line.partition("=") for line in lines)}


def assert_starts_at_boot(host: Host, name: str) -> None:
    """Fail if the service does not start at boot."""
    if unit := _read_unit(host, name):
        state = unit["IsEnabled"]
        assert state == "enabled", f"its unit is {state or 'unknown'}"
        return

    missing = [
        level
        for level in RUNLEVELS
        if host.run(f"ls -d /etc/rc{level}.d/S*%s /etc/rc.d/rc{level}.d/S*%s 2>/dev/null", name, name).stdout == ""
    ]
    runlevels = "runlevels" if len(missing) > 1 else "runlevel"
    assert not missing, f"it does not start in the {runlevels} {', '.join(missing)}"


def assert_restarts_on_exit(host: Host, name: str) -> None:
    """Fail if the service is not restarted after it exits. Skips the check on a host without systemd."""
    unit = _read_unit(host, name)
    if not unit:
        pytest.skip("without systemd, nothing restarts it")
    restart = unit.get("Restart", "unknown")
    assert restart == "always", f"Restart= is {restart}"


def assert_running(host: Host, name: str) -> None:
    """Fail if the service is not running."""
    if unit := _read_unit(host, name):
        state = unit.get("ActiveState")
        assert state == "active", f"its unit is {state or 'unknown'}"
    else:
        status = host.run("/etc/init.d/%s status", name)
        assert status.rc == 0, status.stdout.strip() or f"its status is {status.rc}"


def assert_no_fault(host: Host, host_name: str, probe: FaultProbe) -> None:
    """Fail if the probe finds its fault on the host. The message says how to repair it."""
    if words := host.check_output(read_functions() + probe.function).split():
        problem = probe.describe(host_name, words)
        raise AssertionError(f"{problem.text}; {problem.fix}")


def assert_open_files_limit(host: Host, name: str, minimum: int) -> None:
    """Fail if the service may open fewer than `minimum` files."""
    if unit := _read_unit(host, name):
        limit = unit["LimitNOFILE"]
    else:
        status = host.check_output("/etc/init.d/%s status", name)
        pid_match = re.search("[0-9]+", status)
        assert pid_match, f"its init script says: {status}"
        limit = host.check_output("awk '/^Max open files/ { print $4 }' /proc/%s/limits", pid_match[0])
    assert limit in ("infinity", "unlimited") or int(limit) >= minimum, f"it may open {limit} files"
