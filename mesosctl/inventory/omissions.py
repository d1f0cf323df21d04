"""Warns of settings that an inventory may leave out, but that its author has probably forgotten."""

from __future__ import annotations

from mesosctl.errors import Severity
from mesosctl.inventory.dropped_features import warn_of_dropped_features
from mesosctl.model import DeclaredCluster, Role
from mesosctl.model.cluster import LATEST_EDITION
from mesosctl.settings.reader import SettingsReader


def warn_of_omissions(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    # A missing key may be among the mistakes.
    if any(finding.severity is Severity.ERROR for finding in reader.findings):
        return
    _warn_of_missing_passwords(cluster, reader)
    warn_of_dropped_features(cluster, reader)
    _warn_of_missing_https_proxy(cluster, reader)
    _warn_of_missing_agents(cluster, reader)


def _warn_of_missing_agents(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    if cluster.with_role(Role.MARATHON) and not cluster.with_role(Role.AGENT):
        reader.report_at_path(
            ("agents",),
            "the cluster has no agents, so it cannot run any app",
            severity=Severity.WARNING,
            expected="at least one agent; a master can be an agent too",
        )


def _warn_of_missing_https_proxy(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    if cluster.proxy.http and not cluster.proxy.https and not reader.mentions(("proxy", "https")):
        reader.report_at_path(
            ("proxy", "http"),
            "`proxy.http` does not cover https addresses, such as those of Docker registries",
            severity=Severity.WARNING,
            expected="`proxy.https` too, usually with the same value, or `https: null` to connect directly",
        )


def _warn_of_missing_passwords(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report a warning if the inventory neither has the key `secure` nor gives Mesos any credentials."""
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
