"""`restore --app`, with a real ZooKeeper, Marathon, master, agent, sshd and GNU tar."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from mesosctl.errors import ExitCode
from mesosctl.operations.recovery.apps.refill import HOLD
from mesosctl.shared.disk_space import DiskSpace
from tests import strict_mesos
from tests.helpers.recordings import recorded
from tests.helpers.releases import COMMITS, LAST_RELEASE
from tests.integration.recorded_backups import RESTORES
from tests.integration.restore_site import (
    POD,
    SMALL,
    VOLUMES,
    Site,
    cluster,
    database,
    module_site,
    running,
    with_password,
)
from tests.integration.small_disks import MB, mounted
from tests.integration.sshd import SSHD

__all__ = ["cluster", "module_site"]  # fixtures

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(os.geteuid() != 0 or SSHD is None, reason="needs root and openssh-server"),
]


def test_an_existing_app_keeps_its_definition_and_gets_the_data_only_on_request(cluster: Site) -> None:
    cluster.set_secret("one/password", "old")
    cluster.apply(database("/one/db", instances=2, **with_password("one/password")), database("/one/other"))
    cluster.write("/one/db", "a", "b")
    cluster.write("/one/other", "saved")
    cluster.run("backup one.backup --volumes")
    assert "differs" not in cluster.run("restore one.backup --app /one")

    cluster.set_secret("one/password", "new")
    cluster.run("app update /one/db mem=24 instances=3 --stable 0")
    cluster.write("/one/db", "damaged a", "damaged b", "c")
    cluster.write("/one/other", "newer")
    version, tasks, bystander = cluster.app("/one/db")["version"], cluster.tasks("/one/db"), cluster.tasks("/one/other")
    assert "add --replace-volume" in cluster.run("restore one.backup --app /one/db")
    plan = cluster.run("restore one.backup --app /one/db --replace-volume --dry-run", ExitCode.CHANGES_PENDING)
    assert "the secret one/password differs" in plan
    assert "is not in the backup, and will keep its data" in plan
    assert cluster.tasks("/one/db") == tasks

    done = cluster.run("restore one.backup --app /one --replace-volume /one/db")
    assert done.count("`mesosctl secret remove one/password --force`") == 2, "in the plan, and at the end"
    assert cluster.rows("/one/db") == ["a", "b", "c"]
    assert cluster.last_starts("/one/db")[:2] == ["a new", "b new"]
    assert {"damaged a", "damaged b"} <= set(cluster.trashed_rows())
    assert (cluster.app("/one/db")["version"], len(cluster.tasks("/one/db") & tasks)) == (version, 1)
    assert (cluster.rows("/one/other"), cluster.tasks("/one/other")) == (["newer"], bystander)


def test_a_group_comes_back_with_its_data_its_secrets_and_its_dependencies(cluster: Site) -> None:
    cluster.set_secret("two/password", "saved")
    cluster.set_secret("two/unused", "saved")
    web = {"id": "/two/front/web", "cmd": "exec sleep 1000", "portDefinitions": [{"port": 0}], **SMALL}
    db = database("/two/db", instances=3, **with_password("two/password"))
    cluster.apply(db, {**POD, "id": "/two/pod"}, {"id": "/two/front", "dependencies": ["/two/db"], "apps": [web]})
    cluster.run("app scale /two/db 2")
    cluster.write("/two/db", "a", "b", "suspended")
    cluster.write("/two/pod", "p", name="store")
    cluster.run("backup two.backup --volumes")
    before = {id: cluster.app(id) for id in ("/two/db", web["id"])}

    cluster.destroy("/two")
    cluster.run("secret remove two/password --yes")
    cluster.run("secret remove two/unused --yes")
    port = before[web["id"]]["portDefinitions"][0]["port"]
    cluster.apply({**web, "id": "/newcomer", "portDefinitions": [{"port": port}]})
    document = json.loads(cluster.run("restore two.backup --app /two --dry-run -o json", ExitCode.CHANGES_PENDING))
    assert [(app["change"], app["taken_ports"]) for app in document["apps"]] == [
        ("create", []),
        ("create", [port]),
        ("create", []),
    ]
    assert len(document["newer_volumes"]) == 4

    assert "may have newer data" in cluster.run("restore two.backup --app /two")
    assert sorted(cluster.last_starts("/two/db")[:2]) == ["a saved", "b saved"]
    assert cluster.rows("/two/db")[2] == "suspended"
    assert cluster.last_starts("/two/pod", "store") == ["p"]
    assert cluster.marathon.get("/v2/groups/two/front").json["dependencies"] == ["/two/db"]
    assert [secret["name"] for secret in cluster.marathon.get("/v2/secrets").json["secrets"]] == ["two/password"]
    changed = {name for id, old in before.items() for name in old if old[name] != cluster.app(id).get(name)}
    assert changed <= {"version", "versionInfo", "tasks", "portDefinitions", "ports", "diagnosis"}
    assert "Nothing is missing" in cluster.run("restore two.backup --app /two")


def test_without_its_data_an_app_comes_back_scaled_to_0(cluster: Site) -> None:
    cluster.apply(database("/three/db"))
    cluster.write("/three/db", "only in the trash")
    assert "lacks the volumes of /three/db" in cluster.run("backup three.backup", ExitCode.FAILED)
    assert "lacks the data" in cluster.run("restore three.backup --app /three --replace-volume", ExitCode.REFUSED)

    cluster.destroy("/three")
    assert "mesosctl app scale /three/db 1" in cluster.run("restore three.backup --app /three/db", ExitCode.FAILED)
    assert not cluster.residents("/three/db")
    cluster.run("volume restore /three/db --yes")
    cluster.run("app scale /three/db 1")
    cluster.marathon.until(lambda: cluster.last_starts("/three/db") == ["only in the trash"])


def test_after_an_interruption_nothing_starts_until_a_second_run_has_filled_all_volumes(cluster: Site) -> None:
    app = "/four/db"
    cluster.apply(database(app, instances=2, container={"type": "MESOS", "volumes": VOLUMES}))
    for name in ("data", "log"):
        cluster.write(app, "a", "b", name=name)
    cluster.run("backup four.backup --volumes")
    for name in ("data", "log"):
        cluster.write(app, "damaged", "damaged", name=name)

    cluster.kill_after_one_volume(f"restore four.backup --app {app} --replace-volume")
    assert [(instance["stopped"], instance["heldFor"]) for instance in cluster.residents(app)] == [(True, HOLD)] * 2
    cluster.marathon.until(lambda: "repeat it with four.backup" in str(cluster.marathon.get("/v2/diagnoses").json))
    assert "was interrupted" in cluster.run(f"restore four.backup --app {app}", ExitCode.REFUSED)
    cluster.run(f"restore four.backup --app {app} --replace-volume")
    assert cluster.last_starts(app) == cluster.rows(app, "log") == ["a", "b"]

    cluster.destroy("/four")
    cluster.kill_after_one_volume(f"restore four.backup --app {app}")
    assert cluster.app(app)["instances"] == 0
    (diagnosis,) = cluster.marathon.get("/v2/diagnoses").json["diagnoses"]
    assert (diagnosis["status"], diagnosis["message"]) == ("waiting", f"it is held stopped for {HOLD}")
    assert "did not finish" in cluster.run(f"restore four.backup --app {app}")
    assert cluster.last_starts(app) == cluster.rows(app, "log")
    assert sorted(cluster.rows(app)) == ["a", "b"]
    assert cluster.app(app)["labels"] == {}


def test_a_pipeline_fails_while_its_only_instance_waits_for_data(cluster: Site) -> None:
    definition = database("/alone/db", container={"type": "MESOS", "volumes": VOLUMES})
    cluster.apply(definition)
    (lost,) = cluster.residents("/alone/db")
    cluster.marathon.request("POST", f"/v2/volumes/{lost['id']}/hold", {"reason": "the loss of its host"})
    cluster.marathon.until(lambda: cluster.residents("/alone/db")[0]["stopped"])
    cluster.marathon.request("POST", f"/v2/volumes/{lost['id']}/give-up", {"host": lost["site"]["host"], "hold": True})

    (cluster.folder / "alone.json").write_text(json.dumps(definition))
    assert "volume start-empty" in cluster.run("app apply alone.json", ExitCode.FAILED)
    cluster.run("volume start-empty /alone/db --yes")
    assert "is unchanged" in cluster.run("app apply alone.json")
    cluster.destroy("/alone")


def test_only_the_instance_that_has_lost_its_volumes_is_restored(cluster: Site) -> None:
    app = "/lost/db"
    cluster.apply(database(app, instances=2, container={"type": "MESOS", "volumes": VOLUMES}))
    cluster.write(app, "a", "b")
    cluster.run("backup lost.backup --volumes")
    cluster.write(app, "newer", "newer")

    lost = cluster.residents(app)[0]
    cluster.marathon.request("POST", f"/v2/volumes/{lost['id']}/hold", {"reason": "the loss of its host"})
    cluster.marathon.until(lambda: cluster.residents(app)[0]["stopped"])
    cluster.marathon.request("POST", f"/v2/volumes/{lost['id']}/give-up", {"host": lost["site"]["host"], "hold": True})
    assert "volume start-empty" in cluster.run(f"app update {app} mem=24 --stable 0")

    cluster.kill_after_one_volume(f"restore lost.backup --app {app}")
    assert "the volume is lost" in cluster.run("backup lost.backup --volumes --keep 1", ExitCode.FAILED)
    assert "lacks the lost volume" in cluster.run(f"restore lost.backup.partial --app {app}", ExitCode.REFUSED)
    held, replica = cluster.residents(app)
    assert held["stopped"]

    cluster.run(f"restore lost.backup --app {app}")
    assert cluster.last_starts(app) == ["a", "newer"]
    assert cluster.residents(app)[1] == replica


def test_an_unfinished_restore_costs_neither_the_other_apps_their_backup_nor_itself_its_file(cluster: Site) -> None:
    cluster.apply(database("/night/db"), database("/night/other"))
    cluster.write("/night/db", "saved")
    cluster.run("backup night.backup --volumes")
    cluster.write("/night/db", "damaged")
    cluster.kill_after_one_volume("restore night.backup --app /night/db --replace-volume")

    advice = "mesosctl restore FILE --app /night/db --replace-volume"
    assert advice in cluster.run("backup night.backup --volume /night/db", ExitCode.REFUSED)
    said = cluster.run("backup night.backup --volumes", ExitCode.FAILED)
    assert advice in said
    assert "the saved volume" in cluster.run("restore night.backup --app /night/other --replace-volume")

    (kept,) = set(re.findall(r"kept as (\S+)", said))
    cluster.run(f"restore {kept} --app /night/db --replace-volume")
    assert cluster.last_starts("/night/db") == ["saved"]


def test_a_backup_ends_with_the_instance_that_does_not_come_back_and_can_be_restored(cluster: Site) -> None:
    fragile = database("/cut/a", cmd="[ ! -e data/rows ] || exit 1; exec sleep 1000", backoffFactor=1)
    cluster.apply(fragile, database("/cut/b"))
    cluster.write("/cut/a", "saved")
    spared = cluster.tasks("/cut/b")

    contents = json.loads(cluster.run("backup cut.backup --volumes -o json", ExitCode.FAILED))["contents"]
    assert [volume["app"] for volume in contents["volumes"]] == ["/cut/a"]
    assert [(item["app"], item["reason"]) for item in contents["unsaved_instances"]] == [("/cut/b", "cut-short")]
    assert cluster.tasks("/cut/b") == spared

    cluster.run("app update /cut/a instances=0 --stable 0")
    cluster.write("/cut/a", "damaged")
    cluster.run("restore cut.backup --app /cut/a --replace-volume")
    assert cluster.rows("/cut/a") == ["saved"]

    cluster.destroy("/cut")
    assert "/cut/b: will stay stopped" in cluster.run("restore cut.backup --dry-run", ExitCode.CHANGES_PENDING)
    assert "scaled to 0" in cluster.run("restore cut.backup --app /cut/b", ExitCode.FAILED)


def test_an_app_for_which_no_agent_is_left_waits_until_its_constraints_are_changed(cluster: Site) -> None:
    cluster.apply(database("/pinned/db"))
    cluster.write("/pinned/db", "saved")
    cluster.run("app update /pinned/db instances=0 --stable 0")
    cluster.marathon.change("PUT", "/v2/apps/pinned/db", {"constraints": [["hostname", "IS", "lost"]]})
    cluster.marathon.until_deployed()
    cluster.run("backup pinned.backup --volumes")
    cluster.destroy("/pinned")

    impatient = {"mesosctl.operations.recovery.apps.refill.PLACING_SECONDS": 10}
    assert "'constraints=[]'" in cluster.run(
        "restore pinned.backup --app /pinned", ExitCode.FAILED, constants=impatient
    )
    cluster.run("app update /pinned/db 'constraints=[]' --stable 0")
    cluster.run("restore pinned.backup --app /pinned")
    assert cluster.rows("/pinned/db") == ["saved"]


def test_an_app_that_keeps_crashing_on_its_data_starts_at_once_on_the_backups(cluster: Site) -> None:
    slow = {"backoffSeconds": 3000, "maxLaunchDelaySeconds": 3600}
    cluster.apply(
        database("/crashing/db", cmd="while ! grep -qs damaged data/rows; do sleep 0.2; done; exit 1", **slow)
    )
    cluster.run("backup crashing.backup --volumes")
    cluster.write("/crashing/db", "damaged")
    cluster.marathon.until(lambda: not cluster.tasks("/crashing/db"))

    assert "is running again" in cluster.run("restore crashing.backup --app /crashing/db --replace-volume")


def test_a_damaged_file_changes_nothing(cluster: Site) -> None:
    cluster.apply(database("/five/db"))
    cluster.run("backup five.backup --volumes")
    whole, tasks = (cluster.folder / "five.backup").read_bytes(), cluster.tasks("/five/db")

    def flipped(place: int) -> bytes:
        return whole[:place] + bytes([whole[place] ^ 1]) + whole[place:][1:]

    for content in (whole[:-1], whole[:400], flipped(400), flipped(-100), whole + b"x"):
        (cluster.folder / "damaged.backup").write_bytes(content)
        assert "another copy" in cluster.run("restore damaged.backup --app /five --replace-volume", ExitCode.REFUSED)
    assert "it has /five/db" in cluster.run("restore five.backup --app /fiv", ExitCode.REFUSED)
    assert cluster.tasks("/five/db") == tasks


@pytest.mark.parametrize("name", RESTORES)
def test_a_backup_of_the_last_release_comes_back_in_another_cluster(cluster: Site, name: str) -> None:
    RESTORES[name](cluster, recorded.FOLDER / COMMITS[LAST_RELEASE] / name)


def test_a_vip_that_now_serves_other_data_is_refused_before_any_secret_is_set(cluster: Site) -> None:
    vip = {"portDefinitions": [{"port": 0, "labels": {"VIP_0": "/six/db:5432"}}], "instances": 1}
    cluster.set_secret("six/password", "saved")
    cluster.marathon.change("POST", "/v2/apps", database("/six/db", **vip, **with_password("six/password")))
    cluster.marathon.until_deployed()
    cluster.run("backup six.backup --volumes --no-stop")
    cluster.destroy("/six")
    cluster.marathon.request("DELETE", "/v2/secrets/six/password")
    cluster.marathon.change("POST", "/v2/apps", database("/six/successor", **vip))

    assert "--accept split-data" in cluster.run("restore six.backup --app /six/db", ExitCode.REFUSED)
    assert not cluster.marathon.get("/v2/secrets").json["secrets"]


def test_on_apache_mesos_an_app_arrives_and_what_it_held_is_set_aside(tmp_path: Path) -> None:
    saved = recorded.FOLDER / recorded.releases("volumes.backup")[-1] / "volumes.backup"
    with running(tmp_path, is_apache=True) as apache:
        assert "--accept gained-rights" in apache.run(f"restore {saved} --app /switched", ExitCode.REFUSED)
        assert not apache.app("/switched")
        apache.run(f"restore {saved} --app /switched --accept gained-rights")
        assert apache.tasks("/switched")

        orders = apache.volumes("/switched")[0] / "orders"
        orders.write_text("saved")
        apache.run("backup own.backup --volumes")
        orders.write_text("damaged")
        assert "will be set aside" in apache.run("restore own.backup --app /switched --replace-volume")
        assert orders.read_text() == "saved"
        assert "damaged" in [path.read_text() for path in tmp_path.glob("agent/volumes/previous/*/*/data/orders")]

    refused = tmp_path / "strict/refused"
    assert set(refused.read_text().splitlines() if refused.exists() else ()) <= strict_mesos.PROBED


def test_on_a_rather_full_disk_each_plan_names_the_entry_that_the_agent_then_deletes(tmp_path: Path) -> None:
    with mounted("ext4", tmp_path / "agent") as disk, running(tmp_path) as site:

        def trash() -> list[str]:
            volumes = json.loads(site.run("volume list -o json"))["volumes"]
            return sorted(volume["app"] for volume in volumes if volume["state"] == "trashed")

        def endangered(line: str) -> list[str]:
            plan = json.loads(site.run(f"{line} --dry-run -o json", ExitCode.CHANGES_PENDING))
            return [entry["app"] for entry in plan["endangered_trash"]]

        apps = ("/older/db", "/newer/db", "/full/db")
        site.apply(*map(database, apps))
        for app in apps:
            (site.volumes(app)[0] / "table").write_bytes(os.urandom(12 * MB))
        site.destroy("/older")
        site.destroy("/newer")
        site.run("backup full.backup --volumes")
        site.run("volume export /full/db full.tar --yes")
        with (disk / "ballast").open("wb") as ballast:
            os.posix_fallocate(ballast.fileno(), 0, DiskSpace.measure(disk).room_until_full() - 6 * MB)

        restore = "restore full.backup --app /full/db --replace-volume"
        assert "of /older/db may be deleted" in site.run(restore, ExitCode.REFUSED)
        assert endangered("volume import /full/db full.tar") == ["/older/db"]
        assert endangered("restore full.backup --replace-volume /full/db") == ["/older/db"]
        site.run(f"{restore} --accept lost-volumes")
        site.marathon.until(lambda: trash() == ["/full/db", "/newer/db"])

        site.destroy("/full")
        assert endangered("restore full.backup --app /full/db --accept lost-volumes") == ["/newer/db"]
        assert endangered("restore full.backup") == ["/newer/db"]

        site.apply(database("/empty", instances=0), {**POD, "id": "/pod", "scaling": {"kind": "fixed", "instances": 0}})
        assert endangered("volume import /empty full.tar") == ["/newer/db"]
        for app in ("/empty", "/pod"):  # data from a pipe count as large as their volume
            command = [sys.executable, "-m", "mesosctl", "volume", "import", app, "-", "--dry-run"]
            piped = subprocess.run(
                command, input="", cwd=site.folder, env=site.environment, capture_output=True, text=True, check=False
            )
            assert "/newer/db: trashed volume" in piped.stdout, piped.stderr


@pytest.mark.parametrize("way_back", ["folder", "backup", "empty"])
def test_an_app_whose_folder_is_lost_does_not_start_until_it_gets_data(cluster: Site, way_back: str) -> None:
    cluster.apply(database("/lost/db", container={"type": "MESOS", "volumes": VOLUMES}, backoffSeconds=1))
    cluster.write("/lost/db", "saved")
    cluster.run("backup lost.backup --volumes")
    (volume,) = cluster.volumes("/lost/db")
    away = volume.rename(cluster.folder / f"away-{way_back}")
    cluster.marathon.request("DELETE", "/v2/apps/lost/db/tasks")
    cluster.marathon.until(lambda: "its folder is missing" in str(cluster.app("/lost/db").get("lastTaskFailure")))
    assert not volume.exists()

    if way_back == "folder":
        away.rename(volume)
    elif way_back == "backup":
        cluster.run("restore lost.backup --app /lost/db --replace-volume", ExitCode.REFUSED)
        cluster.run("restore lost.backup --app /lost/db --replace-volume --accept lost-volumes")
    else:
        cluster.run("volume start-empty /lost/db --yes")
    cluster.marathon.until(lambda: cluster.tasks("/lost/db") and (cluster.volumes("/lost/db")[0] / "starts").exists())
    assert cluster.last_starts("/lost/db") == ["" if way_back == "empty" else "saved"]
