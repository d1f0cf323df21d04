"""Makes pip trust the same CAs as mesosctl's own downloads: those of the system, and the inventory's `proxy.ca`.

`dependencies.py` needs this when it downloads the runtime's packages through a proxy that intercepts TLS.
"""

import os
import ssl
from collections.abc import Sequence
from pathlib import Path

from mesosctl.shared import client_tls

PIP_VARIABLES = ("PIP_CERT", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE")
"""The variables from which pip takes its CA file. The last two take precedence even over its option --cert."""


def pip_environment(authorities: Sequence[str], folder: Path) -> dict[str, str]:
    """Return the environment in which to run pip so that it also trusts the CA certificates (PEM) in `authorities`.

    pip accepts only one CA file, which replaces its own. So the system's CAs, those that the variables already point
    to, and `authorities` are combined into one file in `folder`.
    """
    if not authorities:
        return dict(os.environ)

    context = client_tls.create_system_context(authorities)
    for variable in PIP_VARIABLES:
        if os.path.isfile(path := os.environ.get(variable, "")):
            context.load_verify_locations(cafile=path)

    bundle = folder / "authorities.pem"
    folder.mkdir(parents=True, exist_ok=True)
    bundle.write_text("".join([*map(ssl.DER_cert_to_PEM_cert, context.get_ca_certs(binary_form=True)), *authorities]))
    return {**os.environ, **dict.fromkeys(PIP_VARIABLES, str(bundle))}
