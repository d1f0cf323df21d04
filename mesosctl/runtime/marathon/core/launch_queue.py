"""The launch queue: instances that wait to be launched, their backoff after failures, and their launch from offers.

Each offer is shown to the waiting apps in turn, and launches one instance at a time. Offers that arrive together take
turns as well, until nothing waits or fits, so that instances spread over the agents.

The queue is not stored. It consists of the instances that are Scheduled, should run and are not held, so a new leader
has it as soon as it has loaded them. A launch has four steps:

    enqueue    an instance waits; offers are revived once its app's backoff allows
    match      it fits an offer, and becomes Provisioned in memory
    store      it is written, with the ids of its tasks and its reservation
    accept     Marathon asks the master to reserve and to launch

Invariants:

- The store knows a task or a reservation before the master does. A new leader kills the tasks and releases the
  reservations that it does not know.
- Every offer is accepted or declined. One that is kept is withheld from all other frameworks.
- Whatever needs an offer asks for a revive. The master sends nothing while offers are suppressed, and holds back what
  was declined.
- An app that cannot be launched does not hold up the others: it is skipped, and its exceptions are contained.

Requests and status updates can run at every `yield`. That is why an offer's turns are ids, which are looked up when
their turn comes.
"""

from __future__ import annotations

import uuid
from collections import Counter, deque
from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from random import Random
from typing import NamedTuple

import msgspec

from mesosctl.runtime.clock import Clock, each_in_turn
from mesosctl.runtime.marathon.core.early_checks import ask_for_early_check
from mesosctl.runtime.marathon.core.effects import MarathonEffects
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.job_runner import JobRunner
from mesosctl.runtime.marathon.core.obstacles import DeclinedOffer
from mesosctl.runtime.marathon.core.offer_matching import Match, Matcher, Reason, RemainingOffer, joins_occupied_group
from mesosctl.runtime.marathon.core.offer_resources import (
    find_volumes,
    new_reservation,
    release_operations,
    reserve,
    reserve_operations,
    reserved_resources,
    volume_on,
)
from mesosctl.runtime.marathon.core.pod_info import executor_info, task_group
from mesosctl.runtime.marathon.core.resident_containers import has_lasting_hostname, hostname_at_launch, named
from mesosctl.runtime.marathon.core.resizing import Resizer
from mesosctl.runtime.marathon.core.revives import Revives
from mesosctl.runtime.marathon.core.secrets import SecretStore, SecretValues, UnavailableSecretError
from mesosctl.runtime.marathon.core.set_aside import DefinitionReviews, Faults, checked_launch_size
from mesosctl.runtime.marathon.core.spreading import Spreading
from mesosctl.runtime.marathon.core.structs import (
    Condition,
    Instance,
    InstanceTask,
    QueueItem,
    Reservation,
    ReservationSite,
    TaskAgent,
    UnusedOffer,
    safe_id,
)
from mesosctl.runtime.marathon.core.task_info import task_info
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.tasks import TaskGroupInfo
from mesosctl.shared.marathon_model import Pod, RunSpec, config_version

_replace = msgspec.structs.replace
_Operation = Offer.Operation
_Attempts = Generator[None, None, bool]
"""Yields after each thing that does not fit, because thousands may wait. Returns whether one has fitted."""
_EXECUTOR_EXIT_SECONDS = 10.0
_CONFIRM_SECONDS = 10.0
"""A reservation without a task that has not been offered after this time is taken for lost, and made again."""
_USED_REFUSE_SECONDS = 0.0
"""The filter for the rest of an accepted offer: the next instance may fit."""
_AT_ONCE, _AT_ONCE_PER_OFFER = 100, 5
"""Instances launched before other work gets its turn: the larger of 100 and 5 for each offer. A revive brings the rest
of the offers back."""
_MOST_OFFERS_KEPT = 5
_SECRET_RETRY_SECONDS = 1.0
_LAUNCH_BYTES_PER_OFFER = 2**22 + 2**16
"""The master refuses a call of more than 32 MiB. The rest of the offer comes back at once."""
_OPERATIONS_PER_OFFER = 200
"""Within the master's limits for one call."""
_MOST_AGENTS_KEPT = 1000


@dataclass
class _OfferUse:
    """An offer in use: the operations so far, and what is left of it."""

    remaining: RemainingOffer
    turns: deque[str]
    """Apps that may still launch an instance on it."""
    operations: list[Offer.Operation]
    site_turns: deque[str]
    """Instances that may still reserve volumes on it without a task."""
    launched: list[Instance] = field(default_factory=list)
    launch_bytes: int = 0
    suits_jobs: bool = True
    is_first_round: bool = True
    """`GROUP_BY` knows only the groups that have an instance, so the first round is for the offers of other groups."""
    is_exclusive: bool = False
    """Whether it has a launch that must be the only one of its call."""

    @property
    def is_full(self) -> bool:
        is_large = self.launch_bytes > _LAUNCH_BYTES_PER_OFFER or len(self.operations) >= _OPERATIONS_PER_OFFER
        return is_large or self.is_exclusive


class Launcher:
    """Launches waiting instances from offers. `definition` gives what a waiting instance should run."""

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
        """Apps that passed up an offer because a secret was unavailable."""
        self.matcher = Matcher(options, random)
        self.jobs = JobRunner(options, clock, effects, random, self.matcher, secrets, self._want_offers)
        self.faults = Faults(clock)
        self.resizer = Resizer(options, clock, instances, definition, random, self.faults, self._want_offers)
        self._spreading = Spreading(clock, self.matcher, self._want_offers)
        self._reviews = DefinitionReviews()
        self._backoff = LaunchDelays()
        self._attempts = LaunchAttempts()
        self._first = 0
        """Which of the waiting apps sees the next offer first."""
        self._suppressed = False
        self._revives = Revives(options.revive_seconds, clock, self._revive, self._delays)
        self._connected = False
        self._framework_id = ""
        self._unneeded: dict[str, Reservation] = {}
        """Reservations to release when they are offered, by id."""
        self._unconfirmed: set[str] = set()
        """Ids of the spare reservations that were made less than `_CONFIRM_SECONDS` ago."""
        self._checked_early: set[str] = set()
        """Ids of the instances whose next launch follows a hold."""

    # The queue.

    def enqueue(self, app: RunSpec) -> None:
        """Another instance of the app waits: revive offers as soon as it may be launched."""
        self._want_offers(self._backoff.until(app))

    def check_early(self, instance: Instance) -> None:
        """Let the instance's next task pass its health check before the default delay has ended."""
        self._checked_early.add(instance.id)

    def release(self, reservation: Reservation) -> None:
        """Give up a reservation that no instance needs any more, once it is offered."""
        self._unneeded[reservation.id] = reservation
        self._want_offers()

    def abandon(self, reservation: Reservation) -> None:
        """Stop asking for offers to release a reservation whose agent may never make one."""
        self._unneeded.pop(reservation.id, None)

    def look_for_reservation(self) -> None:
        """Ask for offers. Only they show that a stranded instance's host is back, or can free an abandoned site."""
        self._want_offers()

    def look_for_site(self) -> None:
        """Ask for offers, because an instance waits for volumes without a task."""
        self._want_offers()

    def look_for_unknown_reservation(self) -> None:
        """Ask for offers, because a task without an instance has ended, as after a restore.

        Its volumes are then released now, and not whenever offers are next wanted. A pod's executor holds them a little
        longer than its tasks, hence the second revive.
        """
        if self._options.principal:
            self._want_offers()
            self._clock.after(_EXECUTOR_EXIT_SECONDS, self._want_offers)

    def stranded_on(self, offers: Sequence[Offer]) -> list[Instance]:
        """The unreachable instances whose reservations these offers hold, and whose tasks have therefore ended."""
        stranded = self._instances.stranded
        offered = {id for offer in offers for id in reserved_resources(offer, self._framework_id)} if stranded else ()
        return [stranded[id] for id in sorted(offered) if id in stranded]

    def connected(self, framework_id: str, region: str | None) -> None:
        """Marathon has subscribed, for the first time or again. `region` is the master's."""
        self._framework_id, self.matcher.region = framework_id, region
        self._connected, self._suppressed = True, False
        self._revives.reset()
        # Requests for offers were dropped while there was no connection, so everything that waits asks again.
        for app_id in self._instances.waiting():
            self.enqueue(self._next_app(app_id))
        if self._seeks_reservations():
            self._want_offers()
        self.jobs.connected()

    def disconnected(self) -> None:
        self._connected = False
        self._revives.cancel()
        self.jobs.disconnected()

    def failed(self, app: RunSpec) -> None:
        """A task has failed: delay the next launch of the app."""
        self._backoff.failed(app, self._clock.monotonic())

    def forget(self, app_id: str) -> None:
        """The app was removed."""
        self._backoff.reset(app_id)
        self._reviews.forget(app_id)
        self.resizer.forget(app_id)
        self.faults.forget(app_id)

    def set_aside_reason(self, app: RunSpec) -> str | None:
        return self._reviews.of(app).defect or self.faults.reason(app.id)

    def reset_delay(self, app_id: str) -> None:
        """Forget earlier failures of the app, and launch its waiting instances at once."""
        self._backoff.reset(app_id)
        self.faults.forget(app_id)
        if app_id in self._instances.waiting():
            self.enqueue(self._next_app(app_id))

    def items(self) -> list[QueueItem]:
        """The queue as clients see it: one item for each waiting app."""
        waiting = self._instances.waiting()
        self._attempts.keep_only(waiting)
        entries = []
        for app_id in waiting:
            app = self._next_app(app_id)
            first = self._instances.next_waiting(app_id)
            assert first is not None
            attempt = self._attempts.of(app_id, first.since)
            entries.append(attempt.item(app, self._instances.count_waiting(app_id), self._delayed_until(app)))
        return entries

    def delay(self, app: RunSpec) -> float:
        """Seconds until the backoff allows the next launch."""
        until = self._backoff.until(app)
        return max(0.0, until - self._clock.monotonic()) if until else 0.0

    def seconds_ready(self, app_id: str) -> float | None:
        """For how long an instance has lacked nothing but an offer; None if none waits, or during the backoff."""
        instance = self._instances.next_waiting(app_id)
        if instance is None or self.delay(app := self._definition(instance)):
            return None
        return self._clock.now() - max(instance.since, self._delayed_until(app), self._attempts.last_used(app_id))

    def declined(self, app_id: str) -> list[DeclinedOffer]:
        """The last offer of each agent, if it was declined for the configuration that waits now."""
        if self._instances.next_waiting(app_id) is None:
            return []
        return self._attempts.declined(self._next_app(app_id))

    def secret_problem(self, app: RunSpec) -> str | None:
        return next((violation.message for violation in self._secrets.violations(app)), None)

    def roles(self, app: RunSpec) -> Collection[str]:
        return self.matcher.roles(app)

    def _delayed_until(self, app: RunSpec) -> float:
        """The end of the app's backoff in seconds since the epoch; 0 without one."""
        until = self._backoff.until(app)
        return self._clock.now() + until - self._clock.monotonic() if until else 0.0

    def _next_app(self, app_id: str) -> RunSpec:
        instance = self._instances.next_waiting(app_id)
        assert instance is not None
        return self._definition(instance)

    def _want_offers(self, delay_ends: float = 0.0) -> None:
        if self._connected:
            self._revives.request(delay_ends)

    def _revive(self) -> None:
        self._suppressed = False
        self._effects.revive()

    def _delays(self) -> list[float]:
        return [self._backoff.until(self._next_app(app_id)) for app_id in self._instances.waiting()]

    # Offers.

    def offers(self, offers: Sequence[Offer]) -> None:
        """Launch what fits on these offers, and decline the others. Other work gets its turn between many launches."""
        each_in_turn(self._clock, lambda _: None, self._use(offers))

    def _use(self, offers: Sequence[Offer]) -> Iterator[None]:
        """Launch on the offers. Yields after each attempt and each answer to the master."""
        revives_before = self._revives.sent
        uses = [self._begin(offer) for offer in offers]
        launches_left = max(_AT_ONCE, _AT_ONCE_PER_OFFER * len(uses))
        # One launch per offer and round spreads the instances over the agents.
        has_progressed = True
        while has_progressed:
            has_progressed = False
            for use in uses:
                if launches_left and (yield from self._place_one(use)):
                    self._spreading.note(use.remaining)
                    launches_left -= 1
                    has_progressed = True
                if use.is_first_round:
                    use.is_first_round, has_progressed = False, True
                yield

        unused = [use.remaining.offer for use in uses if not use.operations]
        for use in uses:
            if use.operations:
                self._accept(use)
                yield
        self._decline(unused)
        waiting = self._instances.waiting()
        self._attempts.keep_only(waiting)
        self._spreading.offers_answered(waiting)
        if not waiting:
            self._suppress_if_idle()

        def answered() -> None:
            # Without another revive, instances would wait for the rest of these offers: after a full batch, and after a
            # revive that was sent while Marathon still held them.
            if (not launches_left or self._revives.sent != revives_before) and not self._suppressed:
                self._want_offers()
            self._revives.answered(len(unused))

        if len(unused) == len(uses):
            answered()
        else:
            self._effects.persist((), answered)  # after the accepts, which wait for the store

    def _suppress_if_idle(self) -> None:
        """No instance is waiting. Ask for no more offers, unless reservations or jobs need them."""
        if not (self._seeks_reservations() or self.jobs.wants_offers or self._suppressed):
            self._suppressed = True
            self._revives.cancel()
            self._effects.suppress()

    def _seeks_reservations(self) -> bool:
        instances = self._instances
        return bool(self._unneeded or instances.stranded or instances.needing_site or self.resizer.wants_offers)

    def _decline(self, offers: Sequence[Offer]) -> None:
        """Decline offers. An agent under maintenance is refused only until its window closes."""
        longest, now = self._options.decline_seconds, self._clock.now()
        by_seconds: dict[float, list[Offer]] = {}
        for offer in offers:
            by_seconds.setdefault(min(self.matcher.maintenance_left(offer, now) or longest, longest), []).append(offer)
        for seconds, declined in by_seconds.items():
            self._effects.decline(declined, seconds)

    def _begin(self, offer: Offer) -> _OfferUse:
        """Prepare an offer for launches: confirm, resize and release the reservations in it."""
        self._first += 1
        remaining = RemainingOffer.of(offer, self._framework_id)
        self._confirm_spares(remaining)
        remaining, resizing = self.resizer.use(remaining, self._framework_id, _OPERATIONS_PER_OFFER)
        self._spreading.note(remaining)
        turns = deque(self._instances.waiting())
        # In a full cluster, the first app in the queue would otherwise take everything that becomes free.
        turns.rotate(-self._first % len(turns) if turns else 0)
        return _OfferUse(
            remaining=remaining,
            turns=turns,
            operations=[*resizing, *self._release_unneeded(remaining)],
            site_turns=deque(self._instances.needing_site),
        )

    def _confirm_spares(self, remaining: RemainingOffer) -> None:
        """Confirm the spare sites that an offer shows. Unless its instance is moving, a spare becomes its site."""
        for reservation_id, resources in remaining.reserved.items():
            instance = self._instances.with_spare(reservation_id)
            if instance is None or instance.spare is None or not instance.needs_site:
                continue
            # The reservation alone is not enough: a client will copy data into the volumes of a confirmed site.
            if find_volumes(resources, instance.spare.reservation) is None:
                continue
            reservation = _replace(instance.spare.reservation, confirmed=True)
            if instance.move:
                confirmed = _replace(instance, spare=ReservationSite(remaining.agent, reservation))
            else:
                confirmed = _replace(instance, agent=remaining.agent, reservation=reservation, spare=None)
            self._instances.put(confirmed, quiet=True)

    def _place_one(self, use: _OfferUse) -> _Attempts:
        """Put one more thing on an offer: volumes, else an instance, else a run of a job."""
        if self._reserve_one(use):
            return True
        if (yield from self._launch_one(use)):
            return True
        return (yield from self._launch_job(use))

    def _reserve_one(self, use: _OfferUse) -> bool:
        """Reserve volumes for one instance without launching it. Returns whether there was one that fits."""
        while use.site_turns and not use.is_full:
            instance = self._instances.needing_site.get(use.site_turns.popleft())
            # A new reservation shows only in a later offer. Until then, every offer would get another one.
            if instance is None or (instance.spare and instance.spare.reservation.id in self._unconfirmed):
                continue
            with self.faults.contained(instance.app_id, "reserve its volumes"):
                if self._reserve_spare(use, instance):
                    return True
        return False

    def _reserve_spare(self, use: _OfferUse, instance: Instance) -> bool:
        app, remaining = self._definition(instance), use.remaining
        if not _may_go_to(instance, remaining.agent):
            return False
        # The instance must not count against its own constraints, or `rack UNIQUE` would forbid a move within a rack.
        others = self._instances.placement(app).without([instance], config_version(app))
        match = self.matcher.match(app, remaining, others, self._clock.now())
        if not isinstance(match, Match):
            return False
        # Each attempt has its own id. One that was taken for lost and appears after all is then released as unknown.
        reservation_id = f"{safe_id(app.id)}.{uuid.UUID(int=self._random.getrandbits(128), version=4)}"
        reservation, match, operations = self._reserve(reservation_id, app, match)
        reserving = _replace(instance, spare=ReservationSite(match.agent, reservation))
        self._instances.note(reserving)
        self._unconfirmed.add(reservation_id)
        self._clock.after(_CONFIRM_SECONDS, lambda: self._stop_awaiting(reservation_id))
        use.launched.append(reserving)
        use.remaining = remaining._replace(pool=match.left)
        use.operations += operations
        return True

    def _stop_awaiting(self, reservation_id: str) -> None:
        self._unconfirmed.discard(reservation_id)
        if self._instances.needing_site:
            self._want_offers()

    def _launch_one(self, use: _OfferUse) -> _Attempts:
        """Launch one instance on an offer. An app loses its turn on this offer unless `_launch` gives it another."""
        if len(use.launched) == self._options.max_instances_per_offer or use.is_full:
            use.turns.clear()
        for _ in range(len(use.turns)):
            app_id = use.turns.popleft()
            # The owner of a reservation in this offer goes first, or it would wait behind one whose agent is down.
            instance = self._instances.next_waiting(app_id, use.remaining.reserved)
            if instance is None:
                continue
            app = self._definition(instance)
            # Offers also come for other apps, and must not let a crashing one restart early.
            if self._backoff.until(app) > self._clock.monotonic():
                continue
            if self._reviews.of(app).defect or self.faults.is_paused(app_id):
                continue
            with self.faults.contained(app_id, "launch it"):
                if self._launch(use, instance, app):
                    return True
            yield
        return False

    def _launch(self, use: _OfferUse, instance: Instance, app: RunSpec) -> bool:
        """Launch this instance if it fits. An exception leaves the offer as it was."""
        # The master may refuse a definition that is over the usual limits, and with it the rest of the call.
        is_oversized = self._reviews.of(app).is_oversized
        if (is_oversized and use.operations) or (secrets := self._secret_values(app)) is None:
            return False
        now, remaining = self._clock.now(), use.remaining
        attempt = self._attempts.of(app.id, instance.since)
        placed = self._instances.placement(app) if app.constraints else ()
        may_be_choosy = use.is_first_round and not instance.reservation
        if may_be_choosy and joins_occupied_group(app.constraints, remaining.agent, placed):
            use.turns.append(app.id)
            return False
        match = self.matcher.match(app, remaining, placed, now, instance.reservation)
        if not isinstance(match, Match):
            # Only a whole offer is recorded. What other launches have left of it would suggest too small an agent.
            if not use.launched:
                attempt.unused(app, remaining, match, now)
            if match == (Reason.CONSTRAINT,) and any(rule.operator == "GROUP_BY" for rule in app.constraints):
                use.turns.append(app.id)  # it may fit once other groups have grown
            return False
        if not instance.reservation and self._spreading.passes_up(app, remaining, placed):
            use.turns.append(app.id)
            return False
        size = checked_launch_size(app, secrets)
        reserving: list[Offer.Operation] = []
        if app.resident and not instance.reservation:
            reservation, match, reserving = self._reserve(instance.task_id, app, match)
            instance = _replace(instance, reservation=reservation)
        if instance.hostname is None and has_lasting_hostname(app):
            instance = named(instance, app, self._instances.of_app(app.id))
        launch = self._operation(app, instance, match, secrets)
        # Neither the instance nor the offer has changed so far, so a definition that raises leaves no half launch.
        use.launched.append(self._provision(instance, app, match))
        attempt.used(remaining.agent.id, now)
        use.remaining = remaining._replace(pool=match.left)
        use.operations += [*reserving, launch]
        use.launch_bytes += size
        use.is_exclusive = is_oversized
        use.turns.append(app.id)
        return True

    def _secret_values(self, app: RunSpec) -> SecretValues | None:
        """The values of the app's secrets, or None if one is unavailable. The app asks for offers once it is back."""
        try:
            return self._secrets.resolve(app)
        except UnavailableSecretError:
            if app.id not in self._lacking_secrets:
                self._lacking_secrets.add(app.id)
                self._clock.after(_SECRET_RETRY_SECONDS, lambda: self._retry_secrets(app.id))
            return None

    def _retry_secrets(self, app_id: str) -> None:
        self._lacking_secrets.discard(app_id)
        if app_id in self._instances.waiting() and self._secret_values(app := self._next_app(app_id)) is not None:
            self.enqueue(app)

    def _launch_job(self, use: _OfferUse) -> _Attempts:
        """Launch one run of a job on what the apps have left of an offer."""
        if not use.suits_jobs or use.is_full:
            return False
        for job_id in self.jobs.waiting():
            if launch := self.jobs.launch(job_id, use.remaining):
                use.remaining = use.remaining._replace(pool=launch.left)
                use.launch_bytes += launch.launch_bytes
                use.operations.append(_Operation(type=_Operation.Type.LAUNCH, launch=_Operation.Launch((launch.task,))))
                return True
            yield
        use.suits_jobs = False
        return False

    def _accept(self, use: _OfferUse) -> None:
        """Store the instances before the master launches them: a later leader would not know their tasks otherwise."""
        offers, operations = (use.remaining.offer,), use.operations
        # Requests have had their turns since, and what they changed must not be overwritten.
        present = [instance for launched in use.launched if (instance := self._instances.get(launched.id))]
        self._instances.put_all(present, lambda: self._effects.accept(offers, operations, _USED_REFUSE_SECONDS))

    def _release_unneeded(self, remaining: RemainingOffer) -> Iterator[Offer.Operation]:
        """Release reservations without an instance. One may be offered in parts, its volumes with the last of them."""
        for id, resources in remaining.reserved.items():
            if not self._instances.reserves(id):
                # Until the volumes have been offered, the entry keeps Marathon from suppressing offers.
                if id in self._unneeded and find_volumes(resources, self._unneeded[id]) is not None:
                    del self._unneeded[id]
                yield from release_operations(resources)

    def _reserve(self, id: str, app: RunSpec, match: Match) -> tuple[Reservation, Match, list[Offer.Operation]]:
        """Reserve everything that an instance takes."""
        principal = self._options.principal or ""
        reservation = new_reservation(app, id, match.volumes, self._random)

        def reserved(resources: Iterable[Resource]) -> list[Resource]:
            return reserve(resources, reservation.id, self._framework_id, self._options.role, principal)

        allocations = tuple(
            allocation._replace(resources=tuple(reserved(allocation.resources))) for allocation in match.allocations
        )
        volumes = tuple(
            volume_on(disk, record, principal)
            for disk, record in zip(reserved(match.volumes), reservation.volumes, strict=True)
        )
        match = match._replace(allocations=allocations, volumes=volumes)
        return reservation, match, reserve_operations(match.resources, volumes)

    def _operation(self, spec: RunSpec, instance: Instance, match: Match, secrets: SecretValues) -> Offer.Operation:
        """The launch of a task for an app; for a pod, of a task group with its own executor."""
        is_checked_early = instance.id in self._checked_early
        self._checked_early.discard(instance.id)

        if isinstance(spec, Pod):
            tasks = task_group(spec, instance, match, self._options.task_users.default(spec.id), secrets)
            group = _Operation.LaunchGroup(
                executor_info(spec, instance, match, self._framework_id),
                TaskGroupInfo(tuple(map(ask_for_early_check, tasks) if is_checked_early else tasks)),
            )
            return _Operation(type=_Operation.Type.LAUNCH_GROUP, launch_group=group)

        task = task_info(spec, instance.task_id, match, self._options, secrets, hostname_at_launch(instance, spec))
        if is_checked_early:
            task = ask_for_early_check(task)
        return _Operation(type=_Operation.Type.LAUNCH, launch=_Operation.Launch((task,)))

    def _provision(self, instance: Instance, app: RunSpec, match: Match) -> Instance:
        """The instance with the tasks that `_operation` launches."""
        now = self._clock.now()
        tasks = _task_records(app, instance, match, now)
        provisioned = _replace(
            instance,
            app=app,
            condition=Condition.PROVISIONED,
            since=now,
            agent=match.agent,
            task=tasks[0],
            others=tasks[1:],
        )
        # This takes it out of the queue before it is stored, so the next offer cannot launch it again, and constraints
        # already count it.
        self._instances.note(provisioned)
        return provisioned


def _may_go_to(instance: Instance, agent: TaskAgent) -> bool:
    """Whether a spare site may be on this agent. Hosts are compared, because a host can return as a new agent."""
    if instance.move is None:
        return instance.hold is None or instance.hold.host in ("", agent.host)
    is_its_own = instance.agent is not None and instance.agent.host == agent.host
    return not is_its_own and instance.move.host in ("", agent.host)


def _task_records(spec: RunSpec, instance: Instance, match: Match, now: float) -> tuple[InstanceTask, ...]:
    if isinstance(spec, Pod):
        return tuple(
            InstanceTask(
                id=instance.task_of(container.name),
                staged_at=now,
                ports=allocation.ports,
                container=container.name,
                since=now,
            )
            for container, allocation in zip(spec.containers, match.allocations[1:], strict=True)
        )
    return (InstanceTask(id=instance.task_id, staged_at=now, ports=match.ports, since=now),)


# Backoff.


class _Delay(NamedTuple):
    seconds: float
    until: float


class LaunchDelays:
    """Delays the next launch of an app after its tasks have failed. Times are those of the monotonic clock.

    A delay belongs to a configuration of an app: scaling keeps it, any other change starts without one.
    """

    def __init__(self) -> None:
        self._delays: dict[tuple[str, str], _Delay] = {}

    def until(self, app: RunSpec) -> float:
        """The earliest time of the next launch; 0 without a delay."""
        delay = self._delays.get(_key(app))
        return delay.until if delay else 0.0

    def failed(self, app: RunSpec, now: float) -> float:
        """Count a failure. Returns the earliest time of the next launch."""
        last = self._delays.get(_key(app))
        longest = float(app.maxLaunchDelaySeconds)
        # After a long quiet time the delay starts over, or rare failures would add up to the longest one.
        if last is None or now > last.until + longest:
            seconds = float(app.backoffSeconds)
        else:
            seconds = last.seconds * app.backoffFactor
        seconds = min(seconds, longest)
        self._delays[_key(app)] = _Delay(seconds, now + seconds)
        return now + seconds

    def reset(self, app_id: str) -> None:
        """Forget the delays of all configurations of an app."""
        for key in [key for key in self._delays if key[0] == app_id]:
            del self._delays[key]


def _key(app: RunSpec) -> tuple[str, str]:
    return app.id, config_version(app)


# Statistics for GET /v2/queue.


class LaunchAttempt:
    """The offers that one app has seen since it began to wait."""

    def __init__(self, since: float) -> None:
        self._since = since
        self._processed = 0
        self._unused = 0
        self._last_unused: float | None = None
        self.last_used: float | None = None
        self._declined: Counter[Reason] = Counter()
        """By the first reason that applies."""
        self._of_agent: dict[str, tuple[Reason, ...]] = {}
        self._offers: dict[str, UnusedOffer] = {}
        """By agent, the latest last."""
        self.configuration = ""
        self.declined: dict[str, DeclinedOffer] = {}
        """The last offer of each agent that did not suit `configuration`."""

    def used(self, agent_id: str, now: float) -> None:
        self._processed += 1
        self.last_used = now
        self.declined.pop(agent_id, None)
        self._of_agent[agent_id] = ()

    def unused(self, app: RunSpec, remaining: RemainingOffer, reasons: Sequence[Reason], now: float) -> None:
        offer = remaining.offer
        if self.configuration != config_version(app):
            self.configuration, self.declined = config_version(app), {}
        self._processed += 1
        self._unused += 1
        self._last_unused = now
        self._declined[reasons[0]] += 1
        agent_id = offer.agent_id.value
        if len(self._of_agent) < _MOST_AGENTS_KEPT or agent_id in self._of_agent:
            self._of_agent[agent_id] = tuple(reasons)
            self.declined[agent_id] = DeclinedOffer(remaining, tuple(reasons))
        self._offers.pop(agent_id, None)
        self._offers[agent_id] = UnusedOffer(offer, tuple(reason.value for reason in reasons), now)
        if len(self._offers) > _MOST_OFFERS_KEPT:
            del self._offers[next(iter(self._offers))]

    def item(self, app: RunSpec, count: int, delayed_until: float) -> QueueItem:
        last = Counter(reasons[0] for reasons in self._of_agent.values() if reasons)
        return QueueItem(
            app=app,
            count=count,
            since=self._since,
            delayed_until=delayed_until,
            processed=self._processed,
            unused=self._unused,
            last_unused_at=self._last_unused,
            last_used_at=self.last_used,
            reject_launch_attempt=_summary(self._declined, self._processed),
            reject_last_offers=_summary(last, len(self._of_agent)),
            last_unused_offers=tuple(self._offers.values()),
        )


class LaunchAttempts:
    """The launch attempts of all waiting apps."""

    def __init__(self) -> None:
        self._attempts: dict[str, LaunchAttempt] = {}

    def of(self, app_id: str, since: float) -> LaunchAttempt:
        """That of an app, which begins to wait at `since` if it is new."""
        attempt = self._attempts.get(app_id)
        if attempt is None:
            attempt = self._attempts[app_id] = LaunchAttempt(since)
        return attempt

    def last_used(self, app_id: str) -> float:
        attempt = self._attempts.get(app_id)
        return (attempt and attempt.last_used) or 0.0

    def declined(self, app: RunSpec) -> list[DeclinedOffer]:
        attempt = self._attempts.get(app.id)
        return list(attempt.declined.values()) if attempt and attempt.configuration == config_version(app) else []

    def keep_only(self, waiting: Iterable[str]) -> None:
        """Forget the attempts of apps that do not wait any more."""
        kept = set(waiting)
        for app_id in self._attempts.keys() - kept:
            del self._attempts[app_id]


def _summary(declined: Counter[Reason], processed: int) -> dict[str, tuple[int, int]]:
    """For each reason, how many offers it declined of how many that passed the reasons before it."""
    summary = {}
    for reason in Reason:
        summary[reason.value] = (declined[reason], processed)
        processed -= declined[reason]
    return summary
