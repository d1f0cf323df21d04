"""The resources for files that belong to an account, such as ~/.ssh/authorized_keys or ~/.wgetrc.

They mean the same as `Block`, `File` and `FileReverted`, but the host reads and writes them with the account's rights
(see `home_files.sh`). So they work in a home that root cannot enter, such as one on NFS. Missing folders are created
for the account, and so is a missing home. These resources ignore the fields `owner`, `group` and `notify`.
"""

from mesosctl.model.user_account import UserAccount
from mesosctl.resources.types import Block, File, FileReverted
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class HomeBlock(Block):
    """Marked lines in a file of an account."""

    writer: UserAccount | None
    """The account whose home contains the file, or None if root writes the file."""
    warning_if_unwritable: str = ""
    """If this is set, a file that cannot be changed is skipped with this warning. Otherwise the host fails.

    A revert always fails in that case.
    """
    own_keys: str = ""
    """For authorized_keys: an awk pattern for the keys that may be deleted. Other lines are moved out of the block."""


@frozen(kw_only=True)
class HomeFile(File):
    """A whole file in an account's home."""

    writer: UserAccount


@frozen(kw_only=True)
class HomeFileReverted(FileReverted):
    """A file in an account's home that mesosctl no longer manages."""

    writer: UserAccount
