"""Predicts, for a dry run, whether the new instances of a restarted app would find room on the agents.

Marathon asks the Mesos master which resources are free right now. It uses the credentials of the client that requested
the dry run. The results are only warnings, because other apps may have freed resources by the time of the real
deployment.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from random import Random

import aiohttp
import msgspec
from aiohttp import hdrs

from mesosctl.runtime.marathon.api.context import Context
from mesosctl.runtime.marathon.api.sandboxes import LeadingMaster
from mesosctl.runtime.marathon.core.obstacles import STOP_OLD_FIRST, make_no_room_obstacle
from mesosctl.runtime.marathon.core.offer_matching import RemainingOffer
from mesosctl.runtime.marathon.core.placement import Placement
from mesosctl.runtime.marathon.core.reconciler import DesiredState, compute_upgrade_limits
from mesosctl.runtime.marathon.core.reservation_fit import ReservationFit
from mesosctl.runtime.marathon.core.room import RoomForApp
from mesosctl.runtime.marathon.core.structs import Condition, Instance
from mesosctl.runtime.protocol.basics import FrameworkID, OfferID
from mesosctl.runtime.protocol.master import Response
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.resources import Resources
from mesosctl.shared.marathon_model import RunSpec
from mesosctl.shared.marathon_model.answers.verdict import Code, Finding
from mesosctl.shared.marathon_model.stated_strategy import has_explicit_strategy

_TIMEOUT = aiohttp.ClientTimeout(total=3)
_Agent = Response.GetAgents.Agent


async def forecast_lack_of_room(
    context: Context, authorization: str | None, restarted: Sequence[RunSpec]
) -> list[Finding]:
    """Return warnings about the apps whose new instances would not fit on the agents.

    `restarted` has the new definitions of the apps that the deployment would restart. `authorization` is the value of
    the client's `Authorization` header. If the master cannot be asked, there are no warnings.
    """
    if not (context.master and restarted):
        return []
    agents = await _fetch_agents(context.master, authorization)
    if not agents:
        return []
    return await asyncio.to_thread(lambda: list(_check_apps(context, agents, restarted)))


async def _fetch_agents(master: LeadingMaster, authorization: str | None) -> Sequence[_Agent]:
    """Ask the master for its agents. Return an empty sequence if the request fails."""
    headers = {hdrs.ACCEPT: "application/json", **({hdrs.AUTHORIZATION: authorization} if authorization else {})}
    url = master.url.with_path("/api/v1")

    try:
        async with (
            aiohttp.ClientSession(timeout=_TIMEOUT, headers=headers, raise_for_status=True) as session,
            master.request(session, "POST", url, json={"type": "GET_AGENTS"}) as answer,
        ):
            response = msgspec.json.decode(await answer.read(), type=Response, strict=False)
    except (aiohttp.ClientError, OSError, msgspec.MsgspecError):
        return ()
    return response.get_agents.agents if response.get_agents else ()


def _check_apps(context: Context, agents: Sequence[_Agent], restarted: Sequence[RunSpec]) -> Iterator[Finding]:
    """Yield the warnings for the restarted apps. Apps without running instances are skipped."""
    usable = (agent for agent in agents if agent.active and not agent.deactivated)
    offers = {offer.agent.id: offer for offer in (_make_offer_of_free_resources(agent, context) for agent in usable)}

    for spec in restarted:
        instances = context.marathon.instances(spec.id)
        running = [instance for instance in instances if instance.condition is Condition.RUNNING]
        if running and spec.instances:
            check = _check_reservations if spec.resident else _check_room_beside_old_instances
            yield from check(context, spec, running, offers)


def _make_offer_of_free_resources(agent: _Agent, context: Context) -> RemainingOffer:
    """Return the agent's unallocated resources as an offer, so that Marathon's offer matching can be applied."""
    info, framework_id = agent.agent_info, context.archive.framework_id or ""
    assert info.id
    free = (
        Resources.from_messages(agent.total_resources)
        - Resources.from_messages(agent.allocated_resources).to_unallocated()
    )

    offer = Offer(
        id=OfferID(""),
        framework_id=FrameworkID(framework_id),
        agent_id=info.id,
        hostname=info.hostname,
        domain=info.domain,
        attributes=info.attributes,
        resources=free.to_messages(),
    )
    return RemainingOffer.from_offer(offer, framework_id)


def _check_reservations(
    context: Context, spec: RunSpec, running: Sequence[Instance], offers: Mapping[str, RemainingOffer]
) -> Iterator[Finding]:
    """Yield a warning for each instance of a resident app whose new definition does not fit on its agent.

    A resident app has persistent volumes, so each instance must stay on the agent that holds its reservation. If the
    new definition needs more than the reservation provides, the rest must come from that agent's unreserved resources.
    """
    # The unreserved resources of each agent, by the agent's id.
    unreserved = {agent_id: offer.pool for agent_id, offer in offers.items()}
    for instance in running:
        if (site := instance.site) and (offer := offers.get(site.agent.id)):
            # Resources that are reserved for the instance, but that its task does not use.
            unused_reservation = offer.reserved.get(site.reservation.id, ())
            fit = ReservationFit(
                instance, spec, unused_reservation, unreserved[site.agent.id], context.setup.role, Random(0)
            )
            # The next instance on the same agent can only use what this instance leaves.
            unreserved[site.agent.id] = fit.free
            if fit.lacks_room:
                obstacle = make_no_room_obstacle(site.agent.host, fit.shortages, fit.missing_ports)
                yield Finding(Code.NO_ROOM, spec.id, "/", obstacle.message, obstacle.fix)


def _check_room_beside_old_instances(
    context: Context, spec: RunSpec, running: Sequence[Instance], offers: Mapping[str, RemainingOffer]
) -> Iterator[Finding]:
    """Yield a warning if the upgrade would be stuck for lack of room.

    An upgrade is stuck if a new instance fits only after an old instance has stopped, but no old instance is allowed to
    stop first.
    """
    minimum_serving, _ = compute_upgrade_limits(DesiredState(spec, spec.instances))
    # The upgrade strategy demands that `minimum_serving` instances keep serving. So an old instance may stop first only
    # if more than that many are running. If the definition does not state a strategy, Marathon is more lenient, and one
    # other serving instance is enough.
    may_stop_old_first = len(running) > minimum_serving or (len(running) > 1 and not has_explicit_strategy(spec))
    if may_stop_old_first:
        return

    # The old instances still run when the new ones are placed, so they count for constraints such as UNIQUE.
    placed = Placement(present=Counter(instance.agent for instance in running if instance.agent))
    room = RoomForApp(context.marathon.matcher, spec, offers.values(), placed, context.marathon.now)

    # This many new instances must run before the first old instance may stop.
    needed_before_first_stop = min(spec.instances, minimum_serving - len(running) + 1)
    # Warn if those new instances do not fit beside the old instances, although the new version would fit without them.
    if not room.suffices(needed_before_first_stop) and room.suffices(spec.instances, without=running):
        reason = (
            "its upgrade strategy forbids that" if has_explicit_strategy(spec) else "no other would serve meanwhile"
        )
        message = f"the release will fail: a new instance fits only after an old one has stopped, and {reason}"
        yield Finding(Code.NO_ROOM, spec.id, "/", message, STOP_OLD_FIRST)
