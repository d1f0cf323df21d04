"""`mesosctl app run`: creates apps, pods and groups, and refuses to change existing ones."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import click

from mesosctl.cli import outcome
from mesosctl.cli.app.follow import Follow, check_fields, deployment_options, force_option, show_diff
from mesosctl.cli.app_connection import Site
from mesosctl.cli.layout import say
from mesosctl.clients import specs
from mesosctl.clients.errors import Exists, NotFound
from mesosctl.errors import ExitCode, MesosctlError, RefusedError, UsageError

if TYPE_CHECKING:
    from mesosctl.clients.marathon import Deployment
    from mesosctl.definitions.files import Definition


@click.command(short_help="Create apps, pods or groups from definitions, a command or an image.")
@outcome.documented("app run")
@click.argument("files", metavar="[FILE]...", nargs=-1, type=click.Path(allow_dash=True))
@click.option("--id", metavar="ID", help="Use this id instead of the definition's.")
@click.option("--instances", type=click.IntRange(min=0), metavar="N", help="Number of instances.")
@click.option("--cmd", metavar="COMMAND", help="Run this shell command instead of a definition. Needs --id.")
@click.option("--image", metavar="IMAGE", help="Run this Docker image instead of a definition. Needs --id.")
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    metavar="PORT",
    help="The port on which --image listens; it is mapped to a free one of the host. Default: it listens on $PORT0.",
)
@force_option
@deployment_options
def run(
    files: tuple[str, ...],
    id: str | None,
    instances: int | None,
    cmd: str | None,
    image: str | None,
    port: int | None,
    dry_run: bool,
    force: bool,
    follow: Follow,
    site: Site,
) -> ExitCode:
    """Run apps, pods or groups from definitions in JSON or YAML; - is standard input.

    Also takes exports of Marathon's /v2/groups, /v2/apps and /v2/pods, and first lists all that cannot be honoured.
    Follows each deployment to its end, then prints where the instances listen. An app that already exists as defined is
    left alone. If it exists and differs, nothing is changed, the difference is shown and the exit code is 4: use
    `app apply` or `app update`.
    """
    from mesosctl.definitions.edit import with_port
    from mesosctl.definitions.files import Definition, named, of_command, read
    from mesosctl.inspection.apps.fields import refuse_unsupported

    if bool(files) == bool(cmd or image):
        raise UsageError("pass either files, or --cmd or --image", fix="see: mesosctl example")
    if port and not image:
        fix = "add portMappings to the definition" if files else "let the command listen on $PORT0, which is free"
        raise UsageError("--port works only with --image", fix=fix)
    given = [definition for file in files for definition in read(file)] or [of_command(cmd, image)]
    if len(given) > 1 and (id is not None or instances is not None):
        raise UsageError("--id and --instances work with a single app, but there are several")
    definitions = [named(definition, id) for definition in given]
    body = with_port(definitions[0].body, port) if port else definitions[0].body
    if instances is not None and definitions[0].is_group:
        raise UsageError("--instances works with an app, but this is a group")
    definitions[0] = Definition(given[0].source, body if instances is None else specs.with_instances(body, instances))
    check_fields(definitions)
    refuse_unsupported(site.marathon, definitions)
    # Marathon takes no pods in a group.
    definitions += [each for group in definitions if group.is_group for each in group.members if each.is_pod]
    site.refuse_images(each.body for definition in definitions for each in _created(definition))
    outcome.note(apps=[])
    if dry_run:
        return _show_changes(site, follow, [each for definition in definitions for each in _created(definition)])
    for definition, deployment in _begin_all(site, definitions, force, follow):
        ids = [each.id for each in _created(definition)]
        follow.deployment(site, ids, deployment, f"run {definition.id}", "deployed" if deployment else "running")
    if follow.wait and not files and not port and "PORT" not in (cmd or ""):
        follow.tell(f"  (if it listens on $PORT0{'; otherwise pass its port with --port' * bool(image)})")
    return ExitCode.OK


def _created(definition: Definition) -> list[Definition]:
    """The app or pod itself, or the apps of a group."""
    return [each for each in definition.members if each.kind == "app"] if definition.is_group else [definition]


def _show_changes(site: Site, follow: Follow, definitions: Sequence[Definition]) -> ExitCode:
    """Show which apps are new, and how the others differ."""
    from mesosctl.inspection.apps.diff import diff

    code = ExitCode.OK
    for definition in definitions:
        id, body = definition.id, definition.body
        try:
            app, new = specs.current(site.marathon, id), False
        except NotFound:
            app, new = {"id": id}, True
        if new:
            follow.note(id, change="create")
        else:
            follow.note_update(id, app, body)
        lines = [f"{id} would be created"] if new else diff(app, body, whole=False)
        show_diff(lines or [f"{id} already exists and matches the definition"])
        code = ExitCode.CHANGES_PENDING if lines else code
    return code


def _begin_all(
    site: Site, definitions: Sequence[Definition], force: bool, follow: Follow
) -> list[tuple[Definition, Deployment | None]]:
    """Create what is missing. If one app differs, none is created; if Marathon refuses one, the error names those
    before it."""
    if len(definitions) > 1 or definitions[0].id == "/":
        present = {each["id"] for each in (*site.marathon.apps(), *site.marathon.pods())}
        for definition in definitions:
            if present.intersection(each.id for each in _created(definition)):
                _refuse_other(site, definition, follow)
    begun: list[tuple[Definition, Deployment | None]] = []
    for definition in definitions:
        try:
            begun.append((definition, _begin(site, definition, force, follow)))
        except MesosctlError:
            if created := [each.id for each, deployment in begun if deployment]:
                say(f"These were created before the error, and were kept: {', '.join(created)}", err=True)
            raise
    return begun


def _begin(site: Site, definition: Definition, force: bool, follow: Follow) -> Deployment | None:
    """The deployment, or None if the app exists as defined. Raises RefusedError if it differs."""
    marathon = site.marathon
    if definition.id == "/":
        return _begin_root(site, definition, force, follow)
    create = {"app": marathon.create, "pod": marathon.create_pod, "group": marathon.create_group}[definition.kind]
    try:
        deployment = create(definition.body, force=force)
    except Exists:
        _refuse_other(site, definition, follow)
        follow.tell(f"{definition.id} already exists and matches the definition")
        return None
    for each in _created(definition):
        follow.note(each.id, change="create", deployment=deployment.id)
    return deployment


def _begin_root(site: Site, root: Definition, force: bool, follow: Follow) -> Deployment | None:
    from mesosctl.operations.apps.root_group import create_missing

    ids, deployment = create_missing(site.marathon, root, force=force)
    for id in ids:
        follow.note(id, change="create", deployment=deployment and deployment.id)
    return deployment


def _refuse_other(site: Site, definition: Definition, follow: Follow) -> None:
    """Raise RefusedError if the existing apps differ from a definition."""
    if lines := _other(site, definition, follow):
        source = {"standard input": "-", "the command line": "KEY=VALUE"}.get(definition.source, definition.source)
        words = f"apply {source}" if definition.is_group else f"update {definition.id} {source}"
        what = "\n".join([f"{definition.id} already exists with a different definition:", *lines])
        raise RefusedError(what, fix=f"change it: {site.command(words)}") from None


def _other(site: Site, definition: Definition, follow: Follow) -> list[str]:
    """How the apps of a definition differ from the existing ones, a line each."""
    from mesosctl.cli.app.show import contrast
    from mesosctl.inspection.apps.diff import differences, masked

    lines = []
    for member in _created(definition):
        try:
            app = specs.current(site.marathon, member.id)
        except NotFound:
            follow.note(member.id, change="create")
            if definition.id != "/":  # the root always exists, and gets what it lacks
                lines.append(f"  there is no {member.kind} {member.id}")
            continue
        if specs.is_pod(app) != member.is_pod:
            lines.append(f"  {member.id} is {'a pod' if specs.is_pod(app) else 'an app'}")
            continue
        follow.note_update(member.id, app, member.body)
        of = f"{member.id} " if definition.is_group else ""
        for each in differences(member.body, app):
            now, desired = contrast(masked(each.now, each.now), masked(each.wanted, each.now))
            lines.append(f"  {of}{each.field}: {now} → {desired}")
    return lines
