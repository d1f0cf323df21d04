"""Removes the block that mesosctl up to 0.5.0 wrote into root's ~/.ssh/config on the masters.

The block specified an SSH key, which ssh then used instead of root's own key.
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.resources.types import Block
from mesosctl.tasks.common import root


def build_block_removal(facts: Facts) -> Block:
    """Return the resource that removes the block. A `Block` with empty content does that."""
    return Block(path=f"{root(facts).home}/.ssh/config", name="nodes", content="")
