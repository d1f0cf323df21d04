"""Completes the verdict on a change: its probable mistakes, its warnings and its consequences.

A mistake is held against a change only if the change introduces it; otherwise it is a warning. Most mistakes show in
the stored definition, so the old and the new one are compared. A lost field leaves no trace. It counts as introduced
whenever the app changes, so an unchanged file passes.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator
from itertools import chain, islice
from typing import Any

from msgspec.structs import replace

from mesosctl.shared.marathon_model.answers.verdict import Action, Code, Consequences, Finding, Verdict
from mesosctl.shared.marathon_model.apache_mesos import differences
from mesosctl.shared.marathon_model.consequences import ClusterServices, action_of, consequences
from mesosctl.shared.marathon_model.edits import Edit, TreeDraft
from mesosctl.shared.marathon_model.errors import ModelError
from mesosctl.shared.marathon_model.field_table import Kind
from mesosctl.shared.marathon_model.group import Group, RunSpec, absolute, find_spec, touched
from mesosctl.shared.marathon_model.job import JobSpec, job_app
from mesosctl.shared.marathon_model.job_admission import job_field
from mesosctl.shared.marathon_model.mistakes.data import DataBehindVips, host_paths
from mesosctl.shared.marathon_model.mistakes.fields import lost_fields
from mesosctl.shared.marathon_model.mistakes.labels import (
    hidden_paths,
    ingress_labels,
    unshared_tasks,
    vips,
)
from mesosctl.shared.marathon_model.mistakes.notice import RISKS, Notice
from mesosctl.shared.marathon_model.mistakes.references import dangling
from mesosctl.shared.marathon_model.type_errors import explain

MOST_FINDINGS = 50
"""For one definition, from one kind of check."""
_DEEPEST_GROUP = 100


class ChangeReview:
    """Collects the parts of a verdict. `with_volumes` counts the instances of a stored app that have volumes."""

    def __init__(
        self, services: ClusterServices, with_volumes: Callable[[RunSpec], int] = lambda spec: spec.instances
    ) -> None:
        self._with_volumes = with_volumes
        self._services = services
        self.refusals: list[Finding] = []
        self.warnings: list[Finding] = []
        self.overridden: list[str] = []
        self._mistakes: list[Finding] = []
        self._consequences: list[Consequences] = []
        self._definitions: dict[str, tuple[Kind, dict[str, Any]]] = {}
        self._refused: dict[str, tuple[Kind, dict[str, Any]]] = {}

    def apply(self, draft: TreeDraft, edits: Iterable[Edit]) -> None:
        """Apply the edits that are valid, and note the refusals of the others.

        Their unknown fields are still reported, because those are often the cause: `image` at the top.
        """
        for edit in edits:
            try:
                draft.apply(edit)
            except ModelError as error:
                self.refuse(error, edit.id, edit.raw)
                self._refused.update(_members(edit))
            else:
                self._definitions.update(_members(edit))

    def refuse(self, error: ModelError, id: str = "", raw: object = None) -> None:
        """`id` is that of the definition `raw`, if the error is about a single one."""
        for violation in error.violations[:MOST_FINDINGS]:
            told = explain(violation, raw)
            code = violation.code or error.code
            self.refusals.append(Finding(code, told.id or id, told.path, told.message, told.fix, status=error.status))

    def compare(self, old: Group, new: Group, restarted: Collection[str] = ()) -> None:
        """Judge the tree that the accepted edits have made."""
        for id, (kind, raw) in self._refused.items():
            self._file(id, lost_fields(kind, raw, None), is_introduced=True)
        changed, data = touched(old, new), DataBehindVips(old, self._with_volumes)
        changes_anything = any(action_of(*pair) != "none" for pair in changed.values())
        for id in sorted({*self._definitions, *changed, *restarted}):
            before, after = find_spec(old, id), find_spec(new, id)
            kind, raw = self._definitions.get(id, ("app", {}))
            if before is None and after is None:
                if kind == "group":
                    self._file(id, lost_fields(kind, raw, None), is_introduced=changes_anything)
                continue
            outcome = consequences(before, after, self._services, is_restarted=id in restarted)
            if after is not None:
                first_mistake, first_warning = len(self._mistakes), len(self.warnings)
                self._file(id, lost_fields(kind, raw, after), is_introduced=action_of(before, after) != "none")
                self._stored(id, self._notices(before, old), self._notices(after, new), outcome)
                findings = (*self._mistakes[first_mistake:], *self.warnings[first_warning:])
                fields = dict.fromkeys(finding.field for finding in findings if finding.code not in RISKS)
                outcome = replace(outcome, without_effect=tuple(fields))
                if outcome.action != "none":
                    self._file(id, chain(data.empty_volumes(before, after), host_paths(after)), is_introduced=True)
            self._consequences.append(outcome)

    def compare_job(self, before: JobSpec | None, after: JobSpec) -> None:
        def notices(job: JobSpec | None) -> Iterator[Notice]:
            if job is None:
                return
            app = job_app(job)
            for notice in chain(dangling(app, Group()), islice(self._of_distribution(app), MOST_FINDINGS)):
                yield notice._replace(field=job_field(after, notice.field))

        outcome = Consequences(after.id, "job", _job_action(before, after))
        self._stored(after.id, notices(before), notices(after), outcome)
        self._consequences.append(outcome)

    def verdict(self) -> Verdict:
        return Verdict(
            refusals=tuple(dict.fromkeys(self.refusals)),
            mistakes=tuple(dict.fromkeys(self._mistakes)),
            warnings=tuple(dict.fromkeys(self.warnings)),
            consequences=() if self.refusals else tuple(sorted(self._consequences, key=lambda outcome: outcome.id)),
            overridden=tuple(dict.fromkeys(self.overridden)),
        )

    def _notices(self, spec: RunSpec | None, root: Group) -> Iterator[Notice]:
        if spec is not None:
            checks = (
                ingress_labels(spec, self._services.ingress),
                unshared_tasks(spec, root) if self._services.ingress else (),
                hidden_paths(spec, root, self._services.ingress) if self._services.ingress else (),
                vips(spec, has_names=self._services.has_names),
                self._of_distribution(spec),
                dangling(spec, root),
            )
            yield from chain.from_iterable(islice(check, MOST_FINDINGS) for check in checks)

    def _of_distribution(self, spec: RunSpec) -> Iterator[Notice]:
        for field, difference in differences(spec) if self._services.apache_mesos else ():
            if difference.code:
                message = f"with Apache Mesos or Clusterd, {difference.what}"
                yield Notice(difference.code, field, message, difference.fix)

    def _file(self, id: str, notices: Iterable[Notice], *, is_introduced: bool) -> None:
        """File notices that cannot be compared with those about the stored definition."""
        for notice in islice(notices, MOST_FINDINGS):
            is_held = notice.is_mistake and (is_introduced or notice.is_typo)
            (self._mistakes if is_held else self.warnings).append(notice.about(id))

    def _stored(self, id: str, before: Iterable[Notice], after: Iterable[Notice], outcome: Consequences) -> None:
        """File the notices about a definition as it would be stored."""
        known = set(map(_identity, before))
        for notice in after:
            is_new = _identity(notice) not in known
            if is_new and outcome.urls.lost and notice.field.startswith("/labels"):
                notice = _ends_service(notice, outcome)
            (self._mistakes if is_new and notice.is_mistake else self.warnings).append(notice.about(id))


def _identity(notice: Notice) -> tuple[str, str]:
    """A mistake stays the same if its item moves within a list."""
    return re.sub(r"\([0-9]+\)", "", notice.field), notice.message


def _ends_service(notice: Notice, outcome: Consequences) -> Notice:
    """A new label without effect is never harmless if a URL disappears with the same change."""
    code = notice.code if notice.is_mistake else Code.NOT_SERVED
    return notice._replace(code=code, message=f"{notice.message}; {outcome.urls.lost[0]} would no longer be served")


def _members(edit: Edit) -> Iterator[tuple[str, tuple[Kind, dict[str, Any]]]]:
    if edit.kind in ("app", "pod", "group") and isinstance(edit.raw, dict):
        yield from _flattened(edit.kind, edit.id, edit.raw)


def _flattened(kind: Kind, id: str, raw: dict[str, Any], depth: int = 0) -> Iterator[tuple[str, tuple[Kind, Any]]]:
    """A definition by its id, and for a group also those of the apps and groups in it."""
    yield id, (kind, raw)
    contents: tuple[tuple[str, Kind], ...] = (("apps", "app"), ("groups", "group"))
    for name, inner in contents if kind == "group" and depth < _DEEPEST_GROUP else ():
        for member in raw[name] if isinstance(raw.get(name), list) else ():
            if isinstance(member, dict) and isinstance(member.get("id"), str):
                yield from _flattened(inner, absolute(member["id"], id or "/"), member, depth + 1)


def _job_action(before: JobSpec | None, after: JobSpec) -> Action:
    if before is None:
        return "create"
    return "none" if before == after else "replace"
