"""Each task in docs/how-to.md leads to a page or a section of the manual."""

import re
from pathlib import Path

from mesosctl.inspection.explain import manual

PAGE = Path(__file__).parents[3] / "docs/how-to.md"


def test_every_task_leads_somewhere() -> None:
    links = re.findall(r"^- \[.+\]\((.+)\)$", PAGE.read_text(), re.MULTILINE)
    assert links
    for link in links:
        assert manual.read(f"docs/{link}").startswith("#"), link
