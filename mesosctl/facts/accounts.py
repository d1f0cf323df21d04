"""Facts about the accounts whose homes mesosctl writes to: root, the SSH user, and the users of `proxy.users`.

A home and a group cannot be derived from a name. The account `bob@corp.example` may live in /home/corp.example/bob and
belong to `domain users`. So `facts/accounts.sh` asks the host's user database.
"""

import base64
import re

from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host
from mesosctl.model.user_account import USUAL_ROOT, UserAccount

USER_LOGIN_FILE = ".mesosctl-proxy.sh"
"""The file in a home that has the proxy's credentials. Its owner is reported too, so that the file can be deleted."""

_ACCOUNT = re.compile(r"([^:]+):(\d+):(\d+):(.*)")


def variables(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the shell variables that `facts/accounts.sh` reads."""
    return {"ssh_user": host.ssh.user, "proxy_users": " ".join(cluster.proxy.users), "login_file": USER_LOGIN_FILE}


def read(answer: PrintedValues) -> dict[str, UserAccount]:
    """Return the accounts that the host has reported, by name."""
    accounts = {"root": USUAL_ROOT}
    for match in filter(None, map(_ACCOUNT.fullmatch, answer.all("account"))):
        name, uid, gid, home = match.groups()
        accounts[name] = UserAccount(name=name, uid=int(uid), gid=int(gid), home=home)
    return accounts


def read_files(answer: PrintedValues) -> dict[str, str]:
    """Return the content of the accounts' files that the host has sent, by path."""
    files = (value.rpartition(":") for value in answer.all("file"))
    return {path: base64.b64decode(content).decode(errors="surrogateescape") for path, _, content in files}
