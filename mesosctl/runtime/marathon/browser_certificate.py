"""Presents a second certificate to the clients that ask for certain host names (SNI).

The file of `--browser_certificate` is PEM with a chain and its key, after a first line such as
`names: cluster.example.com`. The names are listed because a wildcard may also cover names by which the cluster's own
services reach Marathon. They are in the same file, so that one rename replaces both.
"""

from __future__ import annotations

import logging
import ssl
from collections.abc import Mapping
from pathlib import Path

from mesosctl.runtime.tls import prepare_server_context

log = logging.getLogger(__name__)


class BrowserCertificate:
    """The certificate in a file that is read again when it changes. A bad file never keeps Marathon from serving."""

    def __init__(self, path: str, environment: Mapping[str, str]) -> None:
        """`environment` has the port's TLS settings. OpenSSL switches the ciphers and CAs with the certificate."""
        self._environment = environment
        self._path = Path(path)
        self._file_version: tuple[int, ...] | None = None
        self._contexts: dict[str, ssl.SSLContext] = {}
        self._reload_if_changed()

    def select(self, connection: ssl.SSLSocket | ssl.SSLObject, name: str | None, default: object) -> None:
        """Switch a handshake to this certificate if the client asks for one of its names. It is an `sni_callback`."""
        if name:
            self._reload_if_changed()
            if context := self._contexts.get(name.lower().removesuffix(".")):
                connection.context = context

    def _reload_if_changed(self) -> None:
        try:
            status = self._path.stat()
            version: tuple[int, ...] = (status.st_ino, status.st_mtime_ns, status.st_size)
        except OSError:
            version = ()
        if version == self._file_version:
            return

        self._file_version = version
        try:
            self._contexts = self._load()
        except FileNotFoundError:
            self._contexts = {}
            log.warning("%s does not exist, so browsers get Marathon's usual certificate", self._path)
        except (OSError, ValueError) as error:
            log.warning("Cannot load %s, so browsers get the same certificate as before: %s", self._path, error)

    def _load(self) -> dict[str, ssl.SSLContext]:
        label, _, names = self._path.read_text(encoding="utf-8").partition("\n")[0].partition(":")
        if label != "names":
            raise ValueError("its first line must be `names: HOST ...`")

        context = prepare_server_context(self._environment)
        # Without a password, OpenSSL would prompt for that of an encrypted key.
        context.load_cert_chain(self._path, password="")
        return dict.fromkeys(names.lower().split(), context)
