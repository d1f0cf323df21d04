"""Checks a requested change of apps, pods or groups, and carries it out if it is accepted.

Every route of Marathon's API that changes the tree of groups goes through `TreeAdmission`. The steps are:

1. Check that the caller may change these ids. A user (a "login") who is not an admin owns only certain groups.
2. Apply the edits to a draft of the tree: check that each app still has the version that its edit is based on,
   parse them, check the limits, and validate them.
3. Check the caller's rights to what the definitions contain, and that host names and DNS names are free.
4. Plan the deployment.
5. Check that the secrets exist, and that no other deployment locks the apps.
6. Store the change.

Steps 2 to 4 take time in proportion to the size of the tree, so they run in another thread.

A real change stops at the first refusal. A dry run collects all refusals in a `ChangeReview`, and stores nothing.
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
from mesosctl.runtime.marathon.api.context import Context, get_caller_name, read_query_flag, read_startup_check
from mesosctl.runtime.marathon.api.errors import TOO_MANY_DEPLOYMENTS
from mesosctl.runtime.marathon.api.never_root import apply_never_root_marks
from mesosctl.runtime.marathon.api.rights import (
    find_foreign_secrets,
    get_non_admin_login,
    require_own,
    require_own_changes,
    require_own_vips,
    require_right_to_force,
    require_unprivileged,
)
from mesosctl.runtime.marathon.core.deployments import LockedError, TooManyDeploymentsError
from mesosctl.runtime.marathon.core.marathon import PlannedUpdate
from mesosctl.runtime.marathon.core.structs import Deployment, Instance
from mesosctl.shared.marathon_model import (
    Group,
    ModelError,
    RunSpec,
    ValidationError,
    Violation,
    assign_service_ports,
    config_version,
    same_config,
    secret_sources,
)
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from mesosctl.shared.marathon_model.answers.verdict import Code, Finding
from mesosctl.shared.marathon_model.edits import Edit, TreeDraft
from mesosctl.shared.marathon_model.group import find_spec, find_touched_specs
from mesosctl.shared.marathon_model.name_conflicts import find_dns_conflicts, find_ingress_conflicts
from mesosctl.shared.marathon_model.review import ChangeReview
from mesosctl.shared.marathon_model.validation_limits import change_excess, tree_excess

_Check = Callable[[], None]
"""A check that has not run yet. Calling it raises ModelError if the change must be refused."""
_PLANNING_THREAD = futures.ThreadPoolExecutor(1, "admission")


class AcceptedChange(NamedTuple):
    """The result of a change that was accepted and stored."""

    deployment: Deployment
    written: Sequence[RunSpec]
    """The definitions of apps and pods that resulted from the edits."""


class DryRunResult(NamedTuple):
    """The result of one call of `TreeAdmission.dry_run`."""

    root: Group
    """The tree as it would be after the edits. To try further edits on top, pass this tree to the next call."""
    restarted: Collection[str] = ()
    """The ids of the apps that the deployment would restart."""


class _Prepared(NamedTuple):
    """A change that has been validated and planned, but not stored."""

    draft: TreeDraft
    planned: PlannedUpdate
    checks: list[_Check]
    """The checks that must still run on the event loop, right before the change is made."""


class TreeAdmission:
    """Checks and carries out the changes of apps, pods and groups that one HTTP request asks for.

    With `force`, a change overrides running deployments. If `force` is None, the request's query parameter `force`
    decides. With `is_whole`, the change is a release whose rollback also takes back new apps and changes of groups.
    """

    def __init__(
        self, context: Context, request: web.Request, *, force: bool | None = None, is_whole: bool = False
    ) -> None:
        self._context = context
        self._request = request
        self._force = read_query_flag(request, "force") if force is None else force
        self._is_whole = is_whole
        self._startup_check = read_startup_check(request) or (StartupCheck() if is_whole else None)

    async def deploy(self, *edits: Edit, on_commit: Callable[[], None] = lambda: None) -> AcceptedChange:
        """Apply the edits, start their deployment, and return once it is stored. Raise the first refusal, if any.

        `on_commit` is called as soon as the change is made, before it is stored.
        """
        async with self._lock_changes():
            draft, planned, checks = await self._prepare_change(edits)
            for check in checks:
                check()
            deployment = self._context.marathon.commit_update(
                self._limit_rollback(planned), force=self._force, by=get_caller_name(self._request)
            )

        # Write the audit log's line now, because the change is made even if the client does not wait for the answer.
        log_now(self._request)
        on_commit()
        await self._context.writer.flush()
        return AcceptedChange(deployment, draft.written)

    async def plan(self, *edits: Edit) -> Deployment:
        """Return the deployment that `deploy` would start, without starting it.

        Raise the first refusal, if any. A running deployment that locks the same apps is not a reason to refuse.
        """
        async with self._lock_changes():
            _, planned, checks = await self._prepare_change(edits)
            for check in checks:
                check()
            # `find_overridden` is called only because it raises an error if too many deployments are running.
            # `force=True` keeps it from also raising an error about locked apps.
            self._context.marathon.find_overridden(planned.deployment, force=True)
            return planned.deployment

    async def dry_run(self, root: Group, edits: Sequence[Edit], review: ChangeReview) -> DryRunResult:
        """Do a dry run of `deploy` on the tree `root`, and record every refusal in `review` instead of raising it."""
        permitted_edits = [
            edit for edit in edits if self._run_check(partial(self._require_own, [edit]), review, edit.id)
        ]
        # Some refusals do not say which definition caused them. If there is only one edit, they are attributed to that
        # edit's id.
        only_id = edits[0].id if len(edits) == 1 else ""

        async with self._lock_changes():
            new_root, deployment = await asyncio.to_thread(
                self._prepare_dry_run, root, permitted_edits, review, only_id
            )
            checks = await asyncio.to_thread(self._build_state_checks, root, new_root, permitted_edits)

        for check in checks:
            self._run_check(check, review, only_id)
        if deployment is None or not self._is_unlocked(deployment, review, only_id):
            return DryRunResult(new_root)

        actions = (action for step in deployment.steps for action in step.actions)
        restarted = [action.app for action in actions if action.name == "RestartApplication"]
        return DryRunResult(deployment.target, restarted)

    def cancel(self, id: str) -> Deployment | None:
        """Cancel a running deployment, and return a new deployment that reverts its changes.

        The caller must own the deployment's apps, and have the right to restore their earlier definitions. With
        `force`, nothing is reverted and the result is None.
        """
        marathon, startup_check = self._context.marathon, self._startup_check
        require_own(self._request, marathon.rollbacks.list_affected(id))
        if not self._force:
            reverted_root, _ = marathon.rollbacks.plan_cancellation(id, wants_last_good=startup_check is not None)
            for check in self._build_rights_checks(marathon.root, reverted_root):
                check()

        return marathon.cancel(id, force=self._force, startup_check=startup_check, by=get_caller_name(self._request))

    def kill(self, instances: Collection[Instance], *, scale: bool = False, wipe: bool = False) -> Deployment | None:
        """Kill instances, if the caller may change their apps.

        With `scale`, the apps are also scaled down, and the deployment that does so is returned. Otherwise the result
        is None. With `wipe`, the instances' reservations are removed too.

        Scaling down only lowers the number of instances, so the definitions are not validated again.
        """
        marathon, app_ids = self._context.marathon, sorted({instance.app_id for instance in instances})
        require_own(self._request, app_ids)
        if scale and self._force:
            require_right_to_force(self._request, marathon, app_ids)

        ids = [instance.id for instance in instances]
        return marathon.kill(ids, scale=scale, wipe=wipe, force=self._force, by=get_caller_name(self._request))

    # The steps that the methods above share.

    def _require_own(self, edits: Sequence[Edit]) -> None:
        """Raise ForbiddenChange unless the caller may change the ids of these edits.

        This check comes first, because other errors could reveal something about another group's definitions.
        """
        require_own(self._request, [edit.id for edit in edits if edit.id])

    async def _prepare_change(self, edits: Sequence[Edit]) -> _Prepared:
        """Validate and plan the edits on top of the current tree, in another thread.

        The methods `cancel` and `kill` take no lock, so they can change the tree while the thread works. In that case
        the thread's result or error is out of date. The work is then repeated on the event loop, where no other request
        can interfere.
        """
        self._require_own(edits)
        if (version := self._request.query.get("basedOn")) is not None:
            edits = [edit._replace(based_on=version) for edit in edits]
        root = self._context.marathon.root

        try:
            prepared = await _prepare_in_thread(partial(self._prepare_change_from, root, edits))
        except Exception:
            if self._context.marathon.root is root:
                raise
        else:
            if self._context.marathon.root is root:
                return prepared

        return self._prepare_change_from(self._context.marathon.root, edits)

    def _prepare_change_from(self, root: Group, edits: Sequence[Edit]) -> _Prepared:
        """Apply the edits to the tree `root`, check the caller's rights, and plan the deployment."""
        draft = self._create_draft(root)
        for edit in edits:
            draft.apply(edit)

        new = self._complete_tree(root, draft.tree)
        for check in self._build_rights_checks(root, new):
            check()
        return _Prepared(draft, self._plan_update(root, new, edits), self._build_state_checks(root, new, edits))

    def _prepare_dry_run(
        self, root: Group, edits: Sequence[Edit], review: ChangeReview, blamed_id: str
    ) -> tuple[Group, Deployment | None]:
        """Apply the valid edits to the tree `root` and plan the deployment, recording refusals in `review`.

        Return the new tree and its deployment. The deployment is None if an error prevented planning. The refusals are
        attributed to the app, pod or group `blamed_id`, which is empty if there are several edits.
        """
        draft, new = self._create_draft(root), root
        review.apply(draft, edits)

        try:
            new = self._complete_tree(root, draft.tree)
            for check in self._build_rights_checks(root, new):
                self._run_check(check, review, blamed_id)
            return new, self._plan_update(root, new, edits).deployment
        except ModelError as error:
            review.refuse(error, blamed_id)
            return new, None

    def _plan_update(self, old: Group, new: Group, edits: Sequence[Edit]) -> PlannedUpdate:
        """Plan the deployment from the old tree to the new one. Raise ValidationError if the change exceeds a limit."""
        restart_ids, image_sources = _find_restart_ids(edits), self._find_image_sources(edits)
        for id, configuration in image_sources.items():
            # The earlier version may differ only in the image that its tag referred to.
            if (spec := find_spec(old, id)) and self._context.marathon.images.has_other_image(spec, configuration):
                restart_ids.add(id)

        planned = self._context.marathon.plan_update(old, new, restart=restart_ids, startup_check=self._startup_check)
        _raise_if_violated(change_excess(old, planned.deployment.target, self._context.setup.limits))
        return planned._replace(image_sources=image_sources, is_whole=self._is_whole)

    def _limit_rollback(self, planned: PlannedUpdate) -> PlannedUpdate:
        """Return the update without its automatic rollback, if the caller could not restore the earlier versions."""
        deployment, policy, records = planned.deployment, self._startup_check, self._context.marathon.release_records
        if not (policy and policy.rolls_back and get_non_admin_login(self._request)):
            return planned

        try:
            for new in filter(None, map(planned.specs.get, deployment.affected)):
                kept = [records.get_definition(new.id, known) for known in records.get(new.id).known_versions]
                for earlier in filter(None, [find_spec(deployment.original, new.id), *kept]):
                    if not same_config(new, earlier):
                        require_unprivileged(self._request, new, earlier, self._context.task_users)
                        require_own_vips(self._request, new, earlier)
        except ModelError:
            return planned._replace(deployment=replace(deployment, startup_check=replace(policy, rolls_back=False)))
        return planned

    def _find_image_sources(self, edits: Sequence[Edit]) -> dict[str, str]:
        """Return the configuration whose image and ports apply again, for each app or pod that the edits roll back.

        A client rolls an app back by sending only the earlier `version`. Or it sends the earlier definition, and names
        its version in the query parameter `imageOf`.
        """
        sources = {}
        for edit in edits:
            if edit.kind in ("app", "pod") and isinstance(edit.raw, dict):
                find_version = self._context.archive.app_at if edit.kind == "app" else self._context.archive.pod_at
                is_only_version = set(edit.raw) == {"id", "version"}
                version = edit.raw["version"] if is_only_version else self._request.query.get("imageOf")
                if isinstance(version, str) and (earlier := find_version(edit.id, version)):
                    sources[edit.id] = config_version(earlier)
        return sources

    def _create_draft(self, root: Group) -> TreeDraft:
        return TreeDraft(root, self._context.setup, self._context.archive, self._context.flags.max_apps)

    def _complete_tree(self, old: Group, drafted: Group) -> Group:
        """Check a drafted tree, assign its service ports, mark the apps that must not run as root, and return the
        result.

        Every definition that differs from the old tree must belong to the caller. The limits on the size of the tree
        are checked early, so that a huge tree cannot make the later checks slow.
        """
        require_own_changes(self._request, old, drafted)
        _raise_if_violated(tree_excess(old, drafted, self._context.setup.limits))

        drafted = apply_never_root_marks(old, drafted, get_non_admin_login(self._request), self._context.task_users)
        flags = self._context.flags
        return assign_service_ports(old, drafted, flags.local_port_min, flags.local_port_max)

    def _build_state_checks(self, old: Group, new: Group, edits: Sequence[Edit]) -> list[_Check]:
        """Return the checks that the needed secrets exist, and that the caller may override running deployments.

        Secrets and deployments are not part of the tree, and other requests can change them at any `await`. So these
        checks must run right before the change is made, with no `await` in between.
        """
        changed, restart_ids = find_touched_specs(old, new), _find_restart_ids(edits)
        specs_to_launch = [find_spec(new, id) for id in restart_ids]
        login = get_non_admin_login(self._request)

        for before, after in changed.values():
            if not (after and after.secrets):
                continue
            is_new_or_changed = before is None or not same_config(before, after)
            if not is_new_or_changed:
                continue
            # If the definition uses another group's secrets, skip it here, because the error would reveal whether those
            # secrets exist. The rights checks refuse such a definition anyway.
            uses_foreign_secrets = login and find_foreign_secrets(login, secret_sources(after))
            if not uses_foreign_secrets:
                specs_to_launch.append(after)

        checks: list[_Check] = []
        if self._force:
            checks.append(
                partial(require_right_to_force, self._request, self._context.marathon, [*changed, *restart_ids])
            )
        return [*checks, partial(self._require_secrets, specs_to_launch)]

    def _build_rights_checks(self, old: Group, new: Group) -> list[_Check]:
        """Return the checks that the caller may use the privileges, VIPs and names in the changed definitions.

        Privileges and VIPs (virtual service addresses) are checked only if a definition is new or its configuration
        changes. So a user who is not an admin may still scale, restart and remove a privileged app that an admin has
        defined.
        """
        checks: list[_Check] = []
        if get_non_admin_login(self._request):
            for before, after in find_touched_specs(old, new).values():
                if after is not None and (before is None or not same_config(before, after)):
                    checks.append(partial(require_unprivileged, self._request, before, after, self._context.task_users))
                    checks.append(partial(require_own_vips, self._request, before, after))
        return [*checks, partial(self._require_free_names, old, new)]

    def _require_free_names(self, old: Group, new: Group) -> None:
        """Raise ValidationError if the change claims a host name, port or DNS name that is already taken.

        Host names and ports are served by the ingress, the cluster's own load balancer. DNS names are served by the
        cluster's own DNS service. A cluster may instead use other software for either job, with other rules about
        conflicts. So an admin's change is checked only against the services that the cluster really runs. Other users'
        changes are always checked against both.
        """
        login, marathon = get_non_admin_login(self._request), self._context.marathon
        is_own = login.covers if login else lambda _: True  # whether the caller may change an id

        conflicts = []
        if login or marathon.has_ingress:
            conflicts += find_ingress_conflicts(old, new, is_own=is_own, has_ingress=marathon.has_ingress)
        if login or marathon.has_names:
            conflicts += find_dns_conflicts(old, new, is_own=is_own)
        _raise_if_violated(conflicts)

    def _require_secrets(self, specs: Sequence[RunSpec | None]) -> None:
        """Raise ValidationError if any of these apps or pods refers to a secret that is not available.

        Without this check, a deployment could replace a running instance with a new instance that cannot start.
        """
        missing: list[Violation] = []
        for spec in filter(None, specs):
            missing += (replace(problem, id=spec.id) for problem in self._context.marathon.secrets.violations(spec))
        _raise_if_violated(missing)

    def _is_unlocked(self, deployment: Deployment, review: ChangeReview, blamed_id: str) -> bool:
        """Return whether the deployment could start now, despite the running deployments.

        If the result is True, `review` gets the running deployments that would be overridden. Otherwise `review` gets
        the refusal.
        """
        try:
            review.overridden += self._context.marathon.find_overridden(deployment, force=self._force)
        except LockedError as error:
            running = tuple(error.deployments)
            message = f"an earlier deployment is still in progress: {', '.join(running)}"
            fix = "wait for it, cancel it, or force the change"
            if any(map(self._context.marathon.is_move, running)):
                message += "; it belongs to the drain of a host"
                fix = "let the drain finish, or cancel it with `mesosctl undrain HOST`"
            review.refusals.append(
                Finding(Code.LOCKED, blamed_id, field="/", message=message, fix=fix, status=409, deployments=running)
            )
        except TooManyDeploymentsError:
            review.refusals.append(
                Finding(Code.OVER_LIMIT, blamed_id, field="/", message=TOO_MANY_DEPLOYMENTS, status=403)
            )
        else:
            return True
        return False

    @staticmethod
    def _run_check(check: _Check, review: ChangeReview, blamed_id: str) -> bool:
        """Run a check and return whether it passed. If it fails, record the refusal in `review`."""
        try:
            check()
        except ModelError as error:
            review.refuse(error, blamed_id)
            return False
        return True

    @asynccontextmanager
    async def _lock_changes(self) -> AsyncIterator[None]:
        """Hold the lock `context.changes`, which lets only one change be computed at a time.

        `context.updates` counts the changes that hold the lock or wait for it. Marathon's metrics report that number.
        """
        self._context.updates += 1
        try:
            async with self._context.changes:
                yield
        finally:
            self._context.updates -= 1


async def _prepare_in_thread(prepare: Callable[[], _Prepared]) -> _Prepared:
    """Call `prepare` in another thread, and return its result.

    This function first blocks the event loop on purpose, for up to `TURN_SECONDS` (a few milliseconds). Most changes
    are ready by then. Awaiting them would be slower for two reasons. The running loop would compete with the thread for
    the GIL, and would resume this request only after all its other work.
    """
    future = _PLANNING_THREAD.submit(prepare)
    futures.wait([future], TURN_SECONDS)
    return future.result() if future.done() else await asyncio.wrap_future(future)


def _find_restart_ids(edits: Sequence[Edit]) -> set[str]:
    return {edit.id for edit in edits if edit.kind == "restart"}


def _raise_if_violated(violations: list[Violation]) -> None:
    if violations:
        raise ValidationError(*violations)
