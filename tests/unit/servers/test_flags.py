"""Flags of mesos-master and mesos-agent: the rules of Mesos, its catalogue of names, its defaults."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from mesosctl import settings
from mesosctl.runtime.agent.containerizer import isolation
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.flags.agent_ignored import IGNORED_ISOLATORS
from mesosctl.runtime.flags.base import FlagError, Flags, format_usage, load
from mesosctl.runtime.flags.kinds import (
    ACLS,
    DOMAIN,
    PATH,
    PERCENTAGE,
    RATE,
    SECRET_TEXT,
    TEXT,
    ZOOKEEPER,
    format_size,
    parse_size,
)
from mesosctl.runtime.flags.marathon import MarathonFlags
from mesosctl.runtime.flags.master import MasterFlags
from mesosctl.settings.flag_values import CLUSTERD_FLAGS, ISOLATORS, KINDS, find_unsupported_flags, load_mesos_flags
from mesosctl.settings.flags import AGENT_FLAG, MASTER_FLAG
from mesosctl.shared.durations import format_mesos_duration, parse_mesos_duration

RECORDED = Path(__file__).parents[2] / "golden" / "mesos" / "endpoints"
REQUIRED = ["--master=127.0.0.1:5050", "--work_dir=/var/lib/mesos"]


def agent(*arguments: str, **environment: str) -> AgentFlags:
    return load(AgentFlags, [*REQUIRED, *arguments], environment)[0]


def test_command_line_forms() -> None:
    flags = agent("--port=6000", "--hostname", "a.corp", "--no-hostname_lookup", "--quiet")
    assert (flags.port, flags.hostname, flags.hostname_lookup, flags.quiet) == (6000, "a.corp", False, True)
    assert agent("--switch_user=0").switch_user is False
    assert agent("--attributes=a:b;c=d").attributes == "a:b;c=d"


@pytest.mark.parametrize("variable", ["MESOS_port", "MESOS_PORT", "MESOS_Port"])
def test_environment_in_any_case(variable: str) -> None:
    assert agent(**{variable: "6000"}).port == 6000


def test_command_line_beats_environment() -> None:
    assert agent("--port=6001", MESOS_PORT="6000").port == 6001


def test_required_from_environment() -> None:
    flags, _ = load(AgentFlags, [], {"MESOS_master": "m:5050", "MESOS_WORK_DIR": "/w"})
    assert (flags.master, flags.work_dir) == ("m:5050", "/w")


def test_unknown_variable_is_a_warning() -> None:
    _, warnings = load(AgentFlags, REQUIRED, {"MESOS_prot": "1", "OTHER": "x", "mesos_port": "2"})
    assert warnings == ["Environment variable MESOS_prot matches no flag and is ignored"]


def test_flag_without_effect_is_a_warning_and_shown() -> None:
    given = [
        "--hadoop_home=/opt/h",
        "--no-network_cni_metrics",
        "--authorizer=local",
        "--isolation=posix/cpu,gpu/nvidia",
    ]
    flags, warnings = load(AgentFlags, [*REQUIRED, *given], {})
    assert warnings == [
        "Flag 'hadoop_home' is not supported: the fetcher does not read from HDFS",
        "Flag 'network_cni_metrics' has no effect: it only concerns CNI networks",
        "'gpu/nvidia' in flag 'isolation' is not supported: GPUs are neither detected nor assigned to tasks",
    ]
    assert (flags.format_values()["hadoop_home"], flags.format_values()["network_cni_metrics"]) == ("/opt/h", "false")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--prot=1"], "Failed to load unknown flag 'prot'"),
        (["--no-prot"], "Failed to load unknown flag 'no-prot'"),
        (["--port=x"], "Failed to load flag 'port': Failed to load value 'x': Failed to convert 'x' to number"),
        (["--port"], "Failed to load non-boolean flag 'port': Missing value"),
        (["--port", "--quiet"], "Failed to load non-boolean flag 'port': Missing value"),
        (["--no-port"], "Failed to load non-boolean flag 'port' via 'no-port'"),
        (["--no-quiet=true"], "Failed to load boolean flag 'quiet' via 'no-quiet' with value 'true'"),
        (["--quiet=maybe"], "Expecting a boolean (e.g., true or false)"),
        (["--port=1", "--port=2"], "Failed to load duplicate flag 'port'"),
        (["--executor_shutdown_grace_period=5"], "Invalid duration '5'"),
        (["--executor_shutdown_grace_period=5s"], "Unknown duration unit 's'"),
        (["--attributes=file:///no/such/file"], "Error reading file '/no/such/file'"),
        (["attributes"], "Unexpected argument 'attributes'"),
    ],
)
def test_errors(arguments: list[str], message: str) -> None:
    with pytest.raises(FlagError) as error:
        agent(*arguments)
    assert message in str(error.value)


def test_missing_required() -> None:
    with pytest.raises(FlagError, match="Flag 'master' is required, but it was not provided"):
        load(AgentFlags, ["--work_dir=/w"], {})


def test_value_from_a_file(tmp_path: Path) -> None:
    file = tmp_path / "attributes"
    file.write_text("rack:r1\n")
    assert agent(f"--attributes=file://{file}").attributes == "rack:r1"
    assert agent(MESOS_ATTRIBUTES=f"file://{file}").attributes == "rack:r1"
    assert agent(f"--log_dir=file://{file}").log_dir == str(file)


@pytest.mark.parametrize(
    ("text", "seconds", "written"),
    [
        ("5secs", 5, "5secs"),
        ("10mins", 600, "10mins"),
        ("1.5mins", 90, "90secs"),
        ("60secs", 60, "1mins"),
        ("7days", 604800, "1weeks"),
        ("500ms", 0.5, "500ms"),
        ("0ns", 0, "0ns"),
        ("1hrs", 3600, "1hrs"),
    ],
)
def test_durations_are_parsed_and_formatted(text: str, seconds: float, written: str) -> None:
    assert parse_mesos_duration(text) == seconds
    assert format_mesos_duration(seconds) == written


@pytest.mark.parametrize(("text", "seconds"), [("1/10mins", 600.0), ("4/1secs", 0.25), (" 2 /1mins", 30.0)])
def test_rates_are_parsed_and_read_back(text: str, seconds: float) -> None:
    assert RATE.read(text) == seconds
    assert RATE.read(RATE.write(seconds)) == seconds


@pytest.mark.parametrize("text", ["1", "/1secs", "0/1secs", "x/1secs", "1/0secs", "-1/1secs", "1/1"])
def test_wrong_rates(text: str) -> None:
    with pytest.raises(ValueError, match=r"Expecting a rate|Invalid duration"):
        RATE.read(text)


def test_percentages_are_parsed_or_refused() -> None:
    assert [PERCENTAGE.read(text) for text in ("100%", "0%", "12.5%")] == [1.0, 0.0, 0.125]
    assert PERCENTAGE.write(0.125) == "12.5%"
    for text in ("101%", "5", "%", "-1%"):
        with pytest.raises(ValueError, match="Expecting a percentage"):
            PERCENTAGE.read(text)


def test_passwords_of_zookeeper_are_not_shown() -> None:
    assert ZOOKEEPER.write("zk://mesos:s3@cret@h1:2181,h2/mesos") == "zk://mesos:****@h1:2181,h2/mesos"
    assert ZOOKEEPER.write("zk://h1:2181,h2:2181/mesos") == "zk://h1:2181,h2:2181/mesos"
    assert ZOOKEEPER.write("h1:5050") == "h1:5050"


@pytest.mark.parametrize(("text", "size"), [("32MB", 32 * 2**20), ("1GB", 2**30), ("0B", 0), ("1500KB", 1500 * 2**10)])
def test_sizes_are_parsed_and_formatted(text: str, size: int) -> None:
    assert parse_size(text) == size
    assert format_size(size) == text


@pytest.mark.parametrize("text", ["1.5GB", "10", "GB", "1gb"])
def test_wrong_sizes(text: str) -> None:
    with pytest.raises(ValueError, match="bytes"):
        parse_size(text)


@pytest.mark.parametrize(("flags", "program"), [(AgentFlags, "agent"), (MasterFlags, "master")])
def test_names_are_those_of_mesos(flags: type[Flags], program: str) -> None:
    own = {
        "browser_hosts",
        "logins",
        "owner_only",
        *(
            ["confined_frameworks", "limits", "quick_agent_detection", "zk_logins", "zk_protect_root"]
            if program == "master"
            else ["volume_retention"]
        ),
    }
    if program == "agent":
        own |= {"enforce_container_mem", "group_users", "image_retention", "task_log_files", "task_log_size"}
        own |= {"check_task_ports", "close_volumes", "confined_users", "private_images", "task_process_limit"}
        own |= {"enforce_container_cpus", "limit_container_swap", "reserved_memory"}
    assert {*flags.declarations(), *flags.ACCEPTED, *CLUSTERD_FLAGS} == {*load_mesos_flags(program), *own}
    assert not set(flags.declarations()) & set(flags.ACCEPTED)


WORDS = {
    "boolean": ("true", "2"),
    "duration": ("1.5hrs", "15s"),
    "integer": ("3", "3.5"),
    "number": ("0.1", "x"),
    "size": ("32MB", "1.5GB"),
    "rate": ("1/10mins", "1/10m"),
    "percentage": ("95%", "0.95"),
}
"""For each kind of the inventory's catalogue a value that the programs take, and one that they refuse."""


@pytest.mark.parametrize(("flags", "program"), [(AgentFlags, "agent"), (MasterFlags, "master")])
def test_the_inventory_knows_what_values_are_refused(flags: type[Flags], program: str) -> None:
    given = REQUIRED if program == "agent" else []
    for name, kind in load_mesos_flags(program).items():
        if name in flags.ACCEPTED or name in ("help", "version", *CLUSTERD_FLAGS):
            continue
        good, bad = WORDS.get(kind, ("", ""))
        if good:
            assert load(flags, [*given, f"--{name}={good}"], {})
            with pytest.raises(FlagError):
                load(flags, [*given, f"--{name}={bad}"], {})
        else:
            free = flags.declarations()[name].kind
            assert "|" in kind or free in (TEXT, SECRET_TEXT, PATH, ZOOKEEPER, ACLS, DOMAIN), (
                f"{name} has a kind: say which"
            )


OWN_DEFAULTS = {"agent": {"reconfiguration_policy": "any"}, "master": {}}
"""Values that Apache Mesos does not have."""


@pytest.mark.parametrize(("flags", "program"), [(AgentFlags, "agent"), (MasterFlags, "master")])
def test_defaults_are_values_of_their_kind(flags: type[Flags], program: str) -> None:
    defaults = {name: flag.default for name, flag in (flags.ignored_declarations() | flags.declarations()).items()}
    for name, kind in load_mesos_flags(program).items():
        default = None if name in CLUSTERD_FLAGS else defaults[name]
        if default is not None and kind in KINDS:
            assert KINDS[kind].parse(default) == default, name
        elif default is not None and kind:
            assert default in (*kind.split("|"), OWN_DEFAULTS[program].get(name)), name


def test_the_inventory_knows_the_isolators() -> None:
    assert isolation._ALIASES.keys() | isolation._ALWAYS_ACTIVE | IGNORED_ISOLATORS.keys() <= ISOLATORS
    own = ISOLATORS - isolation._ALIASES.keys() - isolation._ALWAYS_ACTIVE - IGNORED_ISOLATORS.keys()
    assert own == {"cgroups/cpu", "cgroups/mem", "cgroups/pids", "disk/du", "namespaces/pid"}


def test_names_of_earlier_releases_work() -> None:
    flags, warnings = load(
        MasterFlags, ["--authenticate_slaves", "--slave_ping_timeout=20secs"], {"MESOS_AUTHENTICATE": "true"}
    )
    assert (flags.authenticate_agents, flags.agent_ping_timeout, flags.authenticate_frameworks) == (True, 20, True)
    assert warnings == []
    assert agent("--executor_secret_key=/key").jwt_secret_key == "/key"
    with pytest.raises(FlagError, match="duplicate flag 'authenticate_agents'"):
        load(MasterFlags, ["--authenticate_slaves", "--authenticate_agents"], {})
    for older, present in (MasterFlags.FORMER_NAMES | AgentFlags.FORMER_NAMES).items():
        assert (MASTER_FLAG if older in MasterFlags.FORMER_NAMES else AGENT_FLAG).parse(older) == present


@pytest.mark.parametrize(("flags", "program"), [(AgentFlags, "agent"), (MasterFlags, "master")])
def test_help_names_every_flag(flags: type[Flags], program: str) -> None:
    text = format_usage(flags, f"mesos-{program}")
    for name in flags.declarations():
        assert f"--{name}=VALUE" in text or f"--[no-]{name}" in text
    for name in flags.ACCEPTED:
        assert name in text
    assert max(map(len, text.splitlines())) <= 120


DEFAULTS_OF_THE_RECORDING = {
    "agent": {"fetcher_cache_dir", "runtime_dir", "systemd_enable_support", "launcher", "isolation"},
    "master": set(),
}
"""Flags whose recorded value was given on the command line of the recording, and is no default."""


@pytest.mark.parametrize(("flags", "program"), [(AgentFlags, "agent"), (MasterFlags, "master")])
def test_shown_as_recorded(flags: type[Flags], program: str) -> None:
    lines = (
        RECORDED.joinpath(f"{program}.jsonl" if program == "agent" else "master-flags.jsonl").read_text().splitlines()
    )
    recorded = next(json.loads(line) for line in lines if '"GET_flags"' in line)["response"]["body"]["flags"]
    given = ["ip", "log_dir", "work_dir", *(["attributes", "master"] if program == "agent" else [])]
    shown = load(flags, [f"--{name}={recorded[name]}" for name in given], {})[0].format_values()
    for name in DEFAULTS_OF_THE_RECORDING[program]:
        shown[name] = recorded[name]
    assert shown == recorded | OWN_DEFAULTS[program]


@pytest.mark.parametrize("program", ["master", "agent"])
def test_programs_print_the_version_of_mesos(program: str) -> None:
    command = [sys.executable, "-m", f"mesosctl.runtime.{program}", "--version"]
    assert subprocess.run(command, capture_output=True, text=True, check=True).stdout == "mesos 1.11.0\n"


def test_program_prints_help_and_complains() -> None:
    code = (
        "from mesosctl.runtime.daemon import Daemon, main; from mesosctl.runtime.flags.agent import AgentFlags;"
        "main(Daemon('mesos-agent', AgentFlags, None, ()))"
    )

    def run(*arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([sys.executable, "-c", code, *arguments], capture_output=True, text=True, check=False)

    shown = run("--help")
    assert (shown.returncode, shown.stderr) == (0, "")
    assert shown.stdout.startswith("Usage: mesos-agent [options]\n")
    refused = run("--nope=1")
    assert (refused.returncode, refused.stdout) == (1, "")
    assert refused.stderr.startswith("Failed to load unknown flag 'nope'\n")


def test_the_inventory_knows_the_unsupported_flags() -> None:
    """GOLDEN=update writes the toolkit's copy."""
    lines = []
    for program, flags in (("master", MasterFlags), ("agent", AgentFlags), ("marathon", MarathonFlags)):
        entries = [(name, "", ignored) for name, ignored in flags.ACCEPTED.items()]
        entries += [(name, *item) for name, values in flags.ACCEPTED_VALUES.items() for item in values.items()]
        lines += sorted(
            f"{program}\t{name}\t{value}\t{ignored.default or ''}\t{ignored.reason}\n"
            for name, value, ignored in entries
            if not ignored.is_harmless
        )
    copy = Path(settings.__file__).with_name("unsupported-flags.txt")
    if os.environ.get("GOLDEN") == "update":
        copy.write_text("".join(lines))
    assert copy.read_text() == "".join(lines)


def test_only_flags_that_ask_for_something_missing_are_reported() -> None:
    flags = {
        "authorizer": "local",
        "cgroups_limit_swap": "true",
        "docker_volume_chown": "0",
        "enforce_container_ports": "false",
        "isolation": "cgroups/mem, linux/nnp,docker/runtime",
        "launcher_dir": "/opt/mesos",
    }
    subjects = [subject for _, subject, _ in find_unsupported_flags("agent", flags)]
    assert subjects == ["`cgroups_limit_swap`", "`linux/nnp` in `isolation`"]
