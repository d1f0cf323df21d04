"""Finds the inventory file or Marathon's address for a command, from an option or from the environment."""

from __future__ import annotations

import os
from pathlib import Path

from mesosctl.errors import UsageError

DEFAULT = "inventory.yaml"
VARIABLE = "MESOSCTL_INVENTORY"
MARATHON_VARIABLE = "MESOSCTL_MARATHON"


def find_inventory(named: str | None = None) -> Path:
    """Return the path `named`, or else the one in MESOSCTL_INVENTORY, or else ./inventory.yaml if that exists.

    Raise UsageError if there is none.
    """
    if chosen := named or os.environ.get(VARIABLE):
        return Path(chosen)
    if Path(DEFAULT).exists():
        return Path(DEFAULT)
    raise UsageError(
        f"no inventory given, and there is no {DEFAULT} here",
        fix=f"pass one (-i FILE or {VARIABLE}), take it from a backup with `mesosctl state import FILE`, "
        "or create one with: mesosctl init HOST…",
    )


def find_marathon(named: str | None = None) -> str | None:
    """Return the address `named`, or else the one in MESOSCTL_MARATHON. None means that the inventory must be used."""
    return named or os.environ.get(MARATHON_VARIABLE) or None
