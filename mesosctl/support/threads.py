"""Runs calls that wait for the network side by side."""

import threading
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress


def map_concurrently[Item, Result](call: Callable[[Item], Result], items: Sequence[Item], threads: int) -> list[Result]:
    """Return the result of `call` for each item, in order. Raises the first exception of a call.

    With ThreadPoolExecutor, the program could not exit after Ctrl-C until every waiting call had timed out.
    """
    if min(threads, len(items)) <= 1:
        return [call(item) for item in items]

    pending = deque(enumerate(items))
    results: dict[int, Result] = {}
    errors: list[BaseException] = []

    def take_next() -> tuple[int, Item] | None:
        with suppress(IndexError):
            return None if errors else pending.popleft()
        return None

    def work() -> None:
        try:
            for index, item in iter(take_next, None):
                results[index] = call(item)
        except BaseException as error:
            errors.append(error)

    workers = [threading.Thread(target=work, daemon=True) for _ in range(min(threads, len(items)))]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()

    if errors:
        raise errors[0]
    return [results[index] for index in range(len(items))]
