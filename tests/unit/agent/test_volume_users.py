"""Who a container runs as, and who owns its persistent volumes."""

import asyncio
import io
import os
import tarfile
from base64 import b64encode

import pytest

from mesosctl.runtime.agent.containerizer.docker_user import choose_unprivileged_user
from mesosctl.runtime.agent.records import LaunchError
from mesosctl.runtime.agent.volume_owner import give_volume
from mesosctl.runtime.docker.image_accounts import parse_accounts
from mesosctl.runtime.process.user import ROOT, Ids
from mesosctl.shared.logins import LoginEntry, format_logins, hash_password
from mesosctl.shared.marathon_model import parse_app, same_config, update_app
from mesosctl.shared.marathon_model.own_labels import NEVER_ROOT
from tests.helpers.runtime.marathon_api import serving
from tests.helpers.tiers import needs

PASSWD = b"root:x:0:0::/:\npostgres:x:999:998::/:\nbroken\ntoor:x:0:7::/:\ngroup:x:65519:1::/:\npostgres:x:5:5::/:\n"
ACCOUNT, FIRST, SECOND = Ids(65519, 65519), Ids(41001, 41001), Ids(41002, 41002)
ONE_ENTRY = [{"containerPath": "/var/lib/data", "persistent": {"size": 64}}]
TWO_ENTRIES = [
    {"containerPath": "/var/lib/data", "hostPath": "data", "mode": "RW"},
    {"containerPath": "data", "mode": "RW", "persistent": {"size": 64}},
]


def archive(content):
    packed, member = io.BytesIO(), tarfile.TarInfo("file")
    member.size = len(content)
    with tarfile.open(fileobj=packed, mode="w") as tar:
        tar.addfile(member, io.BytesIO(content))
    return packed.getvalue()


def image(user=""):
    return parse_accounts(user, archive(PASSWD), archive(b"staff:x:50:\n"))


def database(volumes=ONE_ENTRY, **fields):
    container = {"type": "DOCKER", "docker": {"image": "postgres"}, "volumes": volumes}
    return {"id": "/shop/db", "container": container, "networks": [{"mode": "container/bridge"}], **fields}


def owners(folder):
    return {path.lstat().st_uid for path in (folder, *folder.rglob("*"))}


@pytest.mark.parametrize(
    ("user", "ids"),
    [
        (None, (0, 0)),
        ("postgres", (999, 998)),
        ("999", (999, 998)),
        ("1000", (1000, 0)),
        ("1000:1001", (1000, 1001)),
        ("postgres:staff", (999, 50)),
        ("stranger", None),
        ("1000:strangers", None),
        ("4294967296", None),
    ],
)
def test_a_user_gets_the_ids_that_docker_gives_it(user, ids):
    assert image().resolve(user) == ids


def test_the_accounts_of_an_image_get_into_its_volume_but_not_those_of_tasks():
    assert image().service_uids() == [999]
    assert parse_accounts("", archive(PASSWD)[:520], b"").users == {}


@pytest.mark.parametrize(
    ("user", "ids"), [("1000", (1000, 0)), ("postgres", (999, 998)), ("", ACCOUNT), ("toor", ACCOUNT)]
)
def test_an_unprivileged_container_runs_as_its_image_s_user_unless_that_is_root(user, ids):
    chosen = choose_unprivileged_user("", image(user), ACCOUNT, setuid_works=False)
    assert (chosen.ids, bool(chosen.remark)) == (ids, ids == ACCOUNT)


@pytest.mark.parametrize("user", ["toor", "00", "0:5", "+0", "stranger", "4294967296"])
def test_no_spelling_of_root_is_granted(user):
    with pytest.raises(LaunchError, match="Cannot run as user"):
        choose_unprivileged_user(user, image(), ACCOUNT, setuid_works=False)


def test_ids_of_the_host_are_refused_where_setuid_programs_work():
    assert choose_unprivileged_user(str(FIRST), image(), ACCOUNT, setuid_works=True).ids == FIRST
    for user in ("1:41001", "41001:0"):
        with pytest.raises(LaunchError, match=r"hardening\.no_new_privileges"):
            choose_unprivileged_user(user, image(), ACCOUNT, setuid_works=True)


@pytest.mark.needs(needs.ROOT)
def test_files_follow_the_user_of_their_task(tmp_path):
    volume, outside = tmp_path / "volume", tmp_path / "outside"
    (volume / "base").mkdir(parents=True)
    outside.write_text("of the host")
    (volume / "base" / "link").symlink_to(outside)
    give_volume(volume, [FIRST])
    assert owners(volume) == {FIRST.uid}

    give_volume(volume, [ROOT])
    (volume / "base" / "by-root").touch()
    assert owners(volume) == {FIRST.uid, 0}
    give_volume(volume, [FIRST])
    assert owners(volume) == {FIRST.uid}

    give_volume(volume, [ROOT, SECOND, FIRST])
    assert owners(volume) == {FIRST.uid}
    give_volume(volume, [SECOND])
    assert owners(volume) == {SECOND.uid}
    assert outside.stat().st_uid == 0


@pytest.mark.needs(needs.ROOT)
def test_a_new_user_gets_neither_files_of_the_host_nor_the_trash(tmp_path):
    volume, outside = tmp_path / "volume", tmp_path / "outside"
    trash = volume / ".trash-0123abcd"
    trash.mkdir(parents=True)
    (trash / "old").touch()
    outside.touch()
    give_volume(volume, [FIRST])
    os.link(outside, volume / "hard")
    give_volume(volume, [SECOND])
    assert (volume.stat().st_uid, outside.stat().st_uid, owners(trash)) == (SECOND.uid, 0, {0})


@pytest.mark.parametrize(("before", "after"), [(ONE_ENTRY, TWO_ENTRIES), (TWO_ENTRIES, ONE_ENTRY)])
def test_an_app_changes_between_one_entry_and_two_without_any_effect(before, after):
    old = parse_app(database(before))
    assert same_config(old, update_app(old, database(after), partial=False))
    assert same_config(old, parse_app(database(after), present={old.id: old}))


def test_the_mark_of_a_deploy_login_stays_until_an_admin_sets_another_user(tmp_path):
    hashed = hash_password("password", b"salt", generated=True)
    logins = [LoginEntry("admin", "admin", hashes=(hashed,)), LoginEntry("ci", "deploy", ("/shop",), hashes=(hashed,))]
    (tmp_path / "logins").write_text(format_logins(logins))
    flags = ("--logins", str(tmp_path / "logins"), "--task_user", "tasks", "--mesos_role", "marathon")

    async def test():
        async with serving(*flags, "--mesos_authentication_principal", "marathon") as api:

            async def put(login, id="/shop/db", **fields):
                header = "Basic " + b64encode(f"{login}:password".encode()).decode()
                path = f"/v2/apps{id}?force=true&partialUpdate=false"
                answer = await api("PUT", path, database(**fields) | {"id": id}, Authorization=header)
                return api.context.marathon.apps[id].is_never_root if answer.status < 300 else answer.status

            assert await put("ci") is True
            assert await put("admin", instances=0) is True
            assert await put("admin", cmd="other") is True
            assert await put("ci", user="999:999") is True
            assert await put("ci", user="0:999") == 403
            assert await put("ci", user="999", networks=[{"mode": "host"}]) == 403
            assert await put("ci", fetch=[{"uri": "https://example.com/a"}]) == 403
            assert await put("admin") is False
            assert await put("ci", cmd="other") == 403, "the admin's app may need root"
            assert await put("ci", user="postgres") is True
            assert await put("ci", "/shop/web", volumes=[]) is False

            assert await put("admin", "/shop/restored", volumes=[], labels={NEVER_ROOT: "true"}) is True
            assert await put("admin", "/shop/restored", volumes=[]) is True, "the mark outlasts the label"

    asyncio.run(test())
