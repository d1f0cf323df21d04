"""The settings with which `make docs` builds the manual into a web site, using Sphinx.

The pages are plain Markdown, and must also read well in the repository. So they contain nothing that is specific to
Sphinx. The site's navigation is derived from the lists in docs/README.md, which is the manual's table of contents.
"""

import re
import shutil
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sphinx.application import Sphinx

ROOT = Path(__file__).parents[2]
CONTENTS = "docs/README.md"
FULL_PAGES = ROOT / "build/pages"

project = html_title = "mesosctl"
extensions = ["myst_parser", "sphinx_copybutton"]
root_doc = "README"
include_patterns = [
    "*.md",
    "docs/**.md",
    *(f"{folder}/**/README.md" for folder in ("examples", "mesosctl", "roles", "tests")),
    "roles/README.md",
    "tests/README.md",
    "vagrant/README.md",
]
exclude_patterns = [".venv", ".git", "build"]
# The READMEs of single roles and packages are reached by links only, so they need no place in the navigation.
suppress_warnings = ["toc.not_included", "misc.highlighting_failure"]
myst_heading_anchors = 4
highlight_language = "text"
smartquotes = False  # it would turn --yes into a dash

html_theme = "furo"
html_static_path = ["style.css", "sidebar.js"]
html_css_files = ["style.css"]
html_js_files = ["sidebar.js"]
html_copy_source = html_show_copyright = html_use_index = False


def add_navigation(app: Sphinx, page: str, source: list[str]) -> None:
    """Append a hidden Sphinx table of contents to the start page, with one part for each section of docs/README.md."""
    if page != root_doc:
        return
    app.env.note_dependency(ROOT / CONTENTS)
    source[0] += f"\n```{{toctree}}\n:hidden:\nContents <{CONTENTS}>\n```\n"

    _introduction, *sections = (ROOT / CONTENTS).read_text().split("\n## ")
    for section in sections:
        heading = section.partition("\n")[0]
        links = re.findall(r"^- \[(.+?)\]\(([^)#]+\.md)\)", section, re.MULTILINE)
        entries = [f"{title} <{(ROOT / 'docs' / link).resolve().relative_to(ROOT.resolve())}>" for title, link in links]
        source[0] += "\n".join(["\n```{toctree}", ":hidden:", f":caption: {heading}", *entries, "```\n"])


def use_full_reference(app: Sphinx, page: str, source: list[str]) -> None:
    """Replace a reference page with its longer form, which `make docs` has generated from the commands' help."""
    full_page = FULL_PAGES / f"{page}.md"
    if full_page.exists():
        source[0] = full_page.read_text()


def write_index_page(app: Sphinx, error: Exception | None) -> None:
    """Copy the start page to index.html, which is the file that web servers look for."""
    if error is None:
        shutil.copy(app.outdir / f"{root_doc}.html", app.outdir / "index.html")


def setup(app: Sphinx) -> None:
    app.connect("source-read", add_navigation)
    app.connect("source-read", use_full_reference)
    app.connect("build-finished", write_index_page)
