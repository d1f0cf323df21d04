"""A minimal Mesos scheduler. mesosctl's checks use it to launch short test tasks ("probes") on agents.

The scheduler registers its framework without a failover timeout. So when the connection closes, the master removes the
framework and kills its tasks, even if mesosctl has crashed.

The scheduler uses Mesos' v1 scheduler API with JSON (docs/scheduler-http-api.md of Apache Mesos).
"""

import http.client
import json
import queue
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Self

from mesosctl.errors import MesosctlError
from mesosctl.transport import TransportError
from mesosctl.transport.http.client import HttpClient

Json = dict[str, Any]
PATH = "/api/v1/scheduler"
SUBSCRIBE_SECONDS = 15.0
_NOT_LEADING = (307, 503)
"""The HTTP statuses of a master that is not the leader."""


class TransientFramework:
    """A context manager that subscribes a framework for the duration of a `with` block.

    `info` is the JSON of the FrameworkInfo. `connect` returns a new connection to a URL. Entering the block raises
    MesosctlError if none of the `masters` accepts the framework.
    """

    def __init__(self, connect: Callable[[str], HttpClient], masters: Sequence[str], info: Json) -> None:
        self._connect = connect
        self._masters = masters
        self._info = {**info, "failover_timeout": 0, "checkpoint": False}
        self._events: queue.SimpleQueue[Json] = queue.SimpleQueue()
        self._id: Json = {}
        self._idle_servers: list[HttpClient] = []
        """The connections of finished calls. Later calls reuse them, which saves the round trips of a TLS handshake."""
        self.leader = ""
        """The URL of the master that has accepted the subscription."""

    def __enter__(self) -> Self:
        answer = self._subscribe()
        self._headers = {"Mesos-Stream-Id": answer.getheader("Mesos-Stream-Id", "")}
        threading.Thread(target=self._read_events, args=(answer,), daemon=True).start()
        try:
            event = self.next_event(SUBSCRIBE_SECONDS)
            if not event or "subscribed" not in event:
                raise MesosctlError("the master does not confirm the subscription")
        except BaseException:
            self._stream.abort()
            raise
        self._id = event["subscribed"]["framework_id"]
        return self

    def __exit__(self, *_: object) -> None:
        try:
            with suppress(MesosctlError):
                self.call("TEARDOWN")
        finally:
            self._stream.abort()
            for server in list(self._idle_servers):
                server.close()

    def next_event(self, seconds: float) -> Json | None:
        """Return the next event, or None if none arrives within `seconds`.

        Raises MesosctlError once the subscription has ended.
        """
        try:
            event = self._events.get(timeout=max(seconds, 0))
        except queue.Empty:
            return None
        if "error" in event:
            raise MesosctlError(f"the master has ended the subscription: {event['error'].get('message')}")
        return event

    def call(self, kind: str, **fields: Any) -> None:
        """Send a call of the type `kind` with these fields. Raises MesosctlError if it fails.

        Several threads may call this method at once, because a connection carries only one call at a time.
        """
        body: Json = {"framework_id": self._id, "type": kind}
        if fields:
            body[kind.lower()] = fields

        try:
            server = self._idle_servers.pop()
        except IndexError:
            server = self._connect(self.leader)
        try:
            # A repeated ACCEPT would fail the task, because its offer is already used.
            answer = server.request("POST", PATH, body, headers=self._headers, is_repeatable=kind != "ACCEPT")
        finally:
            self._idle_servers.append(server)
        if answer.status >= 300:
            raise MesosctlError(f"the master refuses {kind}: {answer.body.decode(errors='replace').strip()}")

    def _subscribe(self) -> http.client.HTTPResponse:
        """Send SUBSCRIBE to each master until the leader accepts it, and return the leader's response.

        The body of that response is the stream of events.
        """
        failure = MesosctlError("no master leads")
        for url in self._masters:
            self._stream = self._connect(url)
            try:
                answer = self._stream.stream(PATH, {"type": "SUBSCRIBE", "subscribe": {"framework_info": self._info}})
            except TransportError as error:
                failure = error
                continue

            if answer.status == 200:
                self.leader = url
                return answer

            answer.close()
            self._stream.close()
            if answer.status not in _NOT_LEADING:
                raise MesosctlError(f"the master refuses the probe's framework: {answer.status} {answer.reason}")
        raise failure

    def _read_events(self, answer: http.client.HTTPResponse) -> None:
        """Put each event of the response into the queue. When the response ends, add an error event.

        This method runs in its own thread. In the response, each event consists of its length, a line break, and its
        JSON.
        """
        with suppress(OSError, ValueError, http.client.HTTPException), answer:
            while length := answer.readline().strip():
                self._events.put(json.loads(answer.read(int(length))))
        self._stream.close()
        self._events.put({"error": {"message": "the connection was closed"}})
