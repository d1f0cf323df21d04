"""Which package may import which: the toolkit's layers, and the border between toolkit and runtime."""

import re
from pathlib import Path

import mesosctl
from tests.helpers.repository.imports import SHARED, imports_of, modules_imported

LAYERS = (
    {"errors", "__version__"},
    {"support"},
    {"problems"},
    {"settings"},
    {"model", "templates"},
    {"facts", "resources", "security"},
    {"tasks", "transport"},
    {"inventory"},
    {"distribution"},
    {"engine"},
    {"clients"},
    {"apps"},
    {"inspection"},
    {"operations"},
    {"ansible", "dev", "lab", "takeover", "verify"},
    {"cli"},
    {"__main__"},
)
"""The toolkit's packages. Each imports from layers above its own in this list, and from itself."""
HOME = Path(mesosctl.__file__).parent


def imported(path):
    """The packages of mesosctl that a file imports, also inside functions and for types alone."""
    return {name.split(".")[1] for name in imports_of(path) if name.startswith("mesosctl.")}


def package_of(path):
    return path.relative_to(HOME).with_suffix("").parts[0]


def test_no_package_imports_one_that_is_built_on_it():
    level = {name: number for number, names in enumerate(LAYERS) for name in names}
    wrong = [
        f"{path.relative_to(HOME)} imports {name}"
        for path in sorted(HOME.rglob("*.py"))
        if (own := package_of(path)) in level
        for name in imported(path) - {own}
        if level.get(name, -1) >= level[own]
    ]
    assert not wrong


def test_every_folder_of_tasks_has_an_introduction():
    introductions = {path.parent / "__init__.py" for path in HOME.glob("tasks/**/*.py")}
    assert [path for path in introductions if not (path.exists() and path.read_text().startswith('"""'))] == []


def test_no_command_imports_another():
    """Nor does a module that commands share. Only the `__init__` of a group imports commands, namely its own."""
    modules = {".".join(path.relative_to(HOME.parent).with_suffix("").parts): path for path in HOME.glob("cli/**/*.py")}
    defines_a_command = re.compile(r"^@click\.(command|group)", re.MULTILINE)
    commands = {
        name.removesuffix(".__init__") for name, path in modules.items() if defines_a_command.search(path.read_text())
    }
    assert "mesosctl.cli.setup.bootstrap" in commands
    wrong = [
        f"{name} imports {command}"
        for name, path in modules.items()
        for command in commands.intersection(modules_imported(path))
        if not name.startswith(f"{command}.") and name != f"{command.rpartition('.')[0]}.__init__"
    ]
    assert not wrong


def test_every_package_has_its_layer():
    packages = {package_of(path) for path in HOME.rglob("*.py")} - {"__init__", "runtime"} - SHARED
    assert packages == set().union(*LAYERS) - {"__version__"}


def test_toolkit_and_runtime_import_nothing_of_each_other():
    for path in HOME.rglob("*.py"):
        if package_of(path) == "runtime":
            # `mesosctl/__init__.py` has only the version, and is installed on the hosts together with the runtime.
            assert imported(path) <= {"runtime", "__version__"} | SHARED, path
        elif package_of(path) in SHARED:
            assert imported(path) <= SHARED, path
        else:
            assert "runtime" not in imported(path), path
