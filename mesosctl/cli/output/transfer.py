"""Shows the progress while the data of a persistent volume is exported, imported or moved."""

import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager

from mesosctl.cli.output.progress_line import ProgressLine
from mesosctl.cli.output.tasks_and_volumes import format_byte_size


@contextmanager
def show_transfer_progress(title: str, expected: int | None) -> Iterator[Callable[[int], None]]:
    """Provide a callback that prints the progress to standard error. It takes the number of bytes transferred so far.

    `expected` is the estimated total in bytes, if known.
    """
    step, began = f"  {title}", time.monotonic()
    total = f" of about {format_byte_size(expected)}" if expected else ""

    def show(transferred_bytes: int) -> None:
        speed = format_byte_size(round(transferred_bytes / max(time.monotonic() - began, 0.1)))
        line.show(step, f"{format_byte_size(transferred_bytes)}{total}, {speed}/s")

    with closing(ProgressLine(step)) as line:
        yield show


def describe_pause_length(copies_locally: bool) -> str:
    """Return a phrase that says for how long an app's instance will be stopped while its volume is read.

    With `copies_locally`, the volume is first copied on its own host, so that the instance can start again while the
    copy is transferred. But the disk may lack room for the copy, and mesosctl only finds out just before copying. So
    the phrase mentions both possibilities.
    """
    if copies_locally:
        return "for a copy on its host (for the whole transfer if the disk lacks room)"
    return "for the whole transfer"
