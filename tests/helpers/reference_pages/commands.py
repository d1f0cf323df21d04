"""Generates the end of docs/reference/commands.md from the commands' own usage, help and options."""

import inspect
import re
import textwrap
from collections import Counter
from collections.abc import Iterator

import click

from mesosctl.cli import GROUPS, root
from tests.helpers.repository.markdown import format_names, format_table, wrap

_SHARED_FROM = 8
"""An option that this many commands have is described under "Shared options", and any other at its first command."""
_NEVER_SHARED = ("--name", "--timeout")
"""Options whose meaning depends on the command, so that a reader could not look them up by name."""
_OPTION_SETS = {
    "those for SSH": ("--inventory", "--parallel", "--ask-password", "--ask-sudo-password", "--output", "--verbose"),
    "those for Marathon": ("--inventory", "--marathon", "--user", "--ca-file", "--via-ssh"),
}
"""Shared options that usually come together, by the words that a command's section uses for all of them."""
_CODE = re.compile(r"(`[^`]+`)|(?<![\w-])(--[a-z][a-z-]*|(?:[$~/]|\./)[\w/.]*\w|'[^' ][^']*'(?!\w)|\[NAME=\]\S+\]|\*)")
"""Matches text in backticks, or else an option, variable, path or pattern that Markdown should show as code."""


def walk_commands(group: click.Group = root, path: str = "mesosctl") -> Iterator[tuple[str, click.Command]]:
    """Yield every command below `group` with its full name, such as `mesosctl app apply`."""
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        yield f"{path} {name}", command
        if isinstance(command, click.Group):
            yield from walk_commands(command, f"{path} {name}")


def split_help(command: click.Command) -> tuple[list[str], list[str]]:
    """Return the paragraphs of a command's help, and its examples."""
    text = f"{inspect.cleandoc(command.help)}\n\n{command.epilog or ''}"
    prose, _, examples = text.partition("\b\n")
    paragraphs = [" ".join(paragraph.split()) for paragraph in prose.strip().split("\n\n")]
    return paragraphs, [line.strip() for line in examples.strip().splitlines()[1:]]


def render(is_full: bool) -> Iterator[str]:
    commands = dict(walk_commands())
    if not is_full:
        yield format_table(("command", "what it does"), _iter_summaries(commands))
        return

    uses = Counter(option for command in commands.values() for option in _describe_options(command))
    frequent = sorted((option for option, count in uses.items() if count >= _SHARED_FROM), key=_find_long_name)
    shared = [option for option in frequent if _find_long_name(option) not in _NEVER_SHARED]

    yield "\n".join(f"- **{title}:** {', '.join(map(_link_command, members))}" for title, members in GROUPS.items())
    yield "### Shared options"
    yield "Many commands have these options. Each command below lists the ones that it accepts. Two sets have a name:"
    yield "\n".join(f"- *T{words[1:]}* are {format_names(names)}." for words, names in _OPTION_SETS.items())
    yield _render_options(shared)

    links = dict.fromkeys(shared, "[Shared options](#shared-options)")
    for name, command in commands.items():
        yield from _render_command(name, command, links)
        for option in _describe_options(command):
            links.setdefault(option, f"As for [`{name.removeprefix('mesosctl ')}`](#{name.replace(' ', '-')})")


def _iter_summaries(commands: dict[str, click.Command]) -> Iterator[tuple[str, str]]:
    """Yield each top-level command with its summary and its subcommands."""
    for name in (name for members in GROUPS.values() for name in members):
        command = commands[f"mesosctl {name}"]
        summary = _mark_code(command.get_short_help_str(limit=200))
        if isinstance(command, click.Group):
            summary += f" Subcommands: {format_names(command.list_commands(click.Context(command)))}."
        yield f"`{name}`", summary


def _link_command(name: str) -> str:
    return f"[`{name}`](#mesosctl-{name})"


def _render_command(name: str, command: click.Command, links: dict[tuple[str, str], str]) -> list[str]:
    """Return a command's section. `links` leads to each option that the page has already described."""
    paragraphs, examples = split_help(command)
    usage = " ".join([name, *command.collect_usage_pieces(click.Context(command))])
    level = "###" if name.count(" ") == 1 else "####"

    blocks = [f"{level} {name}", f"`Usage: {usage}`"]
    blocks += [wrap(_mark_code(paragraph)) for paragraph in paragraphs]
    if examples:
        blocks.append(textwrap.indent("\n".join(examples), "    "))

    options = _describe_options(command)
    if own := [option for option in options if option not in links]:
        blocks.append(_render_options(own))
    sentences = []
    for link in sorted({links[option] for option in options if option in links}):
        names = [_find_long_name(option) for option in options if links.get(option) == link]
        sets = [words for words, members in _OPTION_SETS.items() if set(members) <= set(names)]
        others = [name for name in names if not any(name in _OPTION_SETS[words] for words in sets)]
        sentences.append(wrap(f"{link}: {', '.join(filter(None, (*sets, format_names(others))))}."))
    if sentences:
        blocks.append("\n".join(sentences))
    return blocks


def _describe_options(command: click.Command) -> list[tuple[str, str]]:
    """Return the spelling and the help of each visible option, as `--help` prints them."""
    context = click.Context(command)
    records = (option.get_help_record(context) for option in command.params if isinstance(option, click.Option))
    return [record for record in records if record]


def _find_long_name(option: tuple[str, str]) -> str:
    spelling, _ = option
    match = re.search(r"--[a-z-]+", spelling)
    return match[0] if match else spelling


def _render_options(options: list[tuple[str, str]]) -> str:
    rows = [(f"`{spelling}`", _mark_code(" ".join(text.split()))) for spelling, text in options]
    return format_table(("option", "meaning"), rows)


def _mark_code(text: str) -> str:
    return _CODE.sub(lambda match: match[1] or f"`{match[2]}`", text)
