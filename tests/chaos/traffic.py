"""Requests at a steady pace, as a load balancer in front of an app would send them.

Every Marathon is asked for the app's tasks, and every healthy one of these for its page. Requests go out on time,
whatever becomes of those before: a longer outage has more failures.
"""

from __future__ import annotations

import asyncio
import threading
from collections import Counter
from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

import aiohttp

PAUSE = 0.5
"""Seconds from one request to the next, for each Marathon and each task."""
TIMEOUT = 10.0
"""Seconds after which a request has failed: much, because the machine is busy with five hosts."""


@dataclass(frozen=True, slots=True)
class Kind:
    """What a request was sent to."""

    api: bool
    """Whether it went to Marathon; else to the app."""
    host: str


class Traffic:
    """Goes on from its making until `close`. `marathons`: addresses by host; `addresses`: those of all hosts."""

    def __init__(self, marathons: Mapping[str, str], addresses: Mapping[str, str], app: str) -> None:
        self._marathons, self._addresses, self._app = marathons, addresses, app
        self._tasks: dict[str, str] = {}
        """Hosts by address of the page."""
        self._counts: Counter[tuple[Kind, bool]] = Counter()
        self._end = threading.Event()
        self._thread = threading.Thread(target=lambda: asyncio.run(self._run()), daemon=True)
        self._thread.start()

    def restart_count(self) -> None:
        self._counts = Counter()

    @property
    def counts(self) -> Counter[tuple[Kind, bool]]:
        """How many requests of each kind have succeeded (True) and failed so far."""
        return Counter(self._counts)

    def follow(self, tasks: Iterable[Mapping[str, Any]]) -> None:
        """Ask these tasks, for a caller who asks Marathon itself."""
        self._tasks = to_ask(tasks, self._addresses, self._tasks)

    def close(self) -> Counter[tuple[Kind, bool]]:
        """How many requests of each kind succeeded (True) and failed."""
        self._end.set()
        self._thread.join()
        return self._counts

    async def _run(self) -> None:
        under_way: set[asyncio.Task[None]] = set()
        limit = aiohttp.ClientTimeout(total=TIMEOUT)
        async with aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(limit=0, force_close=True), timeout=limit
        ) as session:
            while not self._end.is_set():
                requests = [self._ask_marathon(session, host, url) for host, url in self._marathons.items()]
                requests += [self._ask(session, Kind(False, host), url) for url, host in self._tasks.items()]
                for request in requests:
                    task = asyncio.create_task(request)
                    under_way.add(task)
                    task.add_done_callback(under_way.discard)
                await asyncio.sleep(PAUSE)
            await asyncio.gather(*under_way)

    async def _ask_marathon(self, session: aiohttp.ClientSession, host: str, url: str) -> None:
        answer = await self._ask(session, Kind(True, host), f"{url}/v2/apps{self._app}/tasks")
        if answer is not None:
            self._tasks = to_ask(answer["tasks"], self._addresses, self._tasks)

    async def _ask(self, session: aiohttp.ClientSession, kind: Kind, url: str) -> Any:
        """The JSON that Marathon answers, None for a failure and for what the app answers."""
        counts, answer, good = self._counts, None, False
        try:
            async with session.get(url, headers={"Accept": "application/json"} if kind.api else {}) as response:
                body = await (response.json() if kind.api else response.read())
                good = response.status == 200
                answer = body if good and kind.api else None
        except (aiohttp.ClientError, TimeoutError, ValueError):
            pass
        counts[kind, good] += 1
        return answer


def to_ask(tasks: Iterable[Mapping[str, Any]], addresses: Mapping[str, str], before: Container[str]) -> dict[str, str]:
    """Hosts by address of the page, for tasks as Marathon tells them.

    A task is asked once it was healthy. A new leader knows nothing of its health at first: then it stays as before.
    """
    found = {}
    for task in tasks:
        # An unreachable task stays listed, with the result of its last health check.
        if task["state"] != "TASK_RUNNING":
            continue

        url = f"http://{addresses[task['host']]}:{task['ports'][0]}/"
        results = [result["alive"] for result in task.get("healthCheckResults") or () if result]
        if all(results) if results else url in before:
            found[url] = str(task["host"])
    return found
