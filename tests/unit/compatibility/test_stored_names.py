"""Every name that is stored, or said between master and agent, against a recorded list.

A name that changed is a defect: give the field its old one (`msgspec.field(name=…)`), or the class (`tag=…`). What is
new is recorded by

    python -m tests.unit.compatibility.test_stored_names
"""

import typing
from pathlib import Path

import msgspec
from msgspec import inspect

from mesosctl.runtime import agent_protocol
from tests.unit.compatibility.stored_names import Outline, outline

RECORDED = Path(__file__).parents[2] / "data/formats/names.txt"


def test_no_name_changed() -> None:
    recorded, found = RECORDED.read_text().splitlines(), outline()
    assert [line for line in recorded if line not in found] == [], (
        "this release and the one before do not understand each other's data"
    )
    assert [line for line in found if line not in recorded] == [], "record what is new"


def test_renamed_classes_and_fields_are_distinguished() -> None:
    """A class may be renamed when it keeps its tag, an attribute when it keeps the name of its field."""
    before = msgspec.defstruct("Before", [("a", int), ("b", str)], tag="X")
    kept = msgspec.defstruct("After", [("c", int, msgspec.field(name="a")), ("b", str)], tag="X")
    changed = msgspec.defstruct("Before", [("c", int), ("b", str)], tag="X")

    def lines(root: type) -> list[str]:
        return [*Outline().lines("it", inspect.type_info(root))]

    assert lines(before) == lines(kept) == ["it object type=X", "it(X).a int", "it(X).b str"]
    assert lines(before) != lines(changed)


def test_every_message_names_its_tag_and_fields() -> None:
    """By hand: what a class or an attribute is called does not count."""
    for message in typing.get_args(agent_protocol.FromAgent) + typing.get_args(agent_protocol.ToAgent):
        source = (
            Path(agent_protocol.__file__)
            .read_text()
            .partition(f"class {message.__name__}(")[2]
            .partition("\nclass ")[0]
        )
        assert f'tag="{message.__struct_config__.tag}"' in source
        for name in message.__struct_encode_fields__:
            assert f'field(name="{name}"' in source


if __name__ == "__main__":
    RECORDED.write_text("\n".join(outline()) + "\n")
