"""Groups a report's changes into lines in the user's words, one for each `Purpose`, and merges the routine ones."""

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace

from mesosctl.cli.output.phrases import describe_change, format_on_hosts, get_added_kind
from mesosctl.model.purpose import UNMENTIONED, Brief, Topic
from mesosctl.model.report import Report, Result, StageResult, Status, Verb

_BLOCK_RESOURCE = re.compile(r"block \S+ in (.+)")


@dataclass(slots=True)
class PlanLine:
    """The hosts that a line of the overview applies to, and the changes that it stands for."""

    phrase: str
    subjects: list[str] = field(default_factory=list)
    """The words that follow the phrase, such as the names of packages after `install`."""
    hosts: set[str] = field(default_factory=set)
    details: dict[str, set[str]] = field(default_factory=dict)
    """The hosts of each detail, by the detail's text."""
    notable_details: set[str] = field(default_factory=set)
    """The texts of those details that may overwrite or remove something."""
    briefs: list[Brief] = field(default_factory=list)
    """The short form of each subject. A line without them is never shortened."""

    @property
    def text(self) -> str:
        return f"{self.phrase} {', '.join(self.subjects)}".rstrip()

    @property
    def is_routine(self) -> bool:
        return len(self.briefs) == len(self.subjects) and not self.notable_details

    def format_hosts(self, report: Report) -> str:
        """Return where the line applies, such as `on h1-h3`."""
        return format_on_hosts([name for name in report.hosts if name in self.hosts], len(report.hosts))


def collect_sections(
    report: Report, status: Status, titles: Mapping[str, str] = {}, own_paths: Mapping[str, Collection[str]] = {}
) -> dict[str, list[PlanLine]]:
    """Return the lines for the results with this status, by heading.

    `titles` has the title of each stage, in the order of the lines. It is the heading of a change without a purpose.
    `own_paths` has the files that mesosctl has written earlier, by host name.
    """
    positions = {stage: position for position, stage in enumerate(titles)}
    host_stages = [(host.host, stage) for host in report.hosts.values() for stage in host.stages]
    host_stages.sort(key=lambda item: positions.get(item[1].stage, len(positions)))

    # The lines of each section, by phrase and subject.
    sections: dict[str, dict[tuple[str, str], PlanLine]] = {topic: {} for topic in Topic}
    for host, stage in host_stages:
        for result in _select_results(stage, status):
            heading = result.purpose.topic if result.purpose else titles.get(stage.stage, stage.stage)
            lines = sections.setdefault(heading, {})
            phrase, subjects = _word_change(result)
            for subject in subjects:
                if (phrase, subject) not in lines:
                    lines[phrase, subject] = _begin_line(result, phrase, subject)
                lines[phrase, subject].hosts.add(host)
                _add_detail(lines[phrase, subject], host, result, own_paths.get(host, ()))

    return {heading: _join_lines(lines.values()) for heading, lines in sections.items() if lines}


def _select_results(stage: StageResult, status: Status) -> list[Result]:
    """Return a stage's results with this status. If one of them undoes a purpose, so do all that share it.

    The commands around a restart of Docker run in a separate program, which cannot tell that their purpose is undone.
    """
    results = [result for result in stage.results if result.status is status]
    undone = {result.purpose for result in results if result.undoes_purpose}
    return [
        replace(result, undoes_purpose=True) if undone and result.purpose in undone else result for result in results
    ]


def _begin_line(result: Result, phrase: str, subject: str) -> PlanLine:
    """Return a line for a change, as yet without hosts and details."""
    if result.purpose and get_phrase(result):
        brief = None if result.undoes_purpose else result.purpose.brief
    else:
        # Without a purpose's words, only new packages, new users and enabled services have a subject.
        brief = Brief(phrase, subject) if subject else None
    return PlanLine(phrase, [subject], briefs=[brief] if brief else [])


def _word_change(result: Result) -> tuple[str, list[str]]:
    """Return the phrase of a change, and its subjects. A phrase that is complete has the single subject ""."""
    if result.purpose and (phrase := get_phrase(result)):
        return phrase, [result.purpose.subject]
    if get_added_kind(result) == "package":
        return "install", result.effects[0].target.split()
    if get_added_kind(result) == "user":
        return "create user", [result.resource.removeprefix("user ")]
    if result.subject and result.message == Verb.ENABLE:
        return "enable at boot:", [result.subject]
    return describe_change(replace(result, status=Status.PENDING)), [""]


def _add_detail(line: PlanLine, host: str, result: Result, own_paths: Collection[str]) -> None:
    """Add a host's change to the details of its line, unless the line already says everything about the change."""
    if not (result.purpose and get_phrase(result)):
        return

    # A command reports either nothing or a bare `revert`, so it has no detail to add except its name.
    is_command = result.message in ("", Verb.REVERT)
    if is_command and not result.purpose.lists_commands:
        return

    # The link that selects the installed release is only the last step of "install".
    if result.purpose.topic is Topic.SOFTWARE and any(effect.verb is Verb.LINK for effect in result.effects):
        return

    detail = result.resource if not result.message else describe_change(result)
    if block := _BLOCK_RESOURCE.fullmatch(result.resource):
        # The line says what the block does, so only the file's path is news.
        if block[1] in line.text:
            return
        detail = f"in {block[1]}"
    if detail == line.text:
        return
    line.details.setdefault(detail, set()).add(host)

    is_own = bool(block) or any(effect.target in own_paths for effect in result.effects)
    # Undoing removes only mesosctl's own files, and restores the originals.
    is_undone_file = result.undoes_purpose and not is_command
    if not (_is_addition(result) or is_undone_file or (is_own and result.purpose.covers_own_files)):
        line.notable_details.add(detail)


def get_phrase(result: Result) -> str:
    """Return the words of a change's purpose, or "" if it has none."""
    if not result.purpose:
        return ""
    return result.purpose.undo if result.undoes_purpose else result.purpose.action


def _is_addition(result: Result) -> bool:
    """Return whether a change is known to leave everything in place that the host already has."""
    return bool(get_added_kind(result)) or result.message in (Verb.UNPACK, Verb.ADD, Verb.CREATE)


def _join_lines(lines: Iterable[PlanLine]) -> list[PlanLine]:
    """Join the lines that have the same phrase and the same hosts, so that one line lists all their subjects."""
    joined: dict[tuple[str, frozenset[str]], PlanLine] = {}
    for line in lines:
        first = joined.setdefault((line.phrase, frozenset(line.hosts)), line)
        if first is not line:
            first.subjects += line.subjects
            first.details |= line.details
            first.notable_details |= line.notable_details
            first.briefs += line.briefs
    return list(joined.values())


def condense_lines(lines: Iterable[PlanLine]) -> list[PlanLine]:
    """Merge the routine lines of a section that have the same brief phrase and hosts. Other lines stay as they are."""
    condensed: list[PlanLine] = []
    line_by_brief: dict[Brief, PlanLine] = {}
    for line in lines:
        if not line.is_routine:
            condensed.append(line)
            continue

        for brief in line.briefs:
            if brief == UNMENTIONED:
                continue
            if brief not in line_by_brief:
                line_by_brief[brief] = PlanLine(brief.phrase, [brief.subject])
                condensed.append(line_by_brief[brief])
            line_by_brief[brief].hosts |= line.hosts
    return _join_lines(condensed)
