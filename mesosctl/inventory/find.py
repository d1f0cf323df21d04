"""Finds the inventory if a command was given none."""

from __future__ import annotations

import os
from pathlib import Path

from mesosctl.errors import UsageError

DEFAULT = "inventory.yaml"
VARIABLE = "MESOSCTL_INVENTORY"
MARATHON_VARIABLE = "MESOSCTL_MARATHON"


def find_inventory(named: str | None = None) -> Path:
    """The inventory that was named, that MESOSCTL_INVENTORY names, or ./inventory.yaml. Raises UsageError."""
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
    """Marathon's address, as given or from MESOSCTL_MARATHON. None: use the inventory."""
    return named or os.environ.get(MARATHON_VARIABLE) or None
