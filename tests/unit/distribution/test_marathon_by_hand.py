"""Marathon's bin/start on a host where Marathon is a service. The release's Python and systemctl are fakes."""

import subprocess

import pytest

from mesosctl.distribution import bundled
from mesosctl.model.distribution import Platform

GUIDE = ("--master", "zk://m1:2181/mesos", "--zk", "zk://m1:2181/marathon")
CHECK = "lib/mesosctl/marathon-by-hand.sh"


@pytest.fixture(scope="module")
def release():
    return bundled.collect_entries(
        Platform(interpreter="/usr/bin/python3", python=(3, 11), architecture="x86_64", libc="glibc 2.36"), {}
    )


@pytest.fixture
def start(release, tmp_path):
    """A function that runs ./bin/start in Marathon's home, and returns its exit status and its output."""

    def write(path, text):
        file = tmp_path / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(0o755)

    write("release/marathon/bin/start", release["marathon/bin/start"].content.decode())
    check = release[CHECK].content.decode()
    write(f"release/{CHECK}", check.replace("/run/systemd", f"{tmp_path}/systemd"))
    write("release/lib/mesosctl/bin/python3", "#!/bin/sh\necho started\n")
    write("path/systemctl", '#!/bin/sh\necho "$STATE"\n')
    write("home/bin/start-marathon", "")
    (tmp_path / "home/bin/start").symlink_to(tmp_path / "release/marathon/bin/start")
    (tmp_path / "systemd/system").mkdir(parents=True)

    def run(*arguments, state, secured=False, **variables):
        if secured:
            write("home/conf/credentials.env", "")
        environment = {"PATH": f"{tmp_path}/path:/usr/bin:/bin", "STATE": state, **variables}
        done = subprocess.run(
            ["./bin/start", *arguments], cwd=tmp_path / "home", env=environment, capture_output=True, text=True
        )
        return done.returncode, done.stdout + done.stderr

    return run


@pytest.mark.parametrize(
    ("arguments", "state", "secured", "advice"),
    [
        (GUIDE, "active", False, "already running"),
        (GUIDE, "active", True, "run mesosctl status on the control machine"),
        (GUIDE, "activating", True, "already running"),
        ((), "active", True, "already running"),
        (GUIDE, "inactive", True, "sudo systemctl start marathon"),
        (("\N{EN DASH}master", "m1:5050"), "failed", False, "two hyphens"),
    ],
)
def test_the_guides_line_gets_one_line_of_advice(start, arguments, state, secured, advice):
    status, output = start(*arguments, state=state, secured=secured)
    assert (status, len(output.splitlines())) == (107, 1)
    assert advice in output


def test_an_account_that_cannot_ask_systemd_sees_the_running_unit(start, tmp_path):
    assert start(*GUIDE, state="") == (0, "started\n")
    (tmp_path / "systemd/units").mkdir()
    (tmp_path / "systemd/units/invocation:marathon.service").symlink_to("0123")
    assert "already running" in start(*GUIDE, state="")[1]


def test_the_guides_line_starts_the_stopped_marathon_of_an_open_cluster(start):
    assert start(*GUIDE, state="inactive") == (0, "started\n")


@pytest.mark.parametrize(
    "more", ["--http_port 8080", "--https_port=8443", "--framework_name own", "--help", "--version"]
)
def test_the_service_and_separate_marathons_start(start, more):
    assert start(*GUIDE, *more.split(), state="active", secured=True) == (0, "started\n")


def test_a_port_in_the_environment_counts_too(start):
    assert start(*GUIDE, state="active", MARATHON_HTTP_PORT="8081") == (0, "started\n")


def test_nothing_is_checked_where_mesosctl_installed_no_service(start, tmp_path):
    (tmp_path / "home/bin/start-marathon").unlink()
    assert start(*GUIDE, state="active") == (0, "started\n")
