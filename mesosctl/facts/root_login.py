"""Decides whether a host's sshd lets a master log in as root with the "nodes' key".

The nodes' key is an SSH key that the Mesos masters hold. Scripts such as `mesos-start-cluster.sh` use the key to start
services on the other hosts. `mesosctl check` and `mesosctl verify` both run `sshd -T` on the host, which prints sshd's
effective settings. This module evaluates those settings by the rules of sshd_config(5).
"""

import ipaddress
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import field

from mesosctl.facts.sshd_query import ASK_SSHD
from mesosctl.model.known_hosts import matches_patterns
from mesosctl.support.frozen import frozen

_KEYWORDS = (
    "permitrootlogin|pubkey[a-z]*|authenticationmethods|authorizedkeysfile|(allow|deny)(users|groups)"
    "|trustedusercakeys|gssapiauthentication"
)
# The command first splits SSH_CONNECTION, so that $3 and $4 are the address and port at which the current login has
# arrived. It then asks sshd for the settings that would apply if root connected to that address from the master, and
# keeps the relevant keywords. Finally it prints whether the host has a Kerberos keytab, and root's groups.
SSHD_SETTINGS_COMMAND = f"""(
	{ASK_SSHD}
	set -- ${{SSH_CONNECTION:-127.0.0.1 0 127.0.0.1 22}}
	ask_sshd '{_KEYWORDS}' "user=root,host=$master,addr=$master,laddr=$3,lport=$4"
	[ ! -s /etc/krb5.keytab ] || echo keytab
	echo "groups $(id -Gn root)"
)"""
"""A shell command that prints the input for `parse_sshd_settings`.

The shell variable `master` must hold the address of the master that would log in.
"""

NODE_KEY_TYPE = "ssh-ed25519"


@frozen()
class RootLogin:
    """sshd's settings for a login as root.

    If `sshd -T` has failed, the settings are empty, and `find_obstacle` assumes that the login works.
    """

    settings: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The values of each sshd keyword. The keywords are in lower case.

    The extra key `groups` lists root's groups, and the key `keytab` is present if the host has a Kerberos keytab.
    """

    def find_obstacle(self, client: str, *, has_forced_command: bool) -> str:
        """Return the setting that refuses a login with the nodes' key from the address `client`, or "" if there is
        none.

        `has_forced_command` says whether the key's line in authorized_keys has a `command=` option.
        """
        return (
            self._check_permit_root_login(has_forced_command)
            or self._check_access_lists(client)
            or self._check_key_settings()
        )

    def _check_permit_root_login(self, has_forced_command: bool) -> str:
        permit = " ".join(self._values("permitrootlogin"))
        is_refused = permit == "no" or (permit == "forced-commands-only" and not has_forced_command)
        return f"PermitRootLogin {permit}" if is_refused else ""

    def _check_access_lists(self, client: str) -> str:
        """Return why AllowUsers, DenyUsers, AllowGroups or DenyGroups refuses root, or "" if none does."""
        # Some patterns cannot be evaluated here (see `_matches_root`). Assume that such a pattern lets root in, to
        # avoid a false alarm.
        if any(_matches_root(pattern, client, if_unknown=False) for pattern in self._values("denyusers")):
            return "DenyUsers has root"
        users = self._values("allowusers")
        if users and not any(_matches_root(pattern, client, if_unknown=True) for pattern in users):
            return "AllowUsers lacks root"

        if self._has_group_of_root("denygroups"):
            return "DenyGroups has a group of root"
        if self._values("allowgroups") and not self._has_group_of_root("allowgroups"):
            return "AllowGroups lacks root's groups"
        return ""

    def _check_key_settings(self) -> str:
        """Return the setting that prevents a login with only an Ed25519 key, or "" if none does."""
        if self._values("pubkeyauthentication") == ("no",):
            return "PubkeyAuthentication no"
        if self._values("authorizedkeysfile") == ("none",):
            return "AuthorizedKeysFile none"

        methods = self._values("authenticationmethods")
        if methods and {"any", "publickey"}.isdisjoint(methods):
            return f"AuthenticationMethods {' '.join(methods)}"

        # Before OpenSSH 8.5, the setting was called PubkeyAcceptedKeyTypes. Its one value is a comma-separated list.
        algorithms = self._values("pubkeyacceptedalgorithms") or self._values("pubkeyacceptedkeytypes")
        if algorithms and NODE_KEY_TYPE not in algorithms[0].split(","):
            return f"PubkeyAcceptedAlgorithms lacks {NODE_KEY_TYPE}"
        return ""

    def _has_group_of_root(self, keyword: str) -> bool:
        return any(matches_patterns(group, self._values(keyword)) for group in self._values("groups"))

    def _values(self, keyword: str) -> tuple[str, ...]:
        return self.settings.get(keyword, ())


def parse_sshd_settings(lines: Iterable[str]) -> RootLogin:
    """Parse the output of `SSHD_SETTINGS_COMMAND`. sshd prints a separate line for each entry of a list."""
    settings: dict[str, tuple[str, ...]] = {}
    for line in lines:
        keyword, _, values = line.partition(" ")
        settings[keyword] = (*settings.get(keyword, ()), *values.split())
    return RootLogin(settings)


def _matches_root(pattern: str, client: str, *, if_unknown: bool) -> bool:
    """Return whether a pattern `USER` or `USER@SOURCES` matches root when it connects from `client`.

    If `client` is a name and not an address, it cannot be compared with the sources, and the result is `if_unknown`.
    """
    user, _, sources = pattern.partition("@")
    if not matches_patterns("root", [user]):
        return False
    if not sources:
        return True

    try:
        address = ipaddress.ip_address(client)
    except ValueError:
        return if_unknown
    return matches_patterns(client, [_as_pattern(source, address) for source in sources.split(",")])


def _as_pattern(source: str, address: ipaddress.IPv4Address | ipaddress.IPv6Address) -> str:
    """Convert one of the SOURCES of a pattern `USER@SOURCES` into a form that `matches_patterns` understands.

    `matches_patterns` knows wildcards, but not networks such as `10.0.0.0/8`. So a network that contains `address` is
    replaced by that address. Any other source is returned unchanged.
    """
    network = source.removeprefix("!")
    with suppress(ValueError):
        if address in ipaddress.ip_network(network):
            return source.replace(network, str(address))
    return source
