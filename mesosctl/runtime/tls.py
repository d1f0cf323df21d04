"""Builds the TLS contexts of servers and clients from the environment variables `LIBPROCESS_SSL_*`.

The variables are the same as in Apache Mesos (see its docs/ssl.md). This file writes their names without the prefix. As
in Mesos, clients need a certificate only with `REQUIRE_CLIENT_CERT` (or `REQUIRE_CERT`). A server's certificate is
verified only with `VERIFY_SERVER_CERT` (or `VERIFY_CERT`, or `REQUIRE_CERT`).

Only TLS 1.2 and 1.3 are supported. Ciphers are OpenSSL's defaults unless `CIPHERS` is set. With `SUPPORT_DOWNGRADE`,
servers also accept plain HTTP, and clients fall back to plain HTTP if a server does not offer TLS.

Two variables do not exist in Mesos. With `ZOOKEEPER`, connections to ZooKeeper use TLS too. `REVOKED_FILE` is the path
of a list of revoked certificates (see `tls_revocation.py`).
"""

from __future__ import annotations

import ssl
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import cache

import msgspec

from mesosctl.runtime.tls_revocation import refuse_revoked
from mesosctl.shared import client_tls

PREFIX = "LIBPROCESS_SSL_"
CA_FILE = PREFIX + "CA_FILE"
_EXECUTOR_VARIABLES = (
    *("ENABLED", "SUPPORT_DOWNGRADE", "CA_FILE", "CA_DIR", "CIPHERS"),
    *("VERIFY_CERT", "VERIFY_SERVER_CERT", "VERIFY_IPADD"),
)
"""The variables that executors need to connect to their agent. The agent's key and certificate are not among them."""
_CERTIFICATE_VARIABLES = ("CERT_FILE", "KEY_FILE")
_REQUIRE_CLIENT_VARIABLES = ("REQUIRE_CERT", "REQUIRE_CLIENT_CERT")
_OBSOLETE_VERSION_VARIABLES = ("ENABLE_SSL_V3", "ENABLE_TLS_V1_0", "ENABLE_TLS_V1_1")


class Client(msgspec.Struct, frozen=True):
    """The TLS settings of a client."""

    context: ssl.SSLContext
    by_address: bool
    """Whether a server's certificate must contain the server's IP address, rather than its host name."""
    downgrades: bool = False
    """Whether the client falls back to plain HTTP if a server does not offer TLS."""

    def choose_expected_name(self, hostname: str | None) -> str | None:
        """Return the host name that a server's certificate must contain, or None if the IP address is checked
        instead.
        """
        return None if self.by_address else hostname


class Tls(msgspec.Struct, frozen=True):
    """The TLS settings of a server: a context for its own port, and the settings for its connections to others."""

    server: ssl.SSLContext
    client: Client
    plain_too: bool = False
    """Whether the server's port accepts plain HTTP as well as TLS."""
    warnings: tuple[str, ...] = ()


def load_server_tls(environment: Mapping[str, str]) -> Tls | None:
    """Return the TLS settings of a server, or None if TLS is off.

    Raises ValueError, with the name of the variable, if a setting is missing or invalid.
    """
    settings = _Settings(environment)
    if not settings.enabled:
        return None
    for name in _CERTIFICATE_VARIABLES:
        if not settings.get_text(name):
            raise ValueError(f"{PREFIX}ENABLED needs {PREFIX}{name}")

    server = prepare_server_context(environment)
    settings.load_certificate(server)

    client_settings = settings.make_client()
    settings.load_certificate(client_settings.context)
    warnings = () if client_settings.context.verify_mode is ssl.CERT_REQUIRED else (_UNVERIFIED_WARNING,)
    return Tls(server, client_settings, plain_too=client_settings.downgrades, warnings=warnings)


def prepare_server_context(environment: Mapping[str, str]) -> ssl.SSLContext:
    """Return a server's context with all settings except its own certificate. Raises ValueError."""
    settings = _Settings(environment)
    server = settings.restrict_versions_and_ciphers(ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER))
    if settings.requires_client_certificates:
        server.verify_mode = ssl.CERT_REQUIRED
        client_tls.set_ca_rules(server)
        settings.load_cas(server)
    return server


_UNVERIFIED_WARNING = (
    f"The certificates of servers are not verified: set {PREFIX}VERIFY_SERVER_CERT=true and {PREFIX}CA_FILE"
)


def load_client_tls(environment: Mapping[str, str]) -> Client | None:
    """Return the TLS settings of a client, or None if TLS is off. Raises ValueError if a setting is invalid.

    Unlike a server, a client need not have a certificate.
    """
    settings = _Settings(environment)
    return _make_client_with_optional_certificate(settings) if settings.enabled else None


def load_zookeeper_tls(environment: Mapping[str, str]) -> ssl.SSLContext | None:
    """Return the TLS context for connections to ZooKeeper, or None if they do not use TLS. Raises ValueError.

    `SUPPORT_DOWNGRADE` is ignored here. Every connection begins by sending ZooKeeper's password, which must not travel
    unencrypted.
    """
    settings = _Settings(environment)
    return _make_client_with_optional_certificate(settings).context if settings.zookeeper else None


def _make_client_with_optional_certificate(settings: _Settings) -> Client:
    """Return the settings of a client that presents its own certificate, if one is configured."""
    client_settings = settings.make_client()
    if settings.get_text("CERT_FILE") and settings.get_text("KEY_FILE"):
        settings.load_certificate(client_settings.context)
    return client_settings


@cache
def get_unverified_client() -> Client:
    """Return client settings that do not verify the server's certificate.

    A client that has TLS disabled falls back to these settings if a server accepts only TLS.
    """
    return Client(client_tls.create_unverified_context(), by_address=True)


def has_certificate(environment: Mapping[str, str]) -> bool:
    return all(environment.get(PREFIX + name) for name in _CERTIFICATE_VARIABLES)


def trust_configured_cas(context: ssl.SSLContext, environment: Mapping[str, str]) -> None:
    """Make a context also trust the CAs in `CA_FILE` and `CA_DIR`, if set, and refuse revoked certificates.

    Raises ValueError if the CAs cannot be loaded.
    """
    settings = _Settings(environment)
    if settings.get_text("CA_FILE") or settings.get_text("CA_DIR"):
        settings.load_cas(context)
    settings.refuse_revoked(context)


def executor_variables(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the TLS variables that an agent passes on to its executors. The result is empty if TLS is off.

    If the agent requires client certificates, its executors are given the agent's own certificate and key.
    """
    settings = _Settings(environment)
    names: tuple[str, ...] = _EXECUTOR_VARIABLES
    if settings.requires_client_certificates:
        names += _CERTIFICATE_VARIABLES
    variables = {PREFIX + name: settings.get_text(name) for name in names}
    return {name: value for name, value in variables.items() if value} if settings.enabled else {}


class _Settings:
    """Reads the `LIBPROCESS_SSL_*` variables, and applies them to TLS contexts.

    The methods take the names of variables without the prefix, and raise ValueError for an invalid setting.
    """

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._variables = {
            name.removeprefix(PREFIX): value for name, value in environment.items() if name.startswith(PREFIX)
        }
        self.enabled = self.get_bool("ENABLED")
        self.zookeeper = self.get_bool("ZOOKEEPER")
        if self.zookeeper and not self.enabled:
            raise ValueError(f"{PREFIX}ZOOKEEPER needs {PREFIX}ENABLED")
        self.requires_client_certificates = any(self.get_bool(name) for name in _REQUIRE_CLIENT_VARIABLES)

    def get_text(self, name: str) -> str:
        return self._variables.get(name, "")

    def get_bool(self, name: str, default: bool = False) -> bool:
        value = self._variables.get(name, "").lower()
        if value not in ("", "0", "1", "false", "true"):
            raise ValueError(f"{PREFIX}{name} is neither true nor false: {value}")
        return value in ("1", "true") if value else default

    def make_client(self) -> Client:
        """Return the settings of a client, without a certificate of its own."""
        if self.get_bool("VERIFY_CERT") or self.get_bool("VERIFY_SERVER_CERT") or self.get_bool("REQUIRE_CERT"):
            with self._explain_ca_errors():
                context = client_tls.create_context(ca_file=self.get_text("CA_FILE"), ca_folder=self.get_text("CA_DIR"))
            self.refuse_revoked(context)
        else:
            context = client_tls.create_unverified_context()
        return Client(
            self.restrict_versions_and_ciphers(context),
            by_address=self.get_bool("VERIFY_IPADD"),
            downgrades=self.get_bool("SUPPORT_DOWNGRADE"),
        )

    def restrict_versions_and_ciphers(self, context: ssl.SSLContext) -> ssl.SSLContext:
        """Restrict a context to the configured TLS versions and ciphers, and return it."""
        for name in _OBSOLETE_VERSION_VARIABLES:
            if self.get_bool(name):
                raise ValueError(f"{PREFIX}{name} is not supported: TLS 1.2 is the oldest")

        enabled_versions = [
            version
            for name, version in (
                ("ENABLE_TLS_V1_2", ssl.TLSVersion.TLSv1_2),
                ("ENABLE_TLS_V1_3", ssl.TLSVersion.TLSv1_3),
            )
            if self.get_bool(name, default=True)
        ]
        if not enabled_versions:
            raise ValueError(f"{PREFIX}ENABLE_TLS_V1_2 and {PREFIX}ENABLE_TLS_V1_3 are both off")
        context.minimum_version, context.maximum_version = enabled_versions[0], enabled_versions[-1]

        if ciphers := self.get_text("CIPHERS"):
            try:
                context.set_ciphers(ciphers)
            except ssl.SSLError:
                raise ValueError(f"{PREFIX}CIPHERS lists no cipher that OpenSSL supports: {ciphers}") from None
        return context

    def load_certificate(self, context: ssl.SSLContext) -> None:
        """Load the program's own certificate and key into a context."""
        cert, key = self.get_text("CERT_FILE"), self.get_text("KEY_FILE")
        try:
            context.load_cert_chain(cert, key)
        except OSError as error:  # this includes ssl.SSLError
            reason = error.strerror or error
            raise ValueError(f"Cannot load {PREFIX}CERT_FILE {cert} with {PREFIX}KEY_FILE {key}: {reason}") from None

    def refuse_revoked(self, context: ssl.SSLContext) -> None:
        """Make a context refuse the certificates that are listed in `REVOKED_FILE`, if that variable is set."""
        if path := self.get_text("REVOKED_FILE"):
            refuse_revoked(context, path)

    def load_cas(self, context: ssl.SSLContext) -> None:
        """Make a context trust the configured CAs, or the system's CAs if none are configured."""
        file, folder = self.get_text("CA_FILE"), self.get_text("CA_DIR")
        with self._explain_ca_errors():
            if file or folder:
                context.load_verify_locations(file or None, folder or None)
            else:
                context.load_default_certs()

    @contextmanager
    def _explain_ca_errors(self) -> Iterator[None]:
        """Turn a failure to read the CAs into a ValueError that says which variables to correct."""
        try:
            yield
        except OSError as error:
            path, reason = self.get_text("CA_FILE") or self.get_text("CA_DIR"), error.strerror or error
            raise ValueError(f"Cannot load {PREFIX}CA_FILE or CA_DIR {path}: {reason}") from None
