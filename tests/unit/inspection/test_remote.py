"""Commands and logs: what is cut out of what a host prints."""

import os
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import BinaryIO

import pytest

from mesosctl.engine.command import run_command
from mesosctl.engine.scripts import render_script
from mesosctl.errors import UsageError
from mesosctl.inspection.logs import LogLine, LogReader, Since, find_component, parse_since
from mesosctl.transport import Completed, TransportError
from mesosctl.transport.sessions.shell import ends_with_exit
from mesosctl.verify.backend import Backend
from mesosctl.verify.commands import COMMANDS_AT_ONCE, run_together


@dataclass
class Shell:
    """A connection to a shell of this machine that prints a banner, and may end before all has come."""

    program: str = "sh"
    lines: int | None = None
    """How many arrive, the banner included; None: all."""

    def run(self, program: str, on_line: Callable[[str], None], *, timeout: float) -> Completed:
        done = subprocess.run([self.program, "-s"], input=program, capture_output=True, text=True, timeout=timeout)
        for line in ["a banner of the login", *done.stdout.splitlines()][: self.lines]:
            on_line(line)
        return Completed(done.returncode, done.stderr)

    def put(self, source: BinaryIO, path: str, *, timeout: float) -> None:
        raise NotImplementedError

    def close(self) -> None: ...


def make_backend(shell: Shell) -> Backend:
    return Backend("h1", lambda name, command: run_together(shell, name, [command])[0])


@pytest.mark.parametrize("shell", ["dash", "bash"])
@pytest.mark.parametrize(
    ("command", "lines", "status"),
    [
        ("echo a; echo b", ["a", "b"], 0),
        ("printf a", ["a"], 0),
        ("printf 'a\\n\\n'", ["a", ""], 0),
        ("printf '\\n\\na'", ["", "", "a"], 0),
        (":", [], 0),
        ("echo", [""], 0),
        ("echo out; echo err >&2; exit 3", ["out", "err"], 3),
        ("echo 'it'\"'\"'s \"so\" $HOME' \\$x", ['it\'s "so" $HOME $x'], 0),
        ("cat; echo no input", ["no input"], 0),
        ("no-such-command 2>/dev/null", [], 127),
        ("set -e; false; echo not reached", [], 1),
    ],
)
def test_a_command_in_a_real_shell(shell: str, command: str, lines: list[str], status: int) -> None:
    seen: list[str] = []
    ended = run_command(Shell(shell), "h1", command, seen.append, joined=True, timeout=60)
    assert (seen, ended.status) == (lines, status)


@pytest.mark.parametrize("shell", ["dash", "bash"])
@pytest.mark.parametrize("output", ["", "a", "a\n", "\n", "\n\n", "\na\n\nb", "a\n\n"])
def test_what_a_promise_reads_is_the_output_to_the_letter(shell: str, output: str) -> None:
    done = make_backend(Shell(shell)).run("printf %s %s; echo no >&2; exit 4", "%s", output)
    assert (done.stdout, done.stderr, done.rc) == (output, "no\n", 4)


@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_a_promise_reads_a_script_with_a_document_in_it(shell: str) -> None:
    done = make_backend(Shell(shell)).run("bash <<'END'\nprintf %s \"it's\"\nEND\n")
    assert (done.stdout, done.rc) == ("it's", 0)


@pytest.mark.parametrize("arrived", [0, 1, 2, 3, 4, 5])
def test_an_answer_that_was_cut_off_is_none(arrived: int) -> None:
    """Of the banner, the begin, a, b, the end of a line, and the end."""
    command, host = "echo a; echo b", Shell(lines=arrived)
    with pytest.raises(TransportError) as lost:
        run_command(host, "h1", command, lambda line: None, joined=True, timeout=60)
    assert (lost.value.cause, lost.value.host) == ("connection-lost", "h1")


@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_commands_that_are_sent_together_keep_their_own_results(shell: str) -> None:
    numbers = range(COMMANDS_AT_ONCE + 2)
    commands = [f"cat; seq {n * 999}; seq {n * 777} >&2; exit {n}" for n in numbers]
    *counted, killed, broken, arguments = run_together(
        Shell(shell), "h1", [*commands, "sh -c 'kill -9 $$'", "if", "echo $#"]
    )

    def count_to(last: int) -> bytes:
        return b"".join(b"%d\n" % n for n in range(1, last + 1))

    assert counted == [(n, count_to(n * 999), count_to(n * 777)) for n in numbers]
    assert (killed.status, broken.status > 0, arguments) == (137, True, (0, b"0\n", b""))


def test_commands_that_are_sent_together_run_at_the_same_time(tmp_path) -> None:
    os.mkfifo(tmp_path / "pipe")
    reader, _ = run_together(Shell(), "h1", [f"cat {tmp_path}/pipe", f"echo met >{tmp_path}/pipe"])
    assert reader.stdout == b"met\n"


@pytest.mark.parametrize("arrived", range(6))
def test_a_check_gets_no_answer_whose_output_or_errors_were_cut_off(arrived: int) -> None:
    command = "echo a; echo b >&2"
    with pytest.raises(TransportError):
        make_backend(Shell(lines=arrived)).run(command)
    whole = make_backend(Shell(lines=6)).run(command)
    assert (whole.stdout, whole.stderr) == ("a\n", "b\n")


@pytest.mark.parametrize("shell", ["dash", "bash"])
@pytest.mark.parametrize("command", ["false", "exit 3", "exec false", "if", "echo ')' \"; # ("])
def test_a_failing_check_leaves_the_login_to_the_next(shell: str, command: str) -> None:
    class Shared(Shell):
        def run(self, program: str, on_line: Callable[[str], None], *, timeout: float) -> Completed:
            completed = super().run(program, on_line, timeout=timeout)
            assert ends_with_exit(program)
            assert completed == Completed(0, "")
            return completed

    assert make_backend(Shared(shell)).run(command).rc != 0


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("90s", timedelta(seconds=90)),
        ("10m", timedelta(minutes=10)),
        ("1h", timedelta(hours=1)),
        ("99999999999999d", timedelta(days=50 * 365)),
        ("1970-01-01T00:16:40+00:00", datetime.fromtimestamp(1000, UTC)),
    ],
)
def test_relative_and_absolute_times_are_parsed(text: str, expected: Since) -> None:
    assert parse_since(text) == expected


def test_the_age_of_log_lines_is_measured_on_the_hosts_clock(tmp_path: Path) -> None:
    log = tmp_path / "log"
    log.write_text("2001-02-03 11:50:00,000 older\n2001-02-03 11:58:00,000 newer\n")
    host = """n=n; tell() { :; }; journalctl() { :; }
    date() { if [ "$1" = +%s ]; then command date -d '2001-02-03 12:00' +%s; else command date "$@"; fi; }
    """
    variables = {"unit": "a", "file": str(log), "count": "9", "since": "", "age": "300", "follow": "0"}
    printed = subprocess.check_output(["sh", "-c", host + render_script("inspection/logs.sh", variables)], text=True)
    assert printed == "n file 2001-02-03 11:58:00,000 newer\n"


@pytest.mark.parametrize("age", ["", "604800"])
def test_the_logs_of_apache_mesos_and_clusterd_get_full_timestamps(tmp_path: Path, age: str) -> None:
    lines = {
        "20001201-100000.9": "I1201 10:00:00.000001    12 main.cpp:1] two starts ago",
        "20001231-100000.7": "E1231 23:59:59.123456    12 main.cpp:2] Apache, before the restart",
        "20010101-100000.8": "I0101 10:00:00.001999 12 a.cpp:3] Apache\nW20010102 10:00:00.500000 12 a.cpp:4] Clusterd",
    }
    for start, text in lines.items():
        current = tmp_path / f"mesos-agent.h1.root.log.INFO.{start}"
        current.write_text(f"{text}\n")
    (tmp_path / "mesos-agent.INFO").symlink_to(current)
    host = """n=n; tell() { :; }; journalctl() { :; }
    date() { if [ "$1" = -d ]; then command date "$@"; else command date -d 2001-01-03 "$@"; fi; }
    """
    variables = {"unit": "a", "file": f"{tmp_path}/mesos-agent.INFO", "count": "9", "since": "", "follow": "0"}
    script = host + render_script("inspection/logs.sh", {**variables, "age": age})

    assert subprocess.check_output(["sh", "-c", script], text=True).splitlines() == [
        "n file 2000-12-31 23:59:59.123 E main.cpp:2] Apache, before the restart",
        "n file 2001-01-01 10:00:00.001 I a.cpp:3] Apache",
        "n file 2001-01-02 10:00:00.500 W a.cpp:4] Clusterd",
    ]


@pytest.mark.parametrize("text", ["", "10", "yesterday", "5w", "-5m"])
def test_no_moments(text: str) -> None:
    with pytest.raises(UsageError, match="is not a valid time"):
        parse_since(text)


def test_an_unknown_service_names_the_known_ones() -> None:
    with pytest.raises(UsageError, match="zookeeper"):
        find_component("zoo")


class TestLogReader:
    def entries(self, *lines: str) -> list[LogLine]:
        found: list[LogLine] = []
        reader = LogReader("h1", "N", lambda text: text.replace("hush", "***"), found.append)
        for line in lines:
            reader.add_line(line)
        return found

    def test_file_lines_in_the_zone_of_the_host(self) -> None:
        [entry] = self.entries("N zone +0130", "N file 1970-01-01 01:30:10,250 INFO  [main] hush up")
        assert entry == LogLine(time=10.25, host="h1", text="INFO  [main] *** up")
        [west] = self.entries("N zone -0500", "N file 1969-12-31 19:00:10,000 x")
        assert west.time == 10.0

    def test_journal_lines(self) -> None:
        [entry] = self.entries("N journal 1795387901.867329 h1 systemd[1]: Started it.")
        assert entry == LogLine(time=1795387901.867329, host="h1", text="systemd[1]: Started it.")

    def test_a_stack_trace_stays_with_its_line(self) -> None:
        first, second = self.entries("N zone +0000", "N file 1970-01-01 00:00:10,000 ERROR x", "N file \tat java.lang")
        assert (second.time, second.follows, second.text) == (10.0, True, "\tat java.lang")
        assert not first.follows

    def test_the_rest_of_an_earlier_entry_is_left_out(self) -> None:
        assert self.entries("N file \tat java.lang", "a banner") == []
