"""Credentials for the proxy that the operator gives to a command, because the inventory lacks them.

The password stays in memory. The inventory gets only the user name, and a reference to a variable.
"""

import os
from dataclasses import replace

from mesosctl.errors import RefusedError
from mesosctl.inventory import edit, proxy_edit
from mesosctl.inventory.checks.proxy import find_credential_flaws
from mesosctl.inventory.load import read_bytes
from mesosctl.model import Cluster, Proxy, Secret
from mesosctl.settings.references import LITERAL
from mesosctl.support import user_files
from mesosctl.support.frozen import frozen

PASSWORD_VARIABLE = "PROXY_PASSWORD"


@frozen()
class ProxyCredentials:
    username: str
    password: Secret

    def apply_to(self, cluster: Cluster) -> Cluster:
        """Return the cluster with these credentials in place of the inventory's.

        Raises RefusedError if the inventory could not have them either.
        """
        proxy = replace(cluster.proxy, username=self.username, password=self.password)
        if flaw := next(find_credential_flaws(proxy), None):
            raise RefusedError(flaw.message, fix=f"expected: {flaw.expected}")
        return replace(cluster, proxy=proxy)

    def add_to_text(self, cluster: Cluster, text: bytes) -> bytes:
        """Return the text of the cluster's inventory with the user name and the password's reference."""
        if self.is_declared_in(cluster, text):
            return text
        return proxy_edit.with_credentials(cluster.path, text, self.username, self.password.reference)

    def write_to_inventory(self, cluster: Cluster) -> str:
        """Add the credentials to the inventory file if it lacks them. Return a note for the operator, or ""."""
        before = user_files.read_bytes(cluster.path, user_files.SETTINGS)
        after = self.add_to_text(cluster, before)
        if after == before:
            return ""
        edit.write(cluster.path, after)
        return f"{cluster.path.name} now has {self.describe()}"

    def describe(self) -> str:
        """Return what the inventory says about these credentials, as the end of a sentence."""
        return (
            f"the proxy's user {self.username}, but not the password. Commands read that from "
            f"{self.password.reference}, or ask for it"
        )

    def is_declared_in(self, cluster: Cluster, text: bytes) -> bool:
        """Return whether this text of the cluster's inventory has the user name and the password's reference."""
        declared = read_bytes(text, cluster.path, require_secrets=False).cluster
        proxy = declared.proxy if declared else Proxy()
        reference = proxy.password.reference if proxy.password else None
        return (proxy.username, reference) == (self.username, self.password.reference)


def look_up_password(proxy: Proxy, username: str) -> Secret:
    """Return the password for a user of the proxy. Its value is None if this machine does not have it."""
    # A variable or file can get a new user's password, but a password in the inventory itself is the old user's.
    if proxy.password and (proxy.password.reference != LITERAL or proxy.username == username):
        return proxy.password
    return Secret(f"env:{PASSWORD_VARIABLE}", os.environ.get(PASSWORD_VARIABLE) or None)
