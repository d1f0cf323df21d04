"""Defines `UserAccount`: a Unix account as a host's user database describes it."""

from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class UserAccount:
    """An account on a host. It may come from /etc/passwd, or from a directory service such as SSSD."""

    name: str
    uid: int
    gid: int
    """The id of the account's primary group, which need not have a name."""
    home: str

    @property
    def is_root(self) -> bool:
        return self.uid == 0


USUAL_ROOT = UserAccount(name="root", uid=0, gid=0, home="/root")
"""Root on a made-up host, for commands that contact no host. A real host always reports its own."""
