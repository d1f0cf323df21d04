"""Writes the full reference pages for `make docs`: python -m tests.helpers.reference_pages FOLDER"""

import sys
from pathlib import Path

from tests.helpers.reference_pages import GENERATORS, render_page

folder = Path(sys.argv[1])
folder.mkdir(parents=True, exist_ok=True)
for name in GENERATORS:
    (folder / name).write_text(render_page(name, is_full=True))
