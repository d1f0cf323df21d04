"""The reference pages agree with the code. GOLDEN=update writes their generated parts."""

import click
import pytest

from mesosctl.problems.catalogue import DECLARATIONS
from tests.helpers.recordings.expected_files import assert_same
from tests.helpers.reference_pages import FOLDER, GENERATORS, render_page
from tests.helpers.reference_pages.commands import walk_commands


@pytest.mark.parametrize("name", GENERATORS)
def test_the_page_is_the_generated_one(name):
    assert_same(render_page(name, is_full=False), FOLDER / name)


def test_the_site_has_every_command_and_option():
    page = render_page("commands.md", is_full=True)
    for name, command in walk_commands():
        assert f"# {name}\n" in page
        options = [option for option in command.params if isinstance(option, click.Option) and not option.hidden]
        assert [option.name for option in options if option.opts[-1] not in page] == []


def test_the_site_has_the_advice_for_every_id():
    page = render_page("checks.md", is_full=True).replace(r"\|", "|")
    assert [declaration.ids for declaration in DECLARATIONS if declaration.advice not in page] == []
