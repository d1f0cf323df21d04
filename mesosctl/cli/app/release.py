"""The steps of `mesosctl app apply` after its plan, and what it prints about them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

from mesosctl.cli import outcome
from mesosctl.cli.app.follow import DESTROYED, Follow
from mesosctl.cli.app.progress import show_excerpt, watch
from mesosctl.cli.app_connection import Site
from mesosctl.cli.layout import say
from mesosctl.clients import specs
from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import Deployment
from mesosctl.errors import MesosctlError
from mesosctl.inspection.apps import wait
from mesosctl.inspection.apps.verdict import Judge, ReleaseFailed
from mesosctl.operations.apps.apply_plan import ApplyPlan
from mesosctl.operations.apps.release import AppRelease, Fate, is_uncertain

FATES = {
    Fate.RESTORED: "is rolled back",
    Fate.DESTROYED: "was new, and is now destroyed",
    Fate.SUSPENDED: "was new, and is now suspended to keep its volumes",
    Fate.KEPT: "was not rolled back, because that would release its new volumes",
    Fate.SUPERSEDED: "was not rolled back, because someone else has changed it",
}


class Applying:
    """Sends a plan, follows it, rolls it back if it fails, and prunes."""

    def __init__(self, site: Site, follow: Follow, plan: ApplyPlan, patience: float) -> None:
        self._site = site
        self._follow = follow
        self._plan = plan
        self._patience = patience
        self._release = AppRelease(site.marathon, plan)
        self._ids = [each.id for each in plan.changes]
        self._last = wait.Picture({})

    def release(self, *, force: bool, rollback: bool, stable: float) -> None:
        try:
            with self._sending():
                self._release.start(force=force)
            for wave in self._plan.waves:
                with self._sending():
                    self._release.send(wave, force=force)
                self._await(rollback, stable, is_last=wave is self._plan.waves[-1])
        except KeyboardInterrupt:
            if self._release.fates:
                say(f"\nThe rollback continues in Marathon; see: {self._site.command('list')}", err=True)
            else:
                say(f"\nThe deployment continues in Marathon, and will not be rolled back.\n  {self._ways()}", err=True)
            raise

    def check_unchanged(self) -> None:
        """An app that matches its file may still be deploying or broken, after an earlier run that did not go back."""
        unchanged = {each.id: each.after for each in self._plan.specs if each.id not in self._ids}
        states = wait.look(self._site.marathon, unchanged) if unchanged else {}
        ids = [id for id, state in states.items() if state.deployments or state.crash_loop or not state.ready]
        if not ids:
            return
        try:
            picture = self._watch(
                ids, [], f"wait for {', '.join(ids)}", Judge(unchanged, self._patience), steady=wait.EVERY
            )
        except wait.DeploymentError as error:
            self._explain(error)
            id = error.id if isinstance(error, ReleaseFailed) else ids[0]
            fix = f"this run did not change it, so nothing was rolled back; see: {self._site.command(f'history {id}')}"
            raise MesosctlError(error.what, fix=fix) from None
        self._follow.finish(self._site, ids, picture, "ready")

    def prune(self, *, force: bool) -> None:
        for spec in self._plan.pruned:
            with suppress(NotFound):
                deployment = specs.destroy(self._site.marathon, spec, force=force)
                self._follow.deployment(self._site, [spec["id"]], deployment, f"destroy {spec['id']}", DESTROYED)

    @contextmanager
    def _sending(self) -> Iterator[None]:
        try:
            yield
        except MesosctlError as error:
            if is_uncertain(error):
                fix = "Marathon may have accepted part of the release. Run the command again to complete it"
                raise MesosctlError(error.what, where=error.where, fix=fix) from None
            if self._release.has_changed:
                raise self._rolled_back(error) from None
            raise
        for deployment, changes in self._release.sent:
            for change in changes:
                self._follow.note(change.id, deployment=deployment.id)

    def _await(self, rollback: bool, stable: float, *, is_last: bool) -> None:
        """Follow all that has been sent so far."""
        deployments = [deployment for deployment, _ in self._release.sent]
        title = f"apply, deployment {', '.join(each.id for each in deployments)}"
        if not self._follow.wait:
            if is_last:
                self._follow.tell(title)
            return
        changes = [change for _, sent in self._release.sent for change in sent]
        ids = [id for id in self._ids if any(each.id == id for each in changes)]
        judge = Judge({each.id: each.after for each in changes}, self._patience)
        starts_new_code = any(each.kind != "scale" and specs.instances_of(each.after) for each in changes)
        try:
            picture = self._watch(ids, deployments, title, judge, steady=stable if starts_new_code and is_last else 0.0)
        except wait.Replaced as error:
            raise MesosctlError(error.what, fix=f"nothing was rolled back; see: {self._site.command('list')}") from None
        except wait.DeploymentError as error:
            self._explain(error)
            if rollback:
                raise self._rolled_back(error) from None
            raise MesosctlError(error.what, fix=f"the release stays in place. {self._ways()}") from None
        if is_last:
            self._follow.finish(self._site, ids, picture, "deployed")

    def _watch(
        self, ids: Sequence[str], deployments: Sequence[Deployment], title: str, judge: Judge, steady: float = 0.0
    ) -> wait.Picture:
        def pictures() -> Iterator[wait.Picture]:
            marathon, timeout = self._site.marathon, self._follow.timeout
            for picture in wait.follow(marathon, ids, deployments, timeout=timeout, steady=steady):
                self._last = picture
                yield picture
                judge.check(picture)

        return watch(pictures(), ids, title=title, quiet=self._follow.quiet)

    def _explain(self, error: wait.DeploymentError) -> None:
        """Print why the release has failed, with the output of the instances concerned."""
        failed = {id: failure.instance for id, app in self._last.apps.items() if (failure := self._last.failure(app))}
        if isinstance(error, ReleaseFailed):
            self._follow.note(error.id, failure=error.what.removeprefix(f"{error.id} "))
            failed = {error.id: error.instance} if error.instance else {}
        if not self._follow.quiet:
            say(f"✘ {error.what}", colour="red", err=True)
        for id, instance in failed.items():
            show_excerpt(id, self._site.logs().excerpt(id, instance))

    def _rolled_back(self, cause: MesosctlError) -> MesosctlError:
        """Roll back. Returns the error that ends the command."""
        release, site, follow = self._release, self._site, self._follow
        summaries: dict[str, str] = {}
        try:
            release.roll_back()
            for id, fate in release.fates.items():
                follow.note(id, rollback=fate.value)
            kept = [id for id, fate in release.fates.items() if fate in (Fate.RESTORED, Fate.SUSPENDED)]
            if kept and follow.wait:
                judge = Judge({each.id: each.before or {} for each in self._plan.changes}, self._patience)
                picture = self._watch(kept, release.undoing, f"roll back {', '.join(kept)}", judge)
                for id, app in picture.apps.items():
                    follow.note_state(site, app)
                    summaries[id] = f": {app.summary}" * bool(app.wanted)
            if follow.wait and (gone := [id for id, fate in release.fates.items() if fate is Fate.DESTROYED]):
                pictures = wait.follow(site.marathon, gone, release.undoing, timeout=follow.timeout, gone=True)
                watch(pictures, gone, title="", quiet=True)
        except MesosctlError as error:
            outcome.note(rolled_back=False)
            what = f"{cause.what}\n  the rollback did not complete: {error.what}"
            return MesosctlError(what, where=cause.where, fix=f"see what is running now: {site.command('list')}")
        outcome.note(rolled_back=not {Fate.KEPT, Fate.SUPERSEDED} & set(release.fates.values()))
        fates = [f"  {id} {FATES[fate]}{summaries.get(id, '')}" for id, fate in sorted(release.fates.items())]
        is_timeout = isinstance(cause, wait.DeploymentError) and not isinstance(cause, ReleaseFailed)
        return MesosctlError("\n".join([cause.what, *fates]), where=cause.where, fix=None if is_timeout else cause.fix)

    def _ways(self) -> str:
        """What to do about a release that this command leaves in place."""
        in_progress = [deployment for deployment, _ in self._release.sent if self._last.steps or not self._last.apps]
        updated = [each.id for each in self._plan.changes if each.kind == "update"]
        back = [f"cancel {each.id}" for each in in_progress] or [f"rollback {id}" for id in updated]
        commands = "".join(f"\n    {self._site.command(words)}" for words in back)
        return "Run the command again to follow it." + f" To roll back:{commands}" * bool(back)
