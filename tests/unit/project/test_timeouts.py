"""docs/reference/timeouts.md lists every flag and every field of a definition that sets a timer of the runtime."""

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


def test_no_long_timer_hides_in_a_number() -> None:
    """A search for `_SECONDS` must find every long timer."""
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
