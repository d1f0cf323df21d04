"""Generates the ends of the reference pages from the code.

The repository has compact tables. In their place, the manual's site has the full text of `--help` and `explain`.
Each module here has `render(is_full)`, which yields the blocks of Markdown for one of these two forms.
"""

from pathlib import Path

from tests.helpers.reference_pages import checks, commands, fields, inventory, mesos_fields

FOLDER = Path(__file__).parents[3] / "docs/reference"
MARKER = "<!-- The rest is generated: GOLDEN=update pytest tests/unit/project/test_reference_pages.py -->"
GENERATORS = {
    "checks.md": checks.render,
    "commands.md": commands.render,
    "fields.md": fields.render,
    "inventory.md": inventory.render,
    "mesos-fields.md": mesos_fields.render,
}


def render_page(name, *, is_full):
    written_by_hand, _ = (FOLDER / name).read_text().split(MARKER)
    blocks = (block.strip("\n") for block in (written_by_hand, MARKER, *GENERATORS[name](is_full)))
    return "\n\n".join(filter(None, blocks)) + "\n"
