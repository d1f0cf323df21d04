"""`mesosctl app list` and `app show`.

Their JSON and YAML documents: of list {"apps": [the apps as Marathon shows them, with their tasks], "pods": [the status
of each pod]}; of show {"app" or "pod": the same of one, "queue": its item of the launch queue or null}, with --version
{"app" or "pod": the definition}, and with --version all {"versions": [them, the newest first]}.
"""

from __future__ import annotations

import json
import shutil
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import click

from mesosctl.cli.app_connection import Site, connection_options, id_argument
from mesosctl.cli.common import output_option, print_document, table, yaml_text
from mesosctl.cli.layout import say
from mesosctl.clients.state import EMBED, pod_state, states
from mesosctl.definitions.added_fields import ADDED_FIELDS
from mesosctl.text import plural, printable

if TYPE_CHECKING:
    from mesosctl.clients.state import AppState

Json = dict[str, Any]

VALUE_COLUMNS = 60
COLOURS = {
    "running": "green",
    "deploying": "yellow",
    "waiting": "yellow",
    "starting": "yellow",
    "failing": "red",
    "delayed": "red",
    "unhealthy": "red",
    "unsettled": "yellow",
}


@click.command("list")
@click.option("-l", "--label", metavar="SELECTOR", help="Only apps with matching labels: a, a==b, a!=b, a in (b, c).")
@click.option("--id", "part", metavar="TEXT", help="Only apps whose id contains this text.")
@output_option
@connection_options
def list_(label: str | None, part: str | None, output: str, site: Site) -> None:
    """List the apps and pods, and why one is failing, waiting or unhealthy."""
    apps = site.marathon.apps(label=label, id=part, embed=EMBED)
    pods = [pod for pod in site.marathon.pods() if (part or "").lower() in pod["id"]]
    if label:
        from mesosctl.clients.specs import has_labels

        pods = [pod for pod in pods if has_labels(pod["spec"].get("labels") or {}, label)]
    if output != "text":
        print_document({"apps": apps, "pods": pods}, output)
        return
    queue, deployments = site.marathon.queue(), site.marathon.deployments() if pods else []
    by_id = states(apps, queue) | {pod["id"]: pod_state(pod, queue, deployments) for pod in pods}
    rows = [("ID", "STATUS", "INSTANCES", "HEALTHY", "CPUS", "MEM", "RUNS")]
    for spec in sorted((*apps, *(pod["spec"] for pod in pods)), key=lambda spec: str(spec["id"])):
        state = by_id[str(spec["id"])]
        healthy = f"{state.healthy}/{state.wanted}" if state.checked else "-"
        instances = f"{len(state.instances) - state.staged - state.outdated}/{state.wanted}"
        rows.append(
            (state.id, state.status, instances, healthy, _amount(spec, "cpus"), _amount(spec, "mem"), _what(spec))
        )
    if len(rows) == 1:
        say("no apps")
        return
    used = sum(max(len(row[column]) for row in rows) + 2 for column in range(len(rows[0]) - 1))
    room = max(shutil.get_terminal_size((120, 40)).columns - used, 20)
    table([(*row[:-1], _cut(printable(row[-1]), room)) for row in rows])
    notes = [_note(state) for _, state in sorted(by_id.items()) if state.cause or state.progress]
    for line in ("", *notes) if notes else ():
        say(line)


def _note(state: AppState) -> str:
    old = f" ({plural(state.outdated, 'old instance')} still running)" if state.outdated else ""
    return f"{state.id}: {state.cause or state.progress}{old}"


@click.command(short_help="Show an app, the addresses of its instances, and why one is waiting.")
@id_argument
@click.option("--version", metavar="VERSION", help="Show the definition of this version; `all` lists the versions.")
@output_option
@connection_options
def show(id: str, version: str | None, output: str, site: Site) -> None:
    """Show an app or a pod: its instances and their addresses, what is wrong and why, and its definition."""
    from mesosctl.clients import specs
    from mesosctl.clients.marathon import absolute

    id = absolute(id)
    document = specs.shown(site.marathon, id) if version in (None, "all") else _at_version(site, id, version or "")
    spec = document.get("spec", document)
    kind = "pod" if specs.is_pod(spec) else "app"
    data: Json
    if version == "all":
        versions = specs.versions(site.marathon, spec)
        data, text = {"versions": versions}, "\n".join(versions)
    elif version is not None:
        data, text = {kind: document}, yaml_text(document).rstrip() if output == "text" else ""
    else:
        queue = [item for item in site.marathon.queue() if (item.get(kind) or {}).get("id") == id]
        if output == "text":
            _describe(spec, specs.state_of(site.marathon, document, queue), site)
            return
        data, text = {kind: document, "queue": queue[0] if queue else None}, ""
    if output == "text":
        say(text)
    else:
        print_document(data, output)


def _at_version(site: Site, id: str, version: str) -> Json:
    from mesosctl.clients.errors import NotFound

    try:
        return site.marathon.app_at(id, version)
    except NotFound as no_app:
        try:
            return site.marathon.pod_at(id, version)
        except NotFound:
            raise no_app from None


def contrast(before: object, after: object) -> tuple[str, str]:
    """Two values of a field, shortened to fit into a line. Where they begin to differ stays visible."""
    texts = ["not set" if value is None else json.dumps(value, ensure_ascii=False) for value in (before, after)]
    shared = next((at for at, pair in enumerate(zip(*texts, strict=False)) if pair[0] != pair[1]), min(map(len, texts)))
    if max(map(len, texts)) > VALUE_COLUMNS and shared > VALUE_COLUMNS // 2:
        texts = [f"…{text[shared - VALUE_COLUMNS // 3 :]}" for text in texts]
    return _cut(texts[0], VALUE_COLUMNS), _cut(texts[1], VALUE_COLUMNS)


def _describe(spec: Json, state: AppState, site: Site) -> None:
    colour = COLOURS.get(state.status)
    say(f"{state.id}  {state.status}, {state.summary}", colour=colour)
    say(f"version {state.version}{ago(state.version)}")
    for line in (*site.ingress_lines(state.id), *site.name_lines(state.id)):
        say(line)
    for id in state.deployments:
        say(f"deployment {id}" + f": {state.progress}" * (state.progress not in ("", state.cause)))
    if state.cause:
        waits = state.waiting and (state.status == "waiting" or not state.diagnosis)
        label = f"{state.waiting.count} waiting" if state.waiting and waits else state.status
        say(f"{label}: {state.cause}", colour="yellow" if waits else colour)
    if state.failure:
        say(f"last failure: {state.failure}", colour="red")
        say(f"  {state.failure.task}{ago(state.failure.at)}")
        if state.status in ("failing", "delayed"):
            for line in site.logs().excerpt(state.id, state.failure.instance):
                say(f"  {line}")
    if state.instances:
        say()
        rows = [("INSTANCE", "STATE", "HEALTH", "ADDRESS", "SINCE")]
        for each in state.instances:
            health = {True: "healthy", False: "unhealthy", None: "-"}[each.healthy]
            word = each.state.removeprefix("TASK_").lower() + (", old" if each.outdated else "")
            addresses = " ".join(map(site.reachable, each.addresses)) or each.host
            rows.append((each.task, word, health, addresses, ago(each.since).strip(" ()")))
        table(rows, fold=1)
    say()
    definition = {name: value for name, value in spec.items() if name not in ADDED_FIELDS}
    say(yaml_text({name: value for name, value in definition.items() if value not in ({}, [], None)}).rstrip())


def ago(moment: str) -> str:
    """` (5 min ago)`, or "" if the text is not a time."""
    try:
        seconds = (datetime.now(UTC) - datetime.fromisoformat(moment)).total_seconds()
    except (ValueError, TypeError):
        return ""
    return f" ({age(seconds)} ago)"


def age(seconds: float) -> str:
    for size, unit in ((86400, "d"), (3600, "h"), (60, "min")):
        if seconds >= size:
            return f"{int(seconds // size)} {unit}"
    return f"{max(int(seconds), 0)} s"


def _amount(spec: Json, resource: str) -> str:
    """How much of a resource one instance needs."""
    parts = [each.get("resources") or {} for each in spec["containers"]] if "containers" in spec else [spec]
    return f"{sum(part.get(resource, 0) for part in (*parts, spec.get('executorResources') or {})):.10g}"


def _what(app: Json) -> str:
    """The image or the command; of a pod, its containers."""
    if "containers" in app:
        return "pod: " + ", ".join(str(each.get("name")) for each in app["containers"])
    container = app.get("container") or {}
    image = (container.get("docker") or {}).get("image") or (container.get("appc") or {}).get("image") or ""
    command = app.get("cmd") or " ".join(map(str, app.get("args") or ()))
    return " ".join(f"{image} {command}".split())


def _cut(text: str, room: int) -> str:
    return text if len(text) <= room else f"{text[: room - 1]}…"
