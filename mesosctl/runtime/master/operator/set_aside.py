"""`/set-aside`: the records of the registry that the master cannot read. `DELETE` with `?record=` removes one."""

from __future__ import annotations

from aiohttp import web

from mesosctl.runtime.master.operator.context import MasterContext
from mesosctl.runtime.master.registrar import Record, RecordKind, RegistryChange
from mesosctl.runtime.protocol.errors import Refusal


def unreadable_records(context: MasterContext) -> object:
    unreadable = context.master.state.registrar.unreadable
    return {"set_aside": [{"kind": "record", "id": key, "reason": reason} for key, reason in unreadable.items()]}


async def delete_record(context: MasterContext, request: web.Request) -> int:
    key = request.query.get("record", "")

    def decide() -> RegistryChange:
        if key not in context.master.state.registrar.unreadable:
            raise Refusal(404, f"No record '{key}' is set aside; pass ?record= with an id from GET /set-aside")
        kind, _, name = key.partition("/")
        return RegistryChange((Record(RecordKind(kind, object), name, None),), lambda: None)

    return await context.commit(decide)
