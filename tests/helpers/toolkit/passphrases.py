"""Backups that are quick to write and to open."""

import pytest

from mesosctl.operations.backup import sealed


@pytest.fixture(scope="module", autouse=True)
def cheap_passphrases():
    """The real cost is part of the format, so the recorded backups of tests/unit/compatibility still check it."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sealed, "SCRYPT_COST", 2)
        yield
