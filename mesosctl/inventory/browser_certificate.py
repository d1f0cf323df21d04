"""Checks the inventory's `browser_certificate`. Its dates are left to a safety check, which knows whether it is new."""

lazy from cryptography.hazmat.primitives.asymmetric import ec, rsa

from mesosctl.inventory.server_certificates import ChainFlaw, check_certificate_file
from mesosctl.model import DeclaredCluster, Role, Secret
from mesosctl.model.browser_names import select_browser_hosts
from mesosctl.security.certificates import read_chain, read_dns_names
from mesosctl.settings.reader import SettingsReader
from mesosctl.support.text import host_list, printable

_KEY = ("browser_certificate",)


def check_browser_certificate(cluster: DeclaredCluster, file: Secret, reader: SettingsReader) -> None:
    if not cluster.secure:
        expected = "no such key until you have run `mesosctl secure`"
        message = "`browser_certificate` needs a secured cluster"
        reader.report_at_path(_KEY, message, involved=(("secure",),), expected=expected)
    elif not cluster.with_role(Role.MARATHON):
        reader.report_at_path(_KEY, "only Marathon presents this certificate, but no host has the role marathon")
    elif check_certificate_file(file, _KEY, reader):
        pem = file.reveal()
        if flaw := _check_names(cluster, pem) or _check_for_browsers(pem):
            message = f"{file.reference} {printable(flaw.description)}"
            reader.report_at_path(_KEY, message, involved=(("browser_hosts",),), expected=flaw.expected)


def _check_names(cluster: DeclaredCluster, pem: str) -> ChainFlaw | None:
    names = read_dns_names(pem)
    if select_browser_hosts(cluster, names):
        return None
    return ChainFlaw(
        f"is for {host_list(names, 80) if names else 'no DNS name'}, and `browser_hosts` has "
        f"{', '.join(cluster.browser_hosts) or 'no entry'}",
        "a DNS name in both that is not a host's own name, because those keep the cluster's certificate",
    )


def _check_for_browsers(pem: str) -> ChainFlaw | None:
    """Return a flaw that OpenSSL accepts, but that would keep browsers from getting the intended certificate."""
    first, *others = read_chain(pem)
    key = first.public_key()
    curve = key.curve.name if isinstance(key, ec.EllipticCurvePublicKey) else ""
    if not isinstance(key, rsa.RSAPublicKey) and curve not in ("secp256r1", "secp384r1"):
        return ChainFlaw("has a type of key that Chromium does not accept", "RSA, or ECDSA with P-256 or P-384")
    if any(other != first and other.subject == first.subject for other in others):
        return ChainFlaw("has two certificates for the same subject", "only the newest one, with its chain and key")
    return None
