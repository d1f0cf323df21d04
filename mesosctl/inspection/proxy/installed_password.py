"""Lets a diagnosis test the proxy with the hosts' own password, if the control machine does not have it."""

from dataclasses import replace

from mesosctl.engine.run import Run
from mesosctl.inspection.proxy.proxy_present import parse_proxy_settings
from mesosctl.model import Proxy
from mesosctl.settings.mask import Mask


def borrow_password(run: Run) -> None:
    """Fill in the run's missing proxy password from the first host that has one for the same proxy and user."""
    declared = run.cluster.proxy
    if not declared.lacks_password:
        return

    run.gather()
    for host in run.alive:
        installed = parse_proxy_settings(run.facts[host.name].proxy_files.settings)
        # The password of one proxy must never be sent to another.
        if installed.password and _identify_account(installed) == _identify_account(declared):
            run.replace_cluster(replace(run.cluster, proxy=replace(declared, password=installed.password)))
            run.mask = Mask(run.cluster)
            return


def describe_missing_password(proxy: Proxy) -> str:
    """Return why the proxy cannot be tested, or "" if its password is known or not needed."""
    if proxy.password and proxy.lacks_password:
        return f"the proxy's password ({proxy.password.reference}) is not available"
    return ""


def _identify_account(proxy: Proxy) -> tuple[str | None, set[str]]:
    return proxy.username, {str(url).lower() for url in (proxy.http, proxy.https, proxy.ftp) if url}
