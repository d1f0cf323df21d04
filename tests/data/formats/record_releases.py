"""Records Marathon's release records, and the index of a rotated log. README.md says how to run it."""

import gzip
import os
import sys
from pathlib import Path
from typing import Any

from record import end, save

from mesosctl.runtime.log_index import LogIndex
from tests.integration.marathon import Marathon, alone
from tests.integration.programs import Programs

POLICY = "stableSeconds=1&rollback=true&patienceSeconds=600&graceSeconds=7&timeoutSeconds=900&allowUnserved=true"
SERVE = "exec python3 -m http.server --bind 127.0.0.1 $PORT0"
HANG = "exec sleep 10000"
CHECK = {"protocol": "TCP", "intervalSeconds": 2, "timeoutSeconds": 1}
COUNT = "for n in 0 1 2 3 4; do seq -f %0999.0f ${n}001 ${n}600; sleep 3; done; touch done; exec sleep 10000"
"""Writes 3 MB of numbered lines, in five bursts."""


def record_releases(marathon: Marathon) -> None:
    """Leave an app in each state of a release, with that state as its name, and one in a move."""

    def release(name: str, policy: str = POLICY, **fields: Any) -> str:
        return str(marathon.change("PUT", f"/v2/apps/{name}?{policy}", fields)["deploymentId"])

    def wait_for(name: str, state: str) -> None:
        path = f"/v2/diagnoses?id=/{name}"
        marathon.until(lambda: marathon.get(path).json["diagnoses"][0]["release"]["state"] == state)

    names = ("succeeded", "deploying", "failed", "stopped", "rolled-back", "rolling-back", "moving")
    for name in names:
        constraints = [["hostname", "UNIQUE"]] if name == "moving" else []
        release(name, cmd=SERVE, cpus=0.01, mem=32, constraints=constraints, healthChecks=[CHECK])
        wait_for(name, "succeeded")

    release("succeeded", mem=33)  # The first version becomes an earlier good one.
    release("deploying", f"{POLICY}&extendTimeout=true", cmd=HANG)
    release("failed", "stableSeconds=1&patienceSeconds=1", cpus=1000)
    marathon.request("DELETE", f"/v2/deployments/{release('stopped', cpus=1000)}?force=true")
    release("rolled-back", cmd="exit 7")
    release("moving", "stableSeconds=1&move=true&patienceSeconds=600", instances=2)

    # The failed version ignores SIGTERM, so its rollback has to wait.
    stubborn = "trap '' TERM; exec sleep 10000"
    deployment = release("rolling-back", cmd=stubborn, taskKillGracePeriodSeconds=600)
    marathon.until(lambda: len(marathon.running("/rolling-back")) == 2)
    marathon.request("DELETE", f"/v2/deployments/{deployment}")

    for name in names[:-1]:
        wait_for(name, name)


def record_log(marathon: Marathon, work_dir: Path, output: Path) -> None:
    marathon.change("PUT", "/v2/apps/counting", {"cmd": COUNT, "cpus": 0.01, "mem": 32})
    pattern = "slaves/*/frameworks/*/executors/counting.*/runs/latest/done"
    sandbox = marathon.until(lambda: next(work_dir.glob(pattern), None)).parent.resolve()

    logs = sorted(sandbox.glob("stdout*"))
    paths = [*logs, *sandbox.parent.glob(".*.index/*")]
    save(
        output / "logs.json.gz",
        {
            "files": {str(path.relative_to(work_dir)): path.read_bytes().decode("latin-1") for path in paths},
            "inodes": {path.name: path.stat().st_ino for path in logs},
            "marks": list(LogIndex(str(sandbox / "stdout")).iter_marks()),
        },
    )


def record(folder: Path, output: Path) -> None:
    programs = Programs(folder)
    programs.start_master("--hostname=master.example")
    programs.start_agent("--hostname=127.0.0.1", "--task_log_size=1MB")
    with alone(folder, programs, "--disable_ha") as marathon:
        record_log(marathon, folder / "agent", output)
        record_releases(marathon)
    (output / "releases.registry.gz").write_bytes(gzip.compress((folder / "state/registry").read_bytes(), mtime=0))


if __name__ == "__main__":
    os.environ["PATH"] = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"  # tasks inherit it
    folder, output = Path(sys.argv[1]), Path(sys.argv[2])
    folder.mkdir(0o755, parents=True)
    try:
        record(folder, output)
    finally:
        end(folder)
