"""docs/reference/failures.md lists every flag that sets a timer of the runtime."""

import re
from pathlib import Path

import pytest

from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.flags.kinds import DURATION, INTEGER, NUMBER, RATE
from mesosctl.runtime.flags.marathon import MarathonFlags
from mesosctl.runtime.flags.master import MasterFlags

PAGE = (Path(__file__).parents[3] / "docs/reference/failures.md").read_text()


@pytest.mark.parametrize("flags", [MasterFlags, AgentFlags, MarathonFlags])
def test_every_flag_is_listed(flags) -> None:
    def is_timer(name: str, kind: object) -> bool:
        is_named_so = re.search(r"timeout|interval|delay|duration|seconds", name)
        return kind in (DURATION, RATE) or (kind in (INTEGER, NUMBER) and bool(is_named_so))

    timers = [name for name, declaration in flags.declarations().items() if is_timer(name, declaration.kind)]
    assert timers
    assert [name for name in timers if f"`{name}`" not in PAGE] == []
