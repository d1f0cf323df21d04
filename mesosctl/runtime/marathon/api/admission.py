"""The one path from a requested change to its verdict. Every route that writes a definition takes it.

    whose ids? → edits (parse, limits, validate) → rights → names → secrets → plan → store

A real change ends at the first refusal. A dry run collects the refusals, and reviews the plan instead of storing it.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Collection, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import NamedTuple

from aiohttp import web
from msgspec.structs import replace

from mesosctl.marathon_model import (
    Group,
    ModelError,
    RunSpec,
    ValidationError,
    Violation,
    assign_service_ports,
    same_config,
    secret_sources,
)
from mesosctl.marathon_model.answers.verdict import Code, Finding
from mesosctl.marathon_model.edits import Edit, TreeDraft
from mesosctl.marathon_model.group import find_spec, touched
from mesosctl.marathon_model.name_conflicts import dns_conflicts, ingress_conflicts
from mesosctl.marathon_model.review import ChangeReview
from mesosctl.marathon_model.validation_limits import tree_excess
from mesosctl.runtime.http.audit import log_now
from mesosctl.runtime.marathon.api.context import Context, beside, caller, flag
from mesosctl.runtime.marathon.api.errors import TOO_MANY_DEPLOYMENTS
from mesosctl.runtime.marathon.api.never_root import with_never_root
from mesosctl.runtime.marathon.api.rights import (
    foreign_secrets,
    limited_login,
    require_override,
    require_own,
    require_own_changes,
    require_own_vips,
    require_unprivileged,
)
from mesosctl.runtime.marathon.core.deployments import LockedError, TooManyDeploymentsError, reverted
from mesosctl.runtime.marathon.core.marathon import PlannedUpdate
from mesosctl.runtime.marathon.core.structs import Deployment, Instance

_Check = Callable[[], None]
"""Raises ModelError."""


class Deployed(NamedTuple):
    deployment: Deployment
    written: Sequence[RunSpec]
    """What the edits of apps and pods have made."""


class Rehearsed(NamedTuple):
    root: Group
    """The tree for the next request of the same dry run."""
    restarted: Collection[str] = ()


class TreeAdmission:
    """Admits the changes of apps, pods and groups that one request asks for."""

    def __init__(self, context: Context, request: web.Request, *, force: bool | None = None) -> None:
        self._context = context
        self._request = request
        self._force = flag(request, "force") if force is None else force

    async def deploy(self, *edits: Edit) -> Deployed:
        """Make a change, and return once it is stored. Raises its first refusal."""
        restart = _restarts(edits)
        async with self._turn():
            draft = await self._drafted(edits)
            deployment = self._context.marathon.update_root(
                lambda root: self._checked(root, draft.tree, restart),
                force=self._force,
                restart=restart,
                by=caller(self._request),
            )
        log_now(self._request)  # the change is made even if the client does not wait for the answer
        await self._context.writer.flush()
        return Deployed(deployment, draft.written)

    async def plan(self, *edits: Edit) -> Deployment:
        """The deployment that `deploy` would start once no other one is in its way. Raises its first refusal."""
        async with self._turn():
            draft = await self._drafted(edits)
            root = self._context.marathon.root
            return self._context.marathon.plan_update(root, self._checked(root, draft.tree), force=True).deployment

    async def rehearse(self, root: Group, edits: Sequence[Edit], review: ChangeReview) -> Rehearsed:
        """Take the path of `deploy` from this tree, and tell `review` of every refusal."""
        own = [edit for edit in edits if self._passes(partial(self._require_own, [edit]), review, edit.id)]
        async with self._turn():
            draft = await beside(self._request, lambda: self._drafted_in_part(root, own, review))
        only_id, restart = edits[0].id if len(edits) == 1 else "", _restarts(own)
        try:
            new = self._completed(root, draft.tree)
        except ModelError as error:
            review.refuse(error, only_id)
            return Rehearsed(root)
        for check in self._checks(root, new, restart):
            self._passes(check, review, only_id)
        planned = self._planned(root, new, restart, review, only_id)
        if planned is None:
            return Rehearsed(new)
        review.overridden += planned.overridden
        actions = (action for step in planned.deployment.steps for action in step.actions)
        restarted = [action.app for action in actions if action.name == "RestartApplication"]
        return Rehearsed(planned.deployment.target, restarted)

    def cancel(self, id: str) -> Deployment | None:
        """Cancel a deployment as `Marathon.cancel` does, if the caller may bring back what it has replaced."""
        marathon = self._context.marathon
        for running in (progress.deployment for progress in marathon.deployments if progress.deployment.id == id):
            require_own(self._request, running.affected)
            if not self._force:
                for check in self._checks_of_rights(marathon.root, reverted(marathon.root, running)):
                    check()
        return marathon.cancel(id, force=self._force, by=caller(self._request))

    def kill(self, instances: Collection[Instance], *, scale: bool = False, wipe: bool = False) -> Deployment | None:
        """Kill instances as `Marathon.kill` does, if the caller may. Fewer instances need no other check."""
        marathon, app_ids = self._context.marathon, sorted({instance.app_id for instance in instances})
        require_own(self._request, app_ids)
        if scale and self._force:
            require_override(self._request, marathon, app_ids)
        ids = [instance.id for instance in instances]
        return marathon.kill(ids, scale=scale, wipe=wipe, force=self._force, by=caller(self._request))

    # The steps.

    def _require_own(self, edits: Sequence[Edit]) -> None:
        """This comes first, because other errors could tell about another group's definitions."""
        require_own(self._request, [edit.id for edit in edits if edit.id])

    async def _drafted(self, edits: Sequence[Edit]) -> TreeDraft:
        """The edits on top of the present tree. A long request is read in another thread, while the tree can change."""
        self._require_own(edits)

        def drafted(root: Group) -> TreeDraft:
            draft = self._draft(root)
            for edit in edits:
                draft.apply(edit)
            return draft

        root = self._context.marathon.root
        draft = await beside(self._request, lambda: drafted(root))
        return draft if self._context.marathon.root is root else drafted(self._context.marathon.root)

    def _drafted_in_part(self, root: Group, edits: Sequence[Edit], review: ChangeReview) -> TreeDraft:
        draft = self._draft(root)
        review.apply(draft, edits)
        return draft

    def _draft(self, root: Group) -> TreeDraft:
        return TreeDraft(root, self._context.setup, self._context.archive, self._context.flags.max_apps)

    def _checked(self, old: Group, drafted: Group, restart: Collection[str] = ()) -> Group:
        new = self._completed(old, drafted)
        for check in self._checks(old, new, restart):
            check()
        return new

    def _completed(self, old: Group, drafted: Group) -> Group:
        """The tree with its service ports. The limits come first, because they bound the work of all other checks."""
        require_own_changes(self._request, old, drafted)
        _refuse(tree_excess(old, drafted, self._context.setup.limits))
        drafted = with_never_root(old, drafted, limited_login(self._request), self._context.task_users)
        flags = self._context.flags
        return assign_service_ports(old, drafted, flags.local_port_min, flags.local_port_max)

    def _checks(self, old: Group, new: Group, restart: Collection[str]) -> list[_Check]:
        checks = self._checks_of_rights(old, new)
        if self._force:
            ids = [*touched(old, new), *restart]
            checks.append(partial(require_override, self._request, self._context.marathon, ids))
        return [*checks, partial(self._require_secrets, old, new, restart)]

    def _checks_of_rights(self, old: Group, new: Group) -> list[_Check]:
        """An admin's privileged app may be scaled, restarted and removed, as long as it runs what the admin defined."""
        checks: list[_Check] = []
        if limited_login(self._request):
            for before, after in touched(old, new).values():
                if after is not None and (before is None or not same_config(before, after)):
                    checks.append(partial(require_unprivileged, self._request, before, after, self._context.task_users))
                    checks.append(partial(require_own_vips, self._request, before, after))
        return [*checks, partial(self._require_free_names, old, new)]

    def _require_free_names(self, old: Group, new: Group) -> None:
        """Without an ingress, or without names, an admin may take any: another system may have other rules."""
        login, marathon = limited_login(self._request), self._context.marathon
        is_own = login.covers if login else lambda _: True
        conflicts = []
        if login or marathon.has_ingress:
            conflicts += ingress_conflicts(old, new, is_own=is_own, has_ingress=marathon.has_ingress)
        if login or marathon.has_names:
            conflicts += dns_conflicts(old, new, is_own=is_own)
        _refuse(conflicts)

    def _require_secrets(self, old: Group, new: Group, restart: Collection[str]) -> None:
        """No instance is replaced by one that cannot get its secrets. Only who may use a secret learns if it exists."""
        login, missing = limited_login(self._request), list[Violation]()
        replaced = [find_spec(new, id) for id in restart]
        for before, after in touched(old, new).values():
            is_replaced = after and after.secrets and (before is None or not same_config(before, after))
            if after and is_replaced and not (login and foreign_secrets(login, secret_sources(after))):
                replaced.append(after)
        for spec in filter(None, replaced):
            missing += (replace(problem, id=spec.id) for problem in self._context.marathon.secrets.violations(spec))
        _refuse(missing)

    def _planned(
        self, old: Group, new: Group, restart: Collection[str], review: ChangeReview, id: str
    ) -> PlannedUpdate | None:
        try:
            return self._context.marathon.plan_update(old, new, force=self._force, restart=restart)
        except ModelError as error:
            review.refuse(error, id)
        except LockedError as error:
            running = tuple(error.deployments)
            message = f"an earlier deployment is still in progress: {', '.join(running)}"
            fix = "wait for it, cancel it, or force the change"
            review.refusals.append(Finding(Code.LOCKED, id, "/", message, fix, status=409, deployments=running))
        except TooManyDeploymentsError:
            review.refusals.append(Finding(Code.OVER_LIMIT, id, "/", TOO_MANY_DEPLOYMENTS, status=403))
        return None

    @staticmethod
    def _passes(check: _Check, review: ChangeReview, id: str) -> bool:
        try:
            check()
        except ModelError as error:
            review.refuse(error, id)
            return False
        return True

    @asynccontextmanager
    async def _turn(self) -> AsyncIterator[None]:
        """One change is computed at a time."""
        self._context.updates += 1
        try:
            async with self._context.changes:
                yield
        finally:
            self._context.updates -= 1


def _restarts(edits: Sequence[Edit]) -> set[str]:
    return {edit.id for edit in edits if edit.kind == "restart"}


def _refuse(violations: list[Violation]) -> None:
    if violations:
        raise ValidationError(*violations)
