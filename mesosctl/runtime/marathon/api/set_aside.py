"""`/v2/set-aside`: the stored items that Marathon cannot act on.

Apps, pods and jobs are changed or deleted by their usual routes. A record that cannot be read is deleted here.
"""

from __future__ import annotations

from aiohttp import web

from mesosctl.runtime.marathon.api.context import Context, answer
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.shared.marathon_model.answers.set_aside import SetAside, SetAsideItems


class SetAsideRoutes:
    def __init__(self, context: Context) -> None:
        self._context = context

    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v2/set-aside", self.list), web.delete("/v2/set-aside", self.delete)]

    async def list(self, request: web.Request) -> web.Response:
        items = self._context.marathon.set_aside()
        items += [SetAside("record", key, reason) for key, reason in self._context.archive.unreadable.items()]
        return answer(request, SetAsideItems(tuple(items)))

    async def delete(self, request: web.Request) -> web.Response:
        key, writer = request.query.get("record", ""), self._context.writer
        if key not in writer.archive.unreadable:
            raise ApiError(404, f"No record '{key}' is set aside; pass ?record= with an id from GET /v2/set-aside")
        writer.write({key: None}, lambda: None)
        await writer.flush()
        return web.Response(status=204)
