"""Builds the Mesos master's HTTP authentication from its flags: which APIs need credentials, and which are valid.

`program.py` calls these functions when the master starts.
"""

from __future__ import annotations

from mesosctl.runtime.flags.master import MasterFlags
from mesosctl.runtime.http.authentication import Authentication, Realm, validate_basic_authentication
from mesosctl.runtime.http.credentials import read_credentials
from mesosctl.runtime.http.logins import Logins


def load_logins(flags: MasterFlags) -> Logins:
    """Return the accounts from the files of `--logins` and `--credentials`. Raises ValueError for an invalid file."""
    return Logins(flags.logins, read_credentials(flags.credentials) if flags.credentials else None)


def build_authentication(flags: MasterFlags, logins: Logins) -> Authentication:
    """Return an `Authentication` that requires credentials for the kinds of access that the flags protect.

    The kinds are reading, writing, the scheduler API and the registration of agents. Raises ValueError for flags with
    which Apache Mesos would not start either, such as authentication without any credentials.
    """
    # For each kind of access that needs credentials, the names of its authenticators, or None if no flag names any.
    authenticators: dict[Realm, str | None] = {}
    if flags.authenticate_http_readonly:
        authenticators[Realm.READ] = flags.http_authenticators
    if flags.authenticate_http_readwrite:
        authenticators[Realm.WRITE] = flags.http_authenticators

    if flags.authenticate_http_frameworks and flags.http_framework_authenticators is None:
        raise ValueError(
            "Missing `--http_framework_authenticators` flag. This must be used in conjunction with"
            " `--authenticate_http_frameworks`"
        )
    if flags.authenticate_frameworks or flags.authenticate_http_frameworks:
        authenticators[Realm.SCHEDULER] = flags.http_framework_authenticators
    if flags.authenticate_agents:
        authenticators[Realm.AGENT] = None

    for access, names in authenticators.items():
        validate_basic_authentication(names, logins, f"mesos-master-{access.value}")
    return Authentication("master", "/master", set(authenticators), logins, flags.acls)
