"""An agent waits for downloads that make progress, reports them, and aborts those that stall."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path

import pytest
from msgspec.structs import replace

from mesosctl.runtime import agent_protocol, download_reports
from mesosctl.runtime.agent.downloads import Downloads, DownloadStalled
from mesosctl.runtime.docker.pull_progress import PullProgress
from mesosctl.runtime.download_progress import Phase, Progress
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.flags.base import load
from mesosctl.runtime.protocol.basics import Labels
from tests.helpers.runtime.agent_bench import Bench, task

MB = 2**20
RECORDED = Path(__file__).parents[2] / "data/docker29"


class Site:
    """An agent whose downloads have the progress that the test puts into `progress`."""

    def __init__(self, *flags: str, wants_reports: bool = True) -> None:
        self.bench = Bench()
        if wants_reports:
            self.bench.framework = replace(self.bench.framework, labels=Labels((download_reports.LABEL,)))
        parsed, _ = load(AgentFlags, ["--master=127.0.0.1:1", "--work_dir=/w", *flags], {})
        self.downloads = Downloads(parsed, self.bench.clock, lambda: self.bench.agent, self.bench.sent.append)
        self.progress: dict[str, Progress] = {}
        self.finish = asyncio.Event()

    async def start(
        self, name: str, progress: Progress, *, uses_containerd: bool = False, answer_seconds: float | None = None
    ) -> asyncio.Task[None]:
        async def download() -> None:
            container_id = self.bench.launched[-1].container_id
            async with self.downloads.watch(container_id, f"image {name}", answer_seconds) as watched:
                watched.may_queue_silently = uses_containerd
                watched.measure = lambda: self.progress[name]
                await self.finish.wait()

        self.progress[name] = progress
        self.bench.run(task(name))
        running = asyncio.create_task(download())
        await self.advance(0)
        return running

    async def advance(self, seconds: float) -> None:
        self.bench.clock.advance(seconds)
        for _ in range(3):
            await asyncio.sleep(0)

    def list_reports(self) -> list[download_reports.DownloadReport]:
        messages = (message for message in self.bench.sent if isinstance(message, agent_protocol.ExecutorMessage))
        return [report for message in messages for report in download_reports.decode_reports(message.data)]


@pytest.mark.parametrize("wants_reports", [True, False])
def test_a_download_and_its_queue_may_take_any_time_while_data_arrive(wants_reports: bool) -> None:
    async def scenario() -> None:
        site = Site(wants_reports=wants_reports)
        slow, queued = await site.start("a", Progress()), await site.start("b", Progress(Phase.QUEUED))
        for megabytes in range(1, 21):
            site.progress["a"] = Progress(Phase.RECEIVING, megabytes * MB, 80 * MB)
            await site.advance(50)
        states = [(report.task_ids, report.state) for report in site.list_reports()[-2:]]
        assert states == [(("a",), "20 of 80 MB"), (("b",), "waiting for other downloads")] * wants_reports

        site.finish.set()
        await asyncio.gather(slow, queued)
        await site.advance(59)
        assert site.bench.destroyed == []
        await site.advance(1)
        assert site.bench.destroyed == site.bench.launched, "the executors still have to register"

    asyncio.run(scenario())


@pytest.mark.parametrize(
    ("phase", "flags", "limit", "state"),
    [
        (Phase.CONNECTING, (), 60, "waiting for the server"),
        (Phase.RECEIVING, (), 60, "1.0 MB"),
        (Phase.QUEUED, (), 60, "waiting for other downloads"),
        (Phase.UNPACKING, (), 600, "unpacking"),
        (Phase.RECEIVING, ("--fetcher_stall_timeout=20secs",), 20, "1.0 MB"),
        (Phase.RECEIVING, ("--executor_registration_timeout=5mins",), 300, "1.0 MB"),
    ],
)
def test_a_stalled_download_is_aborted(phase: Phase, flags: tuple[str, ...], limit: int, state: str) -> None:
    async def scenario() -> None:
        site = Site(*flags)
        download = await site.start("a", Progress(phase, MB))
        await site.advance(limit)
        assert not download.done()
        await site.advance(5)
        with pytest.raises(DownloadStalled) as error:
            await download
        assert str(error.value) == f"The download of image a stalled: no progress for {limit} s ({state})"

    asyncio.run(scenario())


def replay_pull(store: str, messages: int) -> Progress:
    """Return the progress after the first messages of a pull that Docker 29.7 has queued."""
    pull = PullProgress()
    for line in (RECORDED / f"queued-pull-{store}-store.txt").read_text().splitlines()[:messages]:
        pull.add(json.loads(line.partition(" ")[2]))
    return pull.summarize()


# The pull of an image index waits before its first message.
@pytest.mark.parametrize(("store", "messages"), [("classic", 6), *(("containerd", count) for count in (0, 1, 3, 5))])
def test_a_queued_pull_waits_while_another_advances_and_no_longer(store: str, messages: int) -> None:
    async def scenario() -> None:
        site, uses_containerd = Site(), store == "containerd"
        slow = await site.start("a", Progress(), uses_containerd=uses_containerd)
        queued = await site.start("b", replay_pull(store, messages), uses_containerd=uses_containerd, answer_seconds=10)
        for megabytes in range(5):
            site.progress["a"] = Progress(Phase.RECEIVING, megabytes * MB)
            await site.advance(50)
        assert not queued.done()
        assert site.list_reports()[-1].state == "waiting for other downloads"

        await site.advance(30)
        assert [type(pull.exception()) for pull in (slow, queued)] == [DownloadStalled] * 2

    asyncio.run(scenario())


def test_neither_a_file_nor_another_silent_pull_excuses_a_silent_registry() -> None:
    async def scenario() -> None:
        site = Site()
        await site.start("file", Progress(Phase.RECEIVING, MB))
        await site.start("a", Progress(Phase.CONNECTING), uses_containerd=True)
        silent = await site.start("b", Progress(Phase.CONNECTING), uses_containerd=True, answer_seconds=10)
        await site.advance(15)
        assert "no progress for 10 s (waiting for the server)" in str(silent.exception())

    asyncio.run(scenario())


def test_a_registration_timeout_that_the_operator_has_set_includes_downloads() -> None:
    bench = Bench(is_registration_timeout_explicit=True)
    bench.run(task("a"))
    bench.agent.note_download(bench.launched[0].container_id, "image web:2")
    bench.clock.advance(60)
    bench.exit(status=9)
    (status,) = bench.acknowledge_all()
    assert status.message == (
        "Executor did not register within 1mins (executor_registration_timeout): "
        "the download of image web:2 had not finished"
    )


def test_the_layers_of_a_pull_are_added_up() -> None:
    pull = PullProgress()
    steps = [
        ({"status": "Pulling from web", "id": "latest"}, "0.0 MB"),
        ({"status": "Waiting", "id": "b"}, "waiting for other downloads"),
        ({"status": "Downloading", "id": "a", "progressDetail": {"current": MB, "total": 30 * MB}}, "1.0 of 30 MB"),
        ({"status": "Retrying in 5 seconds", "id": "a"}, "1.0 of 30 MB"),
        ({"status": "Downloading", "id": "b", "progressDetail": {"current": MB, "total": 20 * MB}}, "2.0 of 50 MB"),
        ({"status": "Download complete", "id": "a", "progressDetail": {}}, "31 of 50 MB"),
        ({"status": "Extracting", "id": "b", "progressDetail": {"current": MB, "total": 20 * MB}}, "unpacking"),
    ]
    assert pull.summarize().describe() == "waiting for the server"
    for message, state in steps:
        pull.add(message)
        assert pull.summarize().describe() == state
