"""Serves the Mesos master's `/set-aside`, which lists and deletes the stored records that the master cannot read.

When a new leader cannot decode a record of the registry, its durable storage, it *sets the record aside*: it ignores
the record but keeps it. GET lists such records, and DELETE with `?record=ID` removes one. The routes are in `older.py`.
"""

from __future__ import annotations

from aiohttp import web

from mesosctl.runtime.master.operator.context import MasterContext
from mesosctl.runtime.master.registrar import Record, RecordKind, RegistryChange
from mesosctl.runtime.protocol.errors import Refusal


def list_unreadable_records(context: MasterContext) -> object:
    unreadable = context.master.state.registrar.unreadable
    return {"set_aside": [{"kind": "record", "id": key, "reason": reason} for key, reason in unreadable.items()]}


async def delete_record(context: MasterContext, request: web.Request) -> int:
    """Delete the unreadable record that the query names, and return the HTTP status.

    Raises Refusal (404) if no such record is set aside.
    """
    key = request.query.get("record", "")

    def decide() -> RegistryChange:
        if key not in context.master.state.registrar.unreadable:
            raise Refusal(404, f"No record '{key}' is set aside; pass ?record= with an id from GET /set-aside")

        # A record without a value is deleted. Its type does not matter, and nothing changes in the master's memory.
        kind, _, name = key.partition("/")
        deletion = Record(RecordKind(kind, type=object), name, value=None)
        return RegistryChange(records=(deletion,), take_effect=lambda: None)

    return await context.commit(decide)
