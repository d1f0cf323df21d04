"""Every command that prints a JSON document prints the fields that are recorded, on a real host."""

from __future__ import annotations

from pathlib import Path

from mesosctl.lab import ImageKind
from tests.conftest import LabFactory
from tests.surface import released
from tests.surface.documents import documents


def test_documents_have_the_recorded_fields(make_lab: LabFactory, tmp_path: Path) -> None:
    printed = documents(make_lab("documents", 1, ImageKind.BAKED), tmp_path)
    released.check(printed, released.lines("document"), "python -m tests.surface --documents")
