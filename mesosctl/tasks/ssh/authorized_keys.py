"""Builds the resources that put SSH keys into an account's authorized_keys, wherever sshd reads that file.

mesosctl keeps its keys in marked *blocks* of lines, and never changes the other lines. `keys.py` decides which keys
belong in each block.
"""

from mesosctl.facts import Facts
from mesosctl.model.purpose import Purpose
from mesosctl.resources.home_files import HomeBlock
from mesosctl.resources.types import Command, Resource
from mesosctl.tasks.common.notes import make_note
from mesosctl.templates.filters import sh

NO_FILE = "none"
"""The value of sshd's AuthorizedKeysFile with which sshd reads no file."""


def build_block(
    user_name: str, facts: Facts, *, name: str, lines: str, own_keys: str, purpose: Purpose, must_succeed: bool
) -> list[Resource]:
    """Return the resources that put `lines` into the block `name` in a user's authorized_keys.

    `own_keys` is a pattern for the block's present lines that may be deleted.

    Without `must_succeed`, a file that cannot be written only causes a warning. If sshd reads no file at all for the
    user, the resources only print a note.
    """
    resource_name = f"{name} key of {user_name}"
    warning = f"the {name} key of {user_name} was not installed or updated"

    user = facts.accounts.get(user_name)
    if not user or not user.home.startswith("/"):
        problem = f"the host's user database has no home directory for {user_name}"
        if not lines:
            return []
        if must_succeed:
            return [Command(name=resource_name, check="false", apply=f"echo {sh(problem)}; false", purpose=purpose)]
        return [make_note(resource_name, f"warning: {warning} ({problem})")]

    def make_block(path: str, content: str) -> HomeBlock:
        # sshd reads a file outside the home as the user, and accepts it only if nobody but root can change it.
        is_in_home = path.startswith(f"{user.home}/")
        return HomeBlock(
            path=path,
            name=name,
            content=content,
            own_keys=own_keys,
            mode="0600" if is_in_home else "0644",
            writer=user if is_in_home and not user.is_root else None,
            warning_if_unwritable="" if must_succeed else warning,
            purpose=purpose,
        )

    usual_path = f"{user.home}/.ssh/authorized_keys"
    path = facts.ssh.authorized_keys.get(user_name, usual_path)

    # Older releases of mesosctl wrote the block to the usual file even if sshd does not read that file. An empty block
    # removes such a leftover.
    resources: list[Resource] = [make_block(usual_path, "")] if path != usual_path else []

    if path != NO_FILE:
        resources.append(make_block(path, f"{lines}\n" if lines else ""))
    elif lines:
        note = f"sshd reads no keys of {user_name} (AuthorizedKeysFile none): the {name} key was not installed"
        resources.append(make_note(resource_name, note))
    return resources
