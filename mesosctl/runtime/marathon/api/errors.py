"""Turns exceptions in the handlers of Marathon's REST API into error responses.

As in the original Marathon, an error response has an HTTP status and a JSON body with a `message`. A handler can raise
`ApiError` to choose both.
"""

from __future__ import annotations

import logging
from typing import Any

import msgspec
from aiohttp import hdrs, web
from aiohttp.typedefs import Handler

from mesosctl.runtime.marathon.core.deployments import LockedError, TooManyDeploymentsError, UnknownDeploymentError
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.shared.marathon_model import ModelError

log = logging.getLogger(__name__)

TOO_MANY_DEPLOYMENTS = "Max number of running deployments reached: try again later"


class ApiError(Exception):
    """An error that the client gets as a response. Keyword arguments become further fields of its JSON body."""

    def __init__(self, status: int, message: str, **more: Any) -> None:
        self.status = status
        self.body = {"message": message, **more}
        super().__init__(message)


def make_unknown_app_error(id: str) -> ApiError:
    return ApiError(404, f"App '{id}' does not exist")


def make_unknown_task_error(id: str) -> ApiError:
    return ApiError(404, f"Task '{id}' does not exist")


def make_unknown_group_error(id: str) -> ApiError:
    return ApiError(404, f"Group '{id}' does not exist")


@web.middleware
async def convert_errors_to_json(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Call the handler. If it raises an exception, return a JSON error response.

    An unexpected exception is logged, and results in status 500. If a path has no OPTIONS handler, an OPTIONS request
    is answered with the methods that the path allows.
    """
    try:
        return await handler(request)
    except ApiError as error:
        return _make_error_response(error.status, error.body)
    except Refusal as refusal:
        return _make_error_response(refusal.status, {"message": refusal.text})
    except ModelError as error:
        return _make_error_response(error.status, error.body())
    except LockedError as error:
        message = (
            "App is locked by one or more deployments. Override with the option '?force=true'."
            " View details at '/v2/deployments/<DEPLOYMENT_ID>'."
        )
        return _make_error_response(409, {"message": message, "deployments": [{"id": id} for id in error.deployments]})
    except TooManyDeploymentsError:
        return _make_error_response(403, {"message": TOO_MANY_DEPLOYMENTS})
    except UnknownDeploymentError as error:
        return _make_error_response(404, {"message": f"DeploymentPlan {error} does not exist"})
    except web.HTTPNotFound:
        return _make_error_response(404, {"message": f"URI not found: {request.rel_url.raw_path}"})
    except web.HTTPMethodNotAllowed as error:
        allowed = ", ".join(sorted({*error.allowed_methods, "OPTIONS"}))
        if request.method == "OPTIONS":
            return web.Response(headers={hdrs.ALLOW: allowed})
        return _make_error_response(405, {"message": "Method Not Allowed"}, {str(hdrs.ALLOW): allowed})
    except web.HTTPException:
        raise
    except Exception:
        log.exception("Cannot answer %s %s", request.method, request.path)
        return _make_error_response(500, {"message": "Internal Server Error"})


def _make_error_response(status: int, body: object, headers: dict[str, str] | None = None) -> web.Response:
    return web.Response(status=status, body=msgspec.json.encode(body), content_type="application/json", headers=headers)
