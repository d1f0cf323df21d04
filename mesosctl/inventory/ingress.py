"""Checks an inventory's settings for the ingress, the HAProxy load balancer that exposes apps.

These checks run if any host has the role `ingress`. Problems are not raised. They are reported to the `SettingsReader`
with the path of the key at fault, so that the message can show the key's line.
"""

from mesosctl.errors import Severity
from mesosctl.inventory.server_certificates import check_certificate_file
from mesosctl.model import DeclaredCluster, Role
from mesosctl.settings.reader import SettingsReader
from mesosctl.tasks.sections.ingress import LETS_ENCRYPT, Ingress

_DUPLICATES_A_WEEK = 5
"""How many certificates Let's Encrypt issues in a week for the same name."""


def check_ingress_settings(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    settings = cluster.settings(Ingress)
    _check_prerequisites(cluster, settings, reader)
    _check_acme(settings, len(cluster.with_role(Role.INGRESS)), reader)
    for index, file in enumerate(settings.certificates):
        check_certificate_file(file, ("ingress", "certificates", str(index)), reader)
    _check_trusted_proxies(settings, reader)


def _check_prerequisites(cluster: DeclaredCluster, settings: Ingress, reader: SettingsReader) -> None:
    """Report an ingress without Marathon, and settings that need a cluster with `secure: true`."""
    # A problem with the role itself is reported at the `roles` key of the first ingress host.
    roles_key = ("hosts", cluster.with_role(Role.INGRESS)[0].name, "roles")
    if not cluster.with_role(Role.MARATHON):
        reader.report_at_path(roles_key, "an ingress without Marathon: no host has the role marathon")
    if settings.domains and not cluster.secure:
        message = "only a secured cluster has an authority that can issue a certificate for `domains`"
        reader.report_at_path(("ingress", "domains"), message, expected="secure: true, or ingress.certificates")
    if not cluster.secure and "http_credentials" in cluster.marathon.flags:
        message = "the ingress will get Marathon's only password, because the cluster is not secured"
        reader.report_at_path(roles_key, message, severity=Severity.WARNING, expected="secure: true")


def _check_acme(settings: Ingress, host_count: int, reader: SettingsReader) -> None:
    """Check the settings for ACME, the protocol for ordering certificates automatically.

    It is an error if the operator has not accepted the ACME server's terms. There is a warning if so many ingress hosts
    order certificates that they exceed Let's Encrypt's rate limit.
    """
    if settings.acme and not settings.acme.accept_terms:
        message = "an ACME server issues certificates only if you agree to its terms of service"
        reader.report_at_path(("ingress", "acme", "accept_terms"), message, expected="true, or no ingress.acme")
    if settings.acme and settings.acme.directory == LETS_ENCRYPT and host_count > _DUPLICATES_A_WEEK:
        message = (
            f"each of the {host_count} ingress hosts orders its own certificates, but Let's Encrypt issues only "
            f"{_DUPLICATES_A_WEEK} a week for a name, so some hosts will wait for days"
        )
        reader.report_at_path(("ingress", "acme"), message, severity=Severity.WARNING)


def _check_trusted_proxies(settings: Ingress, reader: SettingsReader) -> None:
    for index, network in enumerate(settings.trusted_proxies):
        if network.endswith("/0"):
            message = f"{network} trusts every client to state its own address, which defeats all lists of networks"
            path = ("ingress", "trusted_proxies", str(index))
            reader.refuse_at_path(path, message, expected="the addresses of your load balancers")
