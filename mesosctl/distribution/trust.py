"""Makes pip trust what our own downloads trust: the system's authorities, and those of `proxy.ca`."""

from __future__ import annotations

import os
import ssl
from collections.abc import Sequence
from pathlib import Path

from mesosctl.shared import client_tls

PIP_VARIABLES = ("PIP_CERT", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE")
"""The last two take precedence even over pip's option --cert."""


def pip_environment(authorities: Sequence[str], folder: Path) -> dict[str, str]:
    """pip takes one file in place of its own authorities. That file is written to the folder."""
    if not authorities:
        return dict(os.environ)
    trusting = client_tls.create_system_context(authorities)
    for variable in PIP_VARIABLES:
        if os.path.isfile(path := os.environ.get(variable, "")):
            trusting.load_verify_locations(cafile=path)
    bundle = folder / "authorities.pem"
    folder.mkdir(parents=True, exist_ok=True)
    bundle.write_text("".join([*map(ssl.DER_cert_to_PEM_cert, trusting.get_ca_certs(binary_form=True)), *authorities]))
    return {**os.environ, **dict.fromkeys(PIP_VARIABLES, str(bundle))}
