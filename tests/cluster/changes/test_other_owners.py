"""mesosctl shares a host with Puppet, and with others who edit Docker's settings."""

import json
from pathlib import Path

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab.load import NGINX, load
from mesosctl.model.shared_files import DAEMON_JSON, KNOWN_HOSTS, LIMITS
from tests.cluster.apt import INSTALL
from tests.cluster.proxied_host import LINE_TO_ADD, host_behind_proxy, read_agent_environment, unwrap
from tests.helpers.waiting import eventually

pytestmark = [pytest.mark.hosts, pytest.mark.slow]

PROFILE = Path(__file__).with_name("base_profile.pp").read_text()


def apply_puppet(cluster):
    """Return what Puppet has printed. Its exit codes 0 and 2 mean success, without and with changes."""
    return cluster.sh("h1", "puppet apply --color false --detailed-exitcodes /root/base_profile.pp 2>&1 || [ $? = 2 ]")


def list_containers(cluster):
    """Return the name and the process id of each running container."""
    inspect = "docker ps --quiet | xargs -r docker inspect --format '{{.Name}} {{.State.Pid}}'"
    return set(cluster.sh("h1", inspect).splitlines())


def test_a_new_proxy_stops_no_container_when_the_engine_and_its_file_disagree(state_home, tmp_path):
    with_key, without_key = f"{{{LINE_TO_ADD}}}", '{"labels": ["owner=ops"]}'
    with host_behind_proxy("disagree", tmp_path) as cluster:
        load(cluster.lab, NGINX)
        cluster.sh("h1", f"docker run --detach --name foreign {NGINX}")
        cluster.mesosctl("hosts", "trust", "--yes")
        cluster.mesosctl("bootstrap", "--yes")
        running = list_containers(cluster)
        assert len(running) == 1

        states = [  # the engine's live-restore, the text of daemon.json ("" for no file), and `unmanaged_files`
            ("true", without_key, []),
            ("true", without_key, [DAEMON_JSON]),
            ("true", "", [DAEMON_JSON]),
            ("false", with_key, [DAEMON_JSON]),
        ]
        for number, (live, text, unmanaged) in enumerate(states):
            cluster.sh("h1", f"""echo '{{"live-restore": {live}}}' >{DAEMON_JSON} && systemctl reload docker""")
            eventually(lambda live=live: f"Live Restore Enabled: {live}" in cluster.sh("h1", "docker info"))
            cluster.sh("h1", f"echo '{text}' >{DAEMON_JSON}" if text else f"rm {DAEMON_JSON}")
            cluster.edit(lambda document, unmanaged=unmanaged: document.update(unmanaged_files=unmanaged))
            assert "a restart of Docker" in unwrap(cluster.mesosctl("bootstrap", "--yes"))

            daemon = cluster.sh("h1", "systemctl show -p MainPID docker")
            cluster.edit(lambda document, number=number: document["proxy"].update(no_proxy=f"host{number}.test"))
            cluster.mesosctl("proxy", "set", "--yes")

            assert cluster.sh("h1", "systemctl show -p MainPID docker") != daemon
            assert list_containers(cluster) == running
            assert cluster.sh("h1", f"[ ! -e {DAEMON_JSON} ] || cat {DAEMON_JSON}").strip() == text


@pytest.fixture(scope="module")
def cluster(state_home, tmp_path_factory):
    """A host under Puppet, with a foreign container and an app. The tests that use it follow each other."""
    with host_behind_proxy("puppet", tmp_path_factory.mktemp("puppet")) as cluster:
        cluster.sh("h1", f"{INSTALL} puppet-agent && cp /root/.ssh/authorized_keys /root/site_keys")
        cluster.sh("h1", f"mkdir -p /etc/docker && cat >/root/base_profile.pp <<'END'\n{PROFILE}END")
        apply_puppet(cluster)
        load(cluster.lab, NGINX)
        cluster.sh("h1", f"docker run --detach --name foreign {NGINX}")
        cluster.mesosctl("hosts", "trust", "--yes")
        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        cluster.mesosctl("app", "run", "--id", "web", "--image", NGINX, "--port", "80")
        yield cluster


def test_with_the_defaults_no_container_stops(cluster):
    running = list_containers(cluster)
    assert len(running) == 2, "the foreign container, which nobody would restart, and the task"

    for _ in range(3):
        changes = apply_puppet(cluster)
        assert "/etc/profile.d/proxy.sh" in changes
        assert "Service[docker]" not in changes
        cluster.mesosctl("bootstrap", "--yes")
        assert list_containers(cluster) == running

    assert "live-restore" not in cluster.sh("h1", f"cat {DAEMON_JSON}")
    assert LINE_TO_ADD in unwrap(cluster.mesosctl("plan"))


def test_with_the_keys_plan_is_clean_and_verify_is_green(cluster):
    def leave_files_to_puppet(document):
        document["hosts_file"] = False
        document["ssh_keys"] = {"authorized_keys": "unmanaged"}
        document["proxy"]["tools"] = {"profile": False, "sudo": False, "agent": True}
        document["unmanaged_files"] = [DAEMON_JSON, LIMITS, KNOWN_HOSTS, "/etc/ssh/ssh_config.d/90-mesosctl.conf"]

    running = list_containers(cluster)
    cluster.edit(leave_files_to_puppet)
    cluster.mesosctl("bootstrap", "--yes")
    apply_puppet(cluster)

    cluster.mesosctl("plan")
    assert cluster.broken() == set()
    assert list_containers(cluster) == running


def test_the_agent_has_its_proxy_without_the_file_of_login_shells(cluster):
    cluster.sh("h1", "[ ! -e /etc/profile.d/proxy.sh ] && systemctl restart mesos-agent")
    cluster.green_status()
    assert "http_proxy=http://" in read_agent_environment(cluster)


def test_doctor_blames_a_restart_of_docker_and_not_the_app(cluster):
    for _ in range(2):
        eventually(lambda: any("/mesos-" in container for container in list_containers(cluster)), 120)
        eventually(lambda: [task for task in cluster.report("tasks")["tasks"] if "RUNNING" in str(task).upper()])
        cluster.sh("h1", "systemctl reset-failed docker && systemctl restart docker")

    cluster.green_status()
    causes = cluster.report("doctor", "--no-probe", expect=ExitCode.FAILED)["causes"]
    assert [cause["id"] for cause in causes] == ["docker-restarted"]
    assert "/web" in json.dumps(causes)


def test_reset_deletes_the_exited_containers_of_tasks_and_no_other(cluster):
    cluster.mesosctl("reset", "--data", "--yes-really", cluster.lab.name)
    names = cluster.sh("h1", "docker ps --all --format '{{.Names}}'").split()
    assert sorted(names) == ["foreign", "mesos-bystander"]
