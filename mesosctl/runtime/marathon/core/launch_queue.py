"""Marathon's launch queue: launches waiting instances on the resources that the Mesos master offers.

`Launcher` tries the waiting apps on each offer in rotation, and launches one instance at a time. If several offers
arrive together, it rotates among the offers too, so that instances spread over the agents. Jobs get the resources that
the apps leave. Only room that an upgrade has given up is not shared in this way; see `room_claims.py`.

The queue is not stored separately. It consists of the instances that should run and are in the state Scheduled. So a
newly elected Marathon leader has the queue as soon as it has loaded the instances. Held instances are not in the queue.
A launch has four steps:

    enqueue    the instance waits; after its app's backoff, Marathon asks the master for offers (a *revive*)
    match      the instance fits an offer, and becomes Provisioned in memory
    store      the instance is stored, with the ids of its tasks and its reservation
    accept     Marathon asks the master to reserve and to launch

Invariants:

- A task or a reservation is stored before it is sent to the master. A new leader kills any task, and releases any
  reservation, that is not in the store.
- Every offer is accepted or declined, because an unanswered offer is withheld from all other frameworks.
- Any code that needs an offer must ask for a revive. Otherwise the master may send no offer, because Marathon has
  suppressed offers or has declined those resources before.
- An app that cannot be launched does not delay the other apps: it is skipped, and its exceptions are caught.

The generators here yield so that API requests and status updates can be handled in between. An app or an instance may
therefore change during a yield. So `_OfferUse` queues only ids, and each id is looked up when it is needed.
"""

from __future__ import annotations

import uuid
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import product
from random import Random
from typing import NamedTuple

import msgspec

from mesosctl.runtime.clock import Clock, each_in_turn
from mesosctl.runtime.marathon.core.backoff import LaunchDelays
from mesosctl.runtime.marathon.core.downloads import Downloads
from mesosctl.runtime.marathon.core.early_checks import ask_for_early_check
from mesosctl.runtime.marathon.core.effects import MarathonEffects
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.job_runner import JobRunner
from mesosctl.runtime.marathon.core.launch_attempts import LaunchAttempts
from mesosctl.runtime.marathon.core.obstacles import DeclinedOffer
from mesosctl.runtime.marathon.core.offer_choice import OfferChoice
from mesosctl.runtime.marathon.core.offer_matching import Match, Matcher, Reason, RemainingOffer, joins_occupied_group
from mesosctl.runtime.marathon.core.offer_resources import (
    find_volumes,
    group_reserved_resources,
    make_release_operations,
    make_reserve_operations,
    make_volume,
    mark_as_reserved,
    new_reservation,
)
from mesosctl.runtime.marathon.core.pod_info import make_executor_info, make_task_group
from mesosctl.runtime.marathon.core.resident_containers import assign_hostname, has_lasting_hostname, hostname_at_launch
from mesosctl.runtime.marathon.core.resizing import Resizer
from mesosctl.runtime.marathon.core.revives import Revives
from mesosctl.runtime.marathon.core.room_claims import CLAIM_SECONDS, RoomClaims
from mesosctl.runtime.marathon.core.secrets import SecretStore, SecretValues, UnavailableSecretError
from mesosctl.runtime.marathon.core.set_aside import DefinitionReviews, Faults, check_launch_size
from mesosctl.runtime.marathon.core.spreading import Spreading
from mesosctl.runtime.marathon.core.structs import (
    Condition,
    Instance,
    InstanceTask,
    QueueItem,
    Reservation,
    ReservationSite,
    TaskAgent,
    safe_id,
)
from mesosctl.runtime.marathon.core.task_info import make_task_info
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.tasks import TaskGroupInfo, TaskInfo
from mesosctl.shared.marathon_model import App, Pod, RunSpec, config_version

_replace = msgspec.structs.replace
_Operation = Offer.Operation
_PlacementSearch = Generator[None, None, bool]
"""A generator that tries to place something on an offer, and returns whether it succeeded.

It yields after each candidate that does not fit, because thousands may be waiting.
"""
_EXECUTOR_EXIT_SECONDS = 10.0
"""How long a pod's executor may take to exit after its tasks have ended."""
_CONFIRM_SECONDS = 10.0
"""How long Marathon waits for a new spare to appear in an offer, which proves that the master has reserved it.

After this time, the spare is reserved again.
"""
_USED_REFUSE_SECONDS = 0.0
"""For how long the master should withhold the unused resources of an accepted offer.

This is 0, because the next instance may fit into those resources.
"""
_LAUNCHES_PER_BATCH = 100
"""The limit on the launches from one batch of offers, unless `_LAUNCHES_PER_BATCHED_OFFER` allows more.

The limit lets other work run. Afterwards, Marathon asks for the unused resources to be offered again.
"""
_LAUNCHES_PER_BATCHED_OFFER = 5
"""A batch of offers may always have this many launches for each of its offers, on average."""
_SECRET_RETRY_SECONDS = 1.0
_LAUNCH_BYTES_PER_OFFER = 2**22 + 2**16
"""No more launches are added to an offer once its launches have this total size.

The master refuses calls over 32 MiB. After the call, the master offers the unused resources again at once.
"""
_OPERATIONS_PER_OFFER = 200
"""The limit on the operations on one offer. It keeps the call within the master's limits."""


@dataclass
class _OfferUse:
    """An offer that is being filled with launches: the operations collected so far, and the remaining resources."""

    remaining: RemainingOffer
    turns: deque[str]
    """The ids of the apps that may still launch an instance on this offer, in the order in which they are tried."""
    operations: list[Offer.Operation]
    spare_candidates: deque[str]
    """The ids of the instances that may still reserve a spare on this offer."""
    launched: list[Instance] = field(default_factory=list)
    """The instances that were launched on this offer, or got a spare on it."""
    launch_bytes: int = 0
    suits_jobs: bool = True
    """Whether jobs are still worth trying. It becomes False when no waiting job fits into the remaining resources."""
    is_first_round: bool = True
    """Whether the apps are being tried on this offer for the first time.

    The constraint `GROUP_BY` spreads an app evenly over groups of agents, such as racks. But the constraint only
    compares the groups that already have instances, so alone it would never require a new rack. In the first round,
    such an app therefore skips an offer from a group that already has an instance. An offer from an empty group can
    then be used first.
    """
    is_exclusive: bool = False
    """Whether the offer has a launch that must be the only operation in its call to the master."""

    @property
    def is_full(self) -> bool:
        is_large = self.launch_bytes > _LAUNCH_BYTES_PER_OFFER or len(self.operations) >= _OPERATIONS_PER_OFFER
        return is_large or self.is_exclusive


class _Batch(NamedTuple):
    """The offers that have arrived together."""

    uses: Sequence[_OfferUse]
    choice: OfferChoice


class Launcher:
    """Answers the master's offers by launching waiting instances, and asks for offers when they are needed.

    `definition` returns the definition that a waiting instance should run.
    """

    def __init__(
        self,
        options: Options,
        clock: Clock,
        effects: MarathonEffects,
        instances: Instances,
        definition: Callable[[Instance], RunSpec],
        random: Random,
        secrets: SecretStore,
    ) -> None:
        self._options = options
        self._clock = clock
        self._effects = effects
        self._instances = instances
        self._definition = definition
        self._random = random
        self._secrets = secrets

        self._lacking_secrets: set[str] = set()
        """The ids of the apps that could not use an offer because a secret was unavailable."""
        self.matcher = Matcher(options, random)
        self.downloads = Downloads(options, clock)
        self.add_image_request: Callable[[TaskInfo, App], TaskInfo] = lambda task, app: task
        """Tells the agent which image to run for a moving tag. Marathon sets this; see `image_pins.py`."""
        self.jobs = JobRunner(options, clock, effects, random, self.matcher, secrets, self._want_offers, self.downloads)
        self.faults = Faults(clock)
        """Catches the exceptions of each app, so that a broken app does not affect the other apps."""
        self.resizer = Resizer(options, clock, instances, definition, random, self.faults, self._want_offers)
        """Changes the size of existing reservations when an app's definition needs that."""
        self._spreading = Spreading(clock, self.matcher, self._want_offers)

        self._reviews = DefinitionReviews()
        """Finds the definitions that are defective, or are larger than the usual limits."""
        self._backoff = LaunchDelays(clock, instances)
        self._attempts = LaunchAttempts()
        self.claims = RoomClaims(clock)
        self._rotation = 0
        """A counter that rotates which of the waiting apps sees the next offer first."""

        self._suppressed = False
        self._revives = Revives(options.revive_seconds, clock, self._revive, self._list_backoff_ends)
        self._connected = False
        self._framework_id = ""

        self._unneeded: dict[str, Reservation] = {}
        """Reservations to release when they are offered, by id."""
        self._unconfirmed: set[str] = set()
        """Ids of the spare reservations that were made less than `_CONFIRM_SECONDS` ago."""
        self._checked_early: set[str] = set()
        """The ids of the instances that are restarting after a hold. See `check_early`."""

    # The queue.

    def enqueue(self, app: RunSpec) -> None:
        """Note that another instance of the app is waiting, and ask for offers as soon as its backoff allows."""
        self._want_offers(self._backoff.until(app))

    def check_early(self, instance: Instance) -> None:
        """Let the instance's next task pass its health check as early as possible.

        By default, Mesos waits for a while before it first checks a new task. Skipping that delay shortens the downtime
        of an instance that was held stopped.
        """
        self._checked_early.add(instance.id)

    def release(self, reservation: Reservation) -> None:
        """Note that no instance needs this reservation any more, so that it is released when it is next offered."""
        self._unneeded[reservation.id] = reservation
        self._want_offers()

    def abandon(self, reservation: Reservation) -> None:
        """Stop waiting for the offer that would let Marathon release this reservation.

        This is for a reservation whose agent may never make an offer again.
        """
        self._unneeded.pop(reservation.id, None)

    def look_for_reservation(self) -> None:
        """Ask for offers, in the hope that an offer contains an existing reservation.

        There are two uses. If an instance with volumes is unreachable, only an offer of its reservation shows that its
        host is back. And a reservation that was passed to `abandon` can be released only when it is offered.
        """
        self._want_offers()

    def look_for_site(self) -> None:
        """Ask for offers, because an instance needs a spare: new volumes that are reserved without launching a task."""
        self._want_offers()

    def look_for_unknown_reservation(self) -> None:
        """Ask for offers, because a task has ended that belonged to no known instance.

        Such tasks exist after Marathon's state was restored from a backup. The task's volumes can be released once they
        are offered. A pod's executor keeps the volumes a little longer than the pod's tasks run, so offers are
        requested a second time after a delay.
        """
        # Without a principal, Marathon makes no reservations.
        if self._options.principal:
            self._want_offers()
            self._clock.after(_EXECUTOR_EXIT_SECONDS, self._want_offers)

    def find_stranded_in_offers(self, offers: Sequence[Offer]) -> list[Instance]:
        """Return the unreachable ("stranded") instances whose reservations are in these offers.

        A reservation is offered only if no task uses it, so the tasks of these instances must have ended.
        """
        stranded = self._instances.stranded
        if not stranded:
            return []
        offered = {id for offer in offers for id in group_reserved_resources(offer, self._framework_id)}
        return [stranded[id] for id in sorted(offered) if id in stranded]

    def on_connected(self, framework_id: str, region: str | None) -> None:
        """Resume asking for offers, now that Marathon has subscribed to a master. `region` is that master's region."""
        self._framework_id, self.matcher.region = framework_id, region
        self._connected, self._suppressed = True, False
        self._revives.reset()
        # Requests for offers were dropped while there was no connection, so everything that waits asks again.
        for app_id in self._instances.list_waiting_app_ids():
            for instance in self._instances.list_queue_heads(app_id):
                self.enqueue(self._definition(instance))
        if self._seeks_reservations():
            self._want_offers()
        self.jobs.on_connected(framework_id)

    def on_disconnected(self) -> None:
        self._connected = False
        self._revives.cancel()
        self.jobs.on_disconnected()

    def record_failure(self, instance: Instance) -> None:
        """Delay the next launch of the instance's app, because the instance's task has failed."""
        self._backoff.record_failure(instance)

    def forget(self, app_id: str) -> None:
        """Drop all that is known about an app that was removed."""
        self._backoff.reset(app_id)
        self._reviews.forget(app_id)
        self.resizer.forget(app_id)
        self.faults.forget(app_id)

    def set_aside_reason(self, app: RunSpec) -> str | None:
        """Return why Marathon cannot launch this app at all, or None if nothing prevents a launch.

        Such an app is "set aside". Either its stored definition is defective, or working on the app raised an
        exception.
        """
        return self._reviews.review(app).defect or self.faults.reason(app.id)

    def reset_delay(self, app_id: str) -> None:
        """Forget earlier failures of the app, and launch its waiting instances at once."""
        self._backoff.reset(app_id)
        self.faults.forget(app_id)
        if app_id in self._instances.list_waiting_app_ids():
            self.enqueue(self._get_waiting_definition(app_id))

    def items(self) -> list[QueueItem]:
        """Return the queue as clients see it, with one item for each waiting app."""
        waiting = self._instances.list_waiting_app_ids()
        self._attempts.keep_only(waiting)
        entries = []
        for app_id in waiting:
            app = self._get_waiting_definition(app_id)
            first = self._instances.next_waiting(app_id)
            assert first is not None
            attempt = self._attempts.get_or_create(app_id, first.since)
            entries.append(
                attempt.to_queue_item(app, self._instances.count_waiting(app_id), self._get_backoff_end(app))
            )
        return entries

    def delay(self, app: RunSpec) -> float:
        """Return the seconds until the app's backoff allows the next launch."""
        until = self._backoff.until(app)
        return max(0.0, until - self._clock.monotonic()) if until else 0.0

    def seconds_waiting_for_offer(self, app_id: str) -> float | None:
        """Return for how long the app's next instance has been waiting for nothing but an offer.

        Return None if no instance is waiting, or the app's backoff is still running.
        """
        instance = self._instances.next_waiting(app_id)
        if instance is None or self.delay(app := self._definition(instance)):
            return None
        return self._clock.now() - max(instance.since, self._get_backoff_end(app), self._attempts.last_used(app_id))

    def list_declined_offers(self, app_id: str) -> list[DeclinedOffer]:
        """Return the last offer of each agent that did not fit the app. Only offers for the waiting definition
        count.
        """
        if self._instances.next_waiting(app_id) is None:
            return []
        return self._attempts.list_declined_offers(self._get_waiting_definition(app_id))

    def find_secret_problem(self, app: RunSpec) -> str | None:
        """Return a message about the first of the app's secrets that cannot be used, or None."""
        return next((violation.message for violation in self._secrets.violations(app)), None)

    def _get_backoff_end(self, app: RunSpec) -> float:
        """Return the end of the app's backoff in seconds since the epoch, or 0 if it has none."""
        until = self._backoff.until(app)
        return self._clock.now() + until - self._clock.monotonic() if until else 0.0

    def _get_waiting_definition(self, app_id: str) -> RunSpec:
        """Return the definition that the app's next waiting instance will run."""
        instance = self._instances.next_waiting(app_id)
        assert instance is not None
        return self._definition(instance)

    def _want_offers(self, delay_ends: float = 0.0) -> None:
        """Ask for a revive, if Marathon is connected.

        If an app needs the offers only after its backoff, `delay_ends` is the time at which the backoff ends.
        """
        if self._connected:
            self._revives.request(delay_ends)

    def _revive(self) -> None:
        self._suppressed = False
        self._effects.revive()

    def _list_backoff_ends(self) -> list[float]:
        return [
            self._backoff.until(self._definition(instance))
            for app_id in self._instances.list_waiting_app_ids()
            for instance in self._instances.list_queue_heads(app_id)
        ]

    # Offers.

    def handle_offers(self, offers: Sequence[Offer]) -> None:
        """Launch what fits on these offers, and decline the unused offers.

        If there is much to launch, the work continues after this method has returned.
        """
        # Run the generator to its end, with a pause whenever it has kept the event loop busy for long. The yielded
        # values mean nothing, so the callback ignores them.
        each_in_turn(self._clock, lambda _: None, self._use_offers(offers))

    def _use_offers(self, offers: Sequence[Offer]) -> Iterator[None]:
        """Fill a batch of offers with launches, accept the offers that were used, and decline the others.

        Afterwards, suppress offers if nothing is waiting, or ask for more if some are needed. The generator yields
        after each attempt, and after each accepted offer.
        """
        revives_before = self._revives.sent
        uses = [self._prepare_offer(offer) for offer in offers]
        batch = _Batch(uses, OfferChoice([use.remaining.agent.id for use in uses]))
        launches_left = max(_LAUNCHES_PER_BATCH, _LAUNCHES_PER_BATCHED_OFFER * len(uses))

        for app_id, count in self.list_contested_claims():
            yield from self._honour_claim(app_id, min(count, launches_left), batch)

        # Each round gives each offer one turn to launch something, which spreads the instances over the agents.
        has_progressed = True
        while has_progressed:
            has_progressed = False
            for use in uses:
                if launches_left and (yield from self._place_one(use, batch)):
                    self._spreading.remember_offer(use.remaining)
                    launches_left -= 1
                    has_progressed = True
                # An app with `GROUP_BY` may have skipped the offer in the first round, so there is always a second
                # round.
                if use.is_first_round:
                    use.is_first_round = False
                    has_progressed = True
                yield

        unused = [use.remaining.offer for use in uses if not use.operations]
        for use in uses:
            if use.operations:
                self._accept(use)
                yield
        self._decline(unused)

        waiting = self._instances.list_waiting_app_ids()
        self._attempts.keep_only(waiting)
        self._spreading.on_offers_answered(waiting)
        if not waiting:
            self._suppress_if_idle()

        def on_offers_answered() -> None:
            # The master may not offer the unused resources again by itself, so two cases need another revive. The
            # launches may have stopped at the batch's limit. Or a revive was sent while these offers were still
            # unanswered, when the master could not offer their resources again.
            has_revived_meanwhile = self._revives.sent != revives_before
            if (not launches_left or has_revived_meanwhile) and not self._suppressed:
                self._want_offers()
            self._revives.record_answers(len(unused))

        if len(unused) == len(uses):
            on_offers_answered()
        else:
            # `_accept` sends its call only once the instances are stored. Writes finish in order, so this empty write
            # makes the callback run after all offers have been accepted.
            self._effects.persist((), on_offers_answered)

    def list_contested_claims(self) -> list[tuple[str, int]]:
        """Return the entries of `RoomClaims.count_by_app` for whose room another app or a job is waiting."""
        claims = self.claims.count_by_app()
        waiting = self._instances.list_waiting_app_ids() if claims else []
        return [(id, count) for id, count in claims.items() if waiting not in ([], [id]) or self.jobs.wants_offers]

    def _honour_claim(self, app_id: str, count: int, batch: _Batch) -> Iterator[None]:
        """Launch up to `count` instances of the app. During its backoff, take their room out of the offers instead."""
        count = min(count, self._instances.count_waiting(app_id))
        for is_first_round, use in product((True, False), batch.uses if count else ()):
            use.is_first_round = is_first_round
            while count and self._takes_more_instances(use) and self._launch_app(use, batch, app_id):
                count -= 1
                yield
            use.is_first_round = True

        for use in batch.uses if count else ():
            with self.faults.contain_errors(app_id, "keep its room"):
                while count and self._withhold_room(use, app_id):
                    count -= 1

    def _withhold_room(self, use: _OfferUse, app_id: str) -> bool:
        """Take the resources for one instance that waits for its backoff out of the offer. Return whether it fits."""
        for app in filter(self.delay, map(self._definition, self._instances.list_queue_heads(app_id))):
            match = self.matcher.match(app, use.remaining, self._instances.placement(app), self._clock.now())
            if isinstance(match, Match):
                use.remaining = use.remaining._replace(pool=match.left)
                # The others need this offer again if the claim ends unused.
                self._clock.after(min(self.delay(app), CLAIM_SECONDS), self._want_offers)
                return True
        return False

    def _suppress_if_idle(self) -> None:
        """Tell the master to send no more offers, unless reservations or jobs need them.

        This is called when no instance is waiting.
        """
        if not (self._seeks_reservations() or self.jobs.wants_offers or self._suppressed):
            self._suppressed = True
            self._revives.cancel()
            self._effects.suppress()

    def _seeks_reservations(self) -> bool:
        """Return whether offers are needed to make, resize, release or rediscover a reservation."""
        instances = self._instances
        return bool(self._unneeded or instances.stranded or instances.needing_site or self.resizer.wants_offers)

    def _decline(self, offers: Sequence[Offer]) -> None:
        """Decline offers, and tell the master for how long not to repeat them.

        For an agent under maintenance, that time lasts no longer than the maintenance window.
        """
        longest, now = self._options.decline_seconds, self._clock.now()
        by_seconds: dict[float, list[Offer]] = {}
        for offer in offers:
            refuse_seconds = min(self.matcher.seconds_until_maintenance_ends(offer, now) or longest, longest)
            by_seconds.setdefault(refuse_seconds, []).append(offer)
        for seconds, declined in by_seconds.items():
            self._effects.decline(declined, seconds)

    def _prepare_offer(self, offer: Offer) -> _OfferUse:
        """Prepare an offer for launches: confirm, resize and release the reservations that the offer contains."""
        self._rotation += 1
        remaining = RemainingOffer.from_offer(offer, self._framework_id)
        self._confirm_spares(remaining)
        remaining, resizing = self.resizer.use_offer(remaining, self._framework_id, _OPERATIONS_PER_OFFER)
        self._spreading.remember_offer(remaining)

        turns = deque(self._instances.list_waiting_app_ids())
        # Begin with another app on each offer. In a full cluster, the first app in the queue would otherwise take
        # everything that becomes free.
        if turns:
            turns.rotate(-self._rotation % len(turns))
        return _OfferUse(
            remaining=remaining,
            turns=turns,
            operations=[*resizing, *self._release_unneeded(remaining)],
            spare_candidates=deque(self._instances.needing_site),
        )

    def _confirm_spares(self, remaining: RemainingOffer) -> None:
        """Confirm the spare reservations whose volumes appear in an offer.

        An instance that is being moved keeps both its current site and the confirmed spare. Any other instance with a
        spare has no site yet, so the spare becomes its site.
        """
        for reservation_id, resources in remaining.reserved.items():
            instance = self._instances.find_by_spare(reservation_id)
            if instance is None or instance.spare is None or not instance.needs_site:
                continue
            # The volumes must exist too, and not only the reservation, because a client will copy data into them.
            if find_volumes(resources, instance.spare.reservation) is None:
                continue

            reservation = _replace(instance.spare.reservation, confirmed=True)
            if instance.move:
                confirmed = _replace(instance, spare=ReservationSite(remaining.agent, reservation))
            else:
                confirmed = _replace(instance, agent=remaining.agent, reservation=reservation, spare=None)
            self._instances.put(confirmed, quiet=True)

    def _place_one(self, use: _OfferUse, batch: _Batch) -> _PlacementSearch:
        """Add one spare, instance or job run to an offer, in that order of priority. Return whether anything fitted."""
        if self._reserve_next_spare(use):
            return True
        if (yield from self._launch_next_instance(use, batch)):
            return True
        return (yield from self._launch_job(use))

    def _reserve_next_spare(self, use: _OfferUse) -> bool:
        """Reserve a spare for one instance on the offer. Return False if no waiting instance fits."""
        while use.spare_candidates and not use.is_full:
            instance = self._instances.needing_site.get(use.spare_candidates.popleft())
            # Skip an instance whose spare was only just made. The spare shows up only in a later offer, and until then
            # the instance would get another spare on every offer.
            if instance is None or (instance.spare and instance.spare.reservation.id in self._unconfirmed):
                continue
            with self.faults.contain_errors(instance.app_id, "reserve its volumes"):
                if self._reserve_spare(use, instance):
                    return True
        return False

    def _reserve_spare(self, use: _OfferUse, instance: Instance) -> bool:
        """Add the operations that reserve a spare for the instance to the offer. Return False if it does not fit."""
        app, remaining = self._definition(instance), use.remaining
        if not _may_go_to(instance, remaining.agent):
            return False

        # The instance must not count against its own constraints, or `rack UNIQUE` would forbid a move within a rack.
        others = self._instances.placement(app).without([instance], config_version(app))
        match = self.matcher.match(app, remaining, others, self._clock.now())
        if not isinstance(match, Match):
            return False

        # Each try gets a new reservation id. An earlier spare that seemed lost may still appear in an offer. No
        # instance owns the earlier id by then, so that spare is released.
        reservation_id = f"{safe_id(app.id)}.{uuid.UUID(int=self._random.getrandbits(128), version=4)}"
        reservation, match, operations = self._reserve(reservation_id, app, match)
        reserving = _replace(instance, spare=ReservationSite(match.agent, reservation))
        self._instances.update_indexes(reserving)
        self._unconfirmed.add(reservation_id)
        self._clock.after(_CONFIRM_SECONDS, lambda: self._stop_awaiting(reservation_id))

        use.launched.append(reserving)
        use.remaining = remaining._replace(pool=match.left)
        use.operations += operations
        return True

    def _stop_awaiting(self, reservation_id: str) -> None:
        """Stop waiting for a spare reservation to be offered, so that it is made again if it is still needed."""
        self._unconfirmed.discard(reservation_id)
        if self._instances.needing_site:
            self._want_offers()

    def _launch_next_instance(self, use: _OfferUse, batch: _Batch) -> _PlacementSearch:
        """Try the waiting apps on an offer until an app launches an instance. Return whether that happened.

        The instance is launched on another offer of the batch if that spreads the app better. An app that has been
        tried is taken out of `use.turns`, and is put back if it should be tried again.
        """
        if not self._takes_more_instances(use):
            use.turns.clear()

        for _ in range(len(use.turns)):
            app_id = use.turns.popleft()
            if self._launch_app(use, batch, app_id):
                use.turns.append(app_id)
                return True
            yield
        return False

    def _launch_app(self, use: _OfferUse, batch: _Batch, app_id: str) -> bool:
        """Launch one of the app's waiting instances if possible, and return whether that happened."""
        # Prefer an instance whose reservation is in this offer. Otherwise it could wait forever behind an instance
        # whose agent is down.
        first = self._instances.next_waiting(app_id, use.remaining.reserved)
        if first is None or self.faults.is_paused(app_id):
            return False

        # An old instance that a release restarts comes second, but must not wait behind one that cannot be launched.
        older = self._instances.list_queue_heads(app_id)[1:]
        for instance in (first, *(one for one in older if self._definition(one) is not self._definition(first))):
            app = self._definition(instance)
            # An offer that was requested for another app must not let a crashing app restart before its backoff ends.
            if self.delay(app) or self._reviews.review(app).defect:
                continue
            with self.faults.contain_errors(app_id, "launch it"):
                if self._launch_on_emptier_agent(use, batch, instance, app) or self._launch(use, instance, app):
                    return True
        return False

    def _takes_more_instances(self, use: _OfferUse) -> bool:
        return len(use.launched) != self._options.max_instances_per_offer and not use.is_full

    def _launch_on_emptier_agent(self, use: _OfferUse, batch: _Batch, instance: Instance, app: RunSpec) -> bool:
        """Launch the instance on an agent that has fewer of the app's instances than the agent of `use` has.

        Return False if the batch has no such offer that fits.
        """
        if instance.reservation or len(batch.uses) == 1:
            return False
        placed, now = self._instances.placement(app), self._clock.now()

        def match(index: int) -> Match | tuple[Reason, ...]:
            other = batch.uses[index]
            return self.matcher.match(app, other.remaining, placed, now) if self._takes_more_instances(other) else ()

        index = batch.choice.find_emptier_offer(app, placed, use.remaining.agent.id, match)
        if index is None or not self._launch(batch.uses[index], instance, app):
            return False
        self._spreading.remember_offer(batch.uses[index].remaining)
        return True

    def _launch(self, use: _OfferUse, instance: Instance, app: RunSpec) -> bool:
        """Add the launch of this instance to the offer if the instance fits, and return whether it was added.

        An instance of an app with volumes also gets its reservation here. If this method raises, the offer is left as
        it was.

        The app is put back into `use.turns` if the launch was only postponed, in order to spread the app over its
        `GROUP_BY` groups.
        """
        # The master may refuse a definition that is over the usual limits, and would then refuse the whole call. So
        # such a launch must be alone on its offer.
        is_oversized = self._reviews.review(app).is_oversized
        if is_oversized and use.operations:
            return False
        secrets = self._resolve_secrets(app)
        if secrets is None:
            return False

        now, remaining = self._clock.now(), use.remaining
        attempt = self._attempts.get_or_create(app.id, instance.since)
        placed = self._instances.placement(app) if app.constraints else ()
        may_prefer_other_group = use.is_first_round and not instance.reservation
        # Leave the first round to the offers of groups that have no instance yet.
        if may_prefer_other_group and joins_occupied_group(app.constraints, remaining.agent, placed):
            use.turns.append(app.id)
            return False

        match = self.matcher.match(app, remaining, placed, now, instance.reservation)
        if not isinstance(match, Match):
            # Record the offer only if nothing has been launched on it. The leftovers of other launches would make the
            # agent look too small in the app's diagnosis.
            if not use.launched and app is self._get_waiting_definition(app.id):
                attempt.record_unused_offer(app, remaining, match, now)
            if match == (Reason.CONSTRAINT,) and any(rule.operator == "GROUP_BY" for rule in app.constraints):
                # The offer may fit in a later round, once other groups have got more instances.
                use.turns.append(app.id)
            return False
        # The offer fits. But skip it if an agent in an empty `GROUP_BY` group may soon make an offer.
        if not instance.reservation and self._spreading.should_pass_up(app, remaining, placed):
            use.turns.append(app.id)
            return False

        size = check_launch_size(app, secrets)
        reserve_ops: list[Offer.Operation] = []
        if app.resident and not instance.reservation:
            reservation, match, reserve_ops = self._reserve(instance.task_id, app, match)
            instance = _replace(instance, reservation=reservation)
        if instance.hostname is None and has_lasting_hostname(app):
            instance = assign_hostname(instance, app, self._instances.list_by_app(app.id))
        launch = self._make_launch_operation(app, instance, match, secrets)

        # Neither the instance nor the offer has changed so far, so an exception above leaves no half-made launch.
        use.launched.append(self._provision(instance, app, match))
        attempt.record_used_offer(remaining.agent.id, now)
        use.remaining = remaining._replace(pool=match.left)
        use.operations += [*reserve_ops, launch]
        use.launch_bytes += size
        use.is_exclusive = is_oversized
        return True

    def _resolve_secrets(self, app: RunSpec) -> SecretValues | None:
        """Return the values of the app's secrets, or None if any secret is unavailable.

        In that case the secrets are retried periodically. Once they are available again, the app asks for offers.
        """
        try:
            return self._secrets.resolve(app)
        except UnavailableSecretError:
            if app.id not in self._lacking_secrets:
                self._lacking_secrets.add(app.id)
                self._clock.after(_SECRET_RETRY_SECONDS, lambda: self._retry_secrets(app.id))
            return None

    def _retry_secrets(self, app_id: str) -> None:
        self._lacking_secrets.discard(app_id)
        if app_id not in self._instances.list_waiting_app_ids():
            return
        app = self._get_waiting_definition(app_id)
        if self._resolve_secrets(app) is not None:
            self.enqueue(app)

    def _launch_job(self, use: _OfferUse) -> _PlacementSearch:
        """Launch one run of a job on what the apps have left of an offer, and return whether one fitted."""
        if not use.suits_jobs or use.is_full:
            return False
        for job_id in self.jobs.list_waiting_job_ids():
            if launch := self.jobs.launch(job_id, use.remaining):
                use.remaining = use.remaining._replace(pool=launch.left)
                use.launch_bytes += launch.launch_bytes
                use.operations.append(_Operation(type=_Operation.Type.LAUNCH, launch=_Operation.Launch((launch.task,))))
                return True
            yield
        use.suits_jobs = False
        return False

    def _accept(self, use: _OfferUse) -> None:
        """Store the instances that were placed on an offer, and then accept the offer.

        If the offer were accepted first and this leader died, the next leader would not know the launched tasks.
        """
        offers, operations = (use.remaining.offer,), use.operations
        # Store the current version of each instance, because a request may have changed it since it was placed.
        current_instances = [instance for launched in use.launched if (instance := self._instances.get(launched.id))]
        self._instances.put_all(
            current_instances, lambda: self._effects.accept(offers, operations, _USED_REFUSE_SECONDS)
        )

    def _release_unneeded(self, remaining: RemainingOffer) -> Iterator[Offer.Operation]:
        """Yield the operations that release the offered reservations that no instance needs.

        The master may offer a reservation in several parts. The last part contains the volumes.
        """
        for id, resources in remaining.reserved.items():
            if not self._instances.is_reservation_needed(id):
                # Until the volumes have been offered, the reservation stays in `_unneeded`, which keeps Marathon from
                # suppressing offers.
                if id in self._unneeded and find_volumes(resources, self._unneeded[id]) is not None:
                    del self._unneeded[id]
                yield from make_release_operations(resources)

    def _reserve(self, id: str, app: RunSpec, match: Match) -> tuple[Reservation, Match, list[Offer.Operation]]:
        """Prepare a new reservation for everything that the match takes.

        Return the reservation, the match with its resources marked as reserved, and the operations that make the
        reservation and its volumes.
        """
        principal = self._options.principal or ""
        reservation = new_reservation(app, id, match.volumes, self._random)

        def mark_reserved(resources: Iterable[Resource]) -> list[Resource]:
            return mark_as_reserved(resources, reservation.id, self._framework_id, self._options.role, principal)

        allocations = tuple(
            allocation._replace(resources=tuple(mark_reserved(allocation.resources)))
            for allocation in match.allocations
        )
        volumes = tuple(
            make_volume(disk, record, principal)
            for disk, record in zip(mark_reserved(match.volumes), reservation.volumes, strict=True)
        )
        match = match._replace(allocations=allocations, volumes=volumes)
        return reservation, match, make_reserve_operations(match.resources, volumes)

    def _make_launch_operation(
        self, spec: RunSpec, instance: Instance, match: Match, secrets: SecretValues
    ) -> Offer.Operation:
        """Return the operation that launches an app's task, or a pod's task group with its own executor."""
        is_checked_early = instance.id in self._checked_early
        self._checked_early.discard(instance.id)

        if isinstance(spec, Pod):
            account = self._options.task_users.choose_account(spec.id)
            tasks = make_task_group(spec, instance, match, account, secrets, self._options.volume_grace_period)
            group = _Operation.LaunchGroup(
                make_executor_info(spec, instance, match, self._framework_id),
                TaskGroupInfo(tuple(map(ask_for_early_check, tasks) if is_checked_early else tasks)),
            )
            return _Operation(type=_Operation.Type.LAUNCH_GROUP, launch_group=group)

        task = make_task_info(spec, instance.task_id, match, self._options, secrets, hostname_at_launch(instance, spec))
        task = self.add_image_request(task, spec)
        if is_checked_early:
            task = ask_for_early_check(task)
        return _Operation(type=_Operation.Type.LAUNCH, launch=_Operation.Launch((task,)))

    def _provision(self, instance: Instance, app: RunSpec, match: Match) -> Instance:
        """Mark the instance as Provisioned in memory, with the tasks that are about to be launched, and return it."""
        now = self._clock.now()
        tasks = _make_task_records(app, instance, match, now)
        provisioned = _replace(
            instance,
            app=app,
            condition=Condition.PROVISIONED,
            since=now,
            agent=match.agent,
            task=tasks[0],
            others=tasks[1:],
        )

        # This takes the instance out of the queue before the instance is stored. So the next offer cannot launch the
        # instance again, and the app's constraints already count the instance.
        self._instances.update_indexes(provisioned)
        return provisioned


def _may_go_to(instance: Instance, agent: TaskAgent) -> bool:
    """Return whether the instance's spare reservation may be made on this agent.

    The client that holds or moves the instance can ask for a particular host, where "" means any host. A move must also
    leave the current host. Hosts are compared rather than agent ids, because a host can return with a new agent id.
    """
    if instance.move is None:
        return instance.hold is None or instance.hold.host in ("", agent.host)
    is_current_host = instance.agent is not None and instance.agent.host == agent.host
    return not is_current_host and instance.move.host in ("", agent.host)


def _make_task_records(spec: RunSpec, instance: Instance, match: Match, now: float) -> tuple[InstanceTask, ...]:
    """Return Marathon's records of the tasks to launch: one for an app, and one for each container of a pod."""
    if isinstance(spec, Pod):
        return tuple(
            InstanceTask(
                id=instance.make_container_task_id(container.name),
                staged_at=now,
                ports=allocation.ports,
                container=container.name,
                since=now,
            )
            # Skip the first allocation, which is for the pod's executor.
            for container, allocation in zip(spec.containers, match.allocations[1:], strict=True)
        )
    return (InstanceTask(id=instance.task_id, staged_at=now, ports=match.ports, since=now),)
