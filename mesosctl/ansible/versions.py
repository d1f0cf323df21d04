"""The newest tested release of ansible-core, and the error for a release that mesosctl cannot work with.

mesosctl's action plugins use some private parts of Ansible (`internals.py`), which any release may change.
"""

import shlex
import sys

from mesosctl.errors import MesosctlError

NEWEST_TESTED = "2.22.1"
"""The version that constraints.txt pins for CI."""


class IncompatibleAnsibleError(MesosctlError):
    """A private part of Ansible does not work as `mesosctl.ansible.internals` expects."""

    def __init__(self, installed_version: str, reason: str) -> None:
        command = shlex.join([sys.executable, "-m", "pip", "install", "--upgrade", f"ansible-core<={NEWEST_TESTED}"])
        super().__init__(
            f"a call to an internal interface of ansible-core {installed_version} failed ({reason})",
            fix=f"mesosctl is tested with ansible-core up to {NEWEST_TESTED}. To install a tested one, run: {command}",
        )
