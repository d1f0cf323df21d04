"""The handlers of `/v2/volumes` in Marathon's REST API, for backing up, restoring and moving persistent volumes.

A move to another agent takes the steps `move`, `hold`, `switch` and `finish`, and the client copies the data before
`switch`. These handlers only parse the requests. `core/residents.py` carries out the steps and describes them.

With `hold` and `switch`, a client sends the instance's incarnation that it last saw. If a task has run since then, the
data may have changed, and the request is refused.
"""

from __future__ import annotations

from typing import Annotated

import msgspec
from aiohttp import web

from mesosctl.runtime.marathon.api.context import Endpoint, make_json_response, read_struct
from mesosctl.runtime.marathon.api.errors import ApiError, make_unknown_app_error
from mesosctl.runtime.marathon.core.structs import Hold, Instance
from mesosctl.shared.marathon_model import make_absolute
from mesosctl.shared.marathon_model.answers.residents import LOST_PATH, PATH, LostVolumeList, ResidentList

_Name = Annotated[str, msgspec.Meta(min_length=1, max_length=255)]
_OptionalName = Annotated[str, msgspec.Meta(max_length=255)]
_Seconds = Annotated[float, msgspec.Meta(ge=1, le=86400)]


# The base class of the request bodies. Their fields are in camel case, and unknown fields are refused.
class _Call(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, rename="camel"):
    pass


class _AddCall(_Call, frozen=True):
    app: str
    reason: _Name
    seconds: _Seconds | None = None
    host: _OptionalName = ""


class _HoldCall(_Call, frozen=True):
    reason: _Name
    seconds: _Seconds | None = None
    incarnation: int | None = None


class _ReleaseCall(_Call, frozen=True):
    reason: _OptionalName = ""


class _RenameCall(_Call, frozen=True):
    hostname: Annotated[str, msgspec.Meta(pattern=r"\A[A-Za-z0-9_.-]{1,64}\Z")]


class _MoveCall(_Call, frozen=True):
    host: _OptionalName = ""


class _SwitchCall(_Call, frozen=True):
    incarnation: int
    agent_id: _Name


class _GiveUpCall(_Call, frozen=True):
    host: _Name
    hold: bool = False


class _StartOverCall(_Call, frozen=True):
    host: _Name
    reason: _Name


class ResidentRoutes(Endpoint):
    """The handlers that list resident instances and change them.

    A handler responds once its change is stored. The response describes the instance, or has status 204 if the change
    has removed the instance.
    """

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get(PATH, self.list),
            web.get(LOST_PATH, self.list_lost),
            web.post(PATH, self.add),
            web.post(PATH + "/{instance}/hold", self.hold),
            web.post(PATH + "/{instance}/release", self.release),
            web.post(PATH + "/{instance}/rename", self.rename),
            web.post(PATH + "/{instance}/move", self.move),
            web.post(PATH + "/{instance}/switch", self.switch),
            web.post(PATH + "/{instance}/finish", self.finish),
            web.post(PATH + "/{instance}/cancel", self.cancel),
            web.post(PATH + "/{instance}/give-up", self.give_up),
            web.post(PATH + "/{instance}/start-over", self.start_over),
            web.post(PATH + "/{instance}/filled", self.mark_filled),
        ]

    async def list(self, request: web.Request) -> web.Response:
        """Respond with all resident instances, and with flags that tell clients which features this Marathon has."""
        residents = self._context.marathon.residents
        instances = tuple(map(residents.describe, residents.all()))
        views = ResidentList(instances)
        # Clients delete data based on this list. So wait until the listed state is stored. Otherwise Marathon could
        # fail, and the next leader could load an older state that still needs the data.
        await self._context.writer.flush()
        return make_json_response(request, views)

    async def list_lost(self, request: web.Request) -> web.Response:
        """Respond with the apps that have lost volumes, and whose data has not been restored since."""
        return make_json_response(request, LostVolumeList(tuple(self._context.marathon.residents.lost_volumes())))

    async def add(self, request: web.Request) -> web.Response:
        """Add an instance to an app, and hold it at once. The instance gets its volumes, but starts no task."""
        call, marathon = await read_struct(request, _AddCall), self._context.marathon
        app = marathon.specs.get(make_absolute(call.app))
        if app is None:
            raise make_unknown_app_error(call.app)
        if not app.resident:
            raise ApiError(409, f"App '{app.id}' has no persistent volumes")

        instance_id = marathon.new_instance_id(app)
        marathon.residents.add_held_instance(instance_id, app, Hold(call.reason, call.seconds, call.host))
        return await self._respond_when_stored(request, instance_id)

    async def hold(self, request: web.Request) -> web.Response:
        """Stop the instance and keep it stopped, for `seconds` if given. Repeating the request renews the hold."""
        call, instance = await read_struct(request, _HoldCall), self._get_instance(request)
        source = request.query.get("source", "")[:255]
        self._context.marathon.residents.hold(
            instance, Hold(call.reason, call.seconds, source=source), call.incarnation
        )
        return await self._respond_when_stored(request, instance.id)

    async def release(self, request: web.Request) -> web.Response:
        """End the instance's hold. If the request gives a `reason`, only a hold with that reason is ended."""
        call, instance = await read_struct(request, _ReleaseCall), self._get_instance(request)
        self._context.marathon.residents.release(instance, call.reason)
        return await self._respond_when_stored(request, instance.id)

    async def rename(self, request: web.Request) -> web.Response:
        """Set the host name that the container of a held instance will have.

        Some programs store their data under their host name. They find restored data only if they get their old name
        back.
        """
        call, instance = await read_struct(request, _RenameCall), self._get_instance(request)
        self._context.marathon.residents.set_hostname(instance, call.hostname)
        return await self._respond_when_stored(request, instance.id)

    async def move(self, request: web.Request) -> web.Response:
        """Begin a move, by reserving space for the instance's volumes on another agent."""
        call, instance = await read_struct(request, _MoveCall), self._get_instance(request)
        self._context.marathon.residents.move(instance, call.host)
        return await self._respond_when_stored(request, instance.id)

    async def switch(self, request: web.Request) -> web.Response:
        """Make the instance use the copy of its volumes on the new agent, and end its hold."""
        call, instance = await read_struct(request, _SwitchCall), self._get_instance(request)
        self._context.marathon.residents.switch(instance, call.incarnation, call.agent_id)
        return await self._respond_when_stored(request, instance.id)

    async def finish(self, request: web.Request) -> web.Response:
        """Complete a move, by releasing the old volumes."""
        instance = self._get_instance(request)
        self._context.marathon.residents.finish(instance)
        return await self._respond_when_stored(request, instance.id)

    async def cancel(self, request: web.Request) -> web.Response:
        """Cancel a move, so that the instance stays with its old volumes."""
        instance = self._get_instance(request)
        self._context.marathon.residents.cancel(instance)
        return await self._respond_when_stored(request, instance.id)

    async def give_up(self, request: web.Request) -> web.Response:
        """Abandon the instance's volumes on a host that is permanently lost."""
        call, instance = await read_struct(request, _GiveUpCall), self._get_instance(request)
        self._context.marathon.residents.give_up(instance, call.host, holds=call.hold)
        return await self._respond_when_stored(request, instance.id)

    async def start_over(self, request: web.Request) -> web.Response:
        """Abandon the instance's volumes on a lost host, like `give_up`, but in preparation for a restore.

        The instance gets new volumes and is held, so that a client can fill the volumes from a backup.
        """
        call, instance = await read_struct(request, _StartOverCall), self._get_instance(request)
        self._context.marathon.residents.start_over(instance, call.host, Hold(call.reason))
        return await self._respond_when_stored(request, instance.id)

    async def mark_filled(self, request: web.Request) -> web.Response:
        """Record that the instance's volumes have been filled with data, so that they no longer count as lost."""
        instance = self._get_instance(request)
        self._context.marathon.residents.note_filled(instance)
        return await self._respond_when_stored(request, instance.id)

    def _get_instance(self, request: web.Request) -> Instance:
        instance_id = request.match_info["instance"]
        instance = self._context.marathon.residents.get(instance_id)
        if instance is None:
            raise ApiError(404, f"No instance '{instance_id}' has persistent volumes")
        return instance

    async def _respond_when_stored(self, request: web.Request, instance_id: str) -> web.Response:
        """Wait until the change is stored, and respond with the instance, or with 204 if it no longer exists."""
        marathon = self._context.marathon
        marathon.reconcile_soon()
        instance = marathon.residents.get(instance_id)
        view = marathon.residents.describe(instance) if instance else None
        await self._context.writer.flush()
        return make_json_response(request, view) if view else web.Response(status=204)
