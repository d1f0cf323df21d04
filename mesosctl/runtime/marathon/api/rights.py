"""Authorization for Marathon's API: who may use which route, and which apps a `deploy` user may change.

Each login has one of these kinds:

- `admin` may do everything.
- `deploy` may read, and may change the apps, jobs and secrets in certain groups. These groups are called its "own",
  and all other groups are "foreign".
- `read` and `metrics` may only read.
- `ingress` and `names` are for the load balancer and the DNS service on the hosts.

The middleware `authorize` checks each route against the table `RIGHTS`. A new route is for admins only until it is
added there. If the rights depend on a request's content, the handler calls one of the `require_…` functions.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from aiohttp import web
from aiohttp.typedefs import Handler
from msgspec.structs import replace

from mesosctl.runtime.http.audit import amend_audit_entry
from mesosctl.runtime.http.logins import login_of
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.paths import APP, find_route
from mesosctl.runtime.marathon.api.unprivileged import find_excessive_memory, find_privileged_fields
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.task_users import NOBODY, TaskUsers
from mesosctl.shared.logins import LoginEntry
from mesosctl.shared.marathon_model import (
    Group,
    ModelError,
    RunSpec,
    ValidationError,
    Violation,
    is_below,
    make_absolute,
    secret_group,
    secret_sources,
    walk,
)
from mesosctl.shared.marathon_model.answers.verdict import Code
from mesosctl.shared.marathon_model.group import find_touched_specs
from mesosctl.shared.marathon_model.job import JobSpec, job_path, make_job_app
from mesosctl.shared.marathon_model.job_admission import translate_app_violations
from mesosctl.shared.marathon_model.names import find_foreign_vips, port_field

# The kinds of login that may use a route. Each set contains the previous set, and adds one weaker kind.
ADMIN = frozenset({"admin"})
DEPLOY = ADMIN | {"deploy"}
"""A `deploy` user must also own the `{app}` or `{job}` in the route. Handlers check other ids with `require_own`."""
READ = DEPLOY | {"read"}
"""For users who are not admins, `redaction.py` hides the sensitive values of foreign apps in the responses."""
METRICS = READ | {"metrics"}

RIGHTS: dict[str, frozenset[str]] = {
    "GET /ping": METRICS,
    "GET /metrics": METRICS,
    "GET /metrics/prometheus": METRICS,
    # Prometheus reads this route for its service discovery (marathon_sd_configs).
    "GET /v2/apps": METRICS,
    "POST /v2/apps": DEPLOY,
    "PUT /v2/apps": DEPLOY,
    "PATCH /v2/apps": DEPLOY,
    "GET /v2/apps/{app}": READ,
    "PUT /v2/apps/{app}": DEPLOY,
    "PATCH /v2/apps/{app}": DEPLOY,
    "DELETE /v2/apps/{app}": DEPLOY,
    "POST /v2/apps/{app}/restart": DEPLOY,
    "GET /v2/apps/{app}/tasks": READ,
    "DELETE /v2/apps/{app}/tasks": DEPLOY,
    "DELETE /v2/apps/{app}/tasks/{name}": DEPLOY,
    "GET /v2/apps/{app}/versions": READ,
    "GET /v2/apps/{app}/versions/{name}": READ,
    "GET /v2/pods": READ,
    "POST /v2/pods": DEPLOY,
    "GET /v2/pods/::status": READ,
    "GET /v2/pods/{app}": READ,
    "PUT /v2/pods/{app}": DEPLOY,
    "DELETE /v2/pods/{app}": DEPLOY,
    "GET /v2/pods/{app}::status": READ,
    "GET /v2/pods/{app}::versions": READ,
    "GET /v2/pods/{app}::versions/{name}": READ,
    "DELETE /v2/pods/{app}::instances": DEPLOY,
    "DELETE /v2/pods/{app}::instances/{name}": DEPLOY,
    "GET /v2/groups/{group}": READ,
    "POST /v2/groups/{group}": DEPLOY,
    "PUT /v2/groups/{group}": DEPLOY,
    "DELETE /v2/groups/{group}": DEPLOY,
    "GET /v2/groups/{group}/apps": READ,
    "POST /v2/groups/{group}/apps": DEPLOY,
    "PUT /v2/groups/{group}/apps": DEPLOY,
    "DELETE /v2/groups/{group}/apps": DEPLOY,
    "GET /v2/groups/{group}/versions": READ,
    "GET /v2/groups/{group}/versions/{name}": READ,
    "GET /v2/tasks": READ,
    "POST /v2/tasks/delete": DEPLOY,
    "GET /v2/volumes": READ,
    "GET /v2/volumes/lost": READ,
    "GET /v2/deployments": READ,
    "DELETE /v2/deployments/{id}": DEPLOY,
    "GET /v2/queue": READ,
    "DELETE /v2/queue/{path}": DEPLOY,
    "GET /v1/jobs": READ,
    "POST /v1/jobs": DEPLOY,
    "GET /v1/jobs/{job}": READ,
    "PUT /v1/jobs/{job}": DEPLOY,
    "DELETE /v1/jobs/{job}": DEPLOY,
    "GET /v1/jobs/{job}/schedules": READ,
    "POST /v1/jobs/{job}/schedules": DEPLOY,
    "GET /v1/jobs/{job}/schedules/{name}": READ,
    "PUT /v1/jobs/{job}/schedules/{name}": DEPLOY,
    "DELETE /v1/jobs/{job}/schedules/{name}": DEPLOY,
    "GET /v1/jobs/{job}/runs": READ,
    "POST /v1/jobs/{job}/runs": DEPLOY,
    "GET /v1/jobs/{job}/runs/{name}": READ,
    "POST /v1/jobs/{job}/runs/{name}/actions/stop": DEPLOY,
    "POST /v0/scheduled-jobs": DEPLOY,
    "PUT /v0/scheduled-jobs/{job}": DEPLOY,
    "GET /v1/queue": READ,
    "POST /v2/releases": DEPLOY,
    "GET /v2/releases/{id}": READ,
    "POST /v2/removals": DEPLOY,
    "POST /v2/verdict": DEPLOY,
    "GET /v2/diagnoses": READ,
    "GET /v2/history": READ,
    "GET /v2/set-aside": READ,
    "GET /v2/ingress": READ | {"ingress"},
    # An ingress host may report only about itself. The handler checks that.
    "POST /v2/ingress/reports": ADMIN | {"ingress"},
    "POST /v2/ingress/confirmations": ADMIN | {"ingress"},
    "GET /v2/overview": READ,
    "GET /v2/overview/ports": READ,
    # Marathon passes the caller's credentials on to the Mesos master, which makes its own check.
    "GET /v2/overview/usage": READ,
    "GET /v2/names": READ | {"names"},
    "POST /v2/names/confirmations": ADMIN | {"names"},
    # The master checks the caller's credentials for these routes too.
    "GET /v2/overview/listeners": READ,
    "GET /v2/logs": READ,
    "GET /v2/logs/sources": READ,
    "GET /v2/secrets": DEPLOY,
    "PUT /v2/secrets/{secret}": DEPLOY,
    "DELETE /v2/secrets/{secret}": DEPLOY,
    "GET /v2/events": READ,
    "GET /v2/info": READ,
    "GET /v2/login": READ,
    "GET /v2/leader": READ | {"ingress", "names"},
    "GET /v2/plugins": READ,
    "GET /v2/schemas/app": READ,
    "GET /": READ,
    "GET /ui": READ,
    "GET /ui/": READ,
    "GET /ui/page/{name}": READ,
    "GET /help": READ,
    "GET /api-console": READ,
    "GET /api-console/": READ,
    "GET /api-console/index.html": READ,
    "GET /api-console/page/{name}": READ,
}
"""The kinds of login that may use each route. A route that is not listed is for admins. GET includes HEAD."""


class ForbiddenChange(ModelError):
    """The caller is not allowed to make a change. The response has status 403, and lists up to ten reasons."""

    status, code = 403, Code.FORBIDDEN

    def __init__(self, login: LoginEntry, violations: list[Violation], id: str = "") -> None:
        """Create the error. If all violations concern the same app, pod or job, pass its `id`."""
        self._reasons = ValidationError(*violations[:10])
        self.violations = tuple(replace(violation, id=id) for violation in self._reasons.violations)
        action = f"deploy {id}" if id else "make this change"
        super().__init__(f"Login '{login.name}' may not {action}: {self._reasons}")

    def body(self) -> dict[str, object]:
        return {"message": str(self), "details": self._reasons.body()["details"]}


@web.middleware
async def authorize(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Refuse a request unless the caller may use its route, and owns the app or job that it would change."""
    if login := get_non_admin_login(request):
        route = find_route(request)
        # Without a route, the request only gets a 404 or 405 response, which any reader may see.
        allowed_kinds = RIGHTS.get(route.name, ADMIN) if route else READ
        if login.kind not in allowed_kinds:
            raise ApiError(403, f"Login '{login.name}' ({login.kind}) may not {request.method} {request.path}")

        if route and allowed_kinds == DEPLOY and APP in route.parameters:
            require_own(request, [make_absolute(route.parameters[APP])])
        if route and allowed_kinds == DEPLOY and "job" in route.parameters:
            require_own(request, [job_path(route.parameters["job"])])
    return await handler(request)


def get_non_admin_login(request: web.Request) -> LoginEntry | None:
    """Return the caller's login if its rights are limited.

    Return None for an admin, and if this Marathon does not require authentication.
    """
    login = login_of(request)
    return login if login and login.kind != "admin" else None


def require_own(request: web.Request, ids: Collection[str]) -> None:
    """Raise ForbiddenChange unless the caller may change these apps, pods or groups.

    As a side effect, the ids are added to the request's line in the audit log, unless the path already shows them.
    """
    ids_not_in_path = [id for id in ids if not request.path.endswith(id) and f"{id}/" not in request.path]
    if ids_not_in_path:
        amend_audit_entry(request, target=f"{request.path} ({', '.join(ids_not_in_path)})")

    login = get_non_admin_login(request)
    if not login:
        return
    foreign_ids = [id for id in ids if login.kind != "deploy" or not login.covers(id)]
    if foreign_ids:
        own_groups = " or ".join(login.groups)
        raise ForbiddenChange(login, [Violation("/id", f"{id} is not in {own_groups}") for id in foreign_ids])


def require_own_secret(request: web.Request, name: str) -> None:
    """Raise ForbiddenChange unless the caller may set and remove this secret."""
    if (login := get_non_admin_login(request)) and (violations := find_foreign_secrets(login, [("/name", name)])):
        raise ForbiddenChange(login, violations)


def find_foreign_secrets(login: LoginEntry, names: Iterable[tuple[str, str]]) -> list[Violation]:
    """Return a violation for each secret outside the login's groups.

    `names` has a pair for each secret: the path of the JSON field that refers to the secret, and the secret's name.
    """
    own_groups = " or ".join(login.groups)
    return [
        Violation(path, f"the secret {name} is not in {own_groups}")
        for path, name in names
        if not login.covers(secret_group(name))
    ]


def require_right_to_force(request: web.Request, marathon: Marathon, ids: Collection[str]) -> None:
    """Raise ForbiddenChange if forcing a change of these apps would cancel a deployment that affects foreign apps."""
    if login := get_non_admin_login(request):
        for deployment in (progress.deployment for progress in marathon.deployments):
            would_be_cancelled = not set(ids).isdisjoint(deployment.affected)
            if would_be_cancelled and not all(map(login.covers, deployment.affected)):
                raise ForbiddenChange(
                    login, [Violation("/force", f"deployment {deployment.id} also changes other groups")]
                )


def require_own_changes(request: web.Request, old: Group, new: Group) -> None:
    """Raise ForbiddenChange unless the caller owns every app, pod and group that differs between the two trees.

    A definition also counts as changed if the request has replaced it with an equal definition. Otherwise a user could
    test guesses of a password in a foreign app. The user would submit the app with the guess, and would be refused only
    if the guess differed from the stored password.
    """
    require_own(request, find_touched_specs(old, new))
    if (login := get_non_admin_login(request)) and (groups := _find_changed_foreign_groups(login, old, new)):
        require_own(request, groups)


def require_unprivileged(request: web.Request, old: RunSpec | None, new: RunSpec, users: TaskUsers) -> None:
    """Raise ForbiddenChange if the new definition of an app or a pod would let a `deploy` user gain privileges."""
    if (login := get_non_admin_login(request)) and (violations := _find_escalations(login, old, new, users)):
        raise ForbiddenChange(login, violations, new.id)


def require_unprivileged_job(request: web.Request, old: JobSpec | None, new: JobSpec, users: TaskUsers) -> None:
    """Raise ForbiddenChange if the new definition of a job would let a `deploy` user gain privileges."""
    login = get_non_admin_login(request)
    if login and (violations := _find_escalations(login, make_job_app(old) if old else None, make_job_app(new), users)):
        raise ForbiddenChange(login, translate_app_violations(new, violations), new.id)


def require_own_vips(request: web.Request, old: RunSpec | None, new: RunSpec) -> None:
    """Raise ForbiddenChange if a definition gains a VIP (a virtual service address) outside the caller's groups."""
    login = get_non_admin_login(request)
    if login and (foreign := list(find_foreign_vips(old, new, login.covers))):
        own_groups = " or ".join(login.groups)
        violations = [
            Violation(
                f"{port_field(new, vip.port_index)}/labels",
                f"the VIP {vip.path} is not in {own_groups}",
                fix=f"use a path such as {new.id}:{vip.port}",
            )
            for vip in foreign
        ]
        raise ForbiddenChange(login, violations, new.id)


def _find_escalations(login: LoginEntry, old: RunSpec | None, new: RunSpec, users: TaskUsers) -> list[Violation]:
    """Return a violation for each way in which the new definition would give this user more than their rights.

    Three ways are checked: becoming root on a host, using far more memory than requested, and reading another group's
    secret through a task.
    """
    return [
        *find_forbidden_privileges(login, new, users),
        *find_excessive_memory(old, new),
        *find_foreign_secrets(login, secret_sources(new)),
    ]


def find_forbidden_privileges(login: LoginEntry, spec: RunSpec, users: TaskUsers) -> list[Violation]:
    """Return a violation for each field that could make this user root, or run a task under a forbidden account.

    `users` says which Unix account the tasks of each app get. The cluster may give each top-level group an account of
    its own, and the group's tasks must then use that account. A login that owns all groups may also use `nobody`, and
    the cluster-wide default account (`users.shared`).
    """
    default_account, group_account = users.choose_account(spec.id), users.find_group_account(spec.id)
    if group_account is None:
        return find_privileged_fields(spec, default_account)

    may_change_all_groups = login.covers("/")
    allowed_accounts = (group_account, users.shared, NOBODY) if may_change_all_groups else (group_account,)
    return find_privileged_fields(spec, default_account, allowed_accounts)


def _find_changed_foreign_groups(login: LoginEntry, old: Group, new: Group) -> list[str]:
    """Return the foreign groups that a change adds or removes, or whose dependencies it changes."""
    before, after = ({group.id: group.dependencies for group in walk(root)} for root in (old, new))

    def is_changed(id: str) -> bool:
        # A user who owns /shop/web must be able to create that group, which also creates the foreign parent /shop. So
        # for a parent of an own group, "absent" and "present without dependencies" count as equal.
        is_parent = any(is_below(id, own_group) for own_group in login.groups)
        dependencies_if_absent = () if is_parent else None
        return before.get(id, dependencies_if_absent) != after.get(id, dependencies_if_absent)

    return sorted(id for id in before.keys() | after.keys() if not login.covers(id) and is_changed(id))
