"""Up to 0.5.0, the masters had a block in root's ~/.ssh/config. Its key displaced root's own."""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.resources.types import Block
from mesosctl.tasks.common import root


def removed(facts: Facts) -> Block:
    return Block(path=f"{root(facts).home}/.ssh/config", name="nodes", content="")
