"""Builds shell commands with which a host queries its own services over HTTP, and parses their output.

The commands become part of the scripts that mesosctl runs over SSH. They need only bash and openssl, because not every
host has an HTTP client. A long response can be "packed" on the host into a single word, with gzip and base64.
"""

import base64
import gzip
import json
from typing import Any

from mesosctl.support.addresses import is_address
from mesosctl.tasks.common import endpoint
from mesosctl.templates.filters import sh

TLS_CLIENT = "SSL_CERT_FILE=/dev/null openssl s_client -quiet -connect"
"""A command that opens a TLS connection. The caller appends the `host:port`.

The command verifies no certificate, but openssl would still spend most of its time on loading the system's CAs. The
empty SSL_CERT_FILE prevents that.
"""
HAS_EXPIRED = "openssl x509 -noout -checkend 0 | grep -q 'will expire'"
"""A command that succeeds if its input has an expired certificate. It fails if there is no certificate."""


def make_request_command(
    address: str,
    port: str,
    path: str,
    *,
    tls: bool = False,
    credential: str = "",
    body: str = "",
    body_variable: str = "",
    method: str = "GET",
) -> str:
    """Return a sh command that sends a request, and prints the response with its headers.

    The command writes the request with printf. With `tls`, it pipes the request into openssl, and otherwise it uses
    bash's /dev/tcp. It removes the carriage returns from the response.

    `credential` is not a password but bash code, such as the result of `make_basic_auth_command`. That code must set
    the variable `$head` to a header line, so that the password appears on no command line. `body` is JSON on one line,
    and makes the request a POST. So does `body_variable`, the name of an exported variable with such JSON, in ASCII.
    """
    # With a credential, printf inserts `$head` at a `%s` among the headers.
    headers_format, credential_argument = ("%s", ' "$head"') if credential else ("", "")
    request = f"printf '{method} {path} HTTP/1.0\\r\\n{headers_format}\\r\\n'{credential_argument}"
    if body or body_variable:
        length = f"'${{#{body_variable}}}'" if body_variable else len(body.encode())
        content = f'"${body_variable}"' if body_variable else sh(body)
        headers_format += rf"Content-Type: application/json\r\nContent-Length: {length}\r\n"
        request = rf"printf 'POST {path} HTTP/1.0\r\n{headers_format}\r\n%s'{credential_argument} {content}"

    if tls:
        script = f"{request} | {TLS_CLIENT} {sh(endpoint(address, port))}"
    else:
        script = f"exec 3<>/dev/tcp/{address}/{port} && {request} >&3 && cat <&3"
    if credential:
        script = f"{credential}; {script}"

    # A busy host takes a long time to start openssl.
    seconds = 15 if tls else 5
    return f"timeout {seconds} bash -c {sh(script)} 2>/dev/null | tr -d '\\r'"


def make_expiry_test(address: str, port: int) -> str:
    """Return a sh command that succeeds if the server at this port presents an expired certificate.

    The server's files cannot tell that, because they may have been renewed since the server started.
    """
    return f"{make_handshake_command(address, port)} </dev/null | {HAS_EXPIRED}"


def make_rejection_test(address: str, port: int, *, name: str, ca_file: str) -> str:
    """Return a sh command that succeeds if the server presents a certificate that is not valid for `name`."""
    options = f"-CAfile {sh(ca_file)} -partial_chain -verify_{'ip' if is_address(name) else 'hostname'} {sh(name)}"
    return f"{make_handshake_command(address, port)} {options} </dev/null 2>&1 | grep -q '^verify error'"


def make_handshake_command(address: str, port: int | str) -> str:
    """Return a sh command that connects with TLS, and prints the server's certificate among other details."""
    return f"SSL_CERT_FILE=/dev/null timeout 15 openssl s_client -connect {sh(endpoint(address, port))}"


def pack_output(command: str) -> str:
    """Return a sh command that prints the output of `command` as one word, compressed and in base64."""
    return f"{command} | gzip -c | base64 -w 0"


def unpack_json_object(word: str) -> dict[str, Any]:
    """Return the JSON object in a response from `pack_output`, or an empty dict if the object is missing or cut off."""
    try:
        text = gzip.decompress(base64.b64decode(word)).decode()
        return dict(json.loads(text[text.index("{") :]))
    except OSError, EOFError, ValueError:
        return {}


def unpack_ok_response(word: str) -> object:
    """Return the JSON in a response from `pack_output`, or None if its status is not 200 or it is cut off."""
    status, document = unpack_response(word)
    return document if status == 200 else None


def unpack_response(word: str) -> tuple[int, Any]:
    """Return the status and the JSON of a response from `pack_output`, or (0, None) if either is missing."""
    try:
        headers, _, body = gzip.decompress(base64.b64decode(word)).partition(b"\n\n")
        return int(headers.split()[1]), json.loads(body)  # the status is the second word, as in `HTTP/1.0 200 OK`
    except OSError, EOFError, ValueError, IndexError:
        return 0, None


def make_basic_auth_command(user_and_password: str) -> str:
    """Return bash code that sets `$head` to an `Authorization: Basic` header.

    `user_and_password` is a bash word that expands to `user:password`.
    """
    return rf"""head="Authorization: Basic $(printf %s {user_and_password} | base64 -w 0)"$'\r\n'"""
