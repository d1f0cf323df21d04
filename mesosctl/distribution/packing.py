"""Packs the runtime in another thread, so that downloading its libraries overlaps with the checks and the question."""

from collections.abc import Callable, Mapping
from concurrent.futures import wait

from mesosctl.distribution import bundled, dependencies
from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.support.background import run_in_background


class BackgroundPacking:
    """Fills the cache of bundles for the hosts in `facts`. `say` prints a line for the operator."""

    def __init__(self, cluster: Cluster, facts: Mapping[str, Facts], say: Callable[[str], None]) -> None:
        self._say = say
        self._pip = dependencies.PipSignals()
        self._result = run_in_background(lambda: self._pack(cluster, facts))

    def _pack(self, cluster: Cluster, facts: Mapping[str, Facts]) -> None:
        dependencies.pip_signals.set(self._pip)
        bundled.attach_bundles(cluster, facts)

    def is_downloading(self) -> bool:
        """Return whether the bundles still depend on a download. If they need none, this waits for the packing."""
        while not (self._result.done() or self._pip.started.is_set()):
            wait([self._result], timeout=0.05)
        return not self._result.done()

    def finish(self) -> None:
        """Wait until the bundles are cached. Raises MesosctlError if the download or the packing has failed."""
        if self.is_downloading():
            self._say("Downloading the libraries for the hosts' Python.")
        self._result.result()

    def cancel(self) -> None:
        """Stop pip if it still runs, and wait until its files are deleted."""
        self._pip.cancelled.set()
        wait([self._result])
