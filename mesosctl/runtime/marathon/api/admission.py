"""The one path from a requested change to its verdict. Every route that writes a definition takes it.

    whose ids? → edits (parse, limits, validate) → rights → names → plan → secrets → locks → store

A real change ends at the first refusal. A dry run collects the refusals, and reviews the plan instead of storing it.
The steps up to the plan take time in proportion to the tree, so they run in another thread.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Sequence
from concurrent import futures
from contextlib import asynccontextmanager
from functools import partial
from typing import NamedTuple

from aiohttp import web
from msgspec.structs import replace

from mesosctl.runtime.clock import TURN_SECONDS
from mesosctl.runtime.http.audit import log_now
from mesosctl.runtime.marathon.api.context import Context, caller, flag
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
from mesosctl.shared.marathon_model import (
    Group,
    ModelError,
    RunSpec,
    ValidationError,
    Violation,
    assign_service_ports,
    same_config,
    secret_sources,
)
from mesosctl.shared.marathon_model.answers.verdict import Code, Finding
from mesosctl.shared.marathon_model.edits import Edit, TreeDraft
from mesosctl.shared.marathon_model.group import find_spec, touched
from mesosctl.shared.marathon_model.name_conflicts import dns_conflicts, ingress_conflicts
from mesosctl.shared.marathon_model.review import ChangeReview
from mesosctl.shared.marathon_model.validation_limits import change_excess, tree_excess

_Check = Callable[[], None]
"""Raises ModelError."""
_PLANNER = futures.ThreadPoolExecutor(1, "admission")


class Deployed(NamedTuple):
    deployment: Deployment
    written: Sequence[RunSpec]
    """What the edits of apps and pods have made."""


class Rehearsed(NamedTuple):
    root: Group
    """The tree for the next request of the same dry run."""
    restarted: Collection[str] = ()


class _Prepared(NamedTuple):
    draft: TreeDraft
    planned: PlannedUpdate
    checks: list[_Check]
    """Those that are left for the event loop."""


class TreeAdmission:
    """Admits the changes of apps, pods and groups that one request asks for."""

    def __init__(self, context: Context, request: web.Request, *, force: bool | None = None) -> None:
        self._context = context
        self._request = request
        self._force = flag(request, "force") if force is None else force

    async def deploy(self, *edits: Edit) -> Deployed:
        """Make a change, and return once it is stored. Raises its first refusal."""
        async with self._turn():
            draft, planned, checks = await self._prepared(edits)
            for check in checks:
                check()
            deployment = self._context.marathon.commit_update(planned, force=self._force, by=caller(self._request))
        log_now(self._request)  # the change is made even if the client does not wait for the answer
        await self._context.writer.flush()
        return Deployed(deployment, draft.written)

    async def plan(self, *edits: Edit) -> Deployment:
        """The deployment that `deploy` would start once no other one is in its way. Raises its first refusal."""
        async with self._turn():
            _, planned, checks = await self._prepared(edits)
            for check in checks:
                check()
            self._context.marathon.overridden_by(planned.deployment, force=True)
            return planned.deployment

    async def rehearse(self, root: Group, edits: Sequence[Edit], review: ChangeReview) -> Rehearsed:
        """Take the path of `deploy` from this tree, and tell `review` of every refusal."""
        own = [edit for edit in edits if self._passes(partial(self._require_own, [edit]), review, edit.id)]
        only_id = edits[0].id if len(edits) == 1 else ""
        async with self._turn():
            new, deployment = await asyncio.to_thread(self._prepared_in_part, root, own, review, only_id)
            checks = await asyncio.to_thread(self._checks_of_state, root, new, own)
        for check in checks:
            self._passes(check, review, only_id)
        if deployment is None or not self._is_unlocked(deployment, review, only_id):
            return Rehearsed(new)
        actions = (action for step in deployment.steps for action in step.actions)
        restarted = [action.app for action in actions if action.name == "RestartApplication"]
        return Rehearsed(deployment.target, restarted)

    def cancel(self, id: str) -> Deployment | None:
        """Cancel a deployment as `Marathon.cancel` does, if the caller may bring back what it has replaced."""
        marathon = self._context.marathon
        for running in (progress.deployment for progress in marathon.deployments if progress.deployment.id == id):
            require_own(self._request, running.affected)
            if not self._force:
                for check in self._checks_of_rights(
                    marathon.root, reverted(marathon.root, running, marathon.volume_sizes)
                ):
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

    async def _prepared(self, edits: Sequence[Edit]) -> _Prepared:
        """The edits on top of the present tree. A cancellation or a kill can change that while the thread works."""
        self._require_own(edits)
        root = self._context.marathon.root
        try:
            prepared = await _in_thread(partial(self._prepared_from, root, edits))
        except Exception:
            if self._context.marathon.root is root:
                raise
        else:
            if self._context.marathon.root is root:
                return prepared
        return self._prepared_from(self._context.marathon.root, edits)

    def _prepared_from(self, root: Group, edits: Sequence[Edit]) -> _Prepared:
        draft = self._draft(root)
        for edit in edits:
            draft.apply(edit)
        new = self._completed(root, draft.tree)
        for check in self._checks_of_rights(root, new):
            check()
        return _Prepared(draft, self._planned(root, new, edits), self._checks_of_state(root, new, edits))

    def _prepared_in_part(
        self, root: Group, edits: Sequence[Edit], review: ChangeReview, id: str
    ) -> tuple[Group, Deployment | None]:
        """The same for a dry run: the tree with the edits that are valid, and its deployment if it has one."""
        draft, new = self._draft(root), root
        review.apply(draft, edits)
        try:
            new = self._completed(root, draft.tree)
            for check in self._checks_of_rights(root, new):
                self._passes(check, review, id)
            return new, self._planned(root, new, edits).deployment
        except ModelError as error:
            review.refuse(error, id)
            return new, None

    def _planned(self, old: Group, new: Group, edits: Sequence[Edit]) -> PlannedUpdate:
        planned = self._context.marathon.plan_update(old, new, restart=_restarts(edits))
        _refuse(change_excess(old, planned.deployment.target, self._context.setup.limits))
        return planned

    def _draft(self, root: Group) -> TreeDraft:
        return TreeDraft(root, self._context.setup, self._context.archive, self._context.flags.max_apps)

    def _completed(self, old: Group, drafted: Group) -> Group:
        """The tree with its service ports. The limits come first, because they bound the work of all other checks."""
        require_own_changes(self._request, old, drafted)
        _refuse(tree_excess(old, drafted, self._context.setup.limits))
        drafted = with_never_root(old, drafted, limited_login(self._request), self._context.task_users)
        flags = self._context.flags
        return assign_service_ports(old, drafted, flags.local_port_min, flags.local_port_max)

    def _checks_of_state(self, old: Group, new: Group, edits: Sequence[Edit]) -> list[_Check]:
        """These depend on more than the tree, so nothing may happen between them and the change.

        Only who may use a secret learns if it exists.
        """
        changed, restart = touched(old, new), _restarts(edits)
        replaced = [find_spec(new, id) for id in restart]
        login = limited_login(self._request)
        for before, after in changed.values():
            is_replaced = after and after.secrets and (before is None or not same_config(before, after))
            if after and is_replaced and not (login and foreign_secrets(login, secret_sources(after))):
                replaced.append(after)
        checks: list[_Check] = []
        if self._force:
            checks.append(partial(require_override, self._request, self._context.marathon, [*changed, *restart]))
        return [*checks, partial(self._require_secrets, replaced)]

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

    def _require_secrets(self, replaced: Sequence[RunSpec | None]) -> None:
        """No instance is replaced by one that cannot get its secrets."""
        missing: list[Violation] = []
        for spec in filter(None, replaced):
            missing += (replace(problem, id=spec.id) for problem in self._context.marathon.secrets.violations(spec))
        _refuse(missing)

    def _is_unlocked(self, deployment: Deployment, review: ChangeReview, id: str) -> bool:
        try:
            review.overridden += self._context.marathon.overridden_by(deployment, force=self._force)
        except LockedError as error:
            running = tuple(error.deployments)
            message = f"an earlier deployment is still in progress: {', '.join(running)}"
            fix = "wait for it, cancel it, or force the change"
            review.refusals.append(Finding(Code.LOCKED, id, "/", message, fix, status=409, deployments=running))
        except TooManyDeploymentsError:
            review.refusals.append(Finding(Code.OVER_LIMIT, id, "/", TOO_MANY_DEPLOYMENTS, status=403))
        else:
            return True
        return False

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


async def _in_thread(prepare: Callable[[], _Prepared]) -> _Prepared:
    """Prepare a change in another thread, and hold the event loop for at most one turn while it works.

    Most changes need less than that. A running loop would compete with the thread for the interpreter's lock, and
    would come back to the request only after all its other work.
    """
    future = _PLANNER.submit(prepare)
    futures.wait([future], TURN_SECONDS)
    return future.result() if future.done() else await asyncio.wrap_future(future)


def _restarts(edits: Sequence[Edit]) -> set[str]:
    return {edit.id for edit in edits if edit.kind == "restart"}


def _refuse(violations: list[Violation]) -> None:
    if violations:
        raise ValidationError(*violations)
