"""No part of a package imports one that leads back to it, not even in a function or for types."""

import graphlib
from pathlib import Path

import pytest

import mesosctl
from tests.helpers.repository.imports import imports_of

HOME = Path(mesosctl.__file__).parent
FOLDERS = {path.parent.relative_to(HOME) for path in HOME.glob("*/**/*.py")}
PACKAGES = sorted(FOLDERS)


def cycle_in(folder, package):
    """A cycle among the modules and subpackages of a package, or []. A subpackage imports what its modules do."""
    paths = {path: path.relative_to(folder).with_suffix("").parts[0] for path in folder.rglob("*.py")}
    graph = {part: set() for part in paths.values()}
    for path, part in paths.items():
        for name in imports_of(path):
            if name.startswith(f"{package}."):
                target = name.removeprefix(f"{package}.").partition(".")[0]
                graph[part] |= {target if target in graph else "__init__"} - {part}
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        return error.args[1][::-1]
    return []


@pytest.mark.parametrize("package", PACKAGES, ids=str)
def test_a_package_has_no_import_cycle(package):
    cycle = cycle_in(HOME / package, ".".join(("mesosctl", *package.parts)))
    assert not cycle, " imports ".join(cycle)


@pytest.mark.parametrize(
    "back",
    [
        "import mesosctl.shop.till",
        "from mesosctl.shop import (\n    till,\n)",
        "if TYPE_CHECKING:\n    from mesosctl.shop.till import Till",
        "def pay():\n    from mesosctl.shop.till import Till  # only here",
    ],
)
def test_a_cycle_through_a_subpackage_is_found(tmp_path, back):
    (tmp_path / "stock").mkdir()
    (tmp_path / "till.py").write_text("from mesosctl.shop.stock import prices")
    (tmp_path / "stock" / "prices.py").write_text("")
    (tmp_path / "stock" / "orders.py").write_text(back)
    assert set(cycle_in(tmp_path, "mesosctl.shop")) == {"till", "stock"}
