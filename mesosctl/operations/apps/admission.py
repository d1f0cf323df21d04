"""Gets Marathon's verdict on a change, and turns it into the error that stops a command. It decides nothing itself."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from http import HTTPStatus

import msgspec

from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.clients.errors import LOCKED_FIX, Exists, InvalidDefinition, Locked
from mesosctl.clients.marathon import MarathonClient
from mesosctl.errors import ExitCode, MesosctlError
from mesosctl.inspection.apps.access import services_before_verdicts
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.inspection.apps.deployments import in_progress
from mesosctl.inspection.apps.secrets import unavailable
from mesosctl.operations.refusals import SafetyRefusal
from mesosctl.problems import Problem
from mesosctl.shared.marathon_model import ModelError, Pod, RunSpec, Setup, Violation, parse_app, parse_pod
from mesosctl.shared.marathon_model.answers.verdict import Change, Code, Finding, Verdict

BUNDLED = "mesosctl"
"""The `buildref` of the Marathon that mesosctl ships."""
_LOST = (Code.UNKNOWN_FIELD, Code.DROPPED_FIELD)


def ask(connection: ClusterConnection, change: Change) -> Verdict:
    """What Marathon would do with a change. One that cannot say gets the checks that can be made here."""
    return connection.marathon.verdict(change) or _without_the_server(connection, change)


def change_of(definitions: Sequence[Spec], *, force: bool, partial: bool = False) -> Change:
    """The change that creates or replaces these apps and pods."""
    apps = tuple(spec for spec in definitions if not specs.is_pod(spec))
    return Change(apps=apps, pods=tuple(filter(specs.is_pod, definitions)), partial=partial, force=force)


def refusal(
    verdict: Verdict, accepted: Collection[str] = (), sources: Mapping[str, str] | None = None, *, command: str
) -> MesosctlError | None:
    """The error that ends a command with this verdict, if any.

    `sources` has the file of each id, and `command` is the one whose `--accept` lets a probable mistake pass.
    """
    mistakes = verdict.unaccepted(tuple(accepted))
    has_misspelt_field = any(mistake.code == Code.UNKNOWN_FIELD for mistake in mistakes)
    if verdict.refusals and not has_misspelt_field:  # such a field is often the reason for a refusal
        return _refused(verdict.refusals, sources or {})
    if not mistakes:
        return None
    error = SafetyRefusal([_acceptable(mistake, sources or {}) for mistake in mistakes], command)
    if has_misspelt_field:
        error.exit_code = ExitCode.USAGE
    return error


def known_unserved(verdict: Verdict) -> frozenset[str]:
    """The apps whose labels ask for something that will not be served, as the user has accepted now or before."""
    findings = (*verdict.mistakes, *verdict.warnings)
    return frozenset(finding.id for finding in findings if finding.code in (Code.NOT_SERVED, Code.UNKNOWN_LABEL))


def lost_fields(verdict: Verdict, accepted: Collection[str]) -> tuple[Finding, ...]:
    """The fields that an unchanged definition asks for in vain. They pass, but its app does not do what it says."""
    return tuple(finding for finding in verdict.warnings if finding.code in _LOST and finding.code not in accepted)


def data_risks(verdict: Verdict) -> tuple[Finding, ...]:
    """The findings by which clients may miss their data. The result repeats them, since few read the top of a log."""
    codes = (Code.UNPINNED_HOST_PATH, Code.EMPTY_VOLUME, Code.SPLIT_DATA)
    return tuple(finding for finding in (*verdict.mistakes, *verdict.warnings) if finding.code in codes)


def with_lost_fields_of(definitions: Sequence[Spec], verdict: Verdict) -> Verdict:
    """The verdict, with a warning for each lost field of definitions that Marathon was not asked about."""
    if not definitions:
        return verdict
    from mesosctl.shared.marathon_model.preview import preview

    mistakes = preview(change_of(definitions, force=False), stored=()).mistakes
    lost = (mistake for mistake in mistakes if mistake.code in _LOST)
    return msgspec.structs.replace(verdict, warnings=(*verdict.warnings, *lost))


def _refused(refusals: Sequence[Finding], sources: Mapping[str, str]) -> MesosctlError:
    """A wrong definition comes first, because waiting for a deployment would not help it."""
    wrong = [finding for finding in refusals if finding.status != HTTPStatus.CONFLICT]
    if wrong:
        return InvalidDefinition("\n".join(_lines(wrong, sources)), fix="nothing was changed")
    if locks := [finding for finding in refusals if finding.code == Code.LOCKED]:
        deployments = ", ".join(dict.fromkeys(id for finding in locks for id in finding.deployments))
        return Locked(f"an earlier deployment is still in progress: {deployments}", fix=LOCKED_FIX)
    return Exists("\n".join(_lines(refusals, sources)), fix="nothing was changed")


def _lines(refusals: Sequence[Finding], sources: Mapping[str, str]) -> Iterator[str]:
    by_id: dict[str, list[Finding]] = defaultdict(list)
    for finding in refusals:
        by_id[finding.id].append(finding)
    for id, findings in by_id.items():
        if all(finding.code == Code.FORBIDDEN for finding in findings):
            headline = "this login may not make this change:"
        elif id and all(finding.code in (Code.INVALID, Code.UNREADABLE) for finding in findings):
            headline = "the definition is not valid:"
        else:
            headline = "Marathon refuses this change:"
        yield ": ".join(filter(None, (sources.get(id), id, headline)))
        for finding in findings:
            yield f"  {finding_text(finding)}; {finding.fix}" if finding.fix else f"  {finding_text(finding)}"


def finding_text(finding: Finding) -> str:
    """The field and what is wrong with it."""
    return finding.message if finding.field in ("", "/") else f"{finding.field}: {finding.message}"


def _acceptable(mistake: Finding, sources: Mapping[str, str]) -> Problem:
    text = ": ".join(filter(None, (sources.get(mistake.id), mistake.id, finding_text(mistake))))
    apps = (mistake.id,) if mistake.id else ()
    return Problem(mistake.code, (), text, mistake.fix or "correct it", apps=apps, may_be_accepted=True)


def _without_the_server(connection: ClusterConnection, change: Change) -> Verdict:
    from mesosctl.shared.marathon_model.preview import preview

    marathon = connection.marathon
    setup = _setup(marathon)
    verdict = preview(change, marathon.definitions(), setup, services_before_verdicts(marathon, connection.cluster))
    changed = {effect.id for effect in verdict.consequences if effect.action != "none"}
    refusals = list(verdict.refusals)
    for definition in (*change.apps, *change.pods) if setup else ():
        if definition["id"] in changed:
            refusals += _refusals_of_our_earlier_release(marathon, definition)
    locking = tuple(deployment.id for deployment in in_progress(marathon, changed)) if changed else ()
    if locking and not change.force:
        refusals.append(Finding(Code.LOCKED, "", "/", "is locked", status=HTTPStatus.CONFLICT, deployments=locking))
    return msgspec.structs.replace(verdict, refusals=tuple(refusals), overridden=locking if change.force else ())


def _setup(marathon: MarathonClient) -> Setup | None:
    """What decides which definitions a Marathon takes. Only the one that mesosctl ships has rules known here."""
    info = marathon.settings()
    if info.buildref != BUNDLED:
        return None
    if info.setup is not None:
        return msgspec.convert(info.setup, Setup)
    # The first release tells less, so assume the best.
    return Setup("default", info.config.features, info.config.mesos_role or "*", apache_mesos=True)


def _refusals_of_our_earlier_release(marathon: MarathonClient, definition: Spec) -> list[Finding]:
    violations: list[Violation] = []
    with suppress(ModelError):  # then `preview` has refused it, or it is only a part of a definition
        spec: RunSpec = parse_pod(definition) if specs.is_pod(definition) else parse_app(definition)
        if spec.secrets:
            violations += unavailable(marathon, spec)
        parts = spec.containers if isinstance(spec, Pod) else (spec,)
        if marathon.settings().setup is None and any(part.resourceLimits for part in parts):
            violations.append(
                Violation("/resourceLimits", "this Marathon would ignore them; run mesosctl upgrade first")
            )
    status = HTTPStatus.UNPROCESSABLE_ENTITY
    return [Finding(Code.INVALID, definition["id"], wrong.path, wrong.message, status=status) for wrong in violations]
