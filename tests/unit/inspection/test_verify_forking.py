"""`verify` forks a process for each host only once the threads of its earlier work have exited."""

import threading
from pathlib import Path

from mesosctl.verify.process_pool import wait_for_new_threads


def test_a_thread_that_nobody_joins_is_gone_after_the_block():
    with wait_for_new_threads():
        lingering = threading.Timer(0.05, lambda: None)
        lingering.start()

    assert not lingering.is_alive()
    assert not Path(f"/proc/self/task/{lingering.native_id}").exists()
