"""The command `mesosctl api`, which sends any HTTP request to the leading Mesos master or to Marathon.

It works like curl, but it finds the leader, trusts the cluster's certificate authority, and sends the user's
credentials. The response is printed as it arrives, so event streams work too.
"""

import codecs
import http.client
import json
import os
import sys
from collections.abc import Iterator
from contextlib import closing, suppress

import click

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.operations.api_call import build_api_call, choose_server
from mesosctl.cli.common import dry_run_option
from mesosctl.cli.connection import announce_cluster, connection_options
from mesosctl.cli.screen import echo, show_would_change
from mesosctl.errors import ExitCode, MesosctlError
from mesosctl.support import user_files
from mesosctl.support.text import printable


@click.command(short_help="Send an HTTP request to Marathon or the leading master.")
@click.argument("path")
@click.option("-X", "--method", metavar="METHOD", help="HTTP method. Default: GET, or POST with --data.")
@click.option("-d", "--data", metavar="TEXT|@FILE|-", help="The request body: text, a file, or standard input.")
@click.option(
    "-H", "--header", "headers", metavar="'NAME: VALUE'", multiple=True, help="Add a request header. Repeatable."
)
@click.option(
    "--to",
    type=click.Choice(["master", "marathon"]),
    help="The server to send the request to. By default, the path decides.",
)
@click.option("-v", "--verbose", is_flag=True, help="Show the status and headers of the response on standard error.")
@dry_run_option
@connection_options
def api(
    path: str,
    method: str | None,
    data: str | None,
    headers: tuple[str, ...],
    to: str | None,
    verbose: bool,
    dry_run: bool,
    connection: ClusterConnection,
) -> ExitCode:
    """Send an HTTP request to Marathon or the leading master.

    The command uses the cluster's CA certificate and credentials, and prints the response. Paths that begin with /v0,
    /v1, /v2, /ping, /metrics or /logging go to Marathon. Other paths go to the master. Use --to to choose the server
    yourself.

    Exits with 0 if the HTTP status is 2xx, and otherwise with 1.

    \b
    Examples:
      mesosctl api /v2/queue
      mesosctl api /v2/events
      mesosctl api /api/v1 -d '{"type": "GET_QUOTA"}'
      mesosctl api -X PUT /weights -d @weights.json
    """
    call = build_api_call(path, method, None if data is None else _read_request_body(data), headers)
    with closing(choose_server(connection, call, to)) as server:
        if dry_run:
            show_would_change(printable(f"send {call.method} {server.url}{call.target}"))
            return ExitCode.CHANGES_PENDING if call.may_change_cluster else ExitCode.OK

        if call.may_change_cluster:
            announce_cluster(connection)
        # There is no timeout, because an event stream may be silent for a long time.
        response = server.open(call.method, call.target, call.body, call.headers, seconds=None)
        if verbose:
            status_line = f"{server.url}{call.target}: {response.status} {response.reason}"
            header_lines = [f"{name}: {value}" for name, value in response.getheaders()]
            echo("\n".join((status_line, *header_lines, "")), escape=True, err=True)

        _print_body(response, _read_chunks(response, server.url))

    if response.status >= 300:
        fixes = {401: "check the login: --user NAME", 307: f"it redirects to {response.getheader('Location')}"}
        what = f"{call.method} {call.path}: {response.status} {response.reason}"
        raise MesosctlError(what, where=server.url, fix=fixes.get(response.status))
    return ExitCode.OK


def _read_request_body(data: str) -> bytes:
    """Return the bytes that --data stands for: standard input for `-`, a file for `@FILE`, or else the text itself."""
    if data == user_files.STDIN or data.startswith("@"):
        return user_files.read_bytes(data.removeprefix("@"), user_files.REQUEST_BODY)
    return os.fsencode(data)


def _read_chunks(response: http.client.HTTPResponse, url: str) -> Iterator[bytes]:
    """Yield the body of a response as it arrives. Raises MesosctlError if the connection ends too early."""
    try:
        while chunk := response.read1(2**16):
            yield chunk
        # `length` is the number of bytes that Content-Length announced, but that have not arrived.
        if response.length:
            raise http.client.IncompleteRead(b"")
    except OSError, http.client.HTTPException:
        raise MesosctlError("the connection was lost before the response was complete", where=url) from None


def _print_body(response: http.client.HTTPResponse, chunks: Iterator[bytes]) -> None:
    """Print the body of a response as it arrives.

    A pipe or file gets the bytes unchanged. On a terminal, JSON is indented, control characters are neutralized, and
    the output ends with a newline.
    """
    if not sys.stdout.isatty():
        chunk = b"\n"  # so that an empty body counts as ending in a newline
        for chunk in chunks:
            sys.stdout.buffer.write(chunk)
            sys.stdout.buffer.flush()
        # The caller is about to print an error. A CI log mixes standard output and standard error, so make sure that
        # the error begins on a new line.
        if response.status >= 300 and not chunk.endswith(b"\n"):
            echo(err=True)
        return

    decoder = codecs.getincrementaldecoder("utf-8")(errors="replace")
    last_character = "\n"
    if response.headers.get_content_subtype() == "json":
        chunks = _indent_json(chunks)
    for text in map(decoder.decode, chunks):
        echo(printable(text), nl=False)
        last_character = text[-1:] or last_character
    if last_character != "\n":
        echo()


def _indent_json(chunks: Iterator[bytes]) -> Iterator[bytes]:
    """Yield the body indented if it is one JSON object or array, and otherwise yield its chunks unchanged."""
    body = next(chunks, b"")
    # The master's event stream also has the content type JSON. That stream never ends, so it must not be read whole.
    # The following test excludes the stream, because the stream begins with a number: the length of its first record.
    if body.lstrip()[:1] in (b"{", b"["):
        body += b"".join(chunks)
        with suppress(ValueError):
            body = json.dumps(json.loads(body), indent=2, ensure_ascii=False).encode(errors="replace")
    yield body
    yield from chunks
