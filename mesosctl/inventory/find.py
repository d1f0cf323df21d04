"""Finds the inventory file or Marathon's address for a command, from an option or from the environment."""

import os
from pathlib import Path

from mesosctl.errors import UsageError

DEFAULT_FILE_NAME = "inventory.yaml"
INVENTORY_VARIABLE = "MESOSCTL_INVENTORY"
MARATHON_VARIABLE = "MESOSCTL_MARATHON"


def find_inventory(named: str | None = None) -> Path:
    """Return the path `named`, or else the one in MESOSCTL_INVENTORY, or else ./inventory.yaml if that exists.

    Raise UsageError if there is none.
    """
    if chosen := named or os.environ.get(INVENTORY_VARIABLE):
        return Path(chosen)
    if Path(DEFAULT_FILE_NAME).exists():
        return Path(DEFAULT_FILE_NAME)
    refuse_misnamed_inventory()
    raise UsageError(
        f"no inventory given, and there is no {DEFAULT_FILE_NAME} here",
        fix=f"pass one (-i FILE or {INVENTORY_VARIABLE}), take it from a backup with `mesosctl state import FILE`, "
        "or create one with: mesosctl init HOST…",
    )


def refuse_misnamed_inventory() -> None:
    """Raise UsageError if there is an ./inventory.yml. It is not read unasked, because it may well be Ansible's."""
    if Path("inventory.yml").is_file():
        raise UsageError(
            f"there is an inventory.yml here, but mesosctl looks for {DEFAULT_FILE_NAME}",
            fix="rename the file, or pass -i inventory.yml",
        )


def find_marathon(named: str | None = None) -> str | None:
    """Return the address `named`, or else the one in MESOSCTL_MARATHON. None means that the inventory must be used."""
    return named or os.environ.get(MARATHON_VARIABLE) or None
