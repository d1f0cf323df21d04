"""Warns of an inventory that leaves its cluster without passwords, although nobody has asked for that."""

from __future__ import annotations

from mesosctl.errors import Severity
from mesosctl.model import DeclaredCluster, Role
from mesosctl.model.cluster import LATEST_EDITION
from mesosctl.settings.reader import SettingsReader


def warn_of_missing_passwords(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report a warning if the inventory neither has the key `secure` nor gives Mesos any credentials."""
    # The key that turns passwords on may be among the mistakes.
    if any(finding.severity is Severity.ERROR for finding in reader.findings):
        return
    has_own_passwords = cluster.mesos.authentication or "credentials" in cluster.mesos.master.flags
    if cluster.secure or reader.mentions(("secure",)) or has_own_passwords or not cluster.with_role(Role.MASTER):
        return

    reader.report_at_path(
        ("secure",),
        "the cluster has no passwords, so anyone who can reach it can run commands as root",
        severity=Severity.WARNING,
        expected=f"`defaults: {LATEST_EDITION}` for a new cluster, `mesosctl secure` for a running one, "
        "or `secure: false` to leave it open",
    )
