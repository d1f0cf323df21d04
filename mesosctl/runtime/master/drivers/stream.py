"""Sends the Mesos master's events to one scheduler that uses libmesos' driver instead of the HTTP API.

The driver is the client in Apache Mesos' C++ library, and the *link* is the master's connection to it. `DriverStream`
has the same methods as the event stream of an HTTP scheduler (`server.SchedulerStream`), so the master's core treats
both alike.
"""

from __future__ import annotations

from collections.abc import Iterable

from mesosctl.runtime.libprocess import messages
from mesosctl.runtime.libprocess.link import Link
from mesosctl.runtime.master.drivers.events import translate_event
from mesosctl.runtime.protocol.basics import FrameworkID, OfferID
from mesosctl.runtime.protocol.cluster import MasterInfo
from mesosctl.runtime.protocol.scheduler import Event


class DriverStream:
    """Translates the events of one subscription into the driver's messages, and sends them over a link."""

    def __init__(self, stream_id: str, link: Link, master: MasterInfo, *, again: bool) -> None:
        """Set `again` if the driver knows that it was registered before, and so expects to hear "reregistered"."""
        self.id = stream_id
        self.link = link
        self.framework_id: FrameworkID | None = None
        """None until the master has accepted the subscription."""
        self._is_replaced = False
        self._master = master
        self._again = again

    def send_registered(self, *, again: bool) -> None:
        """Tell the driver that it is registered."""
        assert self.framework_id
        message_type = messages.FrameworkReregisteredMessage if again else messages.FrameworkRegisteredMessage
        self.link.send(message_type(framework_id=self.framework_id, master_info=self._master))

    def retire(self, offer_ids: Iterable[str]) -> None:
        """Rescind these offers, and ignore all later events. Called when a new stream for the same driver takes
        over.
        """
        for offer_id in offer_ids:
            self.link.send(messages.RescindResourceOfferMessage(offer_id=OfferID(offer_id)))
        self._is_replaced = True

    def tell(self, event: Event) -> None:
        """Send an event to the driver, unless drivers have no message for it.

        `link.own` is the master's address, to which the driver sends its replies.
        """
        if self._is_replaced:
            return
        if event.subscribed:
            self.framework_id = event.subscribed.framework_id
            self.send_registered(again=self._again)
        elif message := translate_event(event, self.framework_id or FrameworkID(""), self.link.own):
            self.link.send(message)

    def close(self) -> None:
        self.link.close()
