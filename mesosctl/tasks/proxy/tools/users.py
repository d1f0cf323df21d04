"""Finds the accounts that get the proxy in their own files, and writes the file that holds each one's credentials.

Unless the inventory gives the credentials to everyone, the files that all accounts read have only the proxy's address.
Login shells and git then take the credentials from the account's login file, which has the proxy's variables.
"""

from mesosctl.facts import Facts
from mesosctl.facts.accounts import USER_LOGIN_FILE
from mesosctl.facts.proxy import LOGIN_FILE
from mesosctl.model import Cluster, Host
from mesosctl.model.user_account import UserAccount
from mesosctl.resources.home_files import HomeBlock
from mesosctl.resources.types import Block, File, FileReverted, Resource
from mesosctl.tasks.common import proxy_url
from mesosctl.tasks.common.notes import make_note
from mesosctl.templates import render


def find_on_host(cluster: Cluster, facts: Facts) -> list[UserAccount]:
    """Return the users of `proxy.users` that exist on a host."""
    return [facts.accounts[name] for name in cluster.proxy.users if name in facts.accounts]


def find_login_holders(cluster: Cluster, host: Host, facts: Facts) -> list[UserAccount]:
    """Return the accounts that need their own copy of the credentials: root, the SSH user and `proxy.users`."""
    if not cluster.proxy.has_private_login:
        return []
    names = ("root", facts.ssh.login or host.ssh.user, *cluster.proxy.users)
    return [facts.accounts[name] for name in names if name in facts.accounts]


def build_home_blocks(name: str, content: str, readers: list[UserAccount], facts: Facts) -> list[Resource]:
    """Return a private block in the file `name` in each reader's home, and its removal for former login holders."""
    former_holders = [user for user in facts.accounts.values() if _has_login_file(user, facts)]
    blocks: dict[str, Resource] = {}
    for user in (*former_holders, *readers):
        path, text = f"{user.home}/{name}", content if user in readers else ""
        if user.is_root:
            blocks[path] = Block(path=path, name="proxy", content=text, mode="0600")
        else:
            warning = f"{user.name} has not got the proxy's present settings"
            blocks[path] = HomeBlock(
                path=path, name="proxy", content=text, mode="0600", writer=user, warning_if_unwritable=warning
            )
    return list(blocks.values())


def _has_login_file(user: UserAccount, facts: Facts) -> bool:
    return (LOGIN_FILE if user.is_root else f"{user.home}/{USER_LOGIN_FILE}") in facts.ownership.paths


def build_login_files(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the desired state of the login files. Root's is in /etc, and serves all accounts if they may have it."""
    proxy = cluster.proxy
    is_needed = proxy.has_login and (proxy.tools.profile or proxy.tools.git or proxy.tools.wget)
    content = render(LOGIN_FILE, proxy_url.make_urls(proxy)) if is_needed else ""

    holders = find_login_holders(cluster, host, facts) if is_needed else []
    blocks = build_home_blocks(USER_LOGIN_FILE, content, holders, facts)
    of_users = [block for block in blocks if isinstance(block, HomeBlock)]
    if is_needed:
        return [File(path=LOGIN_FILE, content=content, mode="0600" if holders else "0644"), *of_users]
    return [FileReverted(path=LOGIN_FILE), *of_users] if LOGIN_FILE in facts.ownership.paths else [*of_users]


def missing_user_notes(cluster: Cluster, facts: Facts) -> list[Resource]:
    """Return a note for the operator that lists the users of `proxy.users` that a host lacks, if there are any.

    A missing user is not an error, because not every host needs every account.
    """
    missing = [name for name in cluster.proxy.users if name not in facts.accounts]
    if not missing or not cluster.proxy.configured:
        return []
    return [make_note("users with proxy settings", f"proxy.users: there is no user {', '.join(missing)} here")]
