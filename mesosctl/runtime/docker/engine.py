"""An asynchronous client for the Docker Engine API, over the engine's Unix socket.

The client has only the calls that the Mesos agent and the Docker executor need. It uses the newest API version that
both the client and the engine support. Lists of containers, descriptions of images and `docker info` are decoded into
structs (see `answers.py`). All other responses stay plain JSON values.

Failures raise `EngineError`, or its subclass `EngineAway` if the engine did not answer at all.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import json
import re
import uuid
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from datetime import datetime
from typing import Any, NamedTuple
from urllib.parse import quote

import aiohttp
import msgspec

from mesosctl.runtime import raw_http
from mesosctl.runtime.docker.answers import ContainerSummary, EngineInfo, ImageSummary, decode, decode_each

Json = dict[str, Any]

STDOUT, STDERR = 1, 2
NEWEST_API_VERSION = 1, 51
"""The newest version of the API that this client knows (Docker 28.3)."""
_IDENTITY_SINCE = 1, 53
"""From this API version on, the engine reports from where an image was pulled."""
_MAC_PER_NETWORK_SINCE = 1, 44
"""From this API version on, a container's MAC address is set per network."""
_BAD_REQUEST, _NOT_FOUND, _CONFLICT = 400, 404, 409
_FRAME_HEADER_BYTES = 8
_TIMESTAMP = re.compile(rb"(\d{4}-\d\d-\d\dT[\d:]{8})\.(\d{9})(Z|[+-]\d\d:\d\d) ")
"""Matches the start of a log entry, and captures its time in whole seconds, the nanoseconds and the time zone."""
_SWAP_FACTOR = 2
"""Docker's default limit for memory and swap together, as a multiple of the memory limit."""


class EngineError(Exception):
    """A call to the engine has failed. `status` is the HTTP status of a refusal, or 0 for other failures."""

    def __init__(self, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.status = status

    @property
    def is_lack_of_space(self) -> bool:
        """Whether the disk is full. The engine has no error code for that, but passes on the text of ENOSPC."""
        return "no space left on device" in str(self).lower()


class EngineAway(EngineError):
    """The engine has not answered. Containers may still be running, because they can outlive the engine."""


class LogEntry(NamedTuple):
    """A line in a container's log, or a part of a long line. `time_ns` is when the engine has read it."""

    stream: int
    time_ns: int
    text: bytes


class Engine:
    """A connection to the Docker engine. Create it in the running event loop that uses it."""

    def __init__(self, socket: str) -> None:
        """`socket` is a path, with or without `unix://`."""
        self._socket = socket.removeprefix("unix://")
        connector = aiohttp.UnixConnector(path=self._socket, limit=0)
        self._session = aiohttp.ClientSession(connector=connector, timeout=aiohttp.ClientTimeout(total=None))
        self._version: tuple[int, int] | None = None
        """The negotiated API version. None before the first call."""

    async def close(self) -> None:
        await self._session.close()

    async def ping(self) -> tuple[int, int]:
        """Negotiate the version of the API, and return the engine's newest. Raises EngineError if no engine answers."""
        async with self._send("GET", "/_ping") as answer:
            match = re.fullmatch(r"(\d+)\.(\d+)", answer.headers.get("Api-Version", ""))
        engine_version = (int(match[1]), int(match[2])) if match else NEWEST_API_VERSION
        self._version = min(NEWEST_API_VERSION, engine_version)
        return engine_version

    async def info(self) -> EngineInfo:
        """Return what `docker info` shows, such as the drivers for logs and for control groups."""
        with self._decoding():
            return decode(await self._call("GET", "/info"), EngineInfo)

    # Images

    async def inspect_image(self, image: str) -> ImageSummary | None:
        """Return an image, by name or id, or None if it does not exist."""
        details = await self._get_or_none(f"/images/{quote(image)}/json")
        with self._decoding():
            return None if details is None else decode(details, ImageSummary)

    async def list_pull_sources(self, id: str) -> list[str] | None:
        """Return the repositories from which containerd's store has pulled an image, or None if it cannot tell."""
        if await self.ping() < _IDENTITY_SINCE:
            return None
        # Other calls keep the older API, because 1.52 drops fields of containers that we pass on to frameworks.
        async with self._send("GET", "/v{}.{}/images/{}/json".format(*_IDENTITY_SINCE, id)) as answer:
            with self._decoding():
                return [pull.repository for pull in decode(await answer.json(), ImageSummary).identity.pull]

    async def release_pull_leases(self) -> None:
        """Make containerd's store drop the layers of all unfinished pulls."""
        # The engine does that whenever it prunes images. No image has this label, so none is removed.
        await self._call("POST", "/images/prune", {"filters": json.dumps({"label": [uuid.uuid4().hex]})})

    async def list_images(self) -> list[ImageSummary]:
        """Return all images, including those without a name."""
        with self._decoding():
            return decode_each(await self._call("GET", "/images/json", {"all": "1"}), ImageSummary)

    async def list_images_in_use(self) -> set[str]:
        """Return the ids of the images that any container uses, whether or not the container is running."""
        return {container.image_id for container in await self._list_containers()}

    async def remove_image(self, reference: str) -> None:
        """Remove one name of an image. The image itself is removed with its last name.

        The removal is never forced. Nothing happens if the name does not exist.
        """
        with _ignoring_statuses(_NOT_FOUND):
            await self._call("DELETE", f"/images/{quote(reference)}", {"noprune": "1"})

    async def pull(self, image: str, login: Mapping[str, str] | None, on_progress: Callable[[Json], None]) -> None:
        """Pull an image, and pass each of the engine's progress messages to `on_progress`.

        `login` has the credentials for the registry, as the API's AuthConfig object.
        """
        headers = {}
        if login:
            headers["X-Registry-Auth"] = base64.urlsafe_b64encode(json.dumps(login).encode()).decode()
        name, tag = split_image(image)
        async with self._request("POST", "/images/create", {"fromImage": name, "tag": tag}, None, headers) as answer:
            # The engine streams its progress, and reports errors in that stream.
            async for line in answer.content:
                progress = json.loads(line)
                if problem := (progress.get("errorDetail") or {}).get("message") or progress.get("error"):
                    raise EngineError(problem)
                on_progress(progress)

    # Containers

    async def create(self, name: str, body: Json) -> None:
        """Create a container. The request `body` is adapted to the engine's version."""
        if self._version is None:
            await self.ping()
        if "MacAddress" in body and self._version and self._version >= _MAC_PER_NETWORK_SINCE:
            body = _move_mac_to_network(body)
        await self._call("POST", "/containers/create", {"name": name}, body)

    async def read_archive(self, name: str, path: str, max_bytes: int) -> bytes:
        """Return a container's file as a tar archive, cut off after `max_bytes`. Empty if there is no such file."""
        content = b""
        with _ignoring_statuses(_NOT_FOUND):
            async with self._request("GET", f"/containers/{name}/archive", {"path": path}, None) as answer:
                while len(content) < max_bytes and (chunk := await answer.content.read(max_bytes - len(content))):
                    content += chunk
        return content

    async def start(self, name: str) -> None:
        await self._call("POST", f"/containers/{name}/start")

    async def inspect(self, name: str) -> Json | None:
        """Return everything about a container, or None if it does not exist."""
        return await self._get_or_none(f"/containers/{name}/json")

    async def wait(self, name: str) -> int:
        """Wait until a container has exited, and return its exit code."""
        result = await self._call("POST", f"/containers/{name}/wait")
        if result is None:
            raise EngineAway(f"Docker engine at {self._socket}: it has stopped waiting for {name}")
        return int(result["StatusCode"])

    async def kill(self, name: str, signal: str) -> None:
        """Send a signal. Does nothing if the container is not running."""
        with _ignoring_statuses(_NOT_FOUND, _CONFLICT):
            await self._call("POST", f"/containers/{name}/kill", {"signal": signal})

    async def remove(self, name: str) -> None:
        """Remove a container with its anonymous volumes, running or not. Does nothing if it does not exist."""
        with _ignoring_statuses(_NOT_FOUND, _CONFLICT):
            await self._call("DELETE", f"/containers/{name}", {"force": "1", "v": "1"})

    async def update(self, name: str, resources: Json) -> None:
        """Change the limits of a container. Does nothing if the container does not exist.

        Docker has a second limit for memory plus swap, which must not be below the memory limit. So when the memory
        limit changes, the second limit is scaled by the same factor.
        """
        if (details := await self.inspect(name)) is None:
            return

        memory = details["HostConfig"].get("Memory") or 0
        memory_and_swap = details["HostConfig"].get("MemorySwap") or 0
        # A negative value means unlimited swap, which needs no scaling.
        if "Memory" in resources and memory_and_swap >= 0:
            factor = memory_and_swap / memory if memory and memory_and_swap else _SWAP_FACTOR
            resources = {**resources, "MemorySwap": int(resources["Memory"] * factor)}

        with _ignoring_statuses(_NOT_FOUND):
            await self._call("POST", f"/containers/{name}/update", body=resources)

    async def list_containers_with_label(self, label: str) -> list[ContainerSummary]:
        """Return all containers with a label `name=value`, running or not."""
        return await self._list_containers(filters=json.dumps({"label": [label]}))

    async def _list_containers(self, **query: str) -> list[ContainerSummary]:
        with self._decoding():
            return decode_each(await self._call("GET", "/containers/json", {"all": "1", **query}), ContainerSummary)

    async def stats(self, name: str) -> Json | None:
        """Return one sample of a container's usage, or None if it does not exist."""
        return await self._get_or_none(f"/containers/{name}/stats", {"stream": "false", "one-shot": "true"})

    async def output(self, name: str, *, tty: bool, ready: Callable[[], None]) -> AsyncIterator[tuple[int, bytes]]:
        """Attach to a container, and yield (STDOUT or STDERR, data) until the container exits.

        The callback `ready` is called once the stream is open. To get all of the output, start the container only after
        `ready` has been called.
        """
        query = {"stream": "1", "stdout": "1", "stderr": "1"}
        async with self._request("POST", f"/containers/{name}/attach", query, None) as answer:
            ready()
            if tty:
                async for chunk in answer.content.iter_any():
                    yield STDOUT, chunk
                return
            async for frame in read_frames(answer.content):
                yield frame

    async def read_log(self, name: str, *, tty: bool, since_ns: int, follow: bool) -> AsyncIterator[LogEntry]:
        """Yield a container's log from a time on. With `follow`, continue until the container or the engine exits."""
        seconds, nanoseconds = divmod(since_ns, 10**9)
        query = {"stdout": "1", "stderr": "1", "timestamps": "1"}
        query |= {"since": f"{seconds}.{nanoseconds:09}", "follow": str(int(follow))}
        async with self._request("GET", f"/containers/{name}/logs", query, None) as answer:
            async for stream, data in (_split_terminal_log if tty else read_frames)(answer.content):
                # The engine reports a damaged log within the stream, without a timestamp.
                if not (stamp := _TIMESTAMP.match(data)):
                    raise EngineError(data.decode(errors="replace").strip())
                seconds = int(datetime.fromisoformat((stamp[1] + stamp[3]).decode()).timestamp())
                yield LogEntry(stream, seconds * 10**9 + int(stamp[2]), data[stamp.end() :])

    async def read_last_output(self, name: str) -> bytes:
        """Return the last few lines of a container's log. The headers of the stream's frames are left in."""
        query = {"stdout": "1", "stderr": "1", "tail": "5"}
        async with self._request("GET", f"/containers/{name}/logs", query, None) as answer:
            return await answer.read()

    async def run(
        self, name: str, arguments: list[str], environment: list[str], running: asyncio.Event | None = None
    ) -> int:
        """Run a program inside a running container, and return its exit code. Its output is discarded.

        The event `running` is set while the program runs, so that callers can tell a slow program from a slow engine.
        """
        running = running or asyncio.Event()
        body = {"Cmd": arguments, "Env": environment, "AttachStdout": True, "AttachStderr": True}
        created = await self._call("POST", f"/containers/{name}/exec", body=body)
        start_options = {"Detach": False, "Tty": False}
        async with self._request("POST", f"/exec/{created['Id']}/start", None, start_options) as answer:
            running.set()
            async for _ in answer.content.iter_any():
                pass
        running.clear()

        exec_state = await self.inspect_exec(created["Id"])
        # The exit code is missing if the engine was restarted, or is about to exit.
        if exec_state is None or exec_state["ExitCode"] is None:
            raise EngineAway(f"Docker engine at {self._socket}: it has lost track of the command")
        return int(exec_state["ExitCode"])

    # Interactive commands in a running container, as with `docker exec -i`

    async def create_exec(
        self, name: str, arguments: list[str], environment: list[str], *, tty: bool, size: tuple[int, int] | None
    ) -> str:
        """Prepare a command in a running container, and return the command's id.

        `size` is the terminal's (rows, columns).
        """
        body: Json = {"Cmd": arguments, "Env": environment, "Tty": tty, "ConsoleSize": size}
        body |= {"AttachStdin": True, "AttachStdout": True, "AttachStderr": True}
        return str((await self._call("POST", f"/containers/{name}/exec", body=body))["Id"])

    async def start_exec(self, id: str, *, tty: bool) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Start a prepared command, and return the streams for its output and its input.

        If the command has no terminal, the caller must split the output with `read_frames`. This method does not use
        aiohttp, because the engine turns the HTTP connection into a raw stream, and aiohttp does not support that.
        """
        assert self._version is not None
        body = json.dumps({"Detach": False, "Tty": tty})
        request = (
            f"POST /v{self._version[0]}.{self._version[1]}/exec/{id}/start HTTP/1.1\r\nHost: docker\r\n"
            "Connection: Upgrade\r\nUpgrade: tcp\r\nContent-Type: application/json\r\n"
            f"Content-Length: {len(body)}\r\n\r\n{body}"
        )

        try:
            with contextlib.ExitStack() as close_on_failure:
                reader, writer = await asyncio.open_unix_connection(self._socket)
                close_on_failure.callback(writer.close)
                writer.write(request.encode())
                status, _ = await raw_http.read_head(reader)
                if status >= _BAD_REQUEST:
                    raise EngineError(_parse_error_message(await reader.readline()), status)
                close_on_failure.pop_all()
        except (OSError, EOFError, ValueError) as error:
            raise EngineError(f"Docker engine at {self._socket}: {str(error) or type(error).__name__}") from None
        return reader, writer

    async def resize_exec(self, id: str, rows: int, columns: int) -> None:
        await self._call("POST", f"/exec/{id}/resize", {"h": str(rows), "w": str(columns)})

    async def inspect_exec(self, id: str) -> Json | None:
        """Return the state of a command, or None if its container is gone."""
        return await self._get_or_none(f"/exec/{id}/json")

    # Requests

    @contextlib.contextmanager
    def _decoding(self) -> Iterator[None]:
        """Raise EngineError for an answer of the wrong shape, so that callers treat it like any other failed call."""
        try:
            yield
        except msgspec.ValidationError as error:
            raise EngineError(f"Docker engine at {self._socket}: unexpected answer: {error}") from None

    async def _get_or_none(self, path: str, query: Mapping[str, str] | None = None) -> Json | None:
        """Return the JSON object at a path, or None if the engine answers 404."""
        with _ignoring_statuses(_NOT_FOUND):
            answer: Json | None = await self._call("GET", path, query)
            return answer
        return None

    async def _call(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        body: Json | None = None,
    ) -> Any:
        """Send a request, and return the response's parsed JSON, or None if the body is empty."""
        async with self._request(method, path, query, body) as answer:
            content = await answer.read()
            return json.loads(content) if content else None

    @contextlib.asynccontextmanager
    async def _request(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None,
        body: Json | None,
        headers: Mapping[str, str] | None = None,
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Send a request with the negotiated API version, and yield the response. Raises EngineError.

        If the engine rejects the version that was negotiated earlier, Docker has been upgraded or downgraded since. The
        version is then negotiated again, and the request is repeated once.
        """
        # There are at most two attempts, and only the first may use the version that was negotiated earlier.
        for uses_cached_version in (self._version is not None, False):
            if not uses_cached_version:
                await self.ping()
            assert self._version is not None
            prefix = "/v{}.{}".format(*self._version)

            try:
                async with self._send(method, prefix + path, query, body, headers) as answer:
                    yield answer
                return
            except EngineError as error:
                is_version_rejected = error.status == _BAD_REQUEST and "client version" in str(error)
                if not (uses_cached_version and is_version_rejected):
                    raise

    @contextlib.asynccontextmanager
    async def _send(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        body: Json | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Send a request without adding the API version to `path`, and yield the response.

        Raises EngineError for an error status, and EngineAway if the connection fails.
        """
        if self._session.closed:
            raise EngineError(f"Docker engine at {self._socket}: the connection is closed")
        try:
            async with self._session.request(
                method, f"http://docker{path}", params=query, json=body, headers=headers
            ) as answer:
                if answer.status >= 400:
                    raise EngineError(_parse_error_message(await answer.read()), answer.status)
                yield answer
        except (aiohttp.ClientError, OSError, ValueError) as error:
            raise EngineAway(f"Docker engine at {self._socket}: {str(error) or type(error).__name__}") from None


def _move_mac_to_network(body: Json) -> Json:
    """Return the body of a create call with the container's MAC address moved to its network."""
    network = body.get("HostConfig", {}).get("NetworkMode") or "default"
    networking = body.get("NetworkingConfig") or {}
    endpoints = networking.get("EndpointsConfig") or {}
    endpoints = {**endpoints, network: {**(endpoints.get(network) or {}), "MacAddress": body["MacAddress"]}}
    rest = {name: value for name, value in body.items() if name != "MacAddress"}
    return {**rest, "NetworkingConfig": {**networking, "EndpointsConfig": endpoints}}


def _parse_error_message(content: bytes) -> str:
    try:
        return str(json.loads(content)["message"])
    except (ValueError, KeyError, TypeError):
        return content.decode(errors="replace").strip()


@contextlib.contextmanager
def _ignoring_statuses(*statuses: int) -> Iterator[None]:
    """Suppress an EngineError that has one of these HTTP statuses."""
    try:
        yield
    except EngineError as error:
        if error.status not in statuses:
            raise


async def read_frames(content: aiohttp.StreamReader | asyncio.StreamReader) -> AsyncIterator[tuple[int, bytes]]:
    """Split Docker's multiplexed output stream, and yield (STDOUT or STDERR, data) for each frame.

    A frame has one byte for the stream, three zero bytes, four bytes for the size, and then the data.
    """
    while True:
        try:
            head = await content.readexactly(_FRAME_HEADER_BYTES)
            yield head[0], await content.readexactly(int.from_bytes(head[4:], "big"))
        except (EOFError, aiohttp.ClientError):
            return


async def _split_terminal_log(content: aiohttp.StreamReader) -> AsyncIterator[tuple[int, bytes]]:
    """Yield (STDOUT, entry) for the timestamped log of a container with a terminal, which has no frames."""
    pending = b""
    async for chunk in content.iter_any():
        *lines, pending = (pending + chunk).split(b"\n")
        entries = [part for line in lines for part in _split_long_line(line + b"\n")]
        *complete, pending = _split_long_line(pending)
        for entry in (*entries, *complete):
            yield STDOUT, entry
    if pending:
        yield STDOUT, pending


def _split_long_line(line: bytes) -> list[bytes]:
    """Return the entries of one line. The engine logs a long line in parts, which all begin with the same timestamp."""
    stamp = _TIMESTAMP.match(line)
    return [stamp[0] + part for part in line.split(stamp[0])[1:]] if stamp else [line]


def split_image(image: str) -> tuple[str, str]:
    """Split the name of an image from its tag (or digest), which is "latest" by default."""
    if "@" in image:
        name, _, digest = image.partition("@")
        return name, digest
    name, colon, tag = image.rpartition(":")
    # A colon that is followed by a slash belongs to the port of a registry.
    return (name, tag) if colon and "/" not in tag else (image, "latest")
