"""The inventory's section `ssh_keys`, which says which of its own SSH keys mesosctl may install on the hosts.

`ssh.py` describes the keys, and `mesosctl.tasks.ssh.policy` decides what applies if `operator_key` is not set.
"""

from enum import StrEnum

from mesosctl.settings.cautions import Caution, is_added
from mesosctl.settings.fields import setting
from mesosctl.settings.kinds import BOOLEAN, one_of
from mesosctl.support.frozen import frozen


class AuthorizedKeysMode(StrEnum):
    MANAGED = "managed"
    UNMANAGED = "unmanaged"


@frozen(kw_only=True)
class SshKeySettings:
    """The section `ssh_keys`."""

    operator_key: bool | None = setting(
        None,
        BOOLEAN,
        "Give the SSH user a permanent key. Default: yes, unless a new cluster's login used a certificate, Kerberos "
        "or a code.",
        example="false",
        cautions=[Caution(is_added, "mesosctl's key will allow logins until it is revoked.")],
    )
    authorized_keys: AuthorizedKeysMode = setting(
        AuthorizedKeysMode.MANAGED,
        one_of(*AuthorizedKeysMode),
        "`unmanaged` leaves all authorized_keys files to another tool, such as Puppet.",
    )

    @property
    def manages_authorized_keys(self) -> bool:
        return self.authorized_keys is AuthorizedKeysMode.MANAGED
