"""The Ansible roles and mesosctl leave a host alike: after the one, the other finds nothing to change."""

from pathlib import Path

import pytest
import yaml

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from mesosctl.resources.program import APPLIED_SETTINGS
from tests.cluster.conftest import PROXY
from tests.cluster.labs import cluster_of
from tests.cluster.playbooks import ROLES, play, run
from tests.cluster.rolling_restart import restarting_in_turn
from tests.conftest import LabFactory
from tests.helpers.sites import proxies
from tests.helpers.toolkit.without_defaults import turn_off_defaults
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow


def test_the_roles_and_mesosctl_change_nothing_after_each_other(make_lab, tmp_path):
    """Three servers of ZooKeeper, which need each other to start; then one that refuses a setting, and only one."""
    roles = {"h1": "zookeeper master marathon agent", "h2": "zookeeper", "h3": "zookeeper"}
    with cluster_of(make_lab, "roles", roles, ImageKind.BAKED, tmp_path) as site:
        site.edit(lambda document: document.update(proxy=PROXY))
        assert play(site)["h1"] > 10
        site.mesosctl("plan", expect=ExitCode.OK)

        site.edit(lambda document: document.update(limits={"nofile": 70000}))
        assert site.changed("bootstrap", "--yes")
        site.sh("h1", f"test -s {APPLIED_SETTINGS}")
        assert play(site) == dict.fromkeys(roles, 0)
        site.sh("h1", f"test ! -e {APPLIED_SETTINGS}")

        own = tmp_path / "own.yml"
        task = {"ansible.builtin.raw": "true", "changed_when": True, "notify": "Restart ZooKeeper"}
        own.write_text(
            yaml.safe_dump([{"hosts": "zookeeper", "gather_facts": False, "roles": ["zookeeper"], "tasks": [task]}])
        )
        with restarting_in_turn(site):
            play(site, playbook=str(own))

        handler_on_h2 = ["ansible-playbook", str(own), "--limit", "h2"]
        site.sh("h3", "systemctl stop zookeeper")
        assert "would cost the quorum" in run(handler_on_h2, ROLES, site.environment(), works=False)
        site.sh("h3", "systemctl start zookeeper")
        eventually(lambda: all(site.modes().values()))
        assert play(site, "--limit", "h2", "--tags", "zookeeper")["h2"] == 1, "the next run makes that restart"

        site.edit(lambda document: document.update(zookeeper={"settings": {"maxSessionTimeout": "soon"}}))
        playbook = tmp_path / "zookeeper.yml"
        playbook.write_text("[{hosts: zookeeper, gather_facts: false, roles: [zookeeper]}]")
        screen = run(["ansible-playbook", str(playbook)], ROLES, site.environment(), works=False)
        assert "service zookeeper: the service keeps exiting" in screen
        ensemble = site.status()["ensemble"]
        assert (ensemble["verdict"], len(ensemble["missing"])) == ("degraded", 1)

        site.edit(lambda document: document.pop("zookeeper"))
        play(site, playbook=str(playbook))
        assert not site.status()["ensemble"]["missing"]


def test_own_ansible_inventory_gives_known_hosts_and_tells_of_secrets(make_lab: LabFactory, tmp_path: Path) -> None:
    with cluster_of(make_lab, "own", {"h1": "master", "h2": "agent"}, ImageKind.BAKED, tmp_path) as site:
        site.inventory.unlink()
        hosts = {host.name: {"ansible_host": host.address} for host in site.lab.hosts}
        proxy = {
            "http": "http://127.0.0.1:9",
            "username": "anna",
            "password": "s3cret",
            "ca": "ca.pem",
            "no_proxy": PROXY["no_proxy"],
        }
        proxies.certificate(tmp_path, "ca")
        variables = {
            "ansible_user": "root",
            "mesosctl_host": {"address": "{{ ansible_facts.eth0.ipv4.address }}"},
            "ansible_ssh_private_key_file": str(site.lab.key),
            "ansible_ssh_common_args": f"-o UserKnownHostsFile={tmp_path}/known -o StrictHostKeyChecking=accept-new",
            "mesosctl_cluster": turn_off_defaults({"name": f"{site.lab.name}-ansible", "secure": True, "proxy": proxy}),
        }
        groups = {"zookeeper": "h1", "mesos_master": "h1", "mesos_agent": "h2"}
        children = {group: {"hosts": {name: {}}} for group, name in groups.items()}
        own = tmp_path / "hosts.yml"
        own.write_text(yaml.safe_dump({"all": {"hosts": hosts, "vars": variables, "children": children}}))
        environment = site.environment() | {"ANSIBLE_INVENTORY_ENABLED": "yaml", "ANSIBLE_STRATEGY": "free"}
        playbook = ["ansible-playbook", "-i", str(own), "site.yml", "--tags"]

        screen = " ".join(run([*playbook, "ssh_keys,proxy"], ROLES, environment).split())
        assert f"Mesos at https://{site.lab.hosts[0].address}:5050/ as operator" in screen
        assert "s3cret" not in screen
        trusted = site.sh("h1", f"ssh -o BatchMode=yes {site.lab.hosts[1].address} ls /etc/ssl/certs")
        assert trusted.count("mesosctl-proxy-") == 1
        assert "changed=0" in run([*playbook, "ssh_keys", "--limit", "h1"], ROLES, environment)

        export = tmp_path / "export.yml"
        task = {"mesosctl_inventory": {"path": str(site.inventory)}, "run_once": True}
        export.write_text(
            yaml.safe_dump([{"hosts": "all", "gather_facts": False, "strategy": "linear", "tasks": [task]}])
        )
        plugins = {"ANSIBLE_ACTION_PLUGINS": str(ROLES.parent / "plugins/action")}
        run(["ansible-playbook", "-i", str(own), str(export)], ROLES, environment | plugins)
        site.edit(lambda document: document["proxy"].update(password="s3cret"))
        site.mesosctl("hosts", "trust", "--yes")
        site.mesosctl("plan", "--limit", "access")
        site.mesosctl("proxy", "set", "--dry-run")
