"""A worker that is never idle. Like rq, it runs each job in a child process, and finishes that job after SIGTERM.

It appends a line to the given file when a job begins, and another when the job is done.
"""

import signal
import subprocess
import sys
import threading
import uuid

JOB = 'echo "begun $1" >>"$0" && sleep 4 && echo "done $1" >>"$0"'

if __name__ == "__main__":
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    while not stopping.is_set():
        subprocess.run(["sh", "-c", JOB, sys.argv[1], uuid.uuid4().hex], check=False)
