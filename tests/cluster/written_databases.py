"""Redis, PostgreSQL and a command on the first host of a lab, with clients that write all along."""

import json
from contextlib import ExitStack, contextmanager

from tests.cluster.shop import load_image
from tests.helpers.waiting import eventually
from tests.machines.databases import Postgres, Redis


@contextmanager
def running_databases(cluster, kinds=(Redis, Postgres)):
    databases = [kind(cluster.lab.host("h1")) for kind in kinds]
    apps = [{"id": "/command", "cmd": "sleep 99999", "cpus": 0.1, "mem": 32}]
    for database in databases:
        load_image(cluster.lab, database.NAME, database.RECIPE)
        apps.append(database.app())
    definitions = cluster.inventory.with_name("apps.json")
    definitions.write_text(json.dumps(apps))
    cluster.mesosctl("app", "apply", str(definitions))

    with ExitStack() as stack:
        for database in databases:
            stack.enter_context(database.written_to())
        take_more_writes(databases)
        yield databases


def take_more_writes(databases):
    goals = {database: len(database.acknowledged) + 10 for database in databases}
    eventually(lambda: all(len(database.acknowledged) >= goal for database, goal in goals.items()), 240)


def assert_nothing_is_lost(databases, event):
    take_more_writes(databases)
    for database in databases:
        lost = database.lost()
        print(f"{event}: {database.NAME} lost {len(lost)} of {len(database.acknowledged)} writes")
        assert not lost
