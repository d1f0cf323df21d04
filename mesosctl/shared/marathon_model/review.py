"""Reviews a change to apps, pods, groups or jobs, and builds the `Verdict` that a dry run returns.

A verdict describes the consequences of the change, and lists its problems as `Finding` objects of three kinds:

- A refusal means that Marathon rejects the change.
- A mistake is valid but probably unintended, so the user must accept it explicitly.
- A warning only informs the user.

The checks in the package `mistakes` report each problem as a `Notice`. This module converts each notice to a finding,
and decides whether it is a mistake or a warning. In general, only a problem that the change introduces can be a
mistake. To find out whether a problem is new, the checks run on both the old and the new definition.

That comparison is impossible for unknown and ignored fields. They are "lost": Marathon does not store them, so the old
definition never has them. `check_lost_fields` finds such fields in the submitted JSON, and they count as new whenever
the app changes. So applying an unchanged file again gives only a warning. An unknown field is always a mistake.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator
from itertools import chain, islice
from typing import Any

from msgspec.structs import replace

from mesosctl.shared.marathon_model.answers.verdict import Action, Code, Consequences, Finding, Verdict
from mesosctl.shared.marathon_model.apache_mesos import find_differences
from mesosctl.shared.marathon_model.consequences import ClusterServices, classify_change, compute_consequences
from mesosctl.shared.marathon_model.edits import Edit, TreeDraft
from mesosctl.shared.marathon_model.errors import ModelError
from mesosctl.shared.marathon_model.field_table import Kind
from mesosctl.shared.marathon_model.group import Group, RunSpec, find_spec, find_touched_specs, make_absolute
from mesosctl.shared.marathon_model.job import JobSpec, make_job_app
from mesosctl.shared.marathon_model.job_admission import translate_app_path
from mesosctl.shared.marathon_model.mistakes.data import SharedData, check_host_paths
from mesosctl.shared.marathon_model.mistakes.fields import check_lost_fields
from mesosctl.shared.marathon_model.mistakes.labels import (
    check_deployment_group,
    check_ingress_labels,
    check_shadowed_paths,
    check_vip_labels,
)
from mesosctl.shared.marathon_model.mistakes.notice import RISKS, Notice
from mesosctl.shared.marathon_model.mistakes.references import check_references
from mesosctl.shared.marathon_model.type_errors import explain_violation

MAX_FINDINGS = 50
"""The most findings that one kind of check may report for one definition."""
_MAX_GROUP_DEPTH = 100


class ChangeReview:
    """Collects the problems and consequences of one change, and returns them as a `Verdict`.

    Call `apply` with the change's edits. Then call `compare` with the old and the new tree of groups, and finally
    `build_verdict`.

    `services` says whether the cluster has an ingress proxy and DNS names, and whether it runs Apache Mesos.
    `with_volumes` is a function that counts how many instances of a stored app have persistent volumes.
    """

    def __init__(
        self, services: ClusterServices, with_volumes: Callable[[RunSpec], int] = lambda spec: spec.instances
    ) -> None:
        self._count_instances_with_volumes = with_volumes
        self._services = services
        self.refusals: list[Finding] = []
        self.mistakes: list[Finding] = []
        self.warnings: list[Finding] = []
        self.overridden: list[str] = []
        """The ids of the running deployments that the change would replace. The caller fills this in."""
        self._consequences: list[Consequences] = []
        self._definitions: dict[str, tuple[Kind, dict[str, Any]]] = {}
        """The kind and the JSON of each accepted definition, by id."""
        self._refused: dict[str, tuple[Kind, dict[str, Any]]] = {}
        """The kind and the JSON of each refused definition, by id."""

    def apply(self, draft: TreeDraft, edits: Iterable[Edit]) -> None:
        """Apply each valid edit to `draft`, a working copy of the tree, and record a refusal for each invalid edit.

        `compare` still reports the unknown fields of a refused definition, because they often cause the refusal. For
        example, an app with `image` at its top level is refused because it has nothing to run.
        """
        for edit in edits:
            try:
                draft.apply(edit)
            except ModelError as error:
                self.refuse(error, edit.id, edit.raw)
                self._refused.update(_list_definitions(edit))
            else:
                self._definitions.update(_list_definitions(edit))

    def refuse(self, error: ModelError, id: str = "", raw: object = None) -> None:
        """Record each violation in `error` as a refusal, with a message that people can read.

        If the error is about a single definition, `raw` is that definition's JSON and `id` is its id.
        """
        for violation in error.violations[:MAX_FINDINGS]:
            explained = explain_violation(violation, raw)
            code = violation.code or error.code
            self.refusals.append(
                Finding(code, explained.id or id, explained.path, explained.message, explained.fix, status=error.status)
            )

    def compare(self, old: Group, new: Group, restarted: Collection[str] = ()) -> None:
        """Record the mistakes, warnings and consequences for each definition that is submitted, altered or restarted.

        `old` is the tree before the change, and `new` is the tree that the accepted edits have produced. `restarted`
        has the ids of the apps that the change restarts.
        """
        for id, (kind, raw) in self._refused.items():
            self._record_notices(id, check_lost_fields(kind, raw, None), is_introduced=True)

        changed = find_touched_specs(old, new)
        volume_check = SharedData(old, self._services, self._count_instances_with_volumes)
        changes_anything = any(classify_change(*pair) != "none" for pair in changed.values())

        for id in sorted({*self._definitions, *changed, *restarted}):
            before, after = find_spec(old, id), find_spec(new, id)
            kind, raw = self._definitions.get(id, ("app", {}))
            # Neither tree has an app or a pod with this id. If the id belongs to a group, check only for unknown and
            # ignored fields.
            if before is None and after is None:
                if kind == "group":
                    self._record_notices(id, check_lost_fields(kind, raw, None), is_introduced=changes_anything)
                continue

            consequences = compute_consequences(before, after, self._services, is_restarted=id in restarted)
            if after is not None:
                first_mistake, first_warning = len(self.mistakes), len(self.warnings)
                is_changed = classify_change(before, after) != "none"
                self._record_notices(id, check_lost_fields(kind, raw, after), is_introduced=is_changed)
                self._record_compared_notices(
                    id, self._run_checks(before, old), self._run_checks(after, new), consequences
                )

                # The consequences also list the fields that have no effect. Most of the findings that were just
                # recorded are about such fields. Findings with a code in `RISKS` are skipped, because they are about
                # fields that do take effect.
                findings = (*self.mistakes[first_mistake:], *self.warnings[first_warning:])
                ineffective_fields = dict.fromkeys(finding.field for finding in findings if finding.code not in RISKS)
                consequences = replace(consequences, without_effect=tuple(ineffective_fields))

                # Look for two risks to data. First, an instance with a new, empty volume may get the clients of one
                # that has the data. Second, an instance that moves to another host leaves its host directories behind.
                if consequences.action != "none":
                    data_notices = chain(volume_check.check_new_volumes(before, after), check_host_paths(after))
                    self._record_notices(id, data_notices, is_introduced=True)
            self._consequences.append(consequences)

    def compare_job(self, before: JobSpec | None, after: JobSpec) -> None:
        """Record the mistakes, warnings and consequences of creating or replacing a job.

        The checks are written for apps, so the job is first converted to an app. The field paths in the resulting
        notices are then translated back to the job's fields.
        """

        def notices(job: JobSpec | None) -> Iterator[Notice]:
            if job is None:
                return
            app = make_job_app(job)
            for notice in chain(
                check_references(app, Group()), islice(self._check_apache_mesos_support(app), MAX_FINDINGS)
            ):
                yield notice._replace(field=translate_app_path(after, notice.field))

        consequences = Consequences(after.id, "job", _job_action(before, after))
        self._record_compared_notices(after.id, notices(before), notices(after), consequences)
        self._consequences.append(consequences)

    def build_verdict(self) -> Verdict:
        """Return everything that was recorded, without duplicates. A refused change has no consequences."""
        return Verdict(
            refusals=tuple(dict.fromkeys(self.refusals)),
            mistakes=tuple(dict.fromkeys(self.mistakes)),
            warnings=tuple(dict.fromkeys(self.warnings)),
            consequences=() if self.refusals else tuple(sorted(self._consequences, key=lambda outcome: outcome.id)),
            overridden=tuple(dict.fromkeys(self.overridden)),
        )

    def _run_checks(self, spec: RunSpec | None, root: Group) -> Iterator[Notice]:
        """Yield the notices of all checks for an app or a pod in the tree `root`, or nothing if `spec` is None."""
        if spec is not None:
            checks = (
                check_ingress_labels(spec, self._services.ingress),
                check_deployment_group(spec, root) if self._services.ingress else (),
                check_shadowed_paths(spec, root, self._services.ingress) if self._services.ingress else (),
                check_vip_labels(spec, has_names=self._services.has_names),
                self._check_apache_mesos_support(spec),
                check_references(spec, root),
            )
            yield from chain.from_iterable(islice(check, MAX_FINDINGS) for check in checks)

    def _check_apache_mesos_support(self, spec: RunSpec) -> Iterator[Notice]:
        """Yield a notice for each field that behaves differently on Apache Mesos or its fork Clusterd.

        Yield nothing if the cluster runs mesosctl's own Mesos.
        """
        if not self._services.apache_mesos:
            return
        for field, difference in find_differences(spec):
            if difference.code:
                message = f"with Apache Mesos or Clusterd, {difference.what}"
                yield Notice(difference.code, field, message, difference.fix)

    def _record_notices(self, id: str, notices: Iterable[Notice], *, is_introduced: bool) -> None:
        """Record notices as mistakes or warnings, without comparing them with the notices of the old definition.

        The caller decides with `is_introduced` whether the problems count as new. An old problem is only a warning, but
        an unknown field is always a mistake.
        """
        for notice in islice(notices, MAX_FINDINGS):
            counts_as_mistake = notice.is_mistake and (is_introduced or notice.code is Code.UNKNOWN_FIELD)
            findings = self.mistakes if counts_as_mistake else self.warnings
            findings.append(notice.to_finding(id))

    def _record_compared_notices(
        self, id: str, before: Iterable[Notice], after: Iterable[Notice], consequences: Consequences
    ) -> None:
        """Record the notices about a new definition (`after`) as mistakes or warnings.

        `before` has the notices about the old definition. A notice can become a mistake only if it is missing from
        `before`. All other notices become warnings.
        """
        old_keys = set(map(_make_comparison_key, before))
        for notice in after:
            is_new = _make_comparison_key(notice) not in old_keys
            if is_new and consequences.urls.lost and notice.field.startswith("/labels"):
                notice = _escalate_for_lost_url(notice, consequences)
            findings = self.mistakes if is_new and notice.is_mistake else self.warnings
            findings.append(notice.to_finding(id))


def _make_comparison_key(notice: Notice) -> tuple[str, str]:
    """Return a notice's field without list indexes, and its message.

    The indexes are dropped so that a notice does not count as new just because its item has moved within a list.
    """
    return re.sub(r"\([0-9]+\)", "", notice.field), notice.message


def _escalate_for_lost_url(notice: Notice, consequences: Consequences) -> Notice:
    """Turn a notice about a label into a mistake, because the same change takes a URL out of service.

    A new label without effect is usually harmless, but here it may be why the URL disappears. The returned notice names
    that URL in its message. A notice's code determines whether it is a mistake, so a harmless code is replaced.
    """
    code = notice.code if notice.is_mistake else Code.NOT_SERVED
    return notice._replace(
        code=code, message=f"{notice.message}; {consequences.urls.lost[0]} would no longer be served"
    )


def _list_definitions(edit: Edit) -> Iterator[tuple[str, tuple[Kind, dict[str, Any]]]]:
    """Yield (id, (kind, JSON)) for each app, pod and group that an edit defines."""
    if edit.kind in ("app", "pod", "group") and isinstance(edit.raw, dict):
        yield from _flatten_definition(edit.kind, edit.id, edit.raw)


def _flatten_definition(
    kind: Kind, id: str, raw: dict[str, Any], depth: int = 0
) -> Iterator[tuple[str, tuple[Kind, Any]]]:
    """Yield (id, (kind, JSON)) for a definition. For a group, also yield the apps and groups in it, at any depth.

    The JSON may be invalid, so entries of the wrong shape are skipped.
    """
    yield id, (kind, raw)
    if kind != "group" or depth >= _MAX_GROUP_DEPTH:
        return

    contents: tuple[tuple[str, Kind], ...] = (("apps", "app"), ("groups", "group"))
    for name, member_kind in contents:
        members = raw[name] if isinstance(raw.get(name), list) else ()
        for member in members:
            if isinstance(member, dict) and isinstance(member.get("id"), str):
                yield from _flatten_definition(member_kind, make_absolute(member["id"], id or "/"), member, depth + 1)


def _job_action(before: JobSpec | None, after: JobSpec) -> Action:
    if before is None:
        return "create"
    return "none" if before == after else "replace"
