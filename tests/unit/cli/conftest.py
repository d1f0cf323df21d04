"""Backups that are quick to write and to open."""

from tests.helpers.toolkit.passphrases import cheap_passphrases

__all__ = ["cheap_passphrases"]  # fixtures
