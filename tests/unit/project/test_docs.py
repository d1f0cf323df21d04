"""The exit codes in docs/reference/commands.md agree with the code, and the manual's links lead somewhere."""

import ast
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from mesosctl.errors import ExitCode
from tests.helpers.repository.markdown import make_anchor
from tests.helpers.repository.toolkit_source import list_nodes, parse_file

ROOT = Path(__file__).parents[3]
PAGE = (ROOT / "docs/reference/commands.md").read_text()
MANUAL = [
    *ROOT.glob("*.md"),
    *ROOT.glob("docs/**/*.md"),
    *ROOT.glob("examples/*/README.md"),
    *ROOT.glob("mesosctl/**/README.md"),
    *ROOT.glob("roles/**/README.md"),
    *ROOT.glob("tests/**/README.md"),
]
NOTES_OF_0_12 = " explain docs/reference/earlier-releases.md"
"""The end of a command for mesosctl 0.12.0, whose manual has that page."""


def test_every_exit_code_is_listed() -> None:
    listed = re.findall(r"^\| (\d+) \| .+ \|$", PAGE, re.MULTILINE)
    assert [int(code) for code in listed] == [code.value for code in ExitCode]


@cache
def anchors(page: Path) -> set[str]:
    headings = re.findall(r"^#+ (.+)$", page.read_text(), re.MULTILINE)
    return {make_anchor(heading) for heading in headings}


@pytest.mark.parametrize("page", MANUAL, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_lead_somewhere(page: Path) -> None:
    for link in re.findall(r"\]\(([^)\s]+)\)", page.read_text()):
        if not link.startswith(("http://", "https://")):
            name, _, anchor = link.partition("#")
            target = page.parent / name if name else page
            assert target.exists(), link
            assert not anchor or anchor in anchors(target), link


def list_messages(path: Path) -> list[str]:
    """Return a module's strings. Docstrings are left out: they also cite the manuals of Mesos and Marathon."""
    if "docs/" not in path.read_text():
        return []
    nodes = list_nodes(parse_file(path))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    texts = (str(node.value) for node in nodes if isinstance(node, ast.Constant) and node not in docstrings)
    return [text for text in texts if text != NOTES_OF_0_12]


def printed_texts() -> Iterator[str]:
    """What users may get to see."""
    for path in ROOT.glob("mesosctl/**/*.py"):
        yield from list_messages(path)
    for pattern in ("mesosctl/**/*.j2", "mesosctl/**/*.sh", "roles/**/*.yml", "*.y*ml", "Vagrantfile", "vagrant/*.rb"):
        yield from (path.read_text() for path in ROOT.glob(pattern))


def test_links_that_the_program_prints_lead_somewhere() -> None:
    links = {link for text in printed_texts() for link in re.findall(r"\b(docs/[\w/-]+\.md)#?([\w-]*)", text)}
    assert ("docs/security.md", "zookeeper") in links
    for name, anchor in links:
        assert (ROOT / name).exists(), name
        assert not anchor or anchor in anchors(ROOT / name), f"{name}#{anchor}"


def test_messages_refer_to_the_manual_through_explain() -> None:
    """Someone who has installed mesosctl may have no checkout in which to open the page."""
    for path in ROOT.glob("mesosctl/**/*.py"):
        assert not re.findall(r"(?<!mesosctl explain )\bdocs/[\w/-]+\.md", "\n".join(list_messages(path))), path


def test_the_table_of_contents_lists_every_page() -> None:
    """The site's navigation is made from those lists."""
    contents = ROOT / "docs/README.md"
    pages = {str(page.relative_to(contents.parent)) for page in ROOT.glob("docs/**/*.md") if page != contents}
    assert pages == set(re.findall(r"^- \[.+?\]\(([a-z][a-z/-]+\.md)\)", contents.read_text(), re.MULTILINE))


def test_files_that_the_code_names_exist() -> None:
    """In comments, docstrings and READMEs, which a move of the file forgets. A path may begin anywhere."""
    files = [f"/{path.relative_to(ROOT)}".removesuffix(".j2") for path in ROOT.glob("mesosctl/**/*.*")]
    listing = "\n".join(files) + "\n"
    wrong = [
        f"{path.relative_to(ROOT)}: {name}"
        for path in (ROOT / "mesosctl").rglob("*")
        if path.suffix in (".md", ".py", ".sh")
        for line in path.read_text().splitlines()
        if ".py" in line or ".sh" in line
        for name in re.findall(r"(?<![\w/.-])(?:[a-z_]+/)*[a-z_]+\.(?:py|sh)\b", line)
        if f"/{name}\n" not in listing and not (ROOT / name).exists()
    ]
    assert not wrong
