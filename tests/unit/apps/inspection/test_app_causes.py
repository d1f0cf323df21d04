"""The common mistakes are recognized, and their corrections are valid. Other situations get no advice."""

from types import SimpleNamespace

import pytest
import yaml

from mesosctl.apps.definitions.files import Definition
from mesosctl.apps.definitions.jobs import as_jobs
from mesosctl.apps.inspection.causes.buffering import explain_missing_output
from mesosctl.apps.inspection.causes.default_cpus import explain_cpu_shortage
from mesosctl.apps.inspection.causes.fetching import explain_unexecutable_file, explain_unfetchable_path
from mesosctl.apps.inspection.causes.finder import CauseFinder
from mesosctl.apps.inspection.causes.health_path import explain_health_error
from mesosctl.apps.inspection.causes.missing_file import explain_missing_file
from mesosctl.apps.inspection.causes.ports import explain_listeners, explain_port_in_use
from mesosctl.apps.inspection.causes.variables import explain_unexpanded_variable
from mesosctl.apps.inspection.causes.volume_path import explain_absolute_volume_path
from mesosctl.apps.inspection.logs import EXCERPT_COLUMNS, shorten_line
from mesosctl.apps.operations.run import read_definitions_to_run
from mesosctl.cli import screen
from mesosctl.clients.errors import Unavailable
from mesosctl.clients.state import Instance
from mesosctl.errors import UsageError
from mesosctl.shared.marathon_model import app_json, parse_app
from mesosctl.shared.marathon_model.answers.ports import TaskListener
from mesosctl.shared.marathon_model.secrets import secret_violations
from mesosctl.shared.marathon_model.validation import validate_app
from mesosctl.support.snippets import format_snippet, is_snippet_line, remove_snippets
from tests.unit.apps.answers import Clock, app, diagnosis, state, task, waiting

IMAGE = {"type": "DOCKER", "docker": {"image": "web"}}
BRIDGE = {"networks": [{"mode": "container/bridge"}], "container": IMAGE | {"portMappings": [{"containerPort": 3000}]}}
TWO_PORTS = {"portDefinitions": [{"port": 0}, {"port": 0}]}


def explain_ports(fields, *endpoints, host="a1"):
    spec = app_json(parse_app({"id": "/web", "cmd": "serve", **fields}))
    count = len(spec.get("portDefinitions") or spec["container"]["portMappings"])
    instance = Instance("t", "TASK_RUNNING", host, ports=(31000, 31001)[:count])
    listeners = [TaskListener(*port) if isinstance(port, tuple) else TaskListener("::", port) for port in endpoints]
    return explain_listeners(spec, instance, listeners)


class TestPorts:
    @pytest.mark.parametrize(
        ("fields", "listening", "changes"),
        [
            ({"cmd": "serve --port=8000"}, [8000], {"cmd": "serve --port=$PORT0"}),
            ({"cmd": "serve -b :8000 app-8000.py"}, [5005, 8000], {"cmd": "serve -b :$PORT0 app-8000.py"}),
            ({"cmd": "serve 127.0.0.1:8000"}, [("127.0.0.1", 8000)], {"cmd": "serve 0.0.0.0:$PORT0"}),
            ({"cmd": "serve localhost:$PORT0"}, [("::1", 31000)], {"cmd": "serve 0.0.0.0:$PORT0"}),
            ({"env": {"HTTP_PORT": "8000"}}, [8000], {"cmd": "export HTTP_PORT=$PORT0; serve"}),
            (
                {"cmd": "serve $PORT0 8000", "healthChecks": [{"portIndex": 1}], **TWO_PORTS},
                [8000, 31000],
                {"cmd": "serve $PORT0 $PORT1"},
            ),
            (BRIDGE, [80], {"container.portMappings.0.containerPort": 80}),
            (BRIDGE, [("127.0.0.1", 3000)], {}),
            ({"cmd": "sh -c 'serve 8000'"}, [8000], {}),
        ],
    )
    def test_a_mistake_is_corrected(self, fields, listening, changes):
        assert explain_ports(fields, *listening).changes == changes

    @pytest.mark.parametrize(
        ("fields", "listening"),
        [
            ({}, []),
            ({}, [9100, 31000]),
            (TWO_PORTS, [9100, 31001]),
            ({"healthChecks": [{"port": 8000}]}, [8000]),
            ({"healthChecks": [{"protocol": "COMMAND", "command": {"value": "redis-cli -p 8000 ping"}}]}, [8000]),
            ({"portDefinitions": [{"port": 0, "protocol": "udp"}]}, [8000]),
            (BRIDGE, [3000, 9100]),
        ],
    )
    def test_a_starting_or_working_app_has_no_mistake(self, fields, listening):
        assert explain_ports(fields, *listening) is None

    def test_loopback_is_enough_on_the_own_machine(self):
        assert explain_ports({}, ("127.0.0.1", 31000), host="localhost") is None

    def test_a_port_in_the_program_gets_a_line_of_code(self):
        assert explain_ports({"cmd": "python3 server.py"}, 8000).lines == ('port = int(os.environ["PORT0"])',)

    def test_an_image_on_the_hosts_network_gets_a_mapping(self):
        cause = explain_ports({"container": IMAGE}, 80)
        assert cause.changes["container.portMappings"] == [{"containerPort": 80}]

    @pytest.mark.parametrize("cmd", ["serve 8000 --password hunter2", "serve 8000 postgres://u:hunter2@db/"])
    def test_a_command_with_a_password_is_not_quoted(self, cmd):
        cause = explain_ports({"cmd": cmd}, 8000)
        assert "hunter2" not in f"{cause} {cause.format_assignments()}"

    def test_a_pod_is_told_the_variable_of_its_endpoint(self):
        pod = {"id": "/p", "containers": [{"name": "web", "endpoints": [{"name": "my-http", "hostPort": 0}]}]}
        cause = explain_listeners(pod, Instance("p", "TASK_RUNNING", "a1", ports=(31000,)), [TaskListener("::", 80)])
        assert "$ENDPOINT_MY_HTTP" in cause.problem

    def test_a_port_in_use_is_blamed_on_a_fixed_number(self):
        output = ["OSError: [Errno 98] Address already in use"]
        assert explain_port_in_use({"cmd": "serve 8000"}, output).changes == {"cmd": "serve $PORT0"}
        assert explain_port_in_use({"cmd": "serve $PORT0"}, output) is None


class TestFinder:
    def poll(self, listeners, *, seconds, **shown):
        """Return the cause after polling an app that never gets healthy, and the number of lookups."""
        lookups, clock = [], Clock()

        def look_up(id, instance):
            lookups.append(instance)
            if isinstance(listeners, Exception):
                raise listeners
            return listeners

        finder = CauseFinder(SimpleNamespace(listeners=look_up), clock)
        apps = {"/web": state(app(task(), cmd="serve 80", portDefinitions=[{}], healthChecks=[{}], **shown))}
        for _ in range(2 * seconds):
            causes = finder.examine_waiting_apps(apps)
            clock.sleep(0.5)
        return causes.get("/web"), len(lookups)

    def test_a_wrong_port_is_found_with_few_lookups(self):
        cause, lookups = self.poll([TaskListener("::", 80)], seconds=10, diagnosis=diagnosis())
        assert (cause.changes, lookups) == ({"cmd": "serve $PORT0"}, 2)

    @pytest.mark.parametrize("answer", [None, Unavailable("no leader")])
    def test_without_listeners_the_port_is_suggested_later(self, answer):
        assert self.poll(answer, seconds=10, diagnosis=diagnosis())[0] is None
        assert "not on a fixed port" in self.poll(answer, seconds=15, diagnosis=diagnosis())[0].advice

    def test_apache_marathon_is_not_asked(self):
        cause, lookups = self.poll(None, seconds=15)
        assert ("$PORT0" in cause.problem, lookups) == (True, 0)

    def test_an_app_that_answers_is_not_suspected_of_a_wrong_port(self):
        answering = diagnosis(deploying={"healthError": "503 Service Unavailable"})
        assert self.poll(None, seconds=15, diagnosis=answering)[0] is None


class TestMissingFile:
    @pytest.mark.parametrize(
        ("cmd", "line", "name"),
        [
            ("python3 a.py", "python3: can't open file '<sandbox>/a.py': [Errno 2] No such file", "a.py"),
            ("python3 -m shop", "/usr/bin/python3: No module named shop", "shop"),
            ("node src/a.js", "Error: Cannot find module '<sandbox>/src/a.js'", "src/a.js"),
            ("java -jar a.jar", "Error: Unable to access jarfile a.jar", "a.jar"),
            ("./run.sh", "sh: 1: ./run.sh: not found", "run.sh"),
            ("sh run.sh", "sh: 0: cannot open run.sh: No such file", "run.sh"),
            ("bash run.sh", "bash: run.sh: No such file or directory", "run.sh"),
            ("ruby a.rb", "ruby: No such file or directory -- a.rb (LoadError)", "a.rb"),
            ("cd shop && make", "sh: 1: cd: can't cd to shop", "shop"),
        ],
    )
    def test_the_file_is_named(self, cmd, line, name, tmp_path):
        cause = explain_missing_file({"cmd": cmd}, "a1", [line], tmp_path)
        assert cause.problem.startswith(f"{name} is not in the task's sandbox")
        assert parse_app({"id": "/web", "cmd": cmd, **yaml.safe_load("\n".join(cause.lines))}).fetch

    @pytest.mark.parametrize(
        ("cmd", "line", "corrected"),
        [
            ("python3 app/a.py -v", "can't open file '<sandbox>/app/a.py'", "python3 {}/app/a.py -v"),
            ("python3 $MESOS_SANDBOX/app/a.py", "can't open file '<sandbox>/app/a.py'", "python3 {}/app/a.py"),
            ("./app/a.py", "sh: 1: ./app/a.py: not found", "{}/app/a.py"),
            ("python3 -m app", "python3: No module named app", "export PYTHONPATH={}; python3 -m app"),
        ],
    )
    def test_on_the_own_machine_the_task_stays_in_its_sandbox(self, cmd, line, corrected, tmp_path):
        (tmp_path / "app").mkdir()
        (tmp_path / "app/a.py").touch()
        cause = explain_missing_file({"cmd": cmd}, "localhost", [line], tmp_path)
        assert cause.changes == {"cmd": corrected.format(tmp_path)}

    def test_on_a_cluster_the_code_is_packed_and_fetched(self, tmp_path):
        spec = {"id": "/notes/web", "cmd": "python3 app/a.py"}
        cause = explain_missing_file(spec, "a1", ["can't open file '<sandbox>/app/a.py'"], tmp_path)
        assert [line.strip() for line in str(cause).split("\n") if is_snippet_line(line)] == [
            "tar -czf web.tar.gz app",
            "fetch:",
            "- {uri: 'https://files.example.com/web.tar.gz'}",
        ]

    def test_a_folder_of_the_own_machine_is_packed_and_renamed(self, tmp_path):
        spec = {"id": "/web", "cmd": f"cd {tmp_path} && serve"}
        cause = explain_missing_file(spec, "a1", [f"sh: 1: cd: can't cd to {tmp_path}"], tmp_path)
        assert f"tar -czf web.tar.gz -C {tmp_path.parent} {tmp_path.name}\n" in cause.advice
        assert f"call it ./{tmp_path.name}." in cause.advice

    def test_a_file_that_the_command_does_not_name_is_not_blamed(self, tmp_path):
        assert explain_missing_file({"cmd": "serve"}, "a1", ["/etc/x: No such file or directory"], tmp_path) is None

    def test_a_missing_program_and_an_image_get_their_own_advice(self, tmp_path):
        assert "PATH on a1" in str(explain_missing_file({"cmd": "npm i"}, "a1", ["sh: 1: npm: not found"], tmp_path))
        in_image = explain_missing_file({"cmd": "./a", "container": IMAGE}, "a1", ["sh: ./a: not found"], tmp_path)
        assert in_image.lines == ("COPY a a",)

    def test_an_excerpt_keeps_the_end_of_a_long_line(self):
        sandbox = f"/var/lib/mesos/slaves/S1/frameworks/F-0000/executors/{'web' * 90}.1/runs/0a-1b"
        assert shorten_line(f"can't open '{sandbox}/a.py': gone") == "can't open '<sandbox>/a.py': gone"
        line = shorten_line(f"start {'x' * 1000} reason")
        assert (line[:5], line[-6:], len(line)) == ("start", "reason", EXCERPT_COLUMNS)


class TestFetch:
    def test_a_path_on_the_users_machine_is_not_on_the_agent(self, tmp_path):
        (tmp_path / "a.tgz").touch()
        message = f"Failed to fetch '{tmp_path}/a.tgz': [Errno 2] No such file or directory"
        assert "exists on your machine, but not on a1" in explain_unfetchable_path("a1", message, tmp_path).problem

    def test_a_relative_path_is_made_absolute(self, tmp_path):
        (tmp_path / "a.tgz").touch()
        cause = explain_unfetchable_path("localhost", "Failed to fetch 'a.tgz': A relative path was passed", tmp_path)
        assert yaml.safe_load("\n".join(cause.lines)) == {"fetch": [{"uri": f"{tmp_path}/a.tgz"}]}

    def test_a_folder_has_to_be_packed(self, tmp_path):
        cause = explain_unfetchable_path("a1", "Failed to fetch '/srv/web': [Errno 21] Is a directory", tmp_path)
        assert "/srv/web is a folder" in cause.problem

    def test_a_url_is_not_taken_for_a_path(self, tmp_path):
        assert explain_unfetchable_path("a1", "Failed to fetch 'ftp://f/a': No such file", tmp_path) is None

    def test_only_a_fetched_program_is_made_executable(self):
        spec = {"fetch": [{"uri": "https://f/a.tgz"}, {"uri": "https://f/run?key=1"}]}
        cause = explain_unexecutable_file(spec, ["sh: 1: ./run: Permission denied"])
        assert cause.changes == {"fetch.1.executable": True}
        assert explain_unexecutable_file(spec, ["sh: 1: /opt/other: Permission denied"]) is None


class TestVariables:
    def test_the_command_expands_the_value(self):
        cause = explain_unexpanded_variable({"cmd": "serve", "env": {"DB": "${MESOS_SANDBOX}/db"}})
        assert yaml.safe_load(cause.lines[0]) == {"cmd": 'export DB="${MESOS_SANDBOX}/db"; serve'}

    @pytest.mark.parametrize("env", [{"A": "pa$word"}, {"A": {"secret": "a"}}, {"SET": "$PORT0"}])
    def test_other_values_are_not_blamed(self, env):
        assert explain_unexpanded_variable({"cmd": "SET=$PORT0 serve", "env": env}) is None

    def test_a_password_is_not_quoted(self):
        cause = explain_unexpanded_variable({"cmd": "serve", "env": {"DB": "postgres://u:hunter2@$HOST/db"}})
        assert "hunter2" not in str(cause)


class TestAbsoluteVolumePath:
    def test_the_refusal_says_where_the_volume_will_be(self):
        volumes = [{"containerPath": "/var/data", "persistent": {"size": 8}}]
        (violation,) = validate_app(parse_app({"id": "/web", "cmd": "serve", "container": {"volumes": volumes}}))
        assert "needs an image" in violation.fix
        assert violation.fix.endswith("$MESOS_SANDBOX/data")

    def test_a_failed_mount_says_where_the_volume_will_be(self):
        spec = {"container": {"volumes": [{"containerPath": "/data", "hostPath": "/srv"}]}}
        message = "Mount point '/data' is an absolute path that does not exist on this agent"
        assert "$MESOS_SANDBOX/data" in explain_absolute_volume_path(spec, message).advice
        assert explain_absolute_volume_path(spec, "Command exited with status 1") is None


def test_only_the_status_404_is_blamed_on_the_path():
    spec = {"healthChecks": [{"protocol": "HTTP", "path": "/up"}]}
    assert "/up" in explain_health_error(spec, "404 Not Found").problem
    assert explain_health_error(spec, "Connection refused by a1:404") is None
    assert "TCP" in str(explain_health_error({"healthChecks": [{"path": "/"}]}, "HTTP status 404"))


@pytest.mark.parametrize(
    ("cpus", "reason", "is_blamed"),
    [(1.0, "InsufficientCpus", True), (4, "InsufficientCpus", False), (1.0, "InsufficientMemory", False)],
)
def test_the_default_cpu_is_blamed_on_apache_marathon_too(cpus, reason, is_blamed):
    assert bool(explain_cpu_shortage(state(app(cpus=cpus), waiting((reason, 2, 2))))) is is_blamed


@pytest.mark.parametrize(
    ("spec", "is_python"),
    [
        ({"cmd": "python3 worker.py"}, True),
        ({"container": IMAGE}, True),
        ({"cmd": "sleep 1d"}, False),
        ({"cmd": "python3 worker.py", "env": {"PYTHONUNBUFFERED": "1"}}, False),
    ],
)
def test_pythons_buffer_is_blamed_only_where_it_can_be_the_cause(spec, is_python):
    assert ("PYTHONUNBUFFERED" in str(explain_missing_output(spec))) is is_python


@pytest.mark.parametrize(
    ("used", "declared", "ending"),
    [
        ("shop/token", {}, "`secrets: {shop/token: {source: shop/token}}`"),
        ("other/token", {}, "`secrets: {other/token: {source: shop/token}}`"),
        ("token", {"db": {"source": "shop/db"}}, "entry to `secrets`: `token: {source: token}`"),
        ("shop/db", {"db": {"source": "shop/db"}}, "`{secret: db}`"),
    ],
)
def test_an_undeclared_secret_gets_its_declaration(used, declared, ending):
    spec = parse_app({"id": "/shop/web", "cmd": "serve", "env": {"A": {"secret": used}}, "secrets": declared})
    (violation,) = secret_violations(spec)
    assert violation.fix.endswith(ending)


class TestJobWrittenLikeAnApp:
    def suggest(self, body):
        with pytest.raises(UsageError, match="is written like an app") as raised:
            as_jobs([Definition("job.yaml", body)])
        lines = filter(is_snippet_line, raised.value.fix.split("\n"))
        return raised.value.fix, yaml.safe_load("\n".join(lines))

    def test_the_whole_job_is_shown_without_the_values_of_variables(self):
        fields = {"container": IMAGE, "mem": 64, "env": {"A": "hunter2", "B": {"secret": "b"}}, "instances": 1}
        fix, job = self.suggest({"id": "/shop/dump", "cmd": "dump", "cron": "0 3 * * *", "timezone": "UTC", **fields})
        run = {"cmd": "dump", "mem": 64, "env": {"A": "…", "B": {"secret": "b"}}, "docker": {"image": "web"}}
        schedules = [{"id": "default", "timezone": "UTC", "cron": "0 3 * * *"}]
        assert job == {"id": "shop.dump", "run": run | {"cpus": 0.1}, "schedules": schedules}
        assert "(without instances)" in fix

    @pytest.mark.parametrize("junk", [None, 3, "x", [1], {"a": [2]}])
    def test_values_of_any_type_are_tolerated(self, junk):
        fields = dict.fromkeys(("id", "cmd", "command", "container", "env", "schedule", "image"), junk)
        assert "run" in self.suggest(fields)[1]


class TestOptionsOfRun:
    def read(self, *files, **options):
        source = {"cmd": None if files else "serve", "id": None if files else "web"}
        return read_definitions_to_run(files, instances=None, image=None, port=None, **source, **options)[0].body

    def test_they_override_a_file_and_keep_its_other_variables(self, tmp_path):
        (tmp_path / "web.yaml").write_text("{id: web, cmd: serve, cpus: 2, mem: 32, env: {A: a, B: b}}")
        body = self.read(str(tmp_path / "web.yaml"), cpus=0.5, variables=["B=x=y", "C="])
        assert (body["cpus"], body["mem"], body["env"]) == (0.5, 32, {"A": "a", "B": "x=y", "C": ""})

    @pytest.mark.parametrize("options", [{"variables": ["A"]}, {"variables": ["=a"]}, {"mem": float("nan")}])
    def test_bad_values_are_refused(self, options):
        with pytest.raises(UsageError):
            self.read(**options)

    def test_they_are_refused_for_a_group(self, tmp_path):
        (tmp_path / "shop.yaml").write_text("{id: shop, apps: []}")
        with pytest.raises(UsageError, match="single app"):
            self.read(str(tmp_path / "shop.yaml"), mem=64)


def test_a_snippet_is_neither_wrapped_nor_part_of_json(monkeypatch):
    monkeypatch.setattr(screen, "get_line_width", lambda err: 20)
    message = "Write this:" + format_snippet(["cmd: serve --with many long options"])
    assert screen.wrap_message(message) == message
    assert remove_snippets(message) == "Write this:"


@pytest.mark.parametrize(("earlier_path", "blames_check"), [("/", False), ("/up", True)])
def test_a_check_that_has_passed_before_is_not_blamed_for_a_404(monkeypatch, earlier_path, blames_check):
    earlier = {"healthChecks": [{"path": earlier_path}]}
    monkeypatch.setattr("mesosctl.apps.inspection.causes.finder.fetch_version", lambda *_: earlier)
    failing = diagnosis(deploying={"healthError": "404 Not Found"}, lastGood="v1")
    apps = {"/web": state(app(task(), healthChecks=[{"path": "/"}], diagnosis=failing))}

    cause = CauseFinder(SimpleNamespace(), Clock()).examine_waiting_apps(apps)["/web"]
    assert (bool(cause.changes), "repair the app" in cause.advice) == (blames_check, not blames_check)
