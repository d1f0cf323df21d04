"""Inventories of clusters that have no passwords, limits or DNS names, unless a test asks for them."""

import yaml

from tests.helpers.toolkit.without_defaults import turn_off_defaults


def format_open_inventory(inventory):
    """Return the text of an inventory that turns off every default. `inventory` is a mapping, or its YAML text."""
    document = yaml.safe_load(inventory) if isinstance(inventory, str) else inventory
    return yaml.safe_dump(turn_off_defaults(document), sort_keys=False)


def edit_inventory(path, change):
    """Let `change` edit the mapping in an inventory file.

    If all defaults were turned off, they stay off, even if `change` replaces or removes a whole section.
    """
    document = yaml.safe_load(path.read_text())
    are_defaults_off = turn_off_defaults(document) == document

    change(document)
    path.write_text(yaml.safe_dump(turn_off_defaults(document) if are_defaults_off else document, sort_keys=False))
