"""A program carries the functions of the prelude that it calls, whatever its data and the layout of the code."""

import re
import shlex
import subprocess
from importlib.resources import files
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import mesosctl
from mesosctl.resources.program import APPLY, PLAN, Mode, assemble_program, compile_program
from mesosctl.resources.shell_syntax import parse_script, without_comments
from mesosctl.resources.types import Command
from mesosctl.tasks import STAGES, resources_of
from tests.helpers.cases import limit_cases
from tests.unit.components import golden_hosts
from tests.unit.components.made_up import facts_of
from tests.unit.engine.sample_resources import build_resources

PACKAGE = Path(mesosctl.__file__).parent
DEFINITION = re.compile(r"^(\w+)\(\)", re.MULTILINE)
PRELUDE = "".join(path.read_text() for path in sorted(PACKAGE.glob("resources/**/*.sh")))
FUNCTIONS = DEFINITION.findall(PRELUDE)
CHANGES = "".join(path.read_text() for path in PACKAGE.glob("resources/changes/*.sh"))
CHANGING_FUNCTIONS = {"delete_tree", *DEFINITION.findall(CHANGES)}
MODES = [APPLY, PLAN, Mode(write=True, revert=True), Mode(write=False, revert=True)]

SYNTAX = ["'", '"', "\n", " ", ";", "$(", ")", "${", "}", "() {", "\\", "#", "`", "<<END\n", "case ", "|"]
NAMES = st.sampled_from(FUNCTIONS)
TEXTS = st.lists(NAMES | st.sampled_from(SYNTAX), min_size=1).map("".join).filter(str.strip)


def list_sent(program):
    return set(DEFINITION.findall(program.partition("main() {")[0]))


def carried(body, *, write=True):
    return list_sent(assemble_program([f"{body}\n"], nonce="n", write=write))


def compile_for(resources, mode):
    return compile_program(resources, mode, nonce="n", step_timeout=1)


def test_every_function_is_left_out_unless_it_is_called():
    assert carried(":") == {"speak"}
    assert [name for name in FUNCTIONS if name not in carried(name)] == []
    assert len(FUNCTIONS) == len(set(FUNCTIONS))


def test_functions_bring_those_that_they_call():
    assert carried("strangers marathon 8080") >= {"servers_at", "servers", "program_of", "command_line"}


@pytest.mark.parametrize(
    "code",
    [
        *("$(label)", "a&&label", "a|label;b", "label>x", "2>&1 a='b c' label", "if ! label; then :; fi"),
        *('echo "it\'s ${a:-"$(label)"}"', "a \\\n&& { (label); }", "a $# ${#b}; label", "a $((1 << 2))\nlabel"),
        *('a "$(case $b in (c) ;; d | e) label ;; esac)"', "case a in b) c; esac; label", "f() (label)"),
        *("a <<-END\n\tit's $(label)\n\tEND", "a <<'END'\nit's\nEND\nlabel", "a # it's\nlabel"),
        *("patiently 1 label", "own_entries 'a b' \"$c\" label", "trap label EXIT", "for a do label; done"),
    ],
)
def test_a_call_is_found_wherever_it_stands(code):
    assert "label" in carried(code)


@pytest.mark.parametrize(
    "code",
    [
        *("echo label", "a=label", ">label", "a 'b; label'", 'a "b; \\$(label)"', "# a; label", "a \\\nlabel"),
        *("case label in\nlabel) ;;\na | label) ;; esac", "for label in do label; do :; done", "echo then label"),
        *("a <<END\nlabel\nEND", "a <<'END'\n$(label)\nEND", "a $(b) label", "command label"),
    ],
)
def test_data_is_no_call(code):
    assert "label" not in carried(code)


@settings(max_examples=limit_cases(50))
@given(name=NAMES, text=TEXTS, mode=st.sampled_from(MODES))
def test_the_functions_do_not_depend_on_a_users_data(name, text, mode):
    pairs = zip(build_resources("/a", "a", "hello"), build_resources(f"/{name}", name, text), strict=True)
    for plain, odd in pairs:
        assert list_sent(compile_for([odd], mode)) == list_sent(compile_for([plain], mode))
    assert carried(f"a={shlex.quote(text)}\necho {name} {shlex.quote(text)}") == {"speak"}


@given(TEXTS)
def test_parsing_loses_nothing_even_of_invalid_code(text):
    assert "".join(piece.text for piece in parse_script(text)) == text


def list_calls_by_function(script):
    return {piece.function: piece.calls.intersection(FUNCTIONS) for piece in parse_script(script) if piece.function}


def test_layout_and_messages_do_not_affect_the_selection():
    definitions = "".join(piece.text for piece in parse_script(PRELUDE) if piece.function)
    formatted_by_bash = subprocess.check_output(["bash"], input=f"{definitions}declare -f", text=True, env={})
    reworded = PRELUDE.replace('"cannot ', '"packages; service | block ')

    expected = list_calls_by_function(PRELUDE)
    assert list(expected) == FUNCTIONS
    assert list_calls_by_function(formatted_by_bash) == expected
    assert list_calls_by_function(reworded) == expected


def guess_calls(script):
    """Return the functions that a script seems to call, without the parser.

    A name counts after an operator, even in quotes. One with an underscore is no English word, and counts anywhere.
    """
    # These only look like calls: the keys of facts, awk's variables, the input of `ip -batch`, and Perl.
    code = re.sub(r"\btell\w* \w+|\w+ = |link set |sleep 120'", "", without_comments(script))
    commands = re.findall(r"(?m)(?:^|\$\(|`|(?:[;&|{)!]|\b(?:if|then|else|do)) )\s*([a-z]+)(?=[ ;]|$)", code)
    return {*commands, *re.findall(r"(?<![\w$/{])[a-z]+_\w*\b(?![=(])", code)}.intersection(FUNCTIONS)


def find_reached_calls(script):
    """Return what a script calls, apart from the calls in functions that it only defines."""
    reached = {""}
    pieces = parse_script(script)
    while new := {name for piece in pieces if piece.function in reached for name in piece.calls} - reached:
        reached |= new
    return reached


def test_every_script_gets_the_functions_that_it_calls():
    for path in PACKAGE.rglob("*.sh"):
        for piece in parse_script(path.read_text()):
            assert guess_calls(piece.text) <= piece.calls, (path, piece.function)


def test_no_query_calls_a_function_that_changes_a_host():
    for folder in ("apps", "engine", "facts", "inspection", "operations", "takeover"):
        for path in PACKAGE.glob(f"{folder}/**/*.sh"):
            if path.name != "offline_unpack.sh":  # the only one that a resource applies
                assert not guess_calls(path.read_text()) & CHANGING_FUNCTIONS, path


@pytest.mark.parametrize("family", golden_hosts.FAMILIES)
@pytest.mark.parametrize("case", golden_hosts.CASES)
def test_the_commands_of_the_golden_hosts_get_the_functions_that_they_call(case, family, monkeypatch):
    monkeypatch.setenv("GOLDEN_PASSWORD", "packages")
    monkeypatch.setenv("GOLDEN_ZK", "service")
    cluster, facts = golden_hosts.load(case), facts_of(family)
    hosts = golden_hosts.different_hosts(cluster)
    resources = {item for host in hosts for stage in STAGES for item in resources_of(stage, cluster, host, facts)}

    for item in resources:
        applying, planning, reverting, _ = (list_sent(compile_for([item], mode)) for mode in MODES)
        assert not planning & CHANGING_FUNCTIONS
        if isinstance(item, Command):
            assert guess_calls(f"{item.check}\n{item.apply}") <= applying, item.id
            assert guess_calls(f"{item.revert_if}\n{item.revert}") <= reverting, item.id
            assert find_reached_calls(item.check).intersection(FUNCTIONS) <= planning, item.id
            assert not find_reached_calls(item.revert_if) & CHANGING_FUNCTIONS, item.id


def test_a_dry_run_gets_no_function_that_changes_a_host_even_if_it_calls_all():
    programs = "rm|rmdir|mv|cp|ln|mkdir|chmod|chown|tee|truncate|tar|useradd|groupadd|dpkg|restorecon|sed -i"
    change = re.compile(rf'\b({programs}) |>"?\$|systemctl (?!show|status|is-)')
    program = assemble_program([f"{name}\n" for name in FUNCTIONS], nonce="n", write=False)
    writers = {piece.function for piece in parse_script(program) if change.search(piece.text)}

    assert not list_sent(program) & CHANGING_FUNCTIONS
    lock_functions = {"take_lock", "drop_lock", "unlock", "drop_empty_state", "note_step"}
    # `copy_lists` writes a temporary folder, and `divert_conffile` only has dpkg in a message.
    assert writers == {*lock_functions, "copy_lists", "divert_conffile"}


@pytest.mark.parametrize("shell", ["dash", "bash"])
@pytest.mark.parametrize("write", [False, True])
def test_the_whole_prelude_is_valid(shell, write):
    program = assemble_program([], nonce="n", write=write, evaluated=FUNCTIONS)
    assert subprocess.run([shell], input=program, capture_output=True, text=True, check=True).stdout == "n end\n"


@pytest.mark.parametrize(
    ("cgroup", "main_pid", "unit"),
    [
        ("/system.slice/other.service", 7, "other.service"),
        ("/mesos/agent/leaf", 7, "mesos-agent.service"),
        ("/mesos/agent/leaf", 8, ""),
    ],
)
def test_an_agent_that_left_the_cgroup_of_its_unit_still_belongs_to_it(tmp_path, cgroup, main_pid, unit):
    (tmp_path / "proc/7").mkdir(parents=True)
    (tmp_path / "proc/7/cgroup").write_text(f"0::{cgroup}\n")
    systemctl = f'systemctl() {{ [ "$4" = mesos-agent.service ] && echo MainPID={main_pid} || echo MainPID=0; }}'
    functions = files("mesosctl.resources").joinpath("unmanaged_servers.sh").read_text()

    script = f"root={tmp_path}\n{systemctl}\n{functions}\nunit_of 7"
    assert subprocess.check_output(["sh", "-c", script], text=True).strip() == unit


@pytest.mark.parametrize("shell", ["dash", "bash"])
@pytest.mark.parametrize(
    ("apply", "expected"),
    [
        ("echo on >{file}", ["n 0 begin ", "n 0 changed ", "n end"]),
        (
            ":",
            [
                "n 0 begin ",
                "n 0 out grep: {file}: No such file or directory",
                "n 0 failed was done, but its check still fails",
            ],
        ),
    ],
)
def test_a_plain_check_is_repeated_after_the_change(shell, apply, expected, tmp_path):
    file = tmp_path / "setting"
    step = shlex.join(["command_", "0", f"grep -q on {file}", apply.format(file=file), "", "1"])
    program = assemble_program([f"{step}\n"], nonce="n", write=True)
    done = subprocess.run([shell, "-s"], input=program, capture_output=True, text=True, check=False)
    assert done.stdout.splitlines() == [line.format(file=file) for line in expected]
