"""Answers the calls of the Mesos master's operator API that read or change the maintenance schedule.

Each function in `FUNCTIONS` unpacks its call and passes it to a helper. Endpoints that predate the operator API, such
as `/machine/down`, use the same helpers (see `older.py`). The helpers check the caller's permission, and leave the work
to `master/maintenance.py`.
"""

from __future__ import annotations

from collections.abc import Awaitable, Mapping
from functools import partial

from mesosctl.runtime.master.operator.context import Function, MasterContext
from mesosctl.runtime.protocol.basics import MachineID
from mesosctl.runtime.protocol.maintenance import ClusterStatus, Schedule
from mesosctl.runtime.protocol.master import Call, Response

_Type = Response.Type


def get_schedule(context: MasterContext, call: Call) -> Response:
    schedule = Response.GetMaintenanceSchedule(visible_schedule(context))
    return Response(type=_Type.GET_MAINTENANCE_SCHEDULE, get_maintenance_schedule=schedule)


def visible_schedule(context: MasterContext) -> Schedule:
    """Return the maintenance schedule, or an empty one if the caller may not see it."""
    allowed = context.permit.allows("get_maintenance_schedules")
    return context.master.maintenance.build_schedule() if allowed else Schedule()


def get_status(context: MasterContext, call: Call) -> Response:
    status = Response.GetMaintenanceStatus(visible_status(context))
    return Response(type=_Type.GET_MAINTENANCE_STATUS, get_maintenance_status=status)


def visible_status(context: MasterContext) -> ClusterStatus:
    """Return the machines that are scheduled for maintenance or down, or an empty status if the caller may not know."""
    allowed = context.permit.allows("get_maintenance_statuses")
    return context.master.maintenance.build_status() if allowed else ClusterStatus()


def update_schedule(context: MasterContext, call: Call) -> Awaitable[int]:
    arguments = call.update_maintenance_schedule
    assert arguments
    return replace_schedule(context, arguments.schedule)


def replace_schedule(context: MasterContext, schedule: Schedule) -> Awaitable[int]:
    context.permit.require("update_maintenance_schedules")
    return context.commit(partial(context.master.maintenance.update, schedule))


def start_maintenance(context: MasterContext, call: Call) -> Awaitable[int]:
    return take_machines_down(context, (call.start_maintenance or Call.StartMaintenance()).machines)


def take_machines_down(context: MasterContext, machines: tuple[MachineID, ...]) -> Awaitable[int]:
    """Start the maintenance of machines: take them down and remove their agents."""
    context.permit.require("start_maintenances")
    return context.commit(partial(context.master.maintenance.take_down, machines))


def stop_maintenance(context: MasterContext, call: Call) -> Awaitable[int]:
    return bring_machines_up(context, (call.stop_maintenance or Call.StopMaintenance()).machines)


def bring_machines_up(context: MasterContext, machines: tuple[MachineID, ...]) -> Awaitable[int]:
    """End the maintenance of machines: let their agents register again, and remove the machines from the schedule."""
    context.permit.require("stop_maintenances")
    return context.commit(partial(context.master.maintenance.bring_up, machines))


FUNCTIONS: Mapping[Call.Type, Function] = {
    Call.Type.GET_MAINTENANCE_SCHEDULE: get_schedule,
    Call.Type.GET_MAINTENANCE_STATUS: get_status,
    Call.Type.UPDATE_MAINTENANCE_SCHEDULE: update_schedule,
    Call.Type.START_MAINTENANCE: start_maintenance,
    Call.Type.STOP_MAINTENANCE: stop_maintenance,
}
