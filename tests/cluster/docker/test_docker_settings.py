"""`docker.settings` with real engines: h1 is set up by the last release, and h2 has no engine.

The tests follow each other.
"""

import json

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from mesosctl.lab.load import NGINX, load
from mesosctl.model.shared_files import DAEMON_JSON, DATA_ROOT_DROP_IN
from tests.cluster.apt import INSTALL
from tests.cluster.labs import initialized, released
from tests.cluster.playbooks import play
from tests.conftest import temporary_lab
from tests.helpers.releases import LAST_RELEASE

pytestmark = [pytest.mark.hosts, pytest.mark.slow]


HOSTS = ("h1", "h2")
MIRROR = "https://127.0.0.9:5000"
APPLY = ("bootstrap", "--yes", "--limit", "prepare,packages")
REGISTRY = {"version": "0.1", "storage": {"filesystem": {"rootdirectory": "/srv/registry"}}, "http": {"addr": ":5001"}}


@pytest.fixture(scope="module")
def cluster(state_home, tmp_path_factory):
    with temporary_lab("dockerd", 2, ImageKind.BAKED) as lab:
        inventory = tmp_path_factory.mktemp("dockerd") / "inventory.yaml"
        yield initialized(lab, {"h1": "zookeeper master marathon agent"}, inventory)


def declare(cluster, settings):
    """Add keys to `docker.settings`. None removes a key."""
    cluster.edit(lambda document: document["docker"].setdefault("settings", {}).update(settings))


def on_both(cluster, script):
    return [cluster.sh(host, script).strip() for host in HOSTS]


def read_files(cluster):
    return on_both(cluster, f"cat {DAEMON_JSON}")


def list_serving(cluster):
    """Return the process of each host's container, which must answer at its published port."""
    request = "curl --noproxy '*' -fsS -o /dev/null 127.0.0.1:$(docker port $id 80 | sed -n '1s/.*://p')"
    return on_both(cluster, f"id=$(docker ps --quiet) && {request} && docker inspect -f '{{{{.State.Pid}}}}' $id")


def fail_to_apply(cluster, expect=ExitCode.FAILED):
    done = cluster.mesosctl(*APPLY, expect=expect)
    return " ".join((done.stdout + done.stderr).split())


def test_an_upgraded_host_shows_no_change(cluster):
    cluster.edit(lambda document: document.update(defaults=3, docker={"mirrors": [MIRROR]}))
    previous = released(cluster, LAST_RELEASE, cluster.inventory.parent)
    previous.mesosctl("bootstrap", "--yes")
    previous.mesosctl("start-cluster")
    snapshot = f"pidof dockerd; stat -c '%n %y' {DAEMON_JSON} /var/lib/mesosctl/docker-*"
    before = cluster.sh("h1", snapshot)

    cluster.mesosctl("upgrade", "--yes")
    cluster.mesosctl("upgrade", "--finalize", "--yes")
    cluster.mesosctl("plan")
    assert cluster.sh("h1", snapshot) == before


def test_a_new_engine_shows_why_it_rejects_a_key(cluster):
    # Purging the engine deletes its containers, so the bystander among them must leave first.
    cluster.sh("h2", "docker rm mesos-bystander && rm /var/lib/bystanders/container")
    cluster.sh("h2", "systemctl stop docker.socket docker && dpkg --purge docker.io && ip link delete docker0")
    cluster.sh("h2", "mkdir /srv/disk && mount -t tmpfs disk /srv/disk")
    own = {"data-root": "/srv/disk/docker", "storage-drivr": "vfs"}
    h2 = {"address": cluster.entry("h2"), "roles": ["agent"], "docker_settings": own}
    cluster.edit(lambda document: document["hosts"].update(h2=h2))
    cluster.mesosctl("hosts", "trust", "--yes")

    assert "configuration option: storage-drivr" in fail_to_apply(cluster)
    cluster.sh("h2", f"docker version && ! grep storage-drivr {DAEMON_JSON}")
    cluster.edit(lambda document: document["hosts"]["h2"]["docker_settings"].pop("storage-drivr"))


def test_an_app_runs_from_a_plain_registry_and_a_second_disk(cluster):
    registry, engine = f"{cluster.lab.host('h1').address}:5001", cluster.sh("h1", "pidof dockerd")
    declare(cluster, {"insecure-registries": [registry]})
    cluster.mesosctl("bootstrap", "--yes")
    assert cluster.sh("h1", "pidof dockerd") == engine
    assert on_both(cluster, "docker info -f '{{.DockerRootDir}}'") == ["/var/lib/docker", "/srv/disk/docker"]
    assert "srv-disk.mount" in cluster.sh("h2", "systemctl show -p After docker")

    cluster.sh("h1", f"{INSTALL} docker-registry && echo '{json.dumps(REGISTRY)}' >/root/registry.yml")
    cluster.sh("h1", "systemd-run --quiet docker-registry serve /root/registry.yml")
    load(cluster.lab, NGINX, ["h1"])
    cluster.sh("h1", f"docker tag {NGINX} {registry}/web:1 && docker push --quiet {registry}/web:1")
    cluster.mesosctl("app", "run", "--id", "web", "--image", f"{registry}/web:1", "--port", "80", "--instances", "2")
    assert all(list_serving(cluster))


def test_a_setting_is_changed_misspelled_and_removed_while_the_app_serves(cluster):
    cluster.sh("h1", f"""sed -i '1s/{{/{{"log-driver": "local",/' {DAEMON_JSON}""")
    original, serving = read_files(cluster), list_serving(cluster)

    declare(cluster, {"log-driver": "journald"})
    assert "log-driver" in cluster.mesosctl("plan", expect=ExitCode.CHANGES_PENDING).stdout
    cluster.mesosctl(*APPLY)
    assert on_both(cluster, "docker info -f '{{.LoggingDriver}}'") == ["journald", "journald"]
    changed, second_engine = read_files(cluster), cluster.sh("h2", "pidof dockerd")

    for key, value, message in (("log-optz", 1, "configuration option: log-optz"), ("labels", ["x"], "bad attribute")):
        declare(cluster, {key: value})
        assert message in fail_to_apply(cluster)
        assert (read_files(cluster), cluster.sh("h2", "pidof dockerd")) == (changed, second_engine)
        declare(cluster, {key: None})

    declare(cluster, {"log-driver": None})
    cluster.mesosctl(*APPLY)
    assert on_both(cluster, "docker info -f '{{.LoggingDriver}}'") == ["local", "json-file"]
    assert (read_files(cluster), list_serving(cluster)) == (original, serving)


def test_the_next_run_recovers_from_an_interruption_with_a_bad_file(cluster):
    original, serving = read_files(cluster), list_serving(cluster)
    # This wrapper kills the script that has asked for the restart. Its direct parent is `timeout`.
    wrapper = '/bin/systemctl "$@"; s=$?; [ $1 != restart ] || { rm $0; kill -9 $(ps -o ppid= $PPID); }; exit $s'
    cluster.sh("h1", f"cd /usr/local/bin && printf '#!/bin/sh\\n%s\\n' '{wrapper}' >systemctl && chmod +x systemctl")
    declare(cluster, {"log-optz": 1})
    fail_to_apply(cluster)
    assert "log-optz" in read_files(cluster)[0]

    declare(cluster, {"log-optz": None})
    cluster.mesosctl(*APPLY)
    assert (read_files(cluster), list_serving(cluster)) == (original, serving)


def test_harmful_changes_are_refused_until_the_host_is_drained(cluster):
    cluster.edit(lambda document: document["hosts"]["h2"].update(docker_settings={"mtu": 1400}))
    refusal = fail_to_apply(cluster, ExitCode.REFUSED)
    assert all(words in refusal for words in ("[docker-data]", "[docker-containers]", "mesosctl drain h2"))

    cluster.mesosctl("drain", "h2", "--yes")
    cluster.mesosctl("bootstrap", "--yes", "--limit", "h2", "--accept", "docker-data")
    assert '"1400"' in cluster.sh("h2", f"[ ! -e {DATA_ROOT_DROP_IN} ] && docker network inspect bridge")
    cluster.mesosctl("plan")


def test_verify_finds_a_missing_setting_and_the_ansible_role_adds_it(cluster):
    declare(cluster, {"log-driver": "journald"})
    assert f"log-driver in {DAEMON_JSON}" in str(cluster.report("verify", "--limit", "h1", expect=ExitCode.FAILED))

    play(cluster, "--tags", "docker")
    assert on_both(cluster, "docker info -f '{{.LoggingDriver}}'") == ["journald", "journald"]


def test_reset_leaves_only_the_setting_of_the_site(cluster):
    declare(cluster, {"log-driver": "none"})
    cluster.mesosctl("reset", "--data", "--yes-really", cluster.lab.name)
    assert json.loads(cluster.sh("h1", f"cat {DAEMON_JSON}")) == {"log-driver": "local"}
    cluster.sh("h2", f"[ ! -e {DAEMON_JSON} ]")
    assert on_both(cluster, "ls /var/lib/mesosctl 2>/dev/null | grep docker || :") == ["", ""]
