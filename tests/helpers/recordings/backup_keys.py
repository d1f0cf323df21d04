"""The keys of the recorded backups. Deriving each from its passphrase takes half a second and 128 MB.

`python -m tests.helpers.recordings.backup_keys` adds those of new recordings. Until then, the tests derive them.
"""

from __future__ import annotations

from mesosctl.model import Secret
from mesosctl.operations.backup import sealed
from tests.helpers.recordings import recorded

FILE = recorded.FOLDER / "backup_keys.txt"
"""Each line has a salt, its key and its check value, in hexadecimal."""
PASSPHRASE = Secret("test", recorded.PASSPHRASE)
COST = 2**17


def read_keys() -> dict[bytes, tuple[bytes, bytes]]:
    """Return the key and the check value for each salt."""
    rows = (map(bytes.fromhex, line.split()) for line in FILE.read_text().splitlines())
    return {salt: (key, check) for salt, key, check in rows}


def add_missing_keys() -> None:
    known = read_keys()
    with FILE.open("a") as file:
        for path in sorted([*recorded.FOLDER.glob("*/*.backup"), *recorded.FOLDER.glob("*/*.export")]):
            _, head = sealed._parse_head(sealed.read(path), path)
            if head.salt not in known:
                key, check = sealed._derive_keys(PASSPHRASE, head.salt)
                print(head.salt.hex(), key.hex(), check.hex(), file=file)


if __name__ == "__main__":
    add_missing_keys()
