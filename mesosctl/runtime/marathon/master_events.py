"""Receives the events of the Mesos master, such as offers and status updates, and passes them to Marathon's core.

The core is the part that decides what to run. This module is the inbound half of Marathon's connection to the master.
The calls with which the core responds go out through the module `effects`.
"""

from __future__ import annotations

import logging
from base64 import b64encode
from contextlib import suppress

from mesosctl.runtime import agent_news, download_reports, needed_images
from mesosctl.runtime.addresses import format_host_and_port
from mesosctl.runtime.clock import Turns
from mesosctl.runtime.framework.errors import RefusedError
from mesosctl.runtime.framework.scheduler import Scheduler
from mesosctl.runtime.framework.session import Disconnected
from mesosctl.runtime.marathon.api.context import Context
from mesosctl.runtime.marathon.api.sandboxes import LeadingMaster
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.images import NeededImages
from mesosctl.runtime.protocol.scheduler import Event

log = logging.getLogger(__name__)


async def forward_master_events(scheduler: Scheduler, marathon: Marathon, context: Context) -> None:
    """Handle the master's events one by one, forever.

    Most events are passed to `marathon`, the core. Framework messages normally come from executors, and are published
    on Marathon's event bus. But agents and masters also send framework messages, marked with a reserved executor id:

    - With `needed_images.EXECUTOR_ID`, an agent asks which Docker images it must keep.
    - With `agent_news.EXECUTOR_ID`, the master reports an agent's current host name, zone and attributes.
    - With `download_reports.EXECUTOR_ID`, an agent reports the progress of its downloads.

    Raises AbortedError if the master has removed this framework, and RefusedError if the master refuses the
    subscription.
    """
    images = NeededImages(marathon, context.writer.archive)
    time_slices = Turns()

    async for event in scheduler:
        match event:
            case Event.Subscribed():
                await _handle_subscribed(event, scheduler, context)
                place = f" on {event.master_info.hostname}" if event.master_info else ""
                marathon.history.record_server_event(f"Marathon connected to the leading master{place}")
                marathon.on_connected(_find_master_region(event), event.framework_id.value)
            case Disconnected():
                marathon.history.record_server_event("Marathon lost its connection to the master")
                context.master = None
                context.bus.publish_now("scheduler_disconnected_event")
                marathon.on_disconnected()
            case Event.Offers(offers=offers):
                marathon.handle_offers(offers)
            case Event.Update(status=status):
                marathon.handle_status(status)
            case Event.Message(executor_id=download_reports.EXECUTOR_ID, data=data):
                marathon.downloads.receive(download_reports.decode_reports(data))
            case Event.Message(agent_id=agent_id, executor_id=needed_images.EXECUTOR_ID, data=data):
                if answer := await images.answer(data):
                    # If the master refuses this message, no harm is done: an agent that gets no answer keeps its
                    # images.
                    with suppress(RefusedError):
                        await scheduler.message(agent_id, needed_images.EXECUTOR_ID, answer)
            case Event.Message(agent_id=agent_id, executor_id=agent_news.EXECUTOR_ID, data=data):
                if info := agent_news.decode_agent_info(data):
                    marathon.agents.on_agent_described(agent_id.value, info)
            case Event.Message(agent_id=agent_id, executor_id=executor_id, data=data):
                context.bus.publish_now(
                    "framework_message_event",
                    slaveId=agent_id.value,
                    executorId=executor_id.value,
                    message=b64encode(data).decode(),
                )
            case Event.Rescind() | Event.InverseOffers() | Event.RescindInverseOffer() | Event.UpdateOperationStatus():
                # These events need no action. A rescinded offer, for example, was already used or declined when it
                # arrived.
                pass
            case Event.Failure(agent_id=agent_id, executor_id=executor_id):
                log.warning("Failure of agent %s, executor %s", agent_id, executor_id)
            case Event.Error(message=message):
                log.error("Error from the master: %s", message)
        # Let other asyncio tasks run every few milliseconds, even if events keep coming without a pause.
        await time_slices.give_way()


def _find_master_region(event: Event.Subscribed) -> str | None:
    domain = event.master_info.domain if event.master_info else None
    return domain.fault_domain.region.name if domain and domain.fault_domain else None


async def _handle_subscribed(event: Event.Subscribed, scheduler: Scheduler, context: Context) -> None:
    """Store a new framework id, remember the master's address, and publish the registration as an event.

    The function waits until the id is stored. Otherwise tasks could be launched under an id that Marathon forgets in a
    restart.
    """
    writer = context.writer
    framework_id = event.framework_id.value
    is_new = writer.archive.framework_id != framework_id
    if is_new:
        writer.write(writer.archive.set_framework_id(framework_id), then=lambda: None)
        await writer.flush()

    master = event.master_info
    address = format_host_and_port(master.hostname or "", master.port) if master else ""
    if address and scheduler.master_endpoint:
        url, tls = scheduler.master_endpoint
        context.master = LeadingMaster(f"{url.scheme}://{address}/", url, tls)

    if is_new:
        context.bus.publish_now("scheduler_registered_event", frameworkId=framework_id, master=address)
    else:
        context.bus.publish_now("scheduler_reregistered_event", master=address)
