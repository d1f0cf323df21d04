"""The HTTP client that mesosctl uses for a cluster's own programs, such as Marathon and the Mesos master.

An `HttpClient` keeps one connection to one server open. It is built on `http.client`. The caller may supply a function
that opens the socket, for example to tunnel through SSH.

Proxy environment variables are ignored, because a cluster's hosts are not reached through a proxy. Certificates and
their host names are always verified.
"""

import base64
import copy
import errno
import http.client
import json
import socket
import ssl
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.parse import urlencode, urlsplit

from mesosctl.errors import MesosctlError, UsageError
from mesosctl.support.frozen import frozen
from mesosctl.support.text import bracket_ipv6
from mesosctl.transport import TransportError
from mesosctl.transport.http import server_time
lazy from mesosctl.shared import client_tls

_FIREWALL_HINT = "is a firewall in between? Hosts of the inventory can be reached over SSH: --via-ssh"

_EXPIRED = 10
"""OpenSSL's X509_V_ERR_CERT_HAS_EXPIRED."""

CONNECT_SECONDS = 5.0
ANSWER_SECONDS = 60.0
"""The time limit for each read of a response. It is long, because Marathon replies only once it has stored a change."""
DEFAULT_PORTS = {"http": 80, "https": 443}

Dial = Callable[[str, int], socket.socket]
"""A function that connects to a host and port. It raises OSError or TransportError."""


@frozen()
class Login:
    """A user name and password for HTTP basic authentication."""

    user: str
    password: str

    @property
    def header(self) -> str:
        return "Basic " + base64.b64encode(f"{self.user}:{self.password}".encode()).decode()

    def __repr__(self) -> str:
        return f"Login({self.user!r})"


@frozen()
class HttpAnswer:
    status: int
    headers: Mapping[str, str]
    """Headers by their lower-case names."""
    body: bytes

    @property
    def json(self) -> Any:
        """The body, parsed as JSON. Raises ValueError if it is not JSON."""
        return json.loads(self.body)


class HttpClient:
    """A client for the server at `http[s]://host[:port]`. It is not thread-safe."""

    def __init__(
        self,
        url: str,
        *,
        login: Login | None = None,
        ca_file: Path | None = None,
        authorities: str = "",
        dial: Dial | None = None,
        advice: Mapping[str, str] | None = None,
        renew: Callable[[], HttpClient | None] = lambda: None,
    ) -> None:
        """Validate the URL and set up TLS. No connection is opened yet.

        - `ca_file` is a PEM file with the only CAs to trust. Without that file, the PEM text `authorities` is used. If
          `authorities` is empty too, the system's CAs are used.
        - `dial` opens the socket. By default it connects directly.
        - `advice` replaces the default advice in errors. It maps a TransportError's `cause` to the text for its `fix`.
        - `renew` is called once if the server's certificate is not trusted, as happens after the cluster's CA has been
          replaced. `renew` may return a second client for the same server, with newer CAs and credentials. This client
          then takes over the second client's CAs and credentials.

        Raises UsageError for an invalid URL, and MesosctlError if the CAs cannot be read.
        """
        self.url = url.rstrip("/")
        try:
            parts = urlsplit(self.url)
            port = parts.port
        except ValueError as error:
            raise UsageError(
                f"{url} is not a valid address: {error}", fix="use http://HOST:PORT or https://HOST:PORT"
            ) from None

        # The URL needs a known scheme and a host. It may have a path, but no query or fragment.
        if parts.scheme not in DEFAULT_PORTS or not parts.hostname or parts.query or parts.fragment:
            raise UsageError(f"{url} is not a server's address", fix="use http://HOST:PORT or https://HOST:PORT")
        if "@" in parts.netloc:
            raise UsageError(
                "a password in the address would be visible to other users", fix="pass the user name with --user"
            )

        self._host = parts.hostname
        self._port = port or DEFAULT_PORTS[parts.scheme]
        self._prefix = parts.path
        self.has_login = login is not None
        self._authorization = {"Authorization": login.header} if login else {}
        self._tls = _load_tls_context(ca_file, authorities) if parts.scheme == "https" else None
        self._dial = dial or dial_directly
        self._advice = advice or {}
        self._renew = renew
        self._connection: http.client.HTTPConnection | None = None

    @property
    def name(self) -> str:
        """The server's `host:port`, for messages."""
        return f"{bracket_ipv6(self._host)}:{self._port}"

    def duplicate(self) -> HttpClient:
        """Return a client for the same server with its own connection, for use in another thread."""
        twin = copy.copy(self)
        twin._connection = None
        return twin

    def get(self, path: str, query: Mapping[str, Any] | None = None) -> HttpAnswer:
        return self.request("GET", path, query=query)

    def request(
        self,
        method: str,
        path: str,
        body: object = None,
        *,
        query: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        is_repeatable: bool = False,
    ) -> HttpAnswer:
        """Send a request and return the whole response. `body` is sent as JSON, and values of `query` may be lists.

        A GET reuses the open connection. If the server has closed that connection, the GET is sent again on a new
        connection. Other methods always use a new connection, and are never repeated. Set `is_repeatable` to treat such
        a request like a GET, if it does no harm to send it twice. That saves up to three round trips.

        Raises whatever `dial` raises, and TransportError with the cause unresolvable, unreachable, refused, timeout,
        certificate or connection-lost.
        """
        headers = {"Accept": "application/json, text/plain;q=0.5", **(headers or {})}
        data = None
        if body is not None:
            data = json.dumps(body).encode()
            headers["Content-Type"] = "application/json"
        target = self._prefix + path + (f"?{urlencode(query, doseq=True)}" if query else "")

        if method != "GET" and not is_repeatable:
            self.close()
        is_reusing_connection = self._connection is not None
        try:
            try:
                return self._exchange(method, target, data, headers)
            except http.client.HTTPException, ConnectionError:
                self.close()
                if not is_reusing_connection:
                    raise
                return self._exchange(method, target, data, headers)
        except (OSError, http.client.HTTPException) as error:
            self.close()
            raise self._make_transport_error(error) from None
        except BaseException:
            self.close()
            raise

    def stream(self, path: str, body: object) -> http.client.HTTPResponse:
        """POST `body` as JSON, and return the response as soon as its headers have arrived. Raises like `request`."""
        headers = {"Accept": "application/json", "Content-Type": "application/json"}
        return self.open("POST", path, json.dumps(body).encode(), headers, ANSWER_SECONDS)

    def open(
        self,
        method: str,
        target: str,
        body: bytes | Iterable[bytes] | None,
        headers: Mapping[str, str],
        seconds: float | None,
    ) -> http.client.HTTPResponse:
        """Send any request on a new connection, and return the response as soon as its headers have arrived.

        An iterable `body` is sent piece by piece. `seconds` limits each wait on the socket, and None means no limit.
        """
        self.close()
        try:
            self._connection = http.client.HTTPConnection(self._host, self._port)
            self._connection.sock = self._connect()
            self._connection.sock.settimeout(seconds)
            self._connection.request(method, self._prefix + target, body, {**self._authorization, **headers})
            return self._connection.getresponse()
        except (OSError, http.client.HTTPException) as error:
            self.close()
            raise self._make_transport_error(error) from None

    def abort(self) -> None:
        """Shut down the connection of a `stream`, even while another thread is reading from it."""
        connection = self._connection
        if connection and (open_socket := connection.sock):
            with suppress(OSError):
                # Bypass SSLSocket.shutdown, which would discard the TLS state that the reading thread is using.
                socket.socket.shutdown(open_socket, socket.SHUT_RDWR)

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def _exchange(self, method: str, target: str, data: bytes | None, headers: Mapping[str, str]) -> HttpAnswer:
        """Send one request on the open connection, or on a new one if there is none, and read the whole response."""
        if self._connection is None:
            connection = http.client.HTTPConnection(self._host, self._port)
            connection.sock = self._connect()
            self._connection = connection

        self._connection.request(method, target, data, {**self._authorization, **headers})
        # Left open, the response would be closed by its finalizer, which silently swallows a Ctrl-C.
        with self._connection.getresponse() as answer:
            # The Date header shows how far the server's clock differs from this machine's.
            server_time.record_date_header(self._host, answer.getheader("Date"))
            body = answer.read()
        if answer.will_close:
            self.close()
        return HttpAnswer(answer.status, {name.lower(): value for name, value in answer.getheaders()}, body)

    def _connect(self) -> socket.socket:
        """Open a socket to the server. If its certificate is not trusted, try once more with newer CAs from `renew`."""
        try:
            return self._open_socket()
        # Retrying is safe, because nothing has been sent yet.
        except ssl.SSLCertVerificationError:
            renewed = self._renew()
            self._renew = lambda: None  # renew only once
            if not renewed:
                raise
        self._tls, self._authorization = renewed._tls, renewed._authorization
        return self._open_socket()

    def _open_socket(self) -> socket.socket:
        """Connect to the server. For HTTPS, also do the TLS handshake."""
        connection = self._dial(self._host, self._port)
        connection.settimeout(ANSWER_SECONDS)
        if self._tls is None:
            return connection

        try:
            return self._tls.wrap_socket(connection, server_hostname=self._host)
        except BaseException:
            with suppress(OSError):
                connection.close()
            raise

    def _make_transport_error(self, error: Exception) -> TransportError:
        """Return the TransportError for an exception, with the caller's `advice` as its fix.

        An expired certificate keeps its own fix, which is more specific than any advice for the cause `certificate`.
        """
        failure = self._explain_error(error)
        fix = failure.fix if _has_expired(error) else self._advice.get(failure.cause, failure.fix)
        return TransportError(failure.cause, failure.what, host=self.name, fix=fix)

    def _explain_error(self, error: Exception) -> TransportError:
        """Turn a socket, TLS or HTTP exception into a TransportError that users can understand."""
        if _has_expired(error):
            fix = "`mesosctl status`, on a machine with the cluster's inventory, says how to renew it"
            what = "its certificate is not trusted: certificate has expired"
            return TransportError("certificate", what, host=self.name, fix=fix)
        if isinstance(error, ssl.SSLCertVerificationError):
            return TransportError(
                "certificate",
                f"its certificate is not trusted: {error.verify_message}",
                host=self.name,
                fix="pass the certificate of the server's CA with --ca-file, and use a host name that the server's "
                "certificate contains",
            )

        if isinstance(error, TimeoutError):
            return TransportError("timeout", "did not respond in time", host=self.name, fix=_FIREWALL_HINT)
        if isinstance(error, socket.gaierror):
            return TransportError("unresolvable", f"the name does not resolve ({error.strerror})", host=self.name)
        if isinstance(error, ConnectionRefusedError):
            return TransportError(
                "refused", "nothing is listening on this port", host=self.name, fix="is it running on that host?"
            )

        # RemoteDisconnected is a subclass of BadStatusLine, but only means that the server closed the connection.
        is_garbled = isinstance(error, ssl.SSLError | http.client.BadStatusLine)
        if is_garbled and not isinstance(error, http.client.RemoteDisconnected):
            fix = "does the address need http:// or https://?"
            return TransportError(
                "connection-lost", f"uses another protocol ({_describe_error(error)})", host=self.name, fix=fix
            )
        if isinstance(error, ConnectionError | http.client.HTTPException):
            hint = None if self._tls else f"if it uses TLS, try https://{self.name}"
            return TransportError(
                "connection-lost", f"ended the connection ({_describe_error(error)})", host=self.name, fix=hint
            )

        # A rejection by firewalld arrives as "No route to host", or over IPv6 as "Permission denied".
        is_rejected = isinstance(error, OSError) and error.errno in (errno.EHOSTUNREACH, errno.EACCES)
        hint = _FIREWALL_HINT if is_rejected else None
        return TransportError("unreachable", f"cannot be reached ({_describe_error(error)})", host=self.name, fix=hint)


def dial_directly(host: str, port: int) -> socket.socket:
    connection = socket.create_connection((host, port), CONNECT_SECONDS)
    # Send small writes at once, because some connections carry the keystrokes of an interactive session.
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    return connection


def _load_tls_context(ca_file: Path | None, authorities: str) -> ssl.SSLContext:
    try:
        if ca_file is None:
            return client_tls.create_context(ca_pem=authorities)
        return client_tls.create_context(ca_file=ca_file)
    except (OSError, ssl.SSLError) as error:
        reason = error.strerror if isinstance(error, OSError) and error.strerror else str(error)
        raise MesosctlError(
            f"cannot be read as certificates in PEM: {reason}", where=str(ca_file), fix="correct --ca-file"
        ) from None


def _has_expired(error: Exception) -> bool:
    return isinstance(error, ssl.SSLCertVerificationError) and getattr(error, "verify_code", None) == _EXPIRED


def _describe_error(error: Exception) -> str:
    if isinstance(error, OSError) and error.strerror:
        return error.strerror
    return str(error) or type(error).__name__
