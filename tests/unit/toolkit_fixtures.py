"""The fixtures of all unit tests that need the toolkit. `make test-runtime` runs without them."""

import pytest

from mesosctl.operations.backup import sealed
from tests.helpers.recordings import backup_keys, recorded
from tests.unit.cli.command_line import cli, document

__all__ = ["cli", "document", "each_passphrase_is_stretched_once"]


@pytest.fixture(autouse=True, scope="package")
def each_passphrase_is_stretched_once():
    """That takes half a second, and tests open the same backup many times."""
    derive = sealed._derive_keys
    derived = {(recorded.PASSPHRASE, salt, backup_keys.COST): keys for salt, keys in backup_keys.read_keys().items()}

    def remembered(passphrase, salt):
        inputs = (passphrase.reveal(), salt, sealed.SCRYPT_COST)
        if inputs not in derived:
            derived[inputs] = derive(passphrase, salt)
        return derived[inputs]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sealed, "_derive_keys", remembered)
        yield
