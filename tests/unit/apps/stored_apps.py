"""A stand-in for Marathon that knows only stored definitions."""

from typing import Any

import msgspec

from mesosctl.clients.answers import EventAnswer, InfoAnswer, Verbatim
from mesosctl.clients.errors import NotFound
from tests.unit.apps.answers import answered

Json = dict[str, Any]


class Stored:
    """A Marathon without a dry run, with these apps, or with these versions of one app, the oldest first."""

    url = "http://marathon"

    def __init__(self, *apps: Json, events: dict[int, str] | None = None, info: Json | None = None) -> None:
        self._apps = apps
        self._events = events or {}
        self._info = {"setup": {"network_name": "default", "apache_mesos": True}} if info is None else info
        self.verdict = lambda _: None
        self.is_attached = lambda _: False
        self.deployments = self.pods = list

    def info(self) -> InfoAnswer:
        return msgspec.convert(self._info, InfoAnswer)

    def group(self, id: str) -> Json:
        return {"id": "/", "apps": list(self._apps), "groups": [{"id": "/shop", "apps": []}]}

    def definitions(self) -> list[Json]:
        return list(self._apps)

    def apps(self) -> list[Any]:
        return list(map(answered, self._apps))

    def app(self, id: str) -> Any:
        for stored in self._apps:
            if stored["id"] == id:
                return answered(stored)
        raise NotFound(f"App '{id}' does not exist")

    pod = app

    def request(self, *_: Any, **__: Any) -> Any:
        raise NotFound("Not found")

    def versions(self, id: str) -> list[str]:
        return [str(number) for number in reversed(range(len(self._apps)))]

    def app_at(self, id: str, version: str) -> Json:
        return self._apps[int(version)]

    def history(self, id: str) -> list[Any]:
        return [Verbatim(EventAnswer(kind=kind, version=str(number)), {}) for number, kind in self._events.items()]
