"""The handlers of `/logging` in Marathon's REST API, which show and change the level of each Python logger.

These requests are not forwarded to the leader, so they apply only to the Marathon process that receives them. Levels
have the names that the original Marathon uses.
"""

from __future__ import annotations

import asyncio
import logging
from typing import Annotated, Literal

import msgspec
from aiohttp import web

from mesosctl.runtime.marathon.api.context import Endpoint, make_json_response, read_json_body
from mesosctl.shared.marathon_model import ValidationError, Violation
from mesosctl.shared.marathon_model.json_reader import read

PATH = "/logging"
ROOT = "ROOT"
_LEVELS = {
    "all": logging.NOTSET + 1,
    "trace": logging.DEBUG,
    "debug": logging.DEBUG,
    "info": logging.INFO,
    "warn": logging.WARNING,
    "error": logging.ERROR,
    "off": logging.CRITICAL + 1,
}
_LEVEL_NAMES = {level: name.upper() for name, level in _LEVELS.items()} | {logging.CRITICAL: "ERROR"}
log = logging.getLogger(__name__)


class LevelChange(msgspec.Struct, frozen=True, omit_defaults=True):
    """The body of a request to change a logger's level."""

    logger: str
    level: Literal["all", "trace", "debug", "info", "warn", "error", "off"]
    durationSeconds: Annotated[int, msgspec.Meta(ge=0)] | None = None
    """If set, the previous level is restored after this many seconds."""


class Logging(Endpoint):
    def routes(self) -> list[web.RouteDef]:
        return [web.get(PATH, self.show), web.post(PATH, self.change)]

    async def show(self, request: web.Request) -> web.Response:
        names = sorted(
            name for name, logger in logging.root.manager.loggerDict.items() if isinstance(logger, logging.Logger)
        )
        return make_json_response(request, {name: _describe_level(_get_logger(name)) for name in (ROOT, *names)})

    async def change(self, request: web.Request) -> web.Response:
        """Set a logger's level, permanently or for `durationSeconds`, and respond with the change."""
        change = read(await read_json_body(request), LevelChange)
        if not change.logger:
            raise ValidationError(Violation("/logger", "must not be empty"))

        logger = _get_logger(change.logger)
        previous_level = logger.level
        log.info("The log level of %s is now %s", change.logger, change.level)
        logger.setLevel(_LEVELS[change.level])
        if change.durationSeconds is not None:
            asyncio.get_running_loop().call_later(change.durationSeconds, logger.setLevel, previous_level)
        return make_json_response(request, change)


def _get_logger(name: str) -> logging.Logger:
    return logging.getLogger(None if name == ROOT else name)


def _describe_level(logger: logging.Logger) -> str:
    """Return the name of the logger's effective level, with a note if it is inherited from a parent logger."""
    name = _LEVEL_NAMES.get(logger.getEffectiveLevel(), logging.getLevelName(logger.getEffectiveLevel()))
    return name if logger.level else f"{name} (inherited)"
