"""Gets the content of one URI for the fetcher, the program that puts a task's files into the task's sandbox.

A URI is downloaded by http, https or ftp, or copied from a local file. The proxy variables in the environment apply.
Credentials in a URI are sent only to that URI's server, and appear in no message.
"""

from __future__ import annotations

import base64
import http.client
import io
import os
import urllib.error
import urllib.request
from typing import IO, Any
from urllib.parse import quote, unquote, unquote_to_bytes, urlsplit

from mesosctl.runtime.fetcher.plan import FetchError
from mesosctl.runtime.fetcher.progress_file import ProgressWriter
from mesosctl.runtime.fetcher.proxy import ProxyRouter
from mesosctl.runtime.secret_values import split_login, without_login
from mesosctl.shared import client_tls

_CHUNK_BYTES = 1 << 18
_REMOTE_SCHEMES = ("http", "https", "ftp")
_DEFAULT_PORTS = {"http": 80, "https": 443}
_UNESCAPED = "%/:?#[]@!$&'()*+,;=|{}^`\"<>\\"
"""The punctuation that is not percent-encoded in a URL.

Printable ASCII is sent exactly as it was written, because any change would invalidate the signature of a signed URL.
"""
_AUTHORIZATION = "Authorization"


def download(uri: str, file: IO[bytes], stall_seconds: float, frameworks_home: str, progress: ProgressWriter) -> None:
    """Write the content of a URI to `file`. Raises FetchError if that fails.

    A download is aborted when no data arrives for `stall_seconds`. A relative path is looked up in the directory
    `frameworks_home`.
    """
    redacted_uri = without_login(uri)  # without user and password
    router = ProxyRouter()
    try:
        scheme = urlsplit(redacted_uri).scheme if "://" in redacted_uri else ""
        if scheme in _REMOTE_SCHEMES:
            _download_remote(uri, file, stall_seconds, router, progress)
        elif scheme in ("", "file"):
            with open(_resolve_local_path(redacted_uri, scheme, frameworks_home), "rb") as source:
                copy_with_progress(source, file, progress)
        else:
            raise FetchError(f"Failed to fetch '{redacted_uri}': URIs of the scheme '{scheme}' are not supported")
    except (OSError, http.client.HTTPException, ValueError) as error:
        proxy_note = f" (through the proxy {router.proxy})" if router.proxy else ""
        raise FetchError(f"Failed to fetch '{redacted_uri}': {_describe_error(error)}{proxy_note}") from None


def copy_with_progress(
    source: io.BufferedIOBase, file: IO[bytes], progress: ProgressWriter, size: int | None = None
) -> None:
    progress.begin_file(size)
    # Unlike `read`, `read1` returns whatever has arrived, so that even a trickle counts as progress.
    while chunk := source.read1(_CHUNK_BYTES):
        file.write(chunk)
        progress.add_received(len(chunk))


def _resolve_local_path(uri: str, scheme: str, frameworks_home: str) -> str:
    """Return the path of the local file that a file: URI, an absolute path or a relative path refers to."""
    if scheme:
        parts = urlsplit(uri)
        if parts.netloc not in ("", "localhost"):
            raise FetchError(f"Failed to fetch '{uri}': the file is on another host")
        return unquote(parts.path)

    if os.path.isabs(uri):
        return uri
    if not frameworks_home:
        raise FetchError(
            f"Failed to fetch '{uri}': A relative path was passed for the resource but the Mesos framework home was "
            "not specified. Please either provide this config option or avoid using a relative path"
        )
    return os.path.join(frameworks_home, uri)


def _download_remote(
    uri: str, file: IO[bytes], stall_seconds: float, router: ProxyRouter, progress: ProgressWriter
) -> None:
    """Download an http, https or ftp URI into `file`. Raises ValueError if the size differs from Content-Length."""
    opener = urllib.request.build_opener(_RedirectHandler, _HttpsHandler, router)
    with opener.open(_build_request(uri), timeout=stall_seconds) as response:
        expected_size = response.headers.get("Content-Length")
        copy_with_progress(response, file, progress, None if expected_size is None else int(expected_size))
        if expected_size is not None and file.tell() != int(expected_size):
            raise ValueError(f"the download ended after {file.tell()} of {expected_size} bytes")


class _HttpsHandler(urllib.request.HTTPSHandler):
    def https_open(self, req: urllib.request.Request) -> http.client.HTTPResponse:
        # Loading the system's CA certificates takes time. They are loaded only here, so that downloads over plain http
        # need not wait for them.
        return self.do_open(http.client.HTTPSConnection, req, context=client_tls.create_context())


def _build_request(uri: str) -> urllib.request.Request:
    """Build the request for a URI, which may contain credentials, spaces or non-ASCII characters."""
    address, credentials = split_login(uri)
    parts = urlsplit(address)
    # Encode a non-ASCII host name as punycode, and percent-encode everything after the host and port.
    host = parts.netloc if parts.netloc.isascii() else parts.netloc.encode("idna").decode()
    path_and_query = quote(address.partition("://")[2].removeprefix(parts.netloc), _UNESCAPED)

    if credentials is None:
        return urllib.request.Request(f"{parts.scheme}://{host}{path_and_query}")

    user, _, password = map(unquote_to_bytes, credentials.partition(":"))
    # For ftp, the credentials stay in the URL, where urllib's ftp handler looks for them.
    if parts.scheme == "ftp":
        return urllib.request.Request(f"ftp://{quote(user, '')}:{quote(password, '')}@{host}{path_and_query}")

    request = urllib.request.Request(f"{parts.scheme}://{host}{path_and_query}")
    request.add_unredirected_header(_AUTHORIZATION, f"Basic {base64.b64encode(user + b':' + password).decode()}")
    return request


class _RedirectHandler(urllib.request.HTTPRedirectHandler):
    """Follows redirects, and sends the credentials again only if the redirect stays on the same server."""

    def redirect_request(self, req: urllib.request.Request, *arguments: Any, **named: Any) -> Any:
        standard_request = super().redirect_request(req, *arguments, **named)
        if standard_request is None:
            return None

        # Build the next request anew, because the redirect's URL may also contain credentials or characters to encode.
        next_request = _build_request(standard_request.full_url)
        authorization = req.get_header(_AUTHORIZATION)
        if (
            authorization
            and not next_request.has_header(_AUTHORIZATION)
            and _is_same_server(req.full_url, next_request.full_url)
        ):
            next_request.add_unredirected_header(_AUTHORIZATION, authorization)
        return next_request


def _is_same_server(before: str, after: str) -> bool:
    """Check whether two URLs have the same host, scheme and port.

    A change from http to https on the default ports also counts as the same server.
    """
    old, new = urlsplit(before), urlsplit(after)
    old_scheme_and_port, new_scheme_and_port = (
        (url.scheme, url.port or _DEFAULT_PORTS.get(url.scheme)) for url in (old, new)
    )
    is_upgrade_to_https = old_scheme_and_port == ("http", 80) and new_scheme_and_port == ("https", 443)
    return old.hostname == new.hostname and (old_scheme_and_port == new_scheme_and_port or is_upgrade_to_https)


def _describe_error(error: Exception) -> str:
    if isinstance(error, urllib.error.HTTPError):
        return f"HTTP status {error.code} {error.reason}"
    if isinstance(error, urllib.error.URLError):
        return str(error.reason)
    if isinstance(error, http.client.InvalidURL):
        # The error's own message would repeat the URL's query, which may contain a secret.
        return "the URL is not valid"
    if isinstance(error, TimeoutError):
        return "the download stalled"
    return str(error) or type(error).__name__
