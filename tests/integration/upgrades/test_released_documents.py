"""Every command that prints a JSON document prints the fields that are recorded, on a real host."""

from pathlib import Path

from mesosctl.lab import Lab
from tests.surface import released
from tests.surface.documents import documents


def test_documents_have_the_recorded_fields(used_host: Lab, tmp_path: Path) -> None:
    released.check(documents(used_host, tmp_path), released.lines("document"), "python -m tests.surface --documents")
