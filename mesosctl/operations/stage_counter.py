"""Numbers the stages of an operation for its progress display, with one count for all its runs."""

from collections.abc import Sequence

from mesosctl.engine.run import Run
from mesosctl.engine.step import Step
from mesosctl.model import Cluster
from mesosctl.model.report import StageNumbers


class StageCounter:
    """Counts the stages that an operation has run so far."""

    def __init__(self) -> None:
        self._count = 0

    def number_stages(self, run: Run, steps: Sequence[Step], cluster: Cluster) -> StageNumbers:
        """Give the next numbers to those of a run's stages that concern any of its hosts.

        The total is known only in the operation's last run, because later runs depend on what earlier ones find.
        """
        numbers: dict[str, int] = {}
        for step in steps:
            will_run = any(step.resources(cluster, cluster.host(host.name), run.facts[host.name]) for host in run.alive)
            if will_run and step.stage.name not in numbers:
                self._count += 1
                numbers[step.stage.name] = self._count
        return StageNumbers(numbers, total=self._count if run.ends_operation else None)
