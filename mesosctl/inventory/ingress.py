"""Checks the role `ingress` and its section."""

from __future__ import annotations

from mesosctl.inventory.server_certificates import chain_flaw
from mesosctl.model import Cluster, Role
from mesosctl.settings.problem import Severity
from mesosctl.settings.reader import SettingsReader
from mesosctl.tasks.sections.ingress import LETS_ENCRYPT, Ingress

_DUPLICATES_A_WEEK = 5


def check(cluster: Cluster, reader: SettingsReader) -> None:
    hosts, settings = cluster.with_role(Role.INGRESS), cluster.settings(Ingress)
    roles = ("hosts", hosts[0].name, "roles")
    if not cluster.with_role(Role.MARATHON):
        reader.complain(roles, "an ingress without Marathon: no host has the role marathon")
    if cluster.distribution != "bundled":
        message, expected = "the ingress needs the bundled runtime", "no host with the role ingress"
        reader.complain(roles, message, expected=expected, involved=(("distribution",),))
    if settings.domains and not cluster.secure:
        message = "only a secured cluster has an authority that can issue a certificate for `domains`"
        reader.complain(("ingress", "domains"), message, expected="secure: true, or ingress.certificates")
    if not cluster.secure and "http_credentials" in cluster.marathon.flags:
        message = "the ingress will get Marathon's only password, because the cluster is not secured"
        reader.complain(roles, message, severity=Severity.WARNING, expected="secure: true")
    if settings.acme and not settings.acme.accept_terms:
        message = "an ACME server issues certificates only if you agree to its terms of service"
        reader.complain(("ingress", "acme", "accept_terms"), message, expected="true, or no ingress.acme")
    if settings.acme and settings.acme.directory == LETS_ENCRYPT and len(hosts) > _DUPLICATES_A_WEEK:
        message = (
            f"each of the {len(hosts)} ingress hosts orders its own certificates, but Let's Encrypt issues only "
            f"{_DUPLICATES_A_WEEK} a week for a name, so some hosts will wait for days"
        )
        reader.complain(("ingress", "acme"), message, severity=Severity.WARNING)
    for index, secret in enumerate(settings.certificates):
        if reader.require_secrets and secret.value is not None and (flaw := chain_flaw(secret.value)):
            path = ("ingress", "certificates", str(index))
            reader.complain(path, f"{secret.reference} {flaw.description}", expected=flaw.expected)
    for index, network in enumerate(settings.trusted_proxies):
        if network.endswith("/0"):
            message = f"{network} trusts every client to state its own address, which defeats all lists of networks"
            path = ("ingress", "trusted_proxies", str(index))
            reader.complain(path, message, severity=Severity.WARNING, expected="the addresses of your load balancers")
