"""Facts about the certificates that the operator has supplied, and about monitoring's TLS. `tls.sh` prints them."""

import base64
from dataclasses import field

from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class TlsFacts:
    browser_file: str = ""
    """Marathon's file for `browser_certificate`, without the key."""
    former_browser_file: str = ""
    """The same for the copy that a rollback would restore."""
    supports_browser_certificate: bool = False
    """Whether the installed Marathon has that feature. It is gathered only if the inventory uses it."""
    mesos_digest: str = ""
    """The SHA-256 of the installed certificate, key and CAs of `mesos.tls`, without whitespace."""
    keystore: str = field(default="", repr=False)
    """The file at `Cluster.own_keystore`, in base64."""
    keystore_stamp: str = ""
    """See `tasks/marathon/own_keystore.py`."""
    protects_monitoring: bool = False
    """Whether the node exporter is set up with TLS and a password."""
    ingress_certificates: tuple[str, ...] = ()
    """The certificates that the host's ingress serves, without their chains and keys."""


def variables(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the shell variables that `facts/tls.sh` reads."""
    return {
        "tls_browser": "1" if cluster.browser_certificate else "",
        "tls_own": "1" if cluster.mesos.tls and not cluster.secure else "",
        "tls_keystore": cluster.own_keystore if host.has(Role.MARATHON) else "",
    }


def read(answer: PrintedValues) -> TlsFacts:
    return TlsFacts(
        browser_file=base64.b64decode(answer.first("tls_browser")).decode(errors="replace"),
        former_browser_file=base64.b64decode(answer.first("tls_former_browser")).decode(errors="replace"),
        supports_browser_certificate=bool(answer.first("tls_has_sni")),
        mesos_digest=answer.first("tls_mesos").partition(" ")[0],
        keystore=answer.first("tls_keystore"),
        keystore_stamp=answer.first("tls_keystore_stamp"),
        protects_monitoring=bool(answer.first("tls_monitoring")),
        ingress_certificates=tuple(
            f"-----BEGIN{rest}"
            for rest in base64.b64decode(answer.first("tls_ingress")).decode(errors="replace").split("-----BEGIN")[1:]
        ),
    )
