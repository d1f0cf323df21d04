"""Keeps an app instance stopped while its volumes are read or replaced."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from mesosctl.clients.answers import EventAnswer
from mesosctl.clients.errors import Unavailable
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.residents import Residents
from mesosctl.clients.trash import StoredVolume
from mesosctl.errors import MesosctlError
from mesosctl.operations.context import ClusterWriter
from mesosctl.operations.storage.volume_data import await_volume
from mesosctl.shared.marathon_model.answers.residents import Resident
from mesosctl.support.polling import retry
from mesosctl.transport import TransportError

WAIT_SECONDS = 300.0
"""How long an instance may take to stop, and to be healthy again."""


class InstanceNotBack(MesosctlError):
    """An instance has not become ready again after it was stopped. No further instance may be stopped."""


class InstanceStopper:
    """Stops instances temporarily. Each instance returns to its previous state, even if this process is killed.

    Only one instance is down at a time, even across apps. Several apps may be the replicas of one database, and
    stopping two of them could take the database down.
    """

    def __init__(self, context: ClusterWriter) -> None:
        self._context = context
        self._restarting: list[Resident] = []
        """The instances that were ready before they were stopped, and have not been seen ready since."""
        self.killed: set[str] = set()
        """The ids of the instances that were killed, because they did not stop within their grace period."""

    @contextmanager
    def keep_stopped(self, instance: Resident | None, volumes: Sequence[StoredVolume]) -> Iterator[None]:
        """Keep the instance that has these volumes stopped during the block. Does nothing if `instance` is None.

        The previously stopped instance must be ready again first. If it does not become ready, InstanceNotBack is
        raised, and `instance` is not stopped.
        """
        if instance is None:
            yield
            return

        context, host = self._context, volumes[0].host
        self.await_return()
        with context.apis() as apis:
            residents = Residents(apis.marathon, WAIT_SECONDS)
            current = residents.get(instance.id)  # the plan may be hours old by now
            earlier_kills = _list_forced_kills(apis.marathon, instance)
            if not current.stopped:
                context.events.say(f"Stopping {instance.app} on {host}")
                context.record_change(f"{instance.id} stopped and started", host)

            with residents.keep_stopped(instance.id, context.action) as held:
                if held.site != instance.site:
                    raise MesosctlError(f"the volumes of {instance.app} have just moved", fix="run this again")
                if kills := _list_forced_kills(apis.marathon, instance) - earlier_kills:
                    self._report_forced_kill(instance, kills.pop())
                # The agent has to confirm that no task uses the volumes any more.
                for volume in volumes:
                    await_volume(context, volume.id, host)
                yield

        if instance.ready or current.ready:
            self._restarting.append(instance)

    def _report_forced_kill(self, instance: Resident, kill: EventAnswer) -> None:
        self.killed.add(instance.id)
        self._context.events.warn(
            f"{instance.app}: the {kill.message}. Its data are as after a crash, and may lack the latest writes. "
            "Make the program exit on SIGTERM, or raise taskKillGracePeriodSeconds"
        )

    def await_return(self, *, done: str = "") -> None:
        """Wait until the stopped instances are ready again.

        Raises InstanceNotBack if an instance does not become ready. `done` is a sentence for the error's advice that
        says what has succeeded, such as "FILE is complete".
        """
        while self._restarting:
            instance = self._restarting[0]
            try:
                with self._context.apis() as apis:
                    Residents(apis.marathon, WAIT_SECONDS).wait_ready(instance.id, with_readiness_checks=True)
            except MesosctlError as error:
                raise InstanceNotBack(
                    f"{instance.app} has not come back after it was stopped: {error.what}",
                    where=instance.site.host if instance.site else None,
                    fix="\n  ".join(filter(None, (f"`mesosctl app show {instance.app}` says why", done))),
                ) from None
            self._context.events.say(f"{instance.app} is running again")
            self._restarting.remove(instance)


def _list_forced_kills(marathon: MarathonClient, instance: Resident) -> set[EventAnswer]:
    """Return the events in which a task of the instance's app, on the instance's host, exceeded its grace period."""
    host = instance.site.host if instance.site else None
    events = retry(lambda: marathon.history(instance.app), on=(TransportError, Unavailable), timeout=60, interval=1)
    return {event.answer for event in events if event.answer.kind == "grace-exceeded" and event.answer.host == host}
