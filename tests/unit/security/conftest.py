"""Backups that are quick to write and to open, and inventories with frameworks."""

from tests.helpers.toolkit.passphrases import cheap_passphrases
from tests.unit.security.declared_frameworks import validate

__all__ = ["cheap_passphrases", "validate"]  # fixtures
