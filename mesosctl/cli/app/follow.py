"""What the `mesosctl app` commands that change something share: they follow a deployment, and fill in a document."""

from __future__ import annotations

import functools
from collections.abc import Callable, Collection, Iterable, Sequence
from typing import TYPE_CHECKING, Any, TypeVar

import click

from mesosctl.cli import outcome
from mesosctl.cli.app_connection import Site, connection_options
from mesosctl.cli.common import dry_run_option
from mesosctl.cli.layout import say

if TYPE_CHECKING:
    from mesosctl.clients.marathon import Deployment
    from mesosctl.clients.state import AppState
    from mesosctl.definitions.files import Definition
    from mesosctl.inspection.apps.wait import Picture

Function = TypeVar("Function", bound=Callable[..., Any])

force_option = click.option("-f", "--force", is_flag=True, help="Replace a deployment that is in progress.")

DESTROYED = "destroyed"


class Follow:
    """How to follow a deployment."""

    def __init__(self, wait: bool, timeout: float, quiet: bool) -> None:
        self.wait = wait
        self.timeout = timeout
        self.quiet = quiet
        self._noted: dict[str, dict[str, object]] = {}

    def note(self, id: str, **fields: object) -> None:
        """Set fields of an app in the command's document. Values of its definition stay out: they may be secrets."""
        if id not in self._noted:
            self._noted[id] = outcome.add("apps", id=id, change="none", fields=[], deployment=None)
        self._noted[id].update(fields)

    def note_update(self, id: str, app: dict[str, Any], wanted: dict[str, Any], *, whole: bool = False) -> None:
        """Note which fields of an app differ from a definition."""
        from mesosctl.inspection.apps.diff import differences

        fields = [each.field for each in differences(wanted, app, whole=whole)]
        self.note(id, change="update" if fields else "none", fields=fields)

    def note_state(self, site: Site, app: AppState) -> None:
        addresses = [site.reachable(address) for address in app.addresses]
        self.note(app.id, instances=app.wanted, running=app.running, healthy=app.healthy, addresses=addresses)

    def tell(self, line: str, colour: str | None = None) -> None:
        if not self.quiet:
            say(line, colour=colour)

    def deployment(
        self,
        site: Site,
        ids: Sequence[str],
        deployment: Deployment | None,
        title: str,
        done: str,
        *,
        without: Collection[str] = (),
    ) -> None:
        """Follow a deployment to its end, or wait until apps are ready `without` some tasks. Print their addresses."""
        from mesosctl.cli.app.progress import watch
        from mesosctl.inspection.apps.wait import follow

        if deployment:
            title = f"{title}, deployment {deployment.id}"
            for id in ids:
                self.note(id, deployment=deployment.id)
        if not self.wait:
            self.tell(title)
            return
        deployments, gone = [deployment] if deployment else [], done == DESTROYED
        pictures = follow(site.marathon, ids, deployments, timeout=self.timeout, gone=gone, without=without)
        try:
            picture = watch(pictures, ids, title=title, quiet=self.quiet, excerpt=None if gone else site.logs().excerpt)
        except KeyboardInterrupt:
            if deployment and not self.quiet:
                undo = "" if gone or not ids else f"; to roll it back: {site.command(f'cancel {ids[0]}')}"
                say(f"the deployment {deployment.id} continues{undo}", err=True)
            raise
        self.finish(site, ids, picture, done)

    def finish(self, site: Site, ids: Sequence[str], picture: Picture, done: str) -> None:
        """Print and note the state in which apps have ended up."""
        for id in ids:
            app = picture.apps.get(id)
            self.tell(f"✔ {id} is {done}{f': {app.summary}' if app else ''}", "green")
            if not app:
                continue
            self.note_state(site, app)
            for address in app.addresses:
                self.tell(f"  {site.reachable(address)}")
            for line in (*site.ingress_lines(id), *site.name_lines(id)) if not self.quiet else ():
                self.tell(f"  {line}")
            if app.crash_loop and (crashes := picture.crashes(app)):
                say(f"{id} is running at the moment, but {crashes}; see: {site.command(f'logs {id}')}", err=True)


def timeout_options(function: Any) -> Any:
    timeout = click.option(
        "--timeout",
        type=click.FloatRange(min=0.1),
        default=600.0,
        show_default=True,
        metavar="SECONDS",
        help="How long to wait for the deployment.",
    )
    return timeout(click.option("-q", "--quiet", is_flag=True, help="Print only errors.")(function))


def deployment_options(function: Function) -> Function:
    """Adds the options of every command that changes apps, and names the cluster before the command runs.

    The command gets `dry_run`, `follow: Follow` and `site: Site`.
    """

    @functools.wraps(function)
    def inject(*args: Any, **kwargs: Any) -> Any:
        follow = Follow(kwargs.pop("wait"), kwargs.pop("timeout"), kwargs.pop("quiet"))
        if not follow.quiet:
            kwargs["site"].announce()
        return function(*args, follow=follow, **kwargs)

    wait = click.option(
        "--wait/--no-wait", default=True, show_default=True, help="Return when the deployment is complete."
    )
    decorated: Function = dry_run_option(wait(timeout_options(connection_options(inject))))
    return decorated


def check_fields(definitions: Iterable[Definition]) -> None:
    """Warn of fields that Marathon ignores. Raises UsageError for mistakes."""
    from mesosctl.inspection.apps import fields

    for definition in definitions:
        for path in fields.check(definition):
            say(f"{definition.source}: Marathon will ignore the unknown field {path}", err=True)


def show_diff(lines: Iterable[str]) -> None:
    for line in lines:
        say(line, colour={"+": "green", "-": "red", "@": "cyan"}.get(line[:1]))
