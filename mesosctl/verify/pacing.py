"""Limits the load of a check that runs a costly command for each host of the cluster.

Such checks run on the servers. If all the commands started at once, they could keep ZooKeeper and the master from the
CPU until the master's lease ends.
"""

from collections.abc import Iterator, Sequence

QUEUES = 3
"""How many commands work at the same time."""
PATIENCE_SECONDS = 3
"""How long a command holds up its queue. A slower one is probably waiting for a dead host, which needs no CPU."""
QUEUE_LENGTH = 8
"""With this length, a script ends within `COMMAND_SECONDS` even if each of its commands takes 30 seconds."""


def pace_commands(commands: Sequence[str]) -> Iterator[str]:
    """Yield sh scripts that run the commands a few at a time, and print their output. Run the scripts in turn."""
    # The command prints to descriptor 3, and only holds the pipe to `cat` open. So `cat` exits when the command does.
    paced = [f"{{ {command} 4>&1 >&3 & }} | timeout {PATIENCE_SECONDS} cat\n" for command in commands]

    batch_size = QUEUES * QUEUE_LENGTH
    for start in range(0, len(paced), batch_size):
        batch = paced[start : start + batch_size]
        queues = ["".join(batch[first::QUEUES]) for first in range(QUEUES)]
        background_jobs = "".join(f"{{ {queue}}} &\n" for queue in queues if queue)
        # This `cat` also waits for the commands that their queues have left behind.
        yield f"{{ {background_jobs}}} 3>&1 | cat"
