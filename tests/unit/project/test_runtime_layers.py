"""Which part of the runtime may import which. Imports inside functions and for types alone count too."""

import graphlib
from functools import cache
from pathlib import Path

import mesosctl
from tests.helpers.repository.imports import imports_of

LAYERS = (
    {
        "addresses",
        "atomic_files",
        "background",
        "certificates",
        "clock",
        "memory",
        "pages",
        "posix_acl",
        "sandbox_files",
        "server_address",
        "routing",
        "socket_tables",
        "container_rights",
        "probe_names",
        "prometheus",
        "protocol",
        "raw_http",
        "rights",
        "stored_data",
        "timings",
        "tls_revocation",
        "version",
    },
    {
        "agent_news",
        "task_labels",
        "agent_protocol",
        "authorization",
        "container_info",
        "docker_down",
        "imports",
        "log_index",
        "download_progress",
        "download_reports",
        "needed_images",
        "secret_values",
        "tls",
    },
    {
        "balancing",
        "flags",
        "image_requests",
        "libprocess",
        "process",
        "resources",
        "task_fields",
        "tls_choice",
        "tls_validity",
    },
    {"daemon", "fetcher", "http", "ingress", "names", "views"},
    {"coordination", "docker", "launch", "precompile"},
    {"executor"},
    {"framework"},
    {"agent", "marathon", "master"},
)
"""The runtime's packages and loose modules. Each imports from layers above its own in this list, and from itself."""
HOME = Path(mesosctl.__file__).parent
RUNTIME = "mesosctl.runtime."


def module_name(path):
    return ".".join(path.relative_to(HOME.parent).with_suffix("").parts).removesuffix(".__init__")


def imported_modules(path, modules):
    return {name if name in modules else name.rpartition(".")[0] for name in imports_of(path)}


@cache
def import_graph():
    """For each module of the runtime and of what it shares, those of them that it imports."""
    paths = [path for package in ("runtime", "shared") for path in (HOME / package).rglob("*.py")]
    modules = {module_name(path): path for path in paths}
    return {name: modules.keys() & imported_modules(path, modules) for name, path in modules.items()}


def parts_of(modules):
    """The packages and loose modules of the runtime to which these modules belong."""
    return {name.removeprefix(RUNTIME).partition(".")[0] for name in modules if name.startswith(RUNTIME)}


def test_every_part_has_exactly_one_layer():
    assert sorted(parts_of(import_graph())) == sorted(part for layer in LAYERS for part in layer)


def test_no_part_imports_one_that_is_built_on_it():
    level = {part: number for number, layer in enumerate(LAYERS) for part in layer}
    wrong = [
        f"{module} imports {other}"
        for module, imported in import_graph().items()
        for own in parts_of([module])
        for other in parts_of(imported) - {own}
        if level[other] >= level[own]
    ]
    assert not wrong


def test_modules_have_no_import_cycles():
    graph = import_graph()
    assert len(list(graphlib.TopologicalSorter(graph).static_order())) == len(graph)
