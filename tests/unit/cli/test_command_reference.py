"""Every command has a usable help text."""

import click

from tests.helpers.reference_pages.commands import split_help, walk_commands


def test_every_command_with_arguments_has_an_example():
    without_example = []
    for name, command in walk_commands():
        _, examples = split_help(command)
        has_arguments = any(isinstance(parameter, click.Argument) for parameter in command.params)
        if has_arguments and not any(name in example for example in examples):
            without_example.append(name)
    assert without_example == []


def test_every_help_begins_with_the_summary_that_lists_of_commands_show():
    for name, command in walk_commands():
        paragraphs, _ = split_help(command)
        assert paragraphs[0] == command.get_short_help_str(limit=200), name


def test_examples_fit_a_terminal_of_80_columns():
    indentation = 4
    examples = [example for _, command in walk_commands() for example in split_help(command)[1]]
    assert [example for example in examples if indentation + len(example) > 80] == []
