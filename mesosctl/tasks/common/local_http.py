"""Shell commands with which a host queries its own services over HTTP."""

from __future__ import annotations

import base64
import gzip
import json
from typing import Any

from mesosctl.tasks.common import endpoint
from mesosctl.templates.filters import sh

TLS_CLIENT = "SSL_CERT_FILE=/dev/null openssl s_client -quiet -connect"
"""Followed by an endpoint. It verifies no certificate, yet would spend most of its time on loading the system's
authorities."""


def get(address: str, port: str, path: str, *, tls: bool = False, credential: str = "", body: str = "") -> str:
    """A sh command that prints the answer to a GET, including its head. It uses bash, because not every host has an
    HTTP client.

    `credential`: bash commands that set `$head` to a header line. Its content appears on no command line.
    `body`: JSON on one line, which makes the request a POST.
    """
    head, value = ("%s", ' "$head"') if credential else ("", "")
    request = f"printf 'GET {path} HTTP/1.0\\r\\n{head}\\r\\n'{value}"
    if body:
        head += rf"Content-Type: application/json\r\nContent-Length: {len(body.encode())}\r\n"
        request = rf"printf 'POST {path} HTTP/1.0\r\n{head}\r\n%s'{value} {sh(body)}"
    if tls:
        ask = f"{request} | {TLS_CLIENT} {sh(endpoint(address, port))}"
    else:
        ask = f"exec 3<>/dev/tcp/{address}/{port} && {request} >&3 && cat <&3"
    if credential:
        ask = f"{credential}; {ask}"
    seconds = 15 if tls else 5  # a busy host takes long to start openssl
    return f"timeout {seconds} bash -c {sh(ask)} 2>/dev/null | tr -d '\\r'"


def packed(command: str) -> str:
    """A sh command that prints a long answer as one short word."""
    return f"{command} | gzip -c | base64 -w 0"


def unpacked(word: str) -> dict[str, Any]:
    """The JSON object in a `packed` answer; empty if it is missing or cut off."""
    try:
        text = gzip.decompress(base64.b64decode(word)).decode()
        return dict(json.loads(text[text.index("{") :]))
    except (OSError, EOFError, ValueError):
        return {}


def document_in(word: str) -> object:
    """The JSON in a `packed` answer with the status 200; None for any other, and for one that is cut off."""
    try:
        head, _, body = gzip.decompress(base64.b64decode(word)).partition(b"\n\n")
        return json.loads(body) if head.split()[1:2] == [b"200"] else None
    except (OSError, EOFError, ValueError):
        return None


def basic(credential: str) -> str:
    """A bash command that sets `$head` to the credential in a word of bash, `user:password`."""
    return rf"""head="Authorization: Basic $(printf %s {credential} | base64 -w 0)"$'\r\n'"""
