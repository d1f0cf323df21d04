"""docs/reference/timeouts.md lists every timeout and expiry of the runtime.

A timer gets its length from a flag, from a field of a definition, or from a constant of its module. The page names
flags and fields in its text, and constants in a comment of their row: `<!-- agent/trash: RECEIVING -->`.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.flags.kinds import DURATION, INTEGER, NUMBER, RATE
from mesosctl.runtime.flags.marathon import MarathonFlags
from mesosctl.runtime.flags.master import MasterFlags

ROOT = Path(__file__).parents[3]
RUNTIME = ROOT / "mesosctl" / "runtime"
PAGE = (ROOT / "docs" / "reference" / "timeouts.md").read_text()

PACE = re.compile(r"POLL|RETRY|PAUSE|INTERVAL|BACKOFF|SWEEP|WATCH|CHECK|TICK|ASK|BATCH|HEARTBEAT|RECONNECT|REREAD")
"""Constants that say how often work is repeated. Nothing ends with them."""
OTHER_PACES = {
    "agent/containerizer/docker": {"CLEAN_UP"},
    "agent/containerizer/mesos": {"CLEAN_UP"},
    "agent/journal": {"WRITE_DELAY"},
    "clock": {"TURN"},
    "coordination/session": {"ATTEMPTS_PER_TIMEOUT"},
    "docker/container": {"MEMORY"},
    "http/common_endpoints": {"LONGEST"},
    "http/pieces": {"PIECE"},
    "ingress/acme/renewal": {"MAX_WAIT"},
    "marathon/core/reconciler": {"LONGEST_REST"},
    "master/offers": {"GATHERING", "SECONDS_PER_AGENT"},
    "master/validation/frameworks": {"MAX_DURATION"},
}


def constants() -> set[tuple[str, str]]:
    """Each module's durations, without their leading underscore and their unit."""
    durations = set()
    for path in RUNTIME.rglob("*.py"):
        module = str(path.relative_to(RUNTIME).with_suffix(""))
        for names in re.findall(r"^([A-Z_][A-Z_, ]*)(?::[^=\n]+)? = ", path.read_text(), re.MULTILINE):
            for name in names.split(", "):
                if {"SECONDS", "MINUTES", "HOURS", "DAYS", "TIMEOUT"}.intersection(name.split("_")):
                    durations.add((module, name.lstrip("_").removesuffix("_SECONDS")))
    return durations


def listed() -> set[tuple[str, str]]:
    comments = re.findall(r"<!-- ([a-z_/]+): ([A-Z_ ]+) -->", PAGE)
    return {(module, name) for module, names in comments for name in names.split()}


def test_every_constant_is_listed() -> None:
    timeouts = {
        (module, name)
        for module, name in constants()
        if not PACE.search(name) and name not in OTHER_PACES.get(module, ())
    }
    assert sorted(timeouts - listed()) == [], "say in docs/reference/timeouts.md what happens at their end"


def test_every_listed_constant_exists() -> None:
    assert sorted(listed() - constants()) == []


def test_no_long_timer_hides_in_a_number() -> None:
    """Without a name it would escape this list."""
    literal = re.compile(r"(?:\.after|\.call_later|asyncio\.timeout|asyncio\.sleep)\((\d[\d_.]*)[,)]")
    long = [
        f"{path.relative_to(RUNTIME)}: {seconds}"
        for path in RUNTIME.rglob("*.py")
        for seconds in literal.findall(path.read_text())
        if float(seconds) > 30
    ]
    assert long == []


@pytest.mark.parametrize("flags", [MasterFlags, AgentFlags, MarathonFlags])
def test_every_flag_is_listed(flags) -> None:
    def is_timer(name: str, kind: object) -> bool:
        is_named_so = re.search(r"timeout|interval|delay|duration|seconds", name)
        return kind in (DURATION, RATE) or (kind in (INTEGER, NUMBER) and bool(is_named_so))

    timers = [name for name, declaration in flags.declarations().items() if is_timer(name, declaration.kind)]
    assert timers
    assert [name for name in timers if f"`{name}`" not in PAGE] == []


@pytest.mark.parametrize("module", ["app", "pod", "job"])
def test_every_field_of_a_definition_is_listed(module: str) -> None:
    source = (ROOT / "mesosctl" / "shared" / "marathon_model" / f"{module}.py").read_text()
    fields = re.findall(r"^    (\w+(?:Seconds|Delay)): ", source, re.MULTILINE)
    assert fields
    assert [name for name in fields if f"`{name}`" not in PAGE] == []
