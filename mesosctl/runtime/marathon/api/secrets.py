"""The handlers of `/v2/secrets` in Marathon's REST API, which set, list, roll back and remove secrets.

No route returns a value. Responses only give a secret's status: when it was changed, and which apps, pods and jobs use
it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Awaitable
from dataclasses import dataclass, field

import msgspec
from aiohttp import web

from mesosctl.runtime.http.audit import log_now
from mesosctl.runtime.http.request_bodies import read_body
from mesosctl.runtime.marathon.api.context import (
    Endpoint,
    get_caller_name,
    make_json_response,
    read_query_flag,
)
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.paths import Handlers, make_routes_below
from mesosctl.runtime.marathon.api.rights import get_non_admin_login, require_own_secret
from mesosctl.runtime.marathon.core.effects import SecretChanged
from mesosctl.runtime.marathon.core.secrets import (
    SealedSecret,
    SecretLaunch,
    UnavailableSecretError,
    classify_users,
    is_text,
    is_variable,
)
from mesosctl.runtime.marathon.core.structs import Goal
from mesosctl.shared.marathon_model import (
    MAX_SECRET_BYTES,
    SECRETS_OFF,
    RunSpec,
    ValidationError,
    Violation,
    format_version,
    secret_group,
    secret_name,
    secret_name_problem,
    secret_sources,
)
from mesosctl.shared.marathon_model.answers.secrets import PATH, PreviousValue, SecretList, SecretStatus, SecretUpdate
from mesosctl.shared.marathon_model.field_table import TOTAL_SECRETS
from mesosctl.shared.marathon_model.validation_limits import check_room_for_one_more


@dataclass(slots=True)
class _SecretUses:
    """What uses one secret: the definitions that refer to it, and the current tasks that were launched with it."""

    specs: list[RunSpec] = field(default_factory=list)
    launches: list[SecretLaunch] = field(default_factory=list)
    jobs: set[str] = field(default_factory=set)
    """The ids of the jobs among `specs`.

    In `specs`, a job has the form of an app. The job `shop.backup` therefore appears with the id `/shop/backup`.
    """


class SecretRoutes(Endpoint):
    def routes(self) -> list[web.RouteDef]:
        patterns: list[tuple[str, Handlers]] = [
            ("/", {"GET": self.index}),
            ("(/.+)", {"PUT": self.put, "DELETE": self.remove}),
        ]
        return make_routes_below(PATH, patterns, first="secret")

    async def index(self, request: web.Request) -> web.Response:
        """Respond with the status of each secret in the groups that the caller may change. `?name=` selects one."""
        login = get_non_admin_login(request)  # None for an admin
        sealed_by_name = self._context.marathon.secrets.sealed
        if not self._context.setup.secrets:
            raise ApiError(422, SECRETS_OFF)

        selected = sealed_by_name.keys() & request.query.getall("name", sealed_by_name)
        names = sorted(name for name in selected if login is None or login.covers(secret_group(name)))
        uses = self._collect_uses()
        return make_json_response(request, SecretList(tuple(self._build_status(name, uses[name]) for name in names)))

    async def put(self, request: web.Request, path: str) -> web.Response:
        """Set a secret's value, or roll the secret back to its previous value.

        Respond with the secret's status once the change is stored.
        """
        name = _check_secret_name(request, path)
        store = self._context.marathon.secrets
        update = await read_body(request, _parse_update)
        old_secret = store.sealed.get(name)
        uses = self._collect_uses()[name]

        try:
            if update.rollback is None:
                sealed = self._seal_new_value(request, name, _extract_value(update), uses)
            else:
                sealed = self._seal_rollback(request, name, update.rollback, uses)
        except UnavailableSecretError as error:
            raise ApiError(422, str(error)) from None

        # Compute the status before waiting for the write, because another request could change the secret meanwhile.
        write_finished = self._store(request, name, sealed)
        status = self._build_status(name, uses)
        await write_finished
        return make_json_response(request, status, 200 if old_secret else 201)

    async def remove(self, request: web.Request, path: str) -> web.Response:
        """Delete a secret, and respond with its last status. If it is in use, this requires `?force=true`."""
        name = _check_secret_name(request, path)
        self._get_secret(name)  # raises a 404 error for an unknown secret
        status = self._build_status(name, self._collect_uses()[name])
        if status.used_by and not read_query_flag(request, "force"):
            message = f"Secret '{name}' is used by {', '.join(status.used_by)}. Override with '?force=true'."
            raise ApiError(409, message, usedBy=status.used_by)

        await self._store(request, name, None)
        return make_json_response(request, status)

    def _seal_new_value(self, request: web.Request, name: str, value: bytes, uses: _SecretUses) -> SealedSecret:
        """Check that the secret may get this value, and return the sealed secret to store.

        Raises:

        - ValidationError if there would be too many secrets, or an environment variable would get a value that is not
          text.
        - ApiError if the old value cannot be decrypted right now, and would therefore be lost. `?force=true` overrides
          this.
        - UnavailableSecretError if the new value cannot be encrypted.
        """
        store, limits = self._context.marathon.secrets, self._context.flags.limits
        if name not in store.sealed and (excess := check_room_for_one_more(TOTAL_SECRETS, len(store.sealed), limits)):
            raise ValidationError(*excess)

        sealed = store.make_updated_secret(
            name, value, uses.launches, self._context.marathon.now, get_caller_name(request)
        )
        if (
            name in store.sealed
            and (problem := store.explain_unreadable(name))
            and not read_query_flag(request, "force")
        ):
            raise ApiError(409, f"Replacing it would lose a value that may be recoverable: {problem}")

        ids_using_variable = sorted({spec.id for spec in uses.specs if is_variable(spec, name)})
        if ids_using_variable and not is_text(value):
            raise ValidationError(
                Violation("/value", f"must be text, because it is a variable of {', '.join(ids_using_variable)}")
            )
        return sealed

    def _seal_rollback(self, request: web.Request, name: str, undone_at: str, uses: _SecretUses) -> SealedSecret:
        """Return a sealed secret with the previous value, in order to undo the secret's latest change.

        `undone_at` is the time of the change that the client wants to undo. Raise ApiError if that is not the latest
        change. Raise UnavailableSecretError if the previous value cannot be decrypted or encrypted again.
        """
        current = self._get_secret(name)
        # If this rollback has already been made, the client has missed the response and is repeating its request.
        if current.is_rollback and current.previous and format_version(current.previous.changed) == undone_at:
            return current
        if format_version(current.changed) != undone_at:
            raise ApiError(409, f"Secret '{name}' has been changed again, at {format_version(current.changed)}")

        value = self._context.marathon.secrets.read_previous_value(name)
        if value is None:
            raise ApiError(409, f"Secret '{name}' has no previous value")
        return msgspec.structs.replace(self._seal_new_value(request, name, value, uses), is_rollback=True)

    def _get_secret(self, name: str) -> SealedSecret:
        sealed = self._context.marathon.secrets.sealed.get(name)
        if sealed is None:
            raise ApiError(404, f"Secret '{name}' does not exist")
        return sealed

    def _store(self, request: web.Request, name: str, sealed: SealedSecret | None) -> Awaitable[None]:
        """Apply the change immediately, and return an awaitable that finishes once the change is stored.

        If `sealed` is None, the secret is deleted.
        """
        writer, changes = self._context.writer, [SecretChanged(name, sealed)]
        # This raises ValidationError if the secret is too large for Marathon's store.
        writer.check(changes)
        writer.persist(changes, then=lambda: None)
        # Write the audit log's line now, because the change is made even if the client does not wait for the response.
        log_now(request)
        return writer.flush()

    def _collect_uses(self) -> defaultdict[str, _SecretUses]:
        """Return what uses each secret, by the secret's name: apps, pods, jobs and their current instances.

        During a deployment, instances of an app's earlier version may still run. Their secrets count as used, even if
        the new version does not need them. If the deployment is cancelled, the app returns to the earlier version and
        needs those secrets again.
        """
        marathon, uses = self._context.marathon, defaultdict[str, _SecretUses](_SecretUses)
        for spec in marathon.specs.values():
            for _, name in secret_sources(spec):
                uses[name].specs.append(spec)

        # Jobs can use secrets too. Each job is described here as an app.
        for spec in marathon.jobs.apps:
            for _, name in secret_sources(spec):
                uses[name].specs.append(spec)
                uses[name].jobs.add(spec.id)

        for instance in marathon.instances():
            if (task := instance.task) and instance.goal is Goal.RUNNING:
                for _, name in secret_sources(instance.app):
                    launch = SecretLaunch(instance.app_id, task.staged_at, has_started=task.started_at is not None)
                    uses[name].specs.append(instance.app)
                    uses[name].launches.append(launch)
        return uses

    def _build_status(self, name: str, uses: _SecretUses) -> SecretStatus:
        """Return a secret's status: when it was changed, what uses it, and which apps run with which of its values."""
        store = self._context.marathon.secrets
        sealed = store.sealed[name]
        apps_by_value = classify_users(sealed, uses.launches)
        previous = None
        if sealed.previous:
            previous = PreviousValue(
                changed_at=format_version(sealed.previous.changed),
                changed_by=sealed.previous.by,
                running=tuple(sorted(apps_by_value.on_previous)),
            )

        return SecretStatus(
            name=name,
            changed_at=format_version(sealed.changed),
            changed_by=sealed.by,
            used_by=tuple(sorted({spec.id for spec in uses.specs})),
            outdated=tuple(sorted(apps_by_value.outdated)),
            problem=store.explain_unreadable(name),
            up_to_date=tuple(sorted(apps_by_value.up_to_date)),
            previous=previous,
            rolled_back=sealed.is_rollback,
            # Map each job's path, such as `/shop/backup`, to its id, `shop.backup`.
            jobs={path: path[1:].replace("/", ".") for path in sorted(uses.jobs)},
        )


def _check_secret_name(request: web.Request, path: str) -> str:
    """Return the name of the secret in the URL's path.

    Raise ModelError if the name is invalid, or if the caller may not change this secret.
    """
    if problem := secret_name_problem(path):
        raise ValidationError(Violation("/name", problem))
    require_own_secret(request, secret_name(path))
    return secret_name(path)


def _parse_update(body: bytes) -> SecretUpdate:
    """Parse the body of a PUT, which must have exactly one of `value`, `base64` and `rollback`.

    Raise ApiError otherwise. The error leaves out the parser's message, which might quote the secret.
    """
    try:
        update = msgspec.json.decode(body, type=SecretUpdate)
    except (msgspec.MsgspecError, ValueError):
        update = SecretUpdate()

    given_parts = [part for part in (update.value, update.base64, update.rollback) if part is not None]
    if len(given_parts) != 1:
        raise ApiError(400, "Invalid JSON", details='Send {"value": TEXT}, {"base64": TEXT} or {"rollback": TIME}')
    return update


def _extract_value(update: SecretUpdate) -> bytes:
    """Return the new value as bytes. Raise a 413 error if it is too large."""
    value = update.base64 or (update.value or "").encode()
    if len(value) > MAX_SECRET_BYTES:
        raise ApiError(413, f"A secret may have at most {MAX_SECRET_BYTES // 1024} KiB")
    return value
