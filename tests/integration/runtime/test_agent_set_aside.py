"""An agent works on without what it cannot create, also if an earlier release has stored that."""

from pathlib import Path

import msgspec

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent.checkpoint import META, RESOURCES
from mesosctl.runtime.agent.journal import FileChange, apply_changes
from mesosctl.runtime.protocol.resources import Resource
from tests.integration.agent import AgentProcess, running_agent
from tests.integration.fake_master import FakeMaster
from tests.integration.isolation import ended
from tests.unit.agent.restarts import volume

TOO_LONG = volume(f"a_vol#{'d' * 230}#53b04e4d-5a0c-4b52-9c5e-1f0d1c0a7e11")


def stored(agent: AgentProcess) -> list[str]:
    resources = msgspec.json.decode((agent.work_dir / META / RESOURCES).read_bytes(), type=list[Resource])
    return [resource.disk.persistence.id for resource in resources if resource.disk and resource.disk.persistence]


def set_aside(agent: AgentProcess) -> list[str]:
    return [item["id"][:5] for item in agent.get("/set-aside")["set_aside"]]


def test_a_volume_that_cannot_be_created_fails_only_its_tasks(master: FakeMaster, tmp_path: Path) -> None:
    checkpoint = tmp_path / "work" / META / RESOURCES
    checkpoint.parent.mkdir(parents=True)
    checkpoint.write_bytes(msgspec.json.encode([TOO_LONG]))  # 0.3.0 stored it, and then never started again
    obstacle = tmp_path / "work/volumes/roles/db main/later"
    obstacle.parent.mkdir(parents=True)
    obstacle.touch()
    with running_agent(master, tmp_path) as agent:
        assert set_aside(agent) == ["a_vol"]

        master.send(agent_protocol.Checkpoint((TOO_LONG, volume("later"), volume("fine"))))
        master.run("without", "true", resources=(volume("later"),))
        assert "The persistent volume 'later' is set aside: [Errno 17]" in (ended(master).message or "")
        assert set_aside(agent) == ["a_vol", "later"]
        assert [name[:5] for name in stored(agent)] == ["a_vol", "fine"]

        obstacle.unlink()
        master.send(agent_protocol.Checkpoint((volume("later"), volume("fine"))))
        master.run("with", "touch data/later/file", resources=(volume("later"),))
        assert ended(master).state == "TASK_FINISHED"
        assert (set_aside(agent), stored(agent)) == ([], ["later", "fine"])
        assert master.registrations.empty(), "it never lost its master"


def test_a_journal_is_replayed_although_it_names_an_impossible_file(tmp_path: Path) -> None:
    names = ("%25" * 100, "%25" * 101, "nul\0")
    apply_changes(tmp_path, [FileChange(f"tasks/{name}/task.info", None, name) for name in names])
    assert {file.read_text() for file in tmp_path.glob("tasks/*/task.info")} == set(names)
