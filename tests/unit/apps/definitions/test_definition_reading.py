"""Ambiguous and oversized definitions, folders, `--var`, and the default network."""

import json
import os
import re
from pathlib import Path

import pytest

from mesosctl.apps.definitions.documents import parse_text
from mesosctl.apps.definitions.edit import collect_changed_fields
from mesosctl.apps.definitions.files import file_warnings, read, read_all
from mesosctl.apps.definitions.variables import parse_variables
from mesosctl.apps.operations.admission import make_refusal_error
from mesosctl.apps.operations.default_network import add_default_network
from mesosctl.errors import ExitCode, UsageError
from mesosctl.shared.marathon_model import app_json, parse_app
from mesosctl.shared.marathon_model.answers.verdict import Code, Finding, Verdict
from mesosctl.support.user_files import DEFINITIONS, MAX_ITEMS, MAX_VALUES

ROOT = Path(__file__).parents[4]


def parse(text: str, **variables: str) -> dict:
    [document], warnings, doubts, _ = parse_text(text, "f.yaml", variables)
    assert (warnings, doubts) == ((), ())
    return document


def refusal(text: str, **variables: str) -> str:
    with pytest.raises(UsageError) as raised:
        parse_text(text, "f.yaml", variables)
    return str(raised.value)


class TestAmbiguities:
    @pytest.mark.parametrize(
        ("text", "line", "fix"),
        [
            ("schedules:\n  - {id: s, cron: 0 9 * * 1,3,5}", 2, '- {id: s, cron: "0 9 * * 1,3,5"}'),
            ("env: {A: a,b, B: high,default,low}", 1, 'env: {A: "a,b", B: "high,default,low"}'),
            ("env: {A: x,A}", 1, 'env: {A: "x,A"}'),
            ("env:\n  <<: {A: a,b}", 2, '<<: {A: "a,b"}'),
            ("env: {\n  A: a,\n  b}", 2, 'A: "a, b"'),
            ("run: {cpus: 0,5, mem: 1,024}", 1, "run: {cpus: 0.5, mem: 1024}"),
            ("id: db\ncmd: x\nid: web", 3, ": ---"),
            ("id: g\napps:\n- id: db\n  id: web", 4, "- id: web"),
            ('{"id": "db",\n"id": "web"}', 2, '[{"id": "db", …}, {"id": "web", …}]'),
            ("labels: {A: b}\ncmd: x\nlabels: {C: d}", 3, "labels is given twice, first in line 1"),
            ("id: g\napps: [{id: db}]\napps: [{id: web}]", 3, "join the two"),
            ("containers:\n- environment: {_JAVA: a, _JAVA: b}", 2, "_JAVA is given twice"),
            ('{"run": {"cmd": "a\\"[",\n  "mem": -1e3, "cmd": "b"}}', 2, "2:16: cmd is given twice"),
            ("args: [--tables, users,orders]", 1, "1:18: a comma separates two items of args"),
            ("mem: 0100", 1, "write mem: 100,"),
            ("apps:\n- instances: 010", 2, "write instances: 10,"),
            ("containers:\n- resources: {mem: 0100}", 2, "write mem: 100,"),
            ("run:\n  mem: 0100", 2, "write mem: 100,"),
            ("ports: [22:22]", 1, "without a colon"),
            ("cmd: echo status: ok", 1, 'cmd: "echo status: ok"'),
            ("cmd: [ -f x ] && y", 1, 'cmd: "[ -f x ] && y"'),
            ("env:\n  PW: !abc", 2, 'PW: "!abc"'),
            ("env:\n  A: {{ foo }}", 2, 'A: "{{ foo }}"'),
            ("env:\n  A: !!binary aGk=", 2, "in quotes"),
            ("docker: {image: shop:${var.TAG}, a: b}", 1, 'docker: {image: "shop:${var.TAG}", a: b}'),
            ("id: a\ncmd: \a", 2, "remove it"),
            ("mem: 0x_", 1, "not a valid int"),
        ],
    )
    def test_a_refusal_has_the_line_and_what_to_write(self, text: str, line: int, fix: str) -> None:
        message = refusal(text)
        assert message.startswith(f"f.yaml:{line}:")
        assert fix in message

    @pytest.mark.parametrize("text", ["env: {PASSWORD: hunter2,x, A: b,c}", "env:\n  TOKEN: @hunter2"])
    def test_a_suggestion_shows_no_password(self, text: str) -> None:
        assert "hunter2" not in refusal(text)

    @pytest.mark.parametrize(
        ("text", "expected"),
        [
            ("instances: 07\ncpus: 00.5\nmem: 0x40", {"instances": 7, "cpus": 0.5, "mem": 64}),
            ("env: {A: b}\nenv:\n  A: b", {"env": {"A": "b"}}),
            ('{"//": "a", "//": "${var.X}", "_": 1, "_": 2}', {"//": "${var.X}", "_": 2}),
            ("x-base: &base {mem: 1}\n<<: *base", {"mem": 1}),
            ("run:\n  shared: {a: &a x, b: [&b y]}\n  args: [*a, *b]", {"run": {"args": ["x", "y"]}}),
            ("enviroment: &a {}\nenv: &b {A: &c d}\nother: *a", {"enviroment": {}, "env": {"A": "d"}, "other": {}}),
            ("lastTaskFailure: {message: 'http://****@h'}", {"lastTaskFailure": {"message": "http://****@h"}}),
            ("id: 404", {"id": "404"}),
            ("id: 1.10", {"id": "1.10"}),
            ("env:\n  SEP: =", {"env": {"SEP": "="}}),
            ("env: {EMPTY:, A: b}", {"env": {"EMPTY": "", "A": "b"}}),
            ("env: {A: &x 1, B: *x, C: d}", {"env": {"A": "1", "B": "1", "C": "d"}}),
            ("mem: !!float 1\ncmd: !!str 010\nenv: !!map {}", {"mem": 1.0, "cmd": "010", "env": {}}),
            ("<<: {id: a, mem: 1}\n<<: {mem: 2}\nid: b", {"id": "b", "mem": 2}),
            ("constraints: [[hostname,UNIQUE]]", {"constraints": [["hostname", "UNIQUE"]]}),
        ],
    )
    def test_what_is_clear_is_accepted(self, text: str, expected: dict) -> None:
        assert parse(text) == expected

    @pytest.mark.parametrize(
        ("text", "code", "message"),
        [
            ("env:\n  PGPASS: #hunter2", "empty-value", "2:11: PGPASS is empty, because # begins a comment"),
            ("env:\n  L: &hunter2", "empty-value", "2:6: L is empty, because & begins an anchor"),
            ("env: {DEBUG, A: b}", "empty-value", "1:7: DEBUG has no colon"),
            ("id: a\ncmd: ${var.TGA}", "placeholder", "2:6: ${var.TGA} is not defined"),
            ('{"constraints": [["a", "IS",\n "${var.H}"]]}', "placeholder", "2:2: ${var.H} is not defined"),
            ("cmd: ${var.X:-1}", "placeholder", "1:6: `${var.` is not followed"),
            ("env:\n  ${var.X}: a", "placeholder", "2:3: ${var.X} is in a key"),
            ("id: /${APP}\ncmd: echo ${HOME}", "placeholder", "1:5: ${APP} is not filled in"),
            ("env: {A: '****'}", "placeholder", "1:10: A has **** in place of a value"),
        ],
    )
    def test_what_may_be_meant_is_a_doubt(self, text: str, code: str, message: str) -> None:
        [doubt] = parse_text(text, "f.yaml").doubts
        assert (doubt.code, doubt.message.startswith(f"f.yaml:{message}")) == (code, True), doubt
        assert "hunter2" not in str(doubt)

    def test_the_manual_and_the_examples_are_read_as_written(self) -> None:
        pages = [ROOT / "README.md", *ROOT.glob("docs/**/*.md"), *ROOT.glob("examples/**/*.md")]
        texts = [(page, block) for page in pages for block in re.findall(r"(?ms)^```yaml\n(.*?)^```", page.read_text())]
        texts += [(file, file.read_text()) for file in ROOT.glob("examples/**/*") if file.suffix in (".yaml", ".json")]
        # The other blocks are inventories and the files of other tools.
        field = r'(?m)^[ "-]*(id|run|cmd|args|env|labels|container|schedules|constraints|healthChecks)"?:'
        texts = [(file, text) for file, text in texts if re.search(field, text)]
        assert len(texts) > 30
        for file, text in texts:
            variables = dict.fromkeys(re.findall(r"\$\{var\.(\w+)\}", text), "1")
            content = parse_text(text, str(file), variables)
            assert (content.warnings, content.doubts) == ((), ()), text


class TestLimits:
    @pytest.mark.parametrize(
        ("text", "limit"),
        [
            ("a0: &a0 x\n" + "".join(f"a{i + 1}: &a{i + 1} [{f'*a{i}, ' * 9}]\n" for i in range(9)), "aliases expand"),
            (f"a: &a {'x' * 100_000}\nb: [{'*a, ' * 1000}]", "aliases expand"),
            ("a0: &a0 x\n" + "".join(f"a{i + 1}: &a{i + 1} [*a{i}]\n" for i in range(50)), "deeper than 40"),
            ("- " * 50, "deeper than 40"),
            ("[" * 5000 + "]" * 5000, "deeper than 40"),
            ("- a\n" * (MAX_ITEMS + 1), "50,000 items"),
            (json.dumps([0] * (MAX_ITEMS + 1)), "50,000 items"),
            ("," * (MAX_VALUES + 1), "2,000,000 values"),
            ('{"mem": ' + "1" * 5000 + "}", "more than 100 digits"),
        ],
        ids=range(9),
    )
    def test_a_refusal_names_the_file_and_the_limit(self, text: str, limit: str) -> None:
        assert re.match(rf"f\.yaml\b.*{limit}", refusal(text))

    def test_a_large_file_is_refused(self, tmp_path: Path) -> None:
        (tmp_path / "a.json").write_bytes(b" " * (DEFINITIONS.size + 1))
        with pytest.raises(UsageError, match=r"a\.json: cannot be read: it is larger than 16 MiB"):
            read(str(tmp_path / "a.json"))

    def test_the_largest_definition_that_marathon_accepts_is_read(self) -> None:
        app = {"id": "a", "cmd": "[" * 131_072, "env": {f"V{i}": "x," * 200 for i in range(2000)}}
        assert parse(json.dumps(app)) == parse("# YAML\n" + json.dumps(app)) == app


class TestFolders:
    @pytest.fixture
    def deploy(self, tmp_path: Path) -> Path:
        for name in ("deploy/web.yaml", "deploy/UP.YAML", "shared/db.yml", "other.yaml"):
            (tmp_path / name).parent.mkdir(exist_ok=True)
            (tmp_path / name).write_text(f"id: {Path(name).stem.lower()}")
        return tmp_path / "deploy"

    def test_links_and_capitals_are_read_and_each_file_once(self, deploy: Path) -> None:
        for name, target in {"data": "../shared", "data2": "../shared", "self": ".", "www.yaml": "web.yaml"}.items():
            (deploy / name).symlink_to(target)
        definitions = read_all([str(deploy), str(deploy / "web.yaml")])
        assert ([app.id for app in definitions], file_warnings(definitions)) == (["up", "db", "web"], ())

    @pytest.mark.parametrize("target", ["../missing", "..", "data"])
    def test_a_link_that_is_not_followed_is_refused(self, deploy: Path, target: str) -> None:
        (deploy / "data").symlink_to(target)
        with pytest.raises(UsageError, match="data: is a link"):
            read_all([str(deploy)])

    def test_an_unreadable_subfolder_is_refused(self, deploy: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        (deploy / "data").mkdir()
        iterdir = Path.iterdir

        # Permissions would not stop root.
        def refuse_data(folder: Path) -> object:
            if folder.name == "data":
                raise PermissionError(13, os.strerror(13), str(folder))
            return iterdir(folder)

        monkeypatch.setattr(Path, "iterdir", refuse_data)
        with pytest.raises(UsageError, match="data: cannot be read: Permission denied"):
            read_all([str(deploy)])

    @pytest.mark.parametrize("content", ["apps: [db.yaml]", "apps: {id: db}", "groups: [{id: h, pods: [[{id: p}]]}]"])
    def test_a_member_of_a_group_is_never_left_out(self, deploy: Path, content: str) -> None:
        (deploy / "group.yaml").write_text(f"id: g\n{content}")
        with pytest.raises(UsageError, match="is not a list of definitions"):
            read_all([str(deploy)])


class TestVariables:
    def test_the_field_decides_the_type(self) -> None:
        text = """
            id: /${var.ENV}/web
            instances: ${var.N}
            cpus: "${var.V}"
            requirePorts: ${var.B}
            cmd: ${var.V}
            env: {V: "${var.V}", instances: "${var.N}", OTHER: "${PORT0} $var.N ${N}"}
        """
        assert parse(text, ENV="staging", N="3", V="1.10", B="true") == {
            "id": "/staging/web",
            "instances": 3,
            "cpus": 1.1,
            "requirePorts": True,
            "cmd": "1.10",
            "env": {"V": "1.10", "instances": "3", "OTHER": "${PORT0} $var.N ${N}"},
        }

    @pytest.mark.parametrize(
        "template",
        [
            '{"apps": [{"container": {"portMappings": [{"containerPort": X}]}}]}',
            '{"scaling": {"instances": X}, "containers": [{"resources": {"mem": X}}]}',
            '{"run": {"mem": X}}',
        ],
    )
    def test_numbers_of_groups_pods_and_jobs(self, template: str) -> None:
        assert parse(template.replace("X", '"${var.N}"'), N="80") == json.loads(template.replace("X", "80"))

    @pytest.mark.parametrize(
        ("text", "value", "message"),
        [
            ("instances: ${var.X}", "010", "must be a number"),
            ("instances: ${var.X}", "", "must be a number"),
            ("mem: ${var.X}", "1e999", "must be a number"),
            ("requirePorts: ${var.X}", "1", "must be true or false"),
            ("id: /${var.X}/web", "", "leaves a gap in the id"),
        ],
    )
    def test_mistakes(self, text: str, value: str, message: str) -> None:
        assert message in refusal(text, X=value)

    def test_arguments(self) -> None:
        assert parse_variables(["A=1", "A=b=c", "EMPTY="]) == {"A": "b=c", "EMPTY": ""}
        for argument in ("A", "=1", "a b=1", "A=\udcff"):
            with pytest.raises(UsageError):
                parse_variables([argument])


@pytest.mark.parametrize(
    ("words", "env"),
    [
        (['env.PW={"secret":"k"}'], {"PW": {"secret": "k"}}),
        (["env.PW={secret: k}"], {"PW": {"secret": "k"}}),
        (["env.PW.secret=k"], {"PW": {"secret": "k"}}),
        (["env.pw.secret=k", "secrets.k.source=t/k"], {"pw": {"secret": "k"}}),
        (["env.jwt.secret=abc"], {"jwt.secret": "abc"}),
        (['env.JSON={"secret":"k","a":1}'], {"JSON": '{"secret":"k","a":1}'}),
    ],
)
def test_an_update_understands_a_reference_to_a_secret(words: list[str], env: dict) -> None:
    assert collect_changed_fields({"id": "/a"}, None, words)["env"] == env
    assert collect_changed_fields({"id": "/a", "containers": []}, None, words)["environment"] == env


class TestDefaultNetwork:
    CONTAINER = {"docker": {"image": "web"}, "portMappings": [{"containerPort": 80}]}  # noqa: RUF012
    APP = {"id": "/web", "container": CONTAINER}  # noqa: RUF012
    BRIDGED = APP | {"networks": [{"mode": "container/bridge"}]}

    def test_a_new_or_bridged_app_gets_the_bridge(self) -> None:
        for stored in (None, app_json(parse_app(self.BRIDGED))):
            assert add_default_network(self.APP, stored, ()) == (self.BRIDGED, ())

    def test_an_app_on_the_hosts_network_moves_only_when_it_changes(self) -> None:
        stored, changed = app_json(parse_app(self.APP)), self.APP | {"mem": 256}
        assert add_default_network(self.APP, stored, ()) == (self.APP, ())
        assert add_default_network(changed, stored, ["dropped-field"]) == (changed, ())
        assert add_default_network(changed, stored, (), creates_only=True) == (changed, ())

        app, [warning] = add_default_network(changed, stored, ())
        assert (app, "moves from the host's network" in warning) == (self.BRIDGED | {"mem": 256}, True)

    @pytest.mark.parametrize(
        "fields",
        [
            {"networks": [{"mode": "host"}]},
            {"ipAddress": {}},
            {"container": CONTAINER | {"docker": {"image": "web", "network": "HOST"}}},
            {"container": CONTAINER | {"portMappings": []}},
            {"container": "web"},
        ],
    )
    def test_other_apps_are_left_alone(self, fields: dict) -> None:
        assert add_default_network(self.APP | fields, None, ()).app == self.APP | fields


def test_an_unknown_field_reads_alike_for_apps_and_jobs() -> None:
    finding = Finding(Code.UNKNOWN_FIELD, "a", "/cpu", "is not a known field", "did you mean cpus?")
    for_app = make_refusal_error(Verdict(mistakes=(finding,)), command="app apply")
    for_job = make_refusal_error(Verdict(refusals=(finding,)), command="job apply")
    assert (for_app.exit_code, for_job.exit_code) == (ExitCode.USAGE, ExitCode.FAILED)
    assert str(for_app).splitlines()[:-1] == str(for_job).splitlines()[:-1]
