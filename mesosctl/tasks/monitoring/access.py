"""TLS and a login for Prometheus, Alertmanager and the node exporters (`hardening.protect_monitoring`).

Format: "HTTPS and authentication" of Prometheus' documentation. The programs read these files for every connection, so
a rotation restarts nothing.
"""

from __future__ import annotations

import base64
import functools
import hashlib
import json
from datetime import datetime

from mesosctl.model import Cluster, Host, Role
from mesosctl.model.vault import METRICS, OPERATOR
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.tasks.sections.monitoring import Monitoring

USER = "prometheus"
"""The account of all three programs. Debian's packages have it, too."""
FOLDER = "/etc/mesos-node-exporter"
CERTIFICATE, KEY, EXPORTER_WEB = (f"{FOLDER}/{name}" for name in ("certificate.pem", "key.pem", "web.yml"))
FILES = (CERTIFICATE, KEY, EXPORTER_WEB)
"""Those of every host. Prometheus uses the same certificate."""
_READERS = ("mesos-node-exporter", "mesos-prometheus", "mesos-alertmanager")
ALERTS = "mesosctl-alerts"
"""Prometheus' login at Alertmanager. `METRICS` must not open it: its API silences alerts and shows webhooks' URLs."""
GOSSIP_NAME = "mesos-alertmanager"


def password(cluster: Cluster) -> str:
    """The password of the login `METRICS`; "" if monitoring is open to all."""
    is_protected = cluster.hardening.protect_monitoring and cluster.secure is True
    return cluster.vault.derived_passwords(METRICS)[0] if cluster.vault and is_protected else ""


def alerts_password(cluster: Cluster) -> str:
    """The password of the login `ALERTS`.

    Without protection, Alertmanager listens on loopback, where tasks can reach it too. Such a cluster may have no
    generated secrets, so the password is derived from those that it guards.
    """
    if cluster.vault and password(cluster):
        return cluster.vault.derived_passwords(ALERTS)[0]
    guarded = [secret.reveal() for secret in cluster.settings(Monitoring).secrets]
    return hashlib.sha256(json.dumps([cluster.name, *guarded]).encode()).hexdigest()[:32]


def gossips(cluster: Cluster) -> bool:
    """Whether the Alertmanagers agree on who sends an alert."""
    return bool(password(cluster)) and len(cluster.with_role(Role.MONITORING)) > 1


def gossip_identity(cluster: Cluster) -> str:
    """The certificate and key that all Alertmanagers share and that alone they trust, as PEM.

    The cluster's authority would also admit other hosts. The key is derived, and Ed25519 signs without randomness, so
    every run writes the same file.
    """
    from cryptography import x509  # only here: few commands need it
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
    from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

    assert cluster.vault
    seed = cluster.vault.derived_passwords(f"{ALERTS} gossip")[0]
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
    return "https" if password(cluster) else "http"


def exporter_files(cluster: Cluster, host: Host) -> list[Resource]:
    if not password(cluster):
        return [FileReverted(path=path) for path in FILES]
    assert cluster.vault
    certified = cluster.vault.certified(host.name)
    if not certified:  # this machine cannot issue one, and a run that would install it is refused
        return []
    contents = (*certified.identity, _web_configuration(cluster, {METRICS: password(cluster)}))
    return [
        File(path=path, content=content, mode="0640", group=USER, secret=True, reread_by=_READERS)
        for path, content in zip(FILES, contents, strict=True)
    ]


def prometheus_web(cluster: Cluster) -> str:
    """The content of Prometheus' `--web.config.file`. The operator may log in to its page."""
    assert cluster.vault
    return _web_configuration(cluster, {METRICS: password(cluster), OPERATOR: cluster.vault.passwords[OPERATOR]})


def alertmanager_web(cluster: Cluster) -> str:
    operator = {OPERATOR: cluster.vault.passwords[OPERATOR]} if cluster.vault and password(cluster) else {}
    return _web_configuration(cluster, {ALERTS: alerts_password(cluster), **operator})


def _web_configuration(cluster: Cluster, passwords: dict[str, str]) -> str:
    document = {
        **({"tls_server_config": {"cert_file": CERTIFICATE, "key_file": KEY}} if password(cluster) else {}),
        "basic_auth_users": {name: _bcrypt(f"{cluster.name} {name}", secret) for name, secret in passwords.items()},
    }
    return json.dumps(document, indent=2) + "\n"  # which is valid YAML


@functools.cache
def _bcrypt(owner: str, generated_password: str) -> str:
    """The salt is not random, so that every run writes the same file. A generated password needs no costly hash."""
    import bcrypt  # only here: few commands need it

    salt = base64.b64encode(hashlib.sha256(owner.encode()).digest(), b"./")[:21] + b"."
    return bcrypt.hashpw(generated_password.encode(), b"$2b$04$" + salt).decode()
