"""The handlers of `/v2/set-aside` in Marathon's REST API, which list the stored items that Marathon cannot act on.

Marathon "sets aside" an app, a pod or a job whose stored definition is defective or causes exceptions, so that it does
not affect the others. Such an item can still be changed or deleted through its usual routes. A record in the store that
cannot be read at all is set aside too, and can only be deleted here.
"""

from __future__ import annotations

from aiohttp import web

from mesosctl.runtime.marathon.api.context import Endpoint, make_json_response
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.shared.marathon_model.answers.set_aside import SetAside, SetAsideItems


class SetAsideRoutes(Endpoint):
    def routes(self) -> list[web.RouteDef]:
        return [web.get("/v2/set-aside", self.list), web.delete("/v2/set-aside", self.delete)]

    async def list(self, request: web.Request) -> web.Response:
        items = self._context.marathon.set_aside()
        items += [SetAside("record", key, reason) for key, reason in self._context.archive.unreadable.items()]
        return make_json_response(request, SetAsideItems(tuple(items)))

    async def delete(self, request: web.Request) -> web.Response:
        """Delete the unreadable record whose key is in `?record=`."""
        key, writer = request.query.get("record", ""), self._context.writer
        if key not in writer.archive.unreadable:
            raise ApiError(404, f"No record '{key}' is set aside; pass ?record= with an id from GET /v2/set-aside")

        writer.write({key: None}, then=lambda: None)  # the value None deletes the key
        await writer.flush()
        return web.Response(status=204)
