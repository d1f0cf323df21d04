"""Adds to `released.txt` what the present code offers, prints the new lines, and drops what the changelog removes."""

import argparse
import os
import tempfile
from pathlib import Path

from mesosctl import lab
from tests.surface import released
from tests.surface.collect import surface
from tests.surface.documents import documents

parser = argparse.ArgumentParser(prog="python -m tests.surface", description=__doc__)
parser.add_argument("--documents", action="store_true", help="also the fields of JSON documents; starts a lab")
with_documents = parser.parse_args().documents
offered = set(surface())
if with_documents:
    with tempfile.TemporaryDirectory() as folder:
        os.environ["MESOSCTL_STATE"] = f"{folder}/state"
        try:
            offered.update(documents(lab.up("record", 1, lab.ImageKind.BAKED), Path(folder)))
        finally:
            lab.down("record")
print("\n".join(sorted(offered.difference(released.lines()))) or "Nothing new.")
released.add(offered)
