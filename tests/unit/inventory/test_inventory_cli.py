"""`mesosctl init`, `validate` and `schema`, and the ways in which a command gets its inventory."""

import json
import os
from pathlib import Path

import click
import pytest
import yaml
from click.testing import CliRunner

from mesosctl.cli import COMMANDS
from mesosctl.cli.common import inventory_only_option, inventory_option
from mesosctl.cli.setup import inventory as commands
from mesosctl.errors import ExitCode
from tests.unit.cli.command_line import run as mesosctl

EXAMPLE = Path(__file__).parents[3] / "inventory.example.yaml"
GOOD = "name: demo\nhosts:\n  n1: {address: 192.0.2.1, roles: [master, agent]}\n"


@pytest.fixture(autouse=True)
def _folder(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
    monkeypatch.delenv("MESOSCTL_INVENTORY", raising=False)


def test_help_lines_are_those_of_the_commands() -> None:
    for name in ("init", "validate", "schema"):
        command = getattr(commands, name)
        assert command.short_help == COMMANDS[name][1]
        assert command.help.startswith(COMMANDS[name][1])


def test_init_accepts_hosts_from_a_windows_file() -> None:
    from_windows = CliRunner().invoke(commands.init, ["-o", "-", "\ufeff192.0.2.1\r", "\r", "192.0.2.2\r"])
    assert from_windows.output == CliRunner().invoke(commands.init, ["-o", "-", "192.0.2.1", "192.0.2.2"]).output
    assert from_windows.exit_code == ExitCode.OK


def test_init_then_validate() -> None:
    done = mesosctl("init", "--name", "demo", "a=ops@192.0.2.1:2222", "b.example.com", "[2001:db8::1]")
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout == "inventory.yaml written; next: mesosctl bootstrap inventory.yaml\n"
    done = mesosctl("validate")
    assert (done.returncode, done.stdout) == (0, "inventory.yaml: valid, cluster demo with 3 hosts\n")
    assert done.stderr == ""
    text = Path("inventory.yaml").read_text()
    assert "  a:\n    address: 192.0.2.1\n" in text
    assert '  node1:\n    address: "2001:db8::1"\n' in text


@pytest.mark.parametrize("options", [(), ("--open",)])
def test_a_new_cluster_is_secure_unless_it_is_to_be_open(options: tuple[str, ...]) -> None:
    text = mesosctl("init", "h1", "-o", "-", *options).stdout
    document = yaml.safe_load(text)
    assert document["secure"] is (not options)
    assert "defaults" not in document


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ("--masters m=192.0.2.1 --slaves a,b --monitoring m", {"m": "ZMTO", "a": "A", "b": "A"}),
        ("a --masters m --zookeepers z --marathons a --agents ops@z", {"a": "T", "m": "M", "z": "ZA"}),
        ("m a b c --ingress c --agents m", {"m": "ZMTA", "a": "ZMT", "b": "ZMT", "c": "I"}),
        ("a --masters m --domain example.com", {"a": "AI", "m": "ZMTI"}),
        ("--masters m", {"m": "ZMTA"}),
    ],
)
def test_init_can_be_told_roles(arguments: str, expected: dict[str, str]) -> None:
    letters = {"zookeeper": "Z", "master": "M", "marathon": "T", "agent": "A", "ingress": "I", "monitoring": "O"}
    assert CliRunner().invoke(commands.init, arguments.split()).exit_code == 0
    document = yaml.safe_load(Path("inventory.yaml").read_text())
    assert {name: "".join(map(letters.get, host["roles"])) for name, host in document["hosts"].items()} == expected
    assert "optional_roles" not in document, "a role that was asked for is never left out"


def test_init_writes_the_key_and_the_domains() -> None:
    Path("my key").touch()
    Path("site").mkdir()
    domains = ("--domain", "*.Apps.example", "--domain", "shop.example", "--domain", "shop.example")
    assert mesosctl("init", "h1", "--key", "my key", *domains, "-o", "site/inventory.yaml").returncode == 0
    document = yaml.safe_load(Path("site/inventory.yaml").read_text())
    assert document["ssh"]["key"] == str(Path("my key").absolute())
    assert document["ingress"] == {"domains": ["*.apps.example", "shop.example"]}
    assert mesosctl("validate", "site/inventory.yaml").stderr == ""


def test_init_never_overwrites() -> None:
    Path("inventory.yaml").write_text("precious")
    done = mesosctl("init", "h1")
    assert (done.returncode, done.stdout) == (ExitCode.REFUSED, "")
    assert "inventory.yaml already exists" in done.stderr
    assert Path("inventory.yaml").read_text() == "precious"
    assert os.listdir() == ["inventory.yaml"]


def test_init_to_another_place() -> None:
    done = mesosctl("init", "h1", "--output", "-")
    assert done.stdout.startswith("# The inventory")
    assert os.listdir() == []
    assert mesosctl("init", "h1", "--output", "other.yaml").returncode == 0
    assert os.listdir() == ["other.yaml"]
    assert mesosctl("init", "h1", "--output", "no/such/folder.yaml").returncode == ExitCode.USAGE


@pytest.mark.parametrize(
    ("hosts", "words"),
    [
        (["h1", "h1"], "h1 is given twice"),
        (["a=192.0.2.1", "b=192.0.2.1"], "the same address"),
        (["192.0.2.300"], "is not a host name or IP address"),
        (["h1:0"], "is not a valid host"),
        (["h1:99999"], "is not a valid host"),
        (["@h1"], "is not a valid host"),
        (["a b"], "is not a host name"),
        (["x_y=h1"], "is not a host name"),
        (["="], "is not a valid host"),
        (["--name", "a/b", "h1"], "is not a name"),
        (["--domain", "https://shop.example", "h1"], "is not a host name"),
        (["--domain", "shop.example", "--open", "h1"], "--domain needs the certificate authority"),
        (["--masters", "a=h1", "--agents", "b=h1"], "has the name b here, but a"),
        (["--from", "--masters", "h1"], "--from reads the roles"),
        (["--key", "missing", "h1"], "does not exist"),
        ([], "Missing argument"),
    ],
)
def test_init_of_what_is_no_host(hosts: list[str], words: str) -> None:
    done = mesosctl("init", *hosts)
    assert done.returncode == ExitCode.USAGE
    assert words in done.stderr
    assert "Traceback" not in done.stderr
    assert os.listdir() == []


def test_validate_prints_all_problems() -> None:
    Path("i.yaml").write_text(GOOD + "prot: 1\nssh: {password: hunter2}\n")
    done = mesosctl("validate", "i.yaml")
    assert done.returncode == ExitCode.INVALID_INVENTORY
    assert done.stdout == ""
    assert done.stderr.startswith(
        "i.yaml:4:1: error: unknown key `prot`\n  prot: 1\n  ^\n  expected: one of name, extends, defaults"
    )
    assert "i.yaml:5:17: warning: the inventory contains a secret" in done.stderr
    assert done.stderr.endswith("i.yaml: 1 error, 1 warning\n")
    assert "hunter2" not in done.stderr


def test_validate_with_warnings_only() -> None:
    Path("i.yaml").write_text(GOOD + "ssh: {password: hunter2}\n")
    done = mesosctl("validate", "i.yaml")
    assert (done.returncode, done.stdout) == (0, "i.yaml: valid, cluster demo with 1 host; 1 warning\n")
    assert "warning: the inventory contains a secret" in done.stderr


@pytest.mark.parametrize(
    ("line", "count"), [("", 0), ("secure: false", 0), ("defaults: 3", 0), ("defaults: 2", 1), ("defaults: 1", 1)]
)
def test_validate_warns_of_the_defaults_of_an_earlier_release(line: str, count: int) -> None:
    Path("inventory.yaml").write_text(GOOD + line)
    result = json.loads(CliRunner().invoke(commands.validate, ["-o", "json"]).stdout)
    assert result["valid"]
    assert sum("defaults of an earlier release" in problem["message"] for problem in result["problems"]) == count


@pytest.mark.parametrize("command", ["validate", "app list"])
def test_an_inventory_with_the_other_suffix_is_noticed(command: str) -> None:
    Path("inventory.yml").write_text(GOOD)
    done = mesosctl(*command.split())
    assert done.returncode == ExitCode.USAGE
    assert "-i inventory.yml" in done.stderr


def test_validate_as_json() -> None:
    Path("i.yaml").write_text(GOOD + "prot: 1\n")
    done = mesosctl("validate", "i.yaml", "--output", "json")
    assert (done.returncode, done.stderr) == (ExitCode.INVALID_INVENTORY, "")
    result = json.loads(done.stdout)
    assert (result["valid"], result["cluster"], result["hosts"]) == (False, None, [])
    (problem,) = result["problems"]
    assert (problem["severity"], problem["line"], problem["column"]) == ("error", 4, 1)
    Path("i.yaml").write_text(GOOD + "secure: false")
    result = json.loads(mesosctl("validate", "i.yaml", "--output", "json").stdout)
    valid = {"inventory": "i.yaml", "valid": True, "cluster": "demo", "hosts": ["n1"], "problems": []}
    assert result == valid | {"notes": ["left out, because no host runs Marathon: names.enabled"]}


def test_validate_shows_where_each_setting_comes_from() -> None:
    Path("i.yaml").write_text("masters: m\nselinux: disabled\ndistribution: clusterd\nagents: m\n")
    done = mesosctl("validate", "--effective", "i.yaml")
    lines = {" ".join(line.split()) for line in done.stdout.splitlines()}
    assert lines >= {
        "selinux: disabled # i.yaml:2",
        "secure: true # default",
        "names.enabled: false # left out: only the bundled runtime supports that",
        "mesos.prefix: /usr # derived",
        "zookeeper.heap: 512 # built-in",
    }
    assert done.stderr.startswith("note: left out, because only the bundled runtime supports that: hardening.")
    settings = json.loads(mesosctl("validate", "--effective", "i.yaml", "-o", "json").stdout)["settings"]
    origin = {"origin": "inventory", "file": "i.yaml", "line": 2, "note": ""}
    assert {"key": "selinux", "value": "disabled", **origin} in settings


def test_validate_without_secrets() -> None:
    Path("i.yaml").write_text(GOOD + "ssh: {password: env:NO_SUCH_VARIABLE}\n")
    assert mesosctl("validate", "i.yaml").returncode == ExitCode.INVALID_INVENTORY
    assert mesosctl("validate", "i.yaml", "--no-secrets").returncode == ExitCode.OK


def test_schema_is_json() -> None:
    schema = json.loads(mesosctl("schema").stdout)
    assert schema["$schema"] == "https://json-schema.org/draft/2020-12/schema"
    assert schema["additionalProperties"] is False


def test_every_way_to_name_the_inventory() -> None:
    Path("a.yaml").write_text(GOOD)
    Path("b.yaml").write_text(GOOD.replace("demo", "other"))
    assert "cluster demo" in mesosctl("validate", "a.yaml").stdout
    assert "cluster demo" in mesosctl("validate", "-i", "a.yaml").stdout
    assert "cluster other" in mesosctl("validate", MESOSCTL_INVENTORY="b.yaml").stdout
    assert "cluster demo" in mesosctl("validate", "a.yaml", MESOSCTL_INVENTORY="b.yaml").stdout
    assert "cluster demo" in mesosctl("validate", "--inventory", "a.yaml", MESOSCTL_INVENTORY="b.yaml").stdout
    assert "cluster demo" in mesosctl("validate", "a.yaml", "-i", "a.yaml").stdout
    twice = mesosctl("validate", "a.yaml", "-i", "b.yaml")
    assert (twice.returncode, "given twice" in twice.stderr) == (ExitCode.USAGE, True)
    nothing = mesosctl("validate")
    assert (nothing.returncode, "no inventory given" in nothing.stderr) == (ExitCode.USAGE, True)
    Path("inventory.yaml").write_text(GOOD)
    assert "cluster demo" in mesosctl("validate").stdout


def test_commands_with_arguments_of_their_own() -> None:
    seen: list[tuple[Path, str]] = []

    @click.command()
    @click.argument("folder")
    @inventory_only_option
    def render(inventory: Path, folder: str) -> None:
        seen.append((inventory, folder))

    @click.command()
    @inventory_option
    @click.option("--yes", is_flag=True)
    def bootstrap(inventory: Path, yes: bool) -> None:
        """Words of help."""
        seen.append((inventory, str(yes)))

    render.main(["out", "-i", "x.yaml"], standalone_mode=False)
    bootstrap.main(["y.yaml", "--yes"], standalone_mode=False)
    assert seen == [(Path("x.yaml"), "out"), (Path("y.yaml"), "True")]
    assert bootstrap.help == "Words of help."
