"""The scenario that runs on genuine builds of Apache Mesos and of its fork Clusterd."""

from tests.cluster.apache import (
    apache_data,
    apache_differences,
    apache_docker,
    apache_edits,
    apache_frameworks,
    apache_secrets,
)
from tests.cluster.apache.clusters import AGENTS, SPARE
from tests.cluster.conftest import Cluster
from tests.helpers.waiting import eventually


def task_ids(cluster: Cluster) -> set[str]:
    return {task["id"] for task in cluster.report("tasks")["tasks"]}


def add_the_spare(cluster: Cluster) -> None:
    added = {"address": cluster.lab.host(SPARE).address, "roles": ["agent"]}
    cluster.edit(lambda document: document["hosts"].update({SPARE: added}))
    cluster.mesosctl("hosts", "trust", "--yes")


class Scenario:
    """The life of a secured cluster. Each test continues where the one before has ended.

    A test module inherits from this class, and provides two fixtures. `cluster` runs the build under test, and
    `old_cluster` runs the bundled runtime on the spare host. The agents of both have the image `nginx`.
    """

    def test_a_new_cluster_passes_its_checks(self, cluster: Cluster) -> None:
        program = cluster.sh("h1", "readlink /proc/$(systemctl show -p MainPID --value mesos-master)/exe")
        assert program.strip().endswith("/mesos-master")  # with the bundled runtime, it is Python
        assert cluster.broken() == set()
        cluster.mesosctl("plan")

    def test_logs_shows_what_the_masters_and_agents_have_logged(self, cluster: Cluster) -> None:
        assert " I master.cpp:" in cluster.mesosctl("logs", "mesos-master", "--lines", "1000").stdout
        assert " I slave.cpp:" in cluster.mesosctl("logs", "mesos-agent", "--since", "1h", "--lines", "1000").stdout

    def test_apps_move_in_from_the_bundled_runtime(self, cluster: Cluster, old_cluster: Cluster) -> None:
        apache_data.outgrow(cluster, apache_data.back_up_the_old_cluster(old_cluster))
        old_cluster.mesosctl("reset", "--data", "--yes-really", "old")

    def test_exec_enters_docker_tasks_and_nodes_shows_use(self, cluster: Cluster) -> None:
        apache_data.enter_and_measure(cluster)

    def test_a_volume_is_exported_and_imported(self, cluster: Cluster) -> None:
        apache_data.export_and_import(cluster)

    def test_a_backup_restores_volumes(self, cluster: Cluster) -> None:
        apache_data.back_up_and_restore(cluster)

    def test_a_volume_grows(self, cluster: Cluster) -> None:
        apache_data.grow(cluster)

    def test_secrets_reach_tasks_and_no_log(self, cluster: Cluster) -> None:
        apache_secrets.deliver_to_a_pod(cluster)
        assert apache_secrets.leaks(cluster) == set()
        apache_secrets.deliver_to_commands(cluster)
        assert apache_secrets.leaks(cluster) == apache_secrets.LEAKS_OF_COMMANDS

    def test_the_advice_for_a_graceful_stop_works(self, cluster: Cluster) -> None:
        apache_differences.stop_gracefully(cluster)

    def test_the_advice_for_the_owner_of_a_volume_works(self, cluster: Cluster) -> None:
        apache_differences.own_a_volume(cluster, AGENTS)

    def test_an_app_that_cannot_get_its_secret_is_not_scaled_up(self, cluster: Cluster) -> None:
        apache_differences.scale_without_a_secret(cluster)

    def test_a_job_shows_only_its_own_output(self, cluster: Cluster) -> None:
        apache_differences.run_a_job(cluster)

    def test_only_a_harmful_edit_fails(self, cluster: Cluster) -> None:
        apache_edits.judge_edits(cluster)

    def test_a_declared_framework_gets_no_more_than_its_limit(self, cluster: Cluster) -> None:
        apache_frameworks.run_within_a_limit(cluster, AGENTS)

    def test_a_restart_of_docker_leaves_no_container_behind(self, cluster: Cluster) -> None:
        apache_docker.restart_docker(cluster, AGENTS, "nginx")

    def test_tasks_outlive_a_killed_leader(self, cluster: Cluster) -> None:
        before, (leader,) = task_ids(cluster), cluster.green_status()["masters"]["leaders"]
        cluster.kill(leader, "mesos-master")
        eventually(lambda: cluster.green_status()["masters"]["leaders"] != [leader])
        assert task_ids(cluster) == before != set()

    def test_an_agent_is_added_and_removed_with_its_data(self, cluster: Cluster) -> None:
        add_the_spare(cluster)
        cluster.mesosctl("bootstrap", "--yes")
        assert cluster.green_status()["masters"]["agents"] == len(AGENTS) + 1
        apache_data.remove_an_agent(cluster, SPARE)
        assert cluster.green_status()["masters"]["agents"] == len(AGENTS)

    def test_a_removed_agent_could_be_added_again(self, cluster: Cluster) -> None:
        without_it = cluster.inventory.read_text()
        add_the_spare(cluster)
        try:
            cluster.mesosctl("plan", expect=2)
        finally:
            cluster.inventory.write_text(without_it)

    def test_tasks_outlive_a_rotation(self, cluster: Cluster) -> None:
        before = task_ids(cluster)
        cluster.mesosctl("secure", "--rotate", "--yes", "--accept", "lost-authority")
        cluster.green_status()
        assert task_ids(cluster) == before != set()
        cluster.mesosctl("app", "restart", apache_secrets.APP["id"])
        cluster.mesosctl("doctor")
