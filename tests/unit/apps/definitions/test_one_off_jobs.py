"""The temporary job that `job run --app` makes from an app."""

import re
from typing import Any

import pytest

from mesosctl.apps.definitions.one_off_jobs import OneOffTask, define_job_for_app, list_omitted_volumes
from mesosctl.errors import MesosctlError
from mesosctl.shared.marathon_model import App, Setup, parse_app
from mesosctl.shared.marathon_model.job import make_job_app
from mesosctl.shared.marathon_model.job_admission import admit_job

WEB = {
    "id": "/shop/web",
    "args": ["serve"],
    "cpus": 0.5,
    "mem": 512,
    "instances": 3,
    "env": {"MODE": "live", "PASSWORD": {"secret": "password"}},
    "secrets": {"password": {"source": "shop/password"}},
    "labels": {"HAPROXY_0_VHOST": "shop.example.com"},
    "constraints": [["hostname", "UNIQUE"], ["arch", "CLUSTER", "arm"], ["rack", "CLUSTER"], ["rack", "UNLIKE", "r1"]],
    "healthChecks": [{"path": "/"}],
    "networks": [{"mode": "container/bridge"}],
    "container": {
        "type": "DOCKER",
        "docker": {
            "image": "shop:1",
            "parameters": [
                {"key": "workdir", "value": "/srv"},
                {"key": "volume", "value": "/data:/data"},
                {"key": "publish", "value": "80:80"},
            ],
        },
        "portMappings": [{"containerPort": 80, "labels": {"VIP_0": "/shop/web:80"}}],
        "volumes": [
            {"containerPath": "data", "persistent": {"size": 1}},
            {"containerPath": "/var/lib/data", "hostPath": "data", "mode": "RW"},
            {"containerPath": "/uploads", "hostPath": "/srv/uploads", "mode": "RW"},
            {"containerPath": "/etc/password", "secret": "password"},
        ],
    },
}


def make_task(app: dict[str, Any], own_groups: list[str] | None = None, **options: Any) -> App:
    """Return what Marathon would launch for the app's job."""
    job = define_job_for_app(OneOffTask(cmd="migrate", **options), parse_app(app), own_groups)
    return make_job_app(admit_job(job, Setup(secrets=True)))


def test_job_gets_the_settings_of_the_app_but_not_its_data_or_traffic() -> None:
    app, task = parse_app(WEB), make_task(WEB)
    for name in ("env", "secrets", "cpus", "mem", "networks"):
        assert getattr(task, name) == getattr(app, name), name
    assert task.container
    assert task.container.docker
    assert (task.cmd, task.args, task.container.docker.image) == ("migrate", (), "shop:1")
    assert [parameter.key for parameter in task.container.docker.parameters] == ["workdir"]
    assert [(rule.fieldName, rule.operator) for rule in task.constraints] == [("arch", "IS"), ("rack", "UNLIKE")]
    assert (task.ports, task.healthChecks, list(task.labels)) == ((), (), ["MESOSCTL_ONE_OFF"])
    assert [(volume.containerPath, volume.secret) for volume in task.volumes] == [("/etc/password", "password")]
    assert list_omitted_volumes(app) == ["/var/lib/data", "/uploads"]


@pytest.mark.parametrize(
    ("app", "own_groups", "engine", "network"),
    [
        (WEB, None, "DOCKER", "container/bridge"),
        ({"id": "/shop/a", "container": {"type": "MESOS", "docker": {"image": "shop:1"}}}, None, "MESOS", "host"),
        ({"id": "/shop/a", "cmd": "serve"}, None, "DOCKER", "host"),
        ({"id": "/shop/a", "cmd": "serve"}, ["/shop"], "DOCKER", "container/bridge"),
    ],
)
def test_options_override_the_app(app: dict[str, Any], own_groups: list[str] | None, engine: str, network: str) -> None:
    task = make_task(app, own_groups, image="shop:2", cpus=2, mem=64)
    assert task.container
    assert task.container.docker
    assert (task.container.docker.image, task.cpus, task.mem) == ("shop:2", 2, 64)
    assert (task.container.type, task.network) == (engine, network)


def test_command_gets_its_files_and_user_and_at_least_the_size_of_a_job() -> None:
    app = {"id": "/a", "cmd": "serve", "cpus": 0, "mem": 8, "user": "nobody", "fetch": [{"uri": "https://x/a.tgz"}]}
    task = make_task(app)
    assert (task.cpus, task.mem, task.user, task.fetch[0].uri) == (0.01, 32, "nobody", "https://x/a.tgz")
    assert task.container is None


@pytest.mark.parametrize(
    ("id", "secret", "own_groups", "prefix"),
    [
        ("/web", "key", None, "/web-run"),
        ("/shop/web.v2", "shop/key", ["/blog", "/shop"], "/shop/web-v2-run"),
        ("/shop/web", "shop/web/key", None, "/shop/web/web-run"),
        ("/shop/web", "key", ["/shop/web"], "/shop/web/web-run"),
        ("/shop/v1.2/web", "shop/key", ["/shop"], "/shop/web-run"),
        (f"/shop/{'x' * 190}", "key", None, f"/shop/{'x' * 40}-run"),
    ],
)
def test_job_is_in_a_group_with_the_rights_and_secrets_of_the_app(
    id: str, secret: str, own_groups: list[str] | None, prefix: str
) -> None:
    task = make_task({"id": id, "cmd": "serve", "secrets": {"key": {"source": secret}}}, own_groups)
    assert re.fullmatch(f"{prefix}-[0-9a-f]{{8}}", task.id)


def test_secret_of_a_group_with_a_dot_is_out_of_reach() -> None:
    with pytest.raises(MesosctlError, match=r"app exec /example\.com/web"):
        make_task({"id": "/example.com/web", "cmd": "serve", "secrets": {"key": {"source": "example.com/key"}}})
