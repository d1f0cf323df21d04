"""`rollback` warns about the fields of apps, pods and jobs that the oldest supported release does not have."""

from pathlib import Path

from mesosctl.operations.upgrade import features
from tests.unit.compatibility.stored_names import outline

RELEASED = Path(__file__).parents[2] / "data/formats/released_fields.txt"
"""The fields of `OLDEST_RELEASE`."""
DEFINITIONS = ("marathon:app:", "marathon:pod:", "marathon:job:")

FEATURE_OF_FIELD: dict[str, str] = {}
"""For each newer field, the name of its line in mesosctl/shared/features.txt."""


def test_every_new_field_belongs_to_a_feature() -> None:
    fields = {line.split()[0] for line in outline() if line.startswith(DEFINITIONS)}
    new = fields - set(RELEASED.read_text().split())
    assert new == FEATURE_OF_FIELD.keys(), "describe a new field in mesosctl/shared/features.txt, and list it here"
    assert set(FEATURE_OF_FIELD.values()) <= features.read_descriptions().keys()
