"""A command that mesosctl suggests works on the cluster that the user has named."""

import json
import shutil

import click
import pytest

from mesosctl.cli import root
from mesosctl.cli.screen import echo, echo_task_output
from mesosctl.cli.suggestions import add_inventory, keep_inventory
from tests.unit.operations.every_operation import hosts, master, mesosctl

__all__ = ["hosts", "master", "mesosctl"]  # fixtures


@pytest.fixture
def named():
    with click.Context(root) as context:
        keep_inventory(context, None, "my prod.yaml")
        yield


@pytest.mark.usefixtures("named")
@pytest.mark.parametrize(
    "message",
    [
        "Next: mesosctl start-cluster{i}",
        "Next: mesosctl status{i}; mesosctl rollback{i} restores the previous version",
        "Next: mesosctl app list{i}, mesosctl verify{i}",
        "first `mesosctl hosts trust{i} --replace h1`, then mesosctl bootstrap{i}.",
        "  → mesosctl app restart{i} /web /db",
        "see: mesosctl explain no-quorum",
        "run: mesosctl upgrade -i other.yaml",
        "run: mesosctl app list -m https://m:8080",
        "Next: mesosctl plan 'my prod.yaml'",
        "the key is kept, and mesosctl logs in with it; mesosctl restarts the agents",
        "this is no mesosctl inventory",
    ],
)
def test_only_commands_that_lack_an_inventory_get_it(message):
    expected = message.format(i=" -i 'my prod.yaml'")
    assert add_inventory(message.format(i="")) == expected
    assert add_inventory(expected) == expected


@pytest.mark.usefixtures("named")
def test_data_are_printed_as_they_are(capsys):
    echo("cmd: mesosctl status")
    echo_task_output("Next: mesosctl status")
    assert "-i" not in capsys.readouterr().out


def test_the_option_follows_the_command_line(mesosctl):
    shutil.copy("inventory.yaml", "prod.yaml")
    assert " -i prod.yaml" in mesosctl("bootstrap prod.yaml -y").out.partition("Next: ")[2]
    assert add_inventory("Next: mesosctl status") == "Next: mesosctl status"
    assert " -i " not in mesosctl("bootstrap inventory.yaml -y").out


def test_an_error_document_has_the_option_too(mesosctl):
    shutil.copy("inventory.yaml", "prod.yaml")
    document = json.loads(mesosctl("user add ann --level read -i prod.yaml -o json", 4).out)
    assert document["error"]["fix"] == "run: mesosctl secure -i prod.yaml"
