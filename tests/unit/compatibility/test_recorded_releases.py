"""Today's Marathon takes over the records of apps' releases that each earlier Marathon has stored."""

import asyncio
import json
import zlib

import msgspec
import pytest

from mesosctl.runtime.coordination.registry import FileStorage
from mesosctl.runtime.marathon.core.structs import AppHistory
from mesosctl.runtime.marathon.store import records
from tests.helpers.recordings import recorded
from tests.helpers.runtime.marathon_api import serving

STATES = ("succeeded", "deploying", "failed", "stopped", "rolling-back", "rolled-back")
STATE_BY_APP = {f"/{state}": state for state in STATES} | {"/moving": "deploying"}


@pytest.fixture(params=recorded.releases("releases.registry.gz"))
def folder(request, tmp_path):
    recorded.copy(request.param, "releases.registry.gz", tmp_path / "registry")
    return str(tmp_path)


@pytest.fixture
def stored(folder):
    async def read():
        storage = FileStorage(folder)
        values = await storage.take_over()
        await storage.close()
        return values

    return asyncio.run(read())


def parse(value):
    return json.loads(zlib.decompress(value[1:]) if value.startswith(b"z") else value)


@pytest.mark.parametrize(
    ("prefix", "kind"), [(records.HISTORY, AppHistory), (records.DEPLOYMENT, records.StoredDeployment)]
)
def test_records_and_policies_keep_every_key(stored, prefix, kind):
    values = [value for key, value in stored.items() if key.startswith(prefix)]
    assert values
    for value in values:
        assert not recorded.lost(parse(value), parse(records.encode_value(records.decode_value(value, kind))))


def test_a_new_leader_keeps_each_record_and_its_last_good_definition(folder, stored, monkeypatch):
    # An old release would lose its automatic rollback, so the result would depend on the recording's age.
    monkeypatch.setattr("mesosctl.runtime.marathon.core.release_records._OUTDATED_SECONDS", float("inf"))

    async def check():
        storage = FileStorage(folder)
        async with serving(storage=storage) as api:
            releases = api.context.marathon.release_records
            for app, state in STATE_BY_APP.items():
                record = releases.get(app)
                written = json.loads(msgspec.json.encode(record))
                assert not recorded.lost(parse(stored[f"{records.HISTORY}{app}"])["releases"], written), app
                assert "http.server" in releases.get_definition(app, record.last_good).cmd

                (diagnosis,) = (await api("GET", f"/v2/diagnoses?id={app}")).json["diagnoses"]
                assert diagnosis["release"]["state"] == state
            assert releases.get("/deploying").release.may_roll_back
            assert releases.get("/moving").move.count == 2
        await storage.close()

    asyncio.run(check())
