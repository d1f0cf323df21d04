"""The list of proxy tools agrees with the inventory's switches, and its shell code makes valid programs."""

import re
import subprocess
from dataclasses import fields

import pytest

from mesosctl.inspection.proxy import proxy_routes, proxy_settings
from mesosctl.model import ProxyTools
from mesosctl.takeover import survey
from mesosctl.tasks.proxy.tool import ProbePhase
from mesosctl.tasks.proxy.tools import TOOLS

READERS = [reader for tool in TOOLS for reader in tool.readers]
PROBES = proxy_routes.list_probes()
PROGRAMS = {
    "proxy show": proxy_settings.build_program(),
    "proxy test": proxy_routes.build_routes_script(["http://example.invalid/"], ["git://example.invalid/"]),
}


def test_each_switch_has_exactly_one_tool():
    assert sorted(tool.switch for tool in TOOLS) == sorted(field.name for field in fields(ProxyTools))


@pytest.mark.parametrize("parts", [READERS, PROBES], ids=["readers", "probes"])
def test_names_are_unique_words(parts):
    """A host's answer is split at blanks, and its lines are told apart by these names."""
    names = [part.name for part in parts]
    assert len(set(names)) == len(names)
    assert [name for name in names if name.split() != [name]] == []


@pytest.mark.parametrize("probe", [probe for probe in PROBES if not probe.call], ids=lambda probe: probe.name)
def test_a_probe_without_a_call_defines_the_function_that_is_called_for_each_address(probe):
    assert probe.phase is ProbePhase.EACH_ADDRESS
    assert f"try_{probe.command}()" in probe.functions


def test_shell_code_ends_with_a_newline():
    """The pieces are joined as they are, so one without it would run into the next tool's."""
    pieces = [text for reader in READERS for text in (reader.script, reader.functions)]
    pieces += [probe.functions for probe in PROBES]
    assert [piece for piece in pieces if piece and not piece.endswith("\n")] == []


@pytest.mark.parametrize("tool", [tool for tool in TOOLS if tool.takeover], ids=lambda tool: tool.switch)
def test_the_takeover_fetches_the_files_of_a_tool_and_no_other_tool_claims_them(tool):
    for file in tool.takeover.files:
        assert f'"$root"{file}' in survey.make_survey_script()

        path = file.replace("*", "example")
        owners = [other for other in TOOLS if other.takeover and re.fullmatch(other.takeover.path_pattern, path)]
        assert owners == [tool]


@pytest.mark.parametrize("name", PROGRAMS)
@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_every_shell_accepts_the_syntax(name, shell):
    done = subprocess.run([shell, "-n"], input=PROGRAMS[name], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.needs("shellcheck")
@pytest.mark.parametrize(("name", "exclude"), [("proxy show", "SC2016,SC2154"), ("proxy test", "SC2016,SC2086,SC2154")])
def test_shellcheck_finds_nothing(name, exclude):
    # The exclusions are those at the head of proxy_settings.sh and proxy_routes.sh.
    command = ["shellcheck", "--shell=sh", f"--exclude={exclude}", "-"]
    done = subprocess.run(command, input=PROGRAMS[name], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (0, "")
