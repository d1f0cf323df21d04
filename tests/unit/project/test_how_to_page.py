"""docs/how-to.md links to every section of every guide. GOLDEN=update writes it."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.helpers.recordings.expected_files import UPDATE
from tests.helpers.repository.markdown import CODE_BLOCK, make_anchor

DOCS = Path(__file__).parents[3] / "docs"
PAGE = DOCS / "how-to.md"
UPDATE_COMMAND = "GOLDEN=update pytest tests/unit/project/test_how_to_page.py"

INTRODUCTION = f"""\
# Find a task

<!-- Generated from the table of contents and the guides' headings: {UPDATE_COMMAND} -->

This page links to every section of every guide, so search it for a word such as "password" or "backup". For an option,
a key or an error id, see [Look something up](#look-something-up). The [table of contents](README.md) lists every page.
"""

FIRST_REFERENCE_SECTION = "\n## Reference for mesosctl\n"
"""In the table of contents, the guides end at this heading."""

LOOKUP_PAGES = [
    "reference/commands.md",
    "reference/inventory.md",
    "reference/fields.md",
    "reference/checks.md",
    "reference/host-changes.md",
    "reference/ingress.md",
    "reference/tasks.md",
    "reference/failures.md",
    "reference/limits.md",
    "reference/timeouts.md",
    "reference/api.md",
    "reference/tested.md",
]

CONTENTS_ENTRY = re.compile(r"^- \[(?P<title>.+?)\]\((?P<path>.+?)\).*(?:\n  .+)*", re.MULTILINE)


def link_headings(path: str, text: str) -> list[str]:
    """Return a list item for each `##` heading of a page, and an indented one for each `###` heading."""
    items = []
    used_anchors = set()
    for marks, heading in re.findall(r"^(#+) (.+)$", CODE_BLOCK.sub("", text), re.MULTILINE):
        anchor = make_anchor(heading)
        if marks in ("##", "###"):
            assert anchor not in used_anchors, f"{path} repeats the heading '{heading}'. Rename one of them."
            indent = "  " if marks == "###" else ""
            items.append(f"{indent}- [{heading}]({path}#{anchor})")
        used_anchors.add(anchor)
    return items


def render_page() -> str:
    """Return the text of docs/how-to.md, with the guides in the order of the table of contents."""
    contents = (DOCS / "README.md").read_text()
    guides, _reference = contents.split(FIRST_REFERENCE_SECTION)
    _introduction, *sections = guides.split("\n## ")

    lines = [INTRODUCTION]
    for section in sections:
        lines += [f"## {section.splitlines()[0]}", ""]
        for title, path in CONTENTS_ENTRY.findall(section):
            if path != PAGE.name:
                lines += [f"### {title}", "", *link_headings(path, (DOCS / path).read_text()), ""]

    entries = {entry["path"]: entry[0] for entry in CONTENTS_ENTRY.finditer(contents)}
    lines += ["## Look something up", "", *(entries[path] for path in LOOKUP_PAGES), ""]
    return "\n".join(lines)


def test_the_page_is_up_to_date() -> None:
    text = render_page()
    if UPDATE:
        PAGE.write_text(text)
    assert text == PAGE.read_text(), f"docs/how-to.md is outdated. Run: {UPDATE_COMMAND}"


def test_only_headings_of_the_second_and_third_level_are_linked() -> None:
    text = "# Jobs\n\n## Run a job\n\n```sh\n## a comment\n```\n\n### Why `cron`?\n\n#### A detail\n"
    assert link_headings("jobs.md", text) == [
        "- [Run a job](jobs.md#run-a-job)",
        "  - [Why `cron`?](jobs.md#why-cron)",
    ]


def test_a_repeated_heading_is_refused() -> None:
    """Its link would lead to the first section with that heading."""
    with pytest.raises(AssertionError, match="repeats the heading 'Logs'"):
        link_headings("jobs.md", "## Logs\n\n## Stop a job\n\n### Logs\n")
