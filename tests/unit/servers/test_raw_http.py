"""The requests that probes send, and what they read from a response."""

import asyncio

import pytest

from mesosctl.runtime import raw_http


def read(response: bytes) -> tuple[raw_http.ResponseHead, bytes]:
    async def run():
        reader = asyncio.StreamReader(limit=100)
        reader.feed_data(response)
        reader.feed_eof()
        return await raw_http.read_head(reader), await reader.read()

    return asyncio.run(run())


def test_a_request_asks_to_close_the_connection():
    request = raw_http.format_request("GET", "/up?a=1", {"Host": "shop.example"})
    assert request == b"GET /up?a=1 HTTP/1.1\r\nHost: shop.example\r\nConnection: close\r\n\r\n"


def test_the_head_is_read_and_the_body_is_left():
    head, body = read(b"HTTP/1.0 302 Found\r\nLocation:  http://shop.example:81/\r\n\r\nbody")
    assert (head, body) == ((302, {"location": "http://shop.example:81/"}), b"body")


@pytest.mark.parametrize(
    ("response", "error", "message"),
    [
        (b"SSH-2.0-OpenSSH\r\n\r\n", ValueError, "not HTTP"),
        (b"HTTP/1.1 OK\r\n\r\n", ValueError, "not HTTP"),
        (b"HTTP/1.1 200 OK\r\n" + b"a: b\r\n" * 50, ValueError, "too long"),
        (b"HTTP/1.1 200 OK\r\n", EOFError, "bytes read"),
    ],
)
def test_an_invalid_response_is_an_error(response, error, message):
    with pytest.raises(error, match=message):
        read(response)
