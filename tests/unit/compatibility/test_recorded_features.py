"""Today's code opens the users, secrets, jobs, trash, routes, names and certificates that each release stored."""

import asyncio
import json
from urllib.parse import unquote

import msgspec
import pytest

from mesosctl.model import Secret
from mesosctl.model.users import format_users, parse_users
from mesosctl.operations.backup import contents, sealed
from mesosctl.runtime.agent.trash import EntryState, Trash, TrashRecord
from mesosctl.runtime.ingress.acme.renewal import CertificateRecord, CertificateRenewal
from mesosctl.runtime.ingress.feed import RouteFeed
from mesosctl.runtime.ingress.settings import AcmeSettings, IngressSettings
from mesosctl.runtime.marathon.core.job_structs import JobState
from mesosctl.runtime.marathon.core.secrets import SealedSecret, SecretStore
from mesosctl.runtime.marathon.core.structs import AppHistory
from mesosctl.runtime.marathon.store import records
from mesosctl.runtime.marathon.store.jobs import JobArchive
from mesosctl.runtime.names.feed import NameFeed
from mesosctl.runtime.names.settings import NamesSettings
from mesosctl.shared import logins
from mesosctl.shared.marathon_model.job import JobSpec
from tests.helpers.recordings import recorded


@pytest.fixture(scope="module", params=recorded.releases("features.backup"))
def release(request):
    return request.param


@pytest.fixture(scope="module")
def backup(release):
    path = recorded.FOLDER / release / "features.backup"
    return contents.read(sealed.read(path), Secret("test", recorded.PASSPHRASE), path)


@pytest.fixture
def marathon_state(backup):
    nodes = ((path.split("/"), node) for path, node in backup.data.marathon.items())
    return {unquote(parts[3]): node.data for parts, node in nodes if len(parts) == 4 and parts[1] == "registry"}


@pytest.fixture
def host(release, tmp_path):
    return recorded.unpack(release, "features-host.json.gz", tmp_path)


def assert_nothing_lost(stored, value):
    assert not recorded.lost(json.loads(stored), json.loads(msgspec.json.encode(value)))


def test_users_keep_their_rights_and_a_removed_one_stays_removed(backup, host):
    for stored in (backup.state["users.json"].content, (host / "usr/local/etc/mesos/users.json").read_bytes()):
        users = parse_users(stored)
        rights = {user.name: (user.level, user.groups, user.is_active) for user in users}
        assert rights == {"shop-ci": ("deploy", ("/shop",), True), "support": ("read", (), False)}
        assert not recorded.lost(json.loads(stored), json.loads(format_users(users)))
    accepted = logins.parse_logins((host / "usr/local/etc/mesos/marathon-logins.json").read_text())
    assert accepted.keys() & {"shop-ci", "support"} == {"shop-ci"}


def test_secrets_jobs_and_histories_keep_every_key(marathon_state):
    kinds = {records.SECRET: SealedSecret, records.JOB: JobSpec, records.JOB_STATE: JobState}
    for prefix, kind in (kinds | {records.HISTORY: AppHistory}).items():
        values = [value for key, value in marathon_state.items() if key.startswith(prefix)]
        assert values, prefix
        for value in values:
            assert_nothing_lost(value, records.decode_value(value, kind))


def test_a_secret_opens_with_the_recorded_key(backup, marathon_state):
    secret = records.decode_value(marathon_state[f"{records.SECRET}shop/password"], SealedSecret)
    keys = backup.state["secret-keys"].content.split()
    assert SecretStore({"shop/password": secret}, lambda: keys).explain_unreadable("shop/password") is None
    assert SecretStore({"shop/password": secret}, lambda: [b"x" * 32]).explain_unreadable("shop/password")


def test_a_job_keeps_its_schedule_and_its_state(marathon_state):
    archive = JobArchive()
    for key, value in marathon_state.items():
        if key.startswith((records.JOB, records.JOB_STATE)):
            archive.load(key, value)
    stored = archive.snapshot()
    (schedule,) = stored.jobs["shop.dump"].schedules
    assert (schedule.cron, schedule.timezone) == ("30 2 * * *", "Europe/Berlin")
    assert list(stored.states) == ["shop.dump"]


def test_the_trash_still_has_the_data_of_a_destroyed_volume(host):
    work_dir = host / "var/lib/mesos/agent"
    (entry,) = Trash(str(work_dir), lambda: 0).list_entries(EntryState.KEPT)
    assert (entry.path / "rows").read_text() == "row\n"
    stored = (work_dir / f"volumes/trash/{entry.id}.kept").read_bytes()
    assert_nothing_lost(stored, msgspec.json.decode(stored, type=TrashRecord))


def test_the_ingress_serves_the_stored_routes(host):
    work_dir = host / "var/lib/mesos-ingress"
    settings = IngressSettings(marathons=(), work_dir=str(work_dir), run_dir=str(host / "run"))
    routes = RouteFeed(lambda: settings, asyncio.Event()).routes
    assert [(route.app, route.hosts, len(route.upstreams)) for route in routes] == [("/shop/web", ("shop.example",), 1)]
    assert_nothing_lost((work_dir / "routes.json").read_bytes(), routes)


def test_the_ingress_keeps_its_certificates(host):
    folder = host / "var/lib/mesos-ingress/acme"
    stored = (folder / "shop.example.json").read_bytes()
    record = msgspec.json.decode(stored, type=CertificateRecord)
    assert_nothing_lost(stored, record)
    renewal = CertificateRenewal(folder, None, asyncio.Event())
    assert renewal.select_names(["shop.example"], AcmeSettings(directory=record.directory)) == {
        "shop.example": record.chain
    }


def test_the_names_and_the_addresses_of_vips_stay(host):
    work_dir = host / "var/lib/mesos-names"
    settings = NamesSettings(
        marathons=(), work_dir=str(work_dir), run_dir=str(host / "run"), address="127.0.0.1", vip_network="127.1.0.0/24"
    )
    known = NameFeed(lambda: settings, asyncio.Event()).known
    assert "/shop/web" in known.apps
    assert len(known.vips) == 1
    assert_nothing_lost((work_dir / "names.json").read_bytes(), known)
