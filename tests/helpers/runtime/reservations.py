"""Reserves resources, as a framework does before it sends RESERVE."""

from mesosctl.runtime.resources import Resources
from mesosctl.runtime.resources.kinds import Reservation, with_reservations


def push_reservation(resources: Resources, reservation: Reservation) -> Resources:
    """The resources with one more level of reservation. They are not validated: that is the master's job."""
    return resources._map_kinds(lambda kind: with_reservations(kind, (*kind.reservations, reservation)))
