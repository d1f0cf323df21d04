"""Lets the checks of `mesosctl verify` look up accounts, and read files in homes that root may be unable to enter."""

from testinfra.host import Host

from mesosctl.model.user_account import UserAccount
from mesosctl.resources.program import format_command_as


def look_up_account(host: Host, name: str) -> UserAccount | None:
    """Return an account from the host's user database, or None if the host has no such account."""
    return _parse_account(name, host.run("getent passwd -- %s", name).stdout.splitlines())


def look_up_login_account(host: Host, default_name: str) -> tuple[str, UserAccount | None]:
    """Return the name and the account of the user who has become root with sudo, or else those of `default_name`."""
    script = 'name=%s; name=${SUDO_USER:-$name}; printf "%%s\\n" "$name"; getent passwd -- "$name" || true'
    name, *lines = host.check_output(script, default_name).split("\n")
    return name, _parse_account(name, lines)


def _parse_account(name: str, lines: list[str]) -> UserAccount | None:
    if not lines:
        return None
    _, _, uid, gid, *_, home, _ = lines[0].split(":")
    return UserAccount(name=name, uid=int(uid), gid=int(gid), home=home.removesuffix("/"))


def read_as_owner(host: Host, account: UserAccount, relative_path: str) -> str:
    """Return the content of a file in an account's home. The check fails if the account cannot read the file."""
    path = f"{account.home}/{relative_path}"
    answer = host.run(format_command_as(account, "cat", path))
    assert answer.rc == 0, f"{account.name} cannot read {path}"
    return str(answer.stdout)
