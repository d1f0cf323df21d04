"""mesosctl with the payload, the way `bootstrap` works: inventory, facts and locks, one stage, report, audit log.

The payload uses no facts, so it gathers those that every change needs, as `selinux set` and `start-cluster` do.

`python -m tests.bench.client INVENTORY` prints how many resources were changed and how many hosts failed.
"""

import sys
from pathlib import Path

from mesosctl.cli import reduce_garbage_collection


def main(inventory: str) -> int:
    from mesosctl.engine import audit
    from mesosctl.engine.lock import ClusterLock
    from mesosctl.engine.run import ApplyingRun
    from mesosctl.engine.stage import StageRun
    from mesosctl.facts.extras import ALL_SKIPPABLE
    from mesosctl.inventory.load import load_inventory
    from mesosctl.model.report import Status, new_run_id
    from mesosctl.resources.program import APPLY
    from mesosctl.resources.types import Command, File
    from mesosctl.transport.pool import open_transport
    from tests.bench import payload

    def resources() -> list[File | Command]:
        files = [File(path=str(file.path), content=file.content, mode=file.mode) for file in payload.FILES]
        commands = [Command(name=item.name, check=item.check, apply=item.apply) for item in payload.COMMANDS]
        return [*files, *commands]

    cluster = load_inventory(Path(inventory))
    lock = ClusterLock(cluster, new_run_id(), "bootstrap", 600)
    with ApplyingRun(
        cluster, open_transport(cluster), action="bootstrap", lock=lock, release_locks=True, skipped_facts=ALL_SKIPPABLE
    ) as run:
        audit.record_begin(cluster, run.report, run.mask)
        run.gather()
        wanted = {host.name: resources() for host in run.alive}
        StageRun(run=run, name="bench", resources=wanted, mode=APPLY, is_last=True).apply()
    audit.record_end(cluster, run.report, run.mask, None)
    lock.release()
    failed = {name: host.failure.message for name, host in run.report.hosts.items() if host.failure}
    print(f"changed {run.report.count(Status.CHANGED)} failed {failed or 0}")
    return int(run.report.failed)


if __name__ == "__main__":
    reduce_garbage_collection()  # before the imports, as on the command line
    sys.exit(main(sys.argv[1]))
