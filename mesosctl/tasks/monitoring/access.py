"""TLS and passwords for Prometheus, Alertmanager and the node exporters.

Monitoring is *protected* if the cluster is secured and `hardening.protect_monitoring` is on. The passwords are then
derived from the cluster's vault.

This module builds each program's web configuration file, in the format of "HTTPS and authentication" in Prometheus'
documentation. The programs read these files again for every connection, so replacing the secrets restarts nothing.
"""

import base64
import functools
import hashlib
import json
from collections.abc import Iterable
from datetime import datetime

lazy import bcrypt
lazy from cryptography import x509
lazy from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
lazy from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.vault import METRICS, OPERATOR
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.tasks.sections.monitoring import Monitoring

USER = "prometheus"
"""The Unix account of all three programs. Debian's packages use this account too."""
FOLDER = "/etc/mesos-node-exporter"
CERTIFICATE, KEY, EXPORTER_WEB = (f"{FOLDER}/{name}" for name in ("certificate.pem", "key.pem", "web.yml"))
FILES = (CERTIFICATE, KEY, EXPORTER_WEB)
"""The node exporter's files, which every host has. Prometheus uses the same certificate."""
_READERS = ("mesos-node-exporter", "mesos-prometheus", "mesos-alertmanager")
"""The services that reread `FILES` by themselves, and so need no restart when the files change."""
ALERTS_USER = "mesosctl-alerts"
"""Prometheus' user name for logging in to Alertmanager.

Prometheus scrapes its targets as another user, `METRICS`. That user must not have access to Alertmanager, because
Alertmanager's API can silence alerts and shows webhook URLs.
"""
GOSSIP_NAME = "mesos-alertmanager"
"""The name in the certificate that the Alertmanagers present to each other."""
LOSS_WARNING = "monitoring will lose its password and TLS: anyone who can reach its ports can read all metrics"


def metrics_password(cluster: Cluster) -> str:
    """Return the password of the `METRICS` user, or "" if monitoring is not protected."""
    wants_protection = cluster.hardening.protect_monitoring and cluster.secure is True
    return cluster.vault.derive_passwords(METRICS)[0] if cluster.vault and wants_protection else ""


def is_protected(cluster: Cluster) -> bool:
    """Return whether monitoring uses TLS and passwords."""
    return bool(metrics_password(cluster))


def loses_protection(cluster: Cluster, facts: Iterable[Facts]) -> bool:
    """Return whether monitoring is protected on any of these hosts, and would go on running without that."""
    will_be_open = bool(cluster.with_role(Role.MONITORING)) and not is_protected(cluster)
    return will_be_open and any(host_facts.tls.protects_monitoring for host_facts in facts)


def alerts_password(cluster: Cluster) -> str:
    """Return the password of `ALERTS_USER`.

    Alertmanager needs a password even if monitoring is not protected. Alertmanager then listens only on loopback, but
    tasks on the same host can still reach it. Such a cluster may have no vault. So the password is derived from the
    webhook URLs and the mail password instead. Those secrets are in Alertmanager's configuration anyway.
    """
    if cluster.vault and is_protected(cluster):
        return cluster.vault.derive_passwords(ALERTS_USER)[0]
    receiver_secrets = [secret.reveal() for secret in cluster.settings(Monitoring).secrets]
    return hashlib.sha256(json.dumps([cluster.name, *receiver_secrets]).encode()).hexdigest()[:32]


def uses_gossip(cluster: Cluster) -> bool:
    """Return whether the Alertmanagers talk to each other ("gossip"), so that only one of them sends each alert."""
    return is_protected(cluster) and len(cluster.with_role(Role.MONITORING)) > 1


def make_gossip_identity(cluster: Cluster) -> str:
    """Return the self-signed certificate and key, as PEM, that the Alertmanagers use to authenticate each other.

    All Alertmanagers share this certificate, and trust no other. If they trusted the cluster's CA, any host of the
    cluster could join them.

    Every run returns the same text, because the key is derived from the vault, and Ed25519 signs without randomness.
    """
    assert cluster.vault
    seed = cluster.vault.derive_passwords(f"{ALERTS_USER} gossip")[0]
    key = Ed25519PrivateKey.from_private_bytes(hashlib.sha256(seed.encode()).digest())

    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, GOSSIP_NAME)])
    certificate = (
        x509.CertificateBuilder(
            issuer_name=name,
            subject_name=name,
            public_key=key.public_key(),
            serial_number=1,
            not_valid_before=datetime(2000, 1, 1),
            not_valid_after=datetime(9999, 12, 31),
        )
        .add_extension(x509.SubjectAlternativeName([x509.DNSName(GOSSIP_NAME)]), critical=False)
        .sign(key, None)
    )

    private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return (certificate.public_bytes(Encoding.PEM) + private).decode()


def scheme(cluster: Cluster) -> str:
    return "https" if is_protected(cluster) else "http"


def exporter_files(cluster: Cluster, host: Host) -> list[Resource]:
    """Return the node exporter's `FILES` for mesosctl to write, or their removal if monitoring is not protected."""
    if not is_protected(cluster):
        return [FileReverted(path=path) for path in FILES]

    assert cluster.vault
    host_certificate = cluster.vault.find_certificate(host.name)
    # The host may have no certificate yet, if the machine that runs mesosctl cannot issue certificates. The files are
    # then left as they are. That is safe, because mesosctl refuses any run that would have to install the missing
    # certificate.
    if not host_certificate:
        return []

    # `identity` is the pair (certificate, key), so the contents are in the order of `FILES`.
    contents = (*host_certificate.identity, _format_web_config(cluster, {METRICS: metrics_password(cluster)}))
    return [
        File(path=path, content=content, mode="0640", group=USER, secret=True, reread_by=_READERS)
        for path, content in zip(FILES, contents, strict=True)
    ]


def format_prometheus_web_config(cluster: Cluster) -> str:
    """Return the content of Prometheus' `--web.config.file`. The `operator` user may log in to its web UI too."""
    assert cluster.vault
    return _format_web_config(
        cluster, {METRICS: metrics_password(cluster), OPERATOR: cluster.vault.passwords[OPERATOR]}
    )


def format_alertmanager_web_config(cluster: Cluster) -> str:
    """Return the content of Alertmanager's `--web.config.file`.

    If monitoring is protected, the `operator` user may log in too.
    """
    operator = {OPERATOR: cluster.vault.passwords[OPERATOR]} if cluster.vault and is_protected(cluster) else {}
    return _format_web_config(cluster, {ALERTS_USER: alerts_password(cluster), **operator})


def _format_web_config(cluster: Cluster, passwords: dict[str, str]) -> str:
    """Return a web configuration that accepts these users and passwords, and uses TLS if monitoring is protected."""
    document = {
        **({"tls_server_config": {"cert_file": CERTIFICATE, "key_file": KEY}} if is_protected(cluster) else {}),
        "basic_auth_users": {
            name: _hash_with_bcrypt(f"{cluster.name} {name}", secret) for name, secret in passwords.items()
        },
    }
    # JSON is valid YAML.
    return json.dumps(document, indent=2) + "\n"


@functools.cache
def _hash_with_bcrypt(salt_seed: str, generated_password: str) -> str:
    """Return the bcrypt hash of a password.

    The salt is made from `salt_seed`, so that every run writes the same file. The lowest cost factor (04) is enough,
    because a generated password cannot be guessed.
    """
    # A bcrypt salt has 22 characters. The last one carries only two bits, so it is fixed to a valid value.
    salt = base64.b64encode(hashlib.sha256(salt_seed.encode()).digest(), b"./")[:21] + b"."
    return bcrypt.hashpw(generated_password.encode(), b"$2b$04$" + salt).decode()
