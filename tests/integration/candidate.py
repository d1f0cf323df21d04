"""A process that does nothing but take part in an election: `python -m tests.integration.candidate`.

It reads ZooKeeper's address from standard input, and prints `candidate` once it knows a leader.
"""

import asyncio
import logging
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from mesosctl.runtime.coordination.address import parse_zookeeper
from mesosctl.runtime.coordination.election import Election
from mesosctl.runtime.protocol.cluster import MasterInfo

SESSION_SECONDS = 60.0


@contextmanager
def candidate_process(url: str, log: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Yields once it has joined. Its output ends only after its session has been released."""
    command = [sys.executable, "-m", __name__]
    with (
        log.open("wb") as errors,
        subprocess.Popen(
            command, cwd=Path(__file__).parents[2], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors
        ) as process,
    ):
        try:
            process.stdin.write(url.encode())
            process.stdin.close()
            assert process.stdout.readline() == b"candidate\n", log.read_text()
            yield process
        finally:
            process.kill()


async def _stand(url: str) -> None:
    election = Election(parse_zookeeper(url), MasterInfo(id=str(os.getpid()), ip=0, port=1), SESSION_SECONDS)
    running = asyncio.create_task(election.run())
    await election.changed.wait()
    print("candidate", flush=True)
    await running


if __name__ == "__main__":
    logging.basicConfig(level=1)
    asyncio.run(_stand(sys.stdin.read()))
