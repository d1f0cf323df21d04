"""Prints Marathon's assessment of a planned change to apps, pods or jobs, and converts it for JSON output."""

from collections.abc import Collection, Iterator

import click
from msgspec.structs import asdict

from mesosctl.apps.operations.admission import describe_finding
from mesosctl.cli.screen import echo
from mesosctl.shared.marathon_model.answers.verdict import Consequences, Finding, GainedAndLost, Verdict
from mesosctl.support.snippets import remove_snippets
from mesosctl.support.text import plural

accept_mistake_option = click.option(
    "--accept",
    "accepted",
    metavar="MISTAKE",
    multiple=True,
    help="Continue although mesosctl suspects a mistake. MISTAKE is the id in its message. Repeatable.",
)


def show_consequences(verdict: Verdict, id: str, *, dry_run: bool, restart_condition: str = "") -> None:
    """Print the consequences for one app, pod or job, indented below the heading that the caller has printed.

    `restart_condition` is appended to the line that announces restarts.
    """
    for consequences in verdict.consequences:
        if consequences.id == id:
            for line, colour in _describe_consequences(consequences, "would" if dry_run else "will", restart_condition):
                echo(f"  {line}", escape=True, colour=colour)


def show_warnings(verdict: Verdict, accepted: Collection[str] = ()) -> None:
    """Print the verdict's warnings. A mistake is printed as a warning too, if the user has `accepted` its code."""
    accepted_mistakes = [mistake for mistake in verdict.mistakes if mistake.code in accepted]
    for finding in (*accepted_mistakes, *verdict.warnings):
        text = ": ".join(filter(None, ("warning", finding.id, describe_finding(finding))))
        echo(f"{text}; {finding.fix}" if finding.fix else text, wrap=True, escape=True, colour="yellow", err=True)


def build_verdict_document(verdict: Verdict) -> dict[str, object]:
    """Return the fields `findings` and `consequences` for a command's JSON output."""
    consequences = list(map(_build_consequences_document, verdict.consequences))
    return {"findings": build_findings_document(verdict), "consequences": consequences}


def build_findings_document(verdict: Verdict) -> list[dict[str, object]]:
    kinds = {"refusal": verdict.refusals, "mistake": verdict.mistakes, "warning": verdict.warnings}
    return [_build_finding_document(kind, finding) for kind, findings in kinds.items() for finding in findings]


def _describe_consequences(
    consequences: Consequences, will: str, restart_condition: str = ""
) -> Iterator[tuple[str, str | None]]:
    """Yield a line and its colour for each consequence: losses in red, then gains, changed volumes and restarts.

    `will` is the word "will", or "would" in a dry run.
    """
    for url in consequences.urls.lost:
        yield f"{url} {will} no longer be served", "red"
    for port in consequences.ports.lost:
        yield f"the service port {port} {will} no longer be served", "red"
    for name in (*consequences.names.lost, *consequences.vips.lost):
        yield f"{name} {will} no longer resolve", "red"
    # Skip the volumes of an app that is destroyed, because the command already lists them elsewhere.
    if consequences.action != "destroy":
        for volume in consequences.volumes.lost:
            yield f"the volume {volume} {will} be released, with its data", "red"

    for url in consequences.urls.gained:
        yield f"{url} {will} be served", None
    for port in consequences.ports.gained:
        yield f"the service port {port} {will} be served", None
    # A VIP also gives clients the port, so the DNS name matters only to an app without one.
    for name in consequences.vips.gained or consequences.names.gained[:1]:
        yield f"{name} {will} resolve", None
    for volume in consequences.volumes.gained:
        yield f"the volume {volume} {will} be created", None

    for change in consequences.changed_volumes:
        if change.path != change.path_before:
            yield f"the volume {change.path_before} {will} be mounted at {change.path}, with its data", None
        if change.size > change.size_before:
            yield f"the volume {change.path} {will} grow from {change.size_before} to {change.size} MB", None
    # If the user has asked for a restart, there is no need to announce it as a consequence.
    if consequences.restarts and consequences.action != "restart":
        yield f"{plural(consequences.restarts, 'instance')} {will} be restarted{restart_condition}", None
    yield from ((note, "yellow") for note in consequences.notes)


def _build_finding_document(kind: str, finding: Finding) -> dict[str, object]:
    """Return a finding for JSON output. The finding's message is left out, because it may quote a secret value."""
    return {
        "kind": kind,
        "code": finding.code,
        "id": finding.id,
        "field": finding.field,
        "fix": remove_snippets(finding.fix),
    }


def _build_consequences_document(consequences: Consequences) -> dict[str, object]:
    def to_document(change: GainedAndLost) -> dict[str, object]:
        return {"gained": list(change.gained), "lost": list(change.lost)}

    return {
        "id": consequences.id,
        "restarts": consequences.restarts,
        "urls": to_document(consequences.urls),
        "ports": to_document(consequences.ports),
        "names": to_document(consequences.names),
        "vips": to_document(consequences.vips),
        "volumes": to_document(consequences.volumes),
        "changed_volumes": [asdict(change) for change in consequences.changed_volumes],
        "without_effect": list(consequences.without_effect),
    }
