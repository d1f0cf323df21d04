"""Signing keys of rpm repositories. dnf fetches a key that it lacks, but never a renewal of one that it has."""

from __future__ import annotations

import importlib.resources

from mesosctl.model import Cluster
from mesosctl.resources.program import without_comments
from mesosctl.resources.types import Command
from mesosctl.tasks.common.proxy_url import environment
from mesosctl.templates.filters import sh


def renewal(cluster: Cluster, name: str, *, address: str) -> Command:
    """Replaces an expired key once the address offers it with a later end. It does nothing on a host without gpg."""
    exports = "".join(f"export {variable}={sh(value)}\n" for variable, value in environment(cluster))
    functions = without_comments(importlib.resources.files(__package__).joinpath("rpm_key.sh").read_text())
    head = f"{exports}address={sh(address)}\n{functions}"
    return Command(name=name, check=f'({head}[ -z "$(outdated)" ])', apply=f"({head}renew)")
