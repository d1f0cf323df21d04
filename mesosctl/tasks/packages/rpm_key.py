"""Renews the expired signing keys of RPM repositories.

dnf downloads a key that it lacks by itself, but it never downloads a renewed version of a key that it already has.
"""

from mesosctl.model import Cluster
from mesosctl.resources.program import read_compact_script
from mesosctl.resources.types import Command
from mesosctl.tasks.common.proxy_url import list_package_manager_variables
from mesosctl.templates.filters import sh


def renew_signing_key(cluster: Cluster, name: str, *, address: str) -> Command:
    """Return a resource that replaces an expired key once the URL `address` offers it with a later expiry date.

    It does nothing on a host without gpg. The shell functions `outdated` and `renew` are in rpm_key.sh.
    """
    exports = "".join(f"export {variable}={sh(value)}\n" for variable, value in list_package_manager_variables(cluster))
    functions = read_compact_script("tasks/packages/rpm_key.sh")
    preamble = f"{exports}address={sh(address)}\n{functions}"
    return Command(name=name, check=f'({preamble}[ -z "$(outdated)" ])', apply=f"({preamble}renew)")
