"""Requests an https URL through a proxy that speaks TLS itself.

That puts one TLS session inside another, which the sockets of urllib cannot do. So aiohttp sends the request, and its
response is dressed as one of urllib.
"""

from __future__ import annotations

import asyncio
import email.message
import io
import urllib.request
import urllib.response
from collections.abc import Coroutine, Mapping
from typing import Any, TypeVar

import aiohttp
from yarl import URL

from mesosctl.shared import client_tls

Result = TypeVar("Result")


def open_through_tls_proxy(
    request: urllib.request.Request, proxy: str, proxy_headers: Mapping[str, str]
) -> urllib.response.addinfourl:
    """Send a request, and return its response without following redirects. Raises OSError."""
    body = _Body()
    try:
        response = body.send(request, proxy, proxy_headers)
    except BaseException:
        body.close()
        raise

    headers = email.message.Message()
    for name, value in response.headers.items():
        headers[name] = value
    result = urllib.response.addinfourl(io.BufferedReader(body), headers, request.full_url, response.status)
    setattr(result, "msg", response.reason)  # noqa: B010 - urllib reads it, although the class does not declare it
    return result


class _Body(io.RawIOBase):
    """The body of one response. Its event loop runs only while the caller waits."""

    _response: aiohttp.ClientResponse

    def __init__(self) -> None:
        self._runner = asyncio.Runner()
        self._session: aiohttp.ClientSession | None = None

    def send(
        self, request: urllib.request.Request, proxy: str, proxy_headers: Mapping[str, str]
    ) -> aiohttp.ClientResponse:
        async def get() -> aiohttp.ClientResponse:
            self._session = aiohttp.ClientSession(
                connector=aiohttp.TCPConnector(ssl=client_tls.create_context()),
                timeout=aiohttp.ClientTimeout(sock_connect=request.timeout, sock_read=request.timeout),
                auto_decompress=False,
            )
            headers = {**dict(request.header_items()), "Accept-Encoding": "identity"}
            url = URL(request.full_url, encoded=True)
            # aiohttp's timeouts do not cover the wait for the proxy's answer to CONNECT.
            async with asyncio.timeout(request.timeout):
                return await self._session.get(
                    url, headers=headers, proxy=proxy, proxy_headers=proxy_headers, allow_redirects=False
                )

        self._response = self._wait_for(get())
        return self._response

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        chunk = self._wait_for(self._response.content.read(len(buffer)))
        buffer[: len(chunk)] = chunk
        return len(chunk)

    def close(self) -> None:
        if self._session and not self._session.closed:
            self._runner.run(self._session.close())
        self._runner.close()
        super().close()

    def _wait_for(self, step: Coroutine[Any, Any, Result]) -> Result:
        try:
            return self._runner.run(step)
        except TimeoutError:
            raise TimeoutError from None
        # The text of some of aiohttp's errors has the URL, whose query may be a secret.
        except aiohttp.ClientHttpProxyError as error:
            raise OSError(f"Tunnel connection failed: {error.status} {error.message}") from None
        except aiohttp.ClientConnectorError as error:
            raise OSError(str(error)) from None
        except aiohttp.ClientError as error:
            raise OSError(f"the connection failed ({type(error).__name__})") from None
