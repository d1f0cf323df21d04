"""Reads the surface off the present code, each name as a line `KIND NAME…`."""

import importlib
import inspect
import pkgutil
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import click
import yaml

import mesosctl
from tests.helpers.ports import free_port
from tests.surface.identifiers import identifiers

PROGRAMS = ("master", "agent", "marathon")
PYTHON = ("mesosctl.runtime.framework", "mesosctl.runtime.protocol")
"""Packages that frameworks import."""
PRINT_ROUTES = """
import os, runpy, sys
from aiohttp import web

def print_and_exit(runner, app, **options):
    print(*(f"{route.method} {route.resource.canonical}" for route in app.router.routes()), sep="\\n", flush=True)
    os._exit(0)

web.AppRunner.__init__ = print_and_exit
runpy.run_module(sys.argv.pop(1), run_name="__main__")
"""
"""Runs a program up to the moment when it would listen."""


def surface() -> Iterator[str]:
    """All but the documents, which need a host."""
    yield from exit_codes()
    yield from commands()
    yield from inventory_keys()
    yield from programs()
    yield from program_flags()
    yield from routes()
    yield from python_names()
    yield from ansible_variables()
    yield from identifiers()


def exit_codes() -> Iterator[str]:
    from mesosctl.errors import ExitCode

    yield from (f"exit-code {code.value} {code.name}" for code in ExitCode)


def commands() -> Iterator[str]:
    """Each command with its arguments, its options with all their spellings, and the choices of an option."""
    from mesosctl.cli import root

    yield from _commands(root, "mesosctl")


def _commands(command: click.Command, path: str) -> Iterator[str]:
    yield f"command {path}"
    for parameter in command.params:
        for name in (*parameter.opts, *parameter.secondary_opts):
            kind = "option" if isinstance(parameter, click.Option) else "argument"
            yield f"{kind} {path} {name}"
            if isinstance(parameter.type, click.Choice):
                yield from (f"{kind} {path} {name} {choice}" for choice in parameter.type.choices)
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            child = command.get_command(context, name)
            assert child
            yield from _commands(child, f"{path} {name}")


def inventory_keys() -> Iterator[str]:
    """Every key of the inventory's schema; `*` stands for a name that the user chooses."""
    from mesosctl.inventory.schema import json_schema

    schema = json_schema()
    yield from dict.fromkeys(_keys(schema, schema, ""))


def _keys(schema: dict[str, Any], part: dict[str, Any], path: str) -> Iterator[str]:
    if "$ref" in part:
        target: Any = schema
        for name in part["$ref"].removeprefix("#/").split("/"):
            target = target[name]
        part = target
    for choice in (*part.get("anyOf", ()), *part.get("oneOf", ()), *part.get("allOf", ())):
        yield from _keys(schema, choice, path)
    for value in part.get("enum", ()):
        yield f"inventory {path} = {value}"
    children = dict(part.get("properties", {}))
    if isinstance(part.get("additionalProperties"), dict):
        children["*"] = part["additionalProperties"]
    for name, child in children.items():
        below = f"{path}.{name}".lstrip(".")
        yield f"inventory {below}"
        yield from _keys(schema, child, below)
    if isinstance(part.get("items"), dict):
        yield from _keys(schema, part["items"], f"{path}[]")


def programs() -> Iterator[str]:
    """What `python -m` can run of the runtime."""
    root = Path(mesosctl.__file__).parent
    for path in root.glob("runtime/**/*.py"):
        if path.name == "__main__.py" or '__name__ == "__main__"' in path.read_text():
            yield f"program {'.'.join(path.relative_to(root.parent).with_suffix('').parts).removesuffix('.__main__')}"


def routes() -> Iterator[str]:
    """The methods and paths that the runtime's programs serve."""
    with tempfile.TemporaryDirectory() as folder:
        listen, master = ["--ip=127.0.0.1", f"--port={free_port()}"], f"--master=127.0.0.1:{free_port()}"
        marathon = ["--http_address=127.0.0.1", f"--http_port={free_port()}", "--disable_ha"]
        for program, flags in {
            "master": [*listen, f"--work_dir={folder}/master"],
            "agent": [*listen, master, f"--work_dir={folder}/agent", "--no-switch_user"],
            "marathon": [*marathon, master, f"--zk=file://{folder}/marathon"],
        }.items():
            command = [sys.executable, "-c", PRINT_ROUTES, f"mesosctl.runtime.{program}", *flags]
            text = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, timeout=120).stdout
            yield from (f"route {program} {line}" for line in text.splitlines())


def program_flags() -> Iterator[str]:
    """The flags that the runtime's programs list in their help."""
    for program in PROGRAMS:
        command = [sys.executable, "-m", f"mesosctl.runtime.{program}", "--help"]
        text = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        for negatable, name, disabled in re.findall(r"^  --(\[no-\])?([\w-]+)(, --disable_)?", text, re.MULTILINE):
            yield f"flag {program} --{'[disable_]' if disabled else negatable}{name}"


def python_names() -> Iterator[str]:
    """Public names of the packages for frameworks, the public attributes of classes, the parameters of functions."""
    for package in PYTHON:
        root = importlib.import_module(package)
        names = [package, *(f"{package}.{each.name}" for each in pkgutil.iter_modules(root.__path__))]
        for name in names:
            yield f"python {name}"
            if name.endswith(".example"):
                continue  # a program to start from, not to import
            module = importlib.import_module(name)
            for attribute, value in vars(module).items():
                if attribute.startswith("_") or inspect.ismodule(value):
                    continue
                if getattr(value, "__module__", name).startswith(package):
                    yield from _members(f"{name}.{attribute}", value)


def _members(name: str, value: Any) -> Iterator[str]:
    yield f"python {name}"
    if inspect.isclass(value):
        fields = {each for kind in value.__mro__ for each in getattr(kind, "__annotations__", {})}
        members = {each for kind in value.__mro__[:-1] if kind.__module__.startswith("mesosctl") for each in vars(kind)}
        for member in sorted(fields | members):
            if not member.startswith("_"):
                yield f"python {name}.{member}"
                if inspect.isfunction(function := getattr(value, member, None)):
                    yield from _parameters(f"{name}.{member}", function)
        if "__init__" in vars(value):
            yield from _parameters(name, value.__init__)
    elif inspect.isfunction(value):
        yield from _parameters(name, value)


def _parameters(name: str, function: Any) -> Iterator[str]:
    for parameter in inspect.signature(function).parameters.values():
        if parameter.name != "self" and not parameter.name.startswith("_"):
            yield f"python {name}({parameter.name})"


def ansible_variables() -> Iterator[str]:
    """Roles with their variables, and the arguments of the action."""
    for path in sorted(Path(__file__).parents[2].glob("roles/*/meta/argument_specs.yml")):
        role = path.parts[-3]
        yield f"ansible role {role}"
        for name in yaml.safe_load(path.read_text())["argument_specs"]["main"]["options"]:
            yield f"ansible role {role} {name}"
    yield from (f"ansible action mesosctl_chapters {name}" for name in ("chapters", "inventory", "step_timeout"))
