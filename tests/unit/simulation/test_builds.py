"""After a restart or a rollback, the requested build runs everywhere, or Marathon says truthfully why it does not.

Marathon's core and the agents' choice of images go through generated sequences, on agents with different image stores.
"""

from __future__ import annotations

import asyncio
import os
from itertools import count
from pathlib import Path
from random import Random

import pytest

from mesosctl.runtime.image_requests import with_image_label
from mesosctl.runtime.marathon.api.image_warnings import list_image_warnings
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.marathon_model import config_version
from mesosctl.shared.marathon_model.answers.status import WarningCode
from tests.helpers.cases import limit_cases
from tests.helpers.runtime.marathon_core import World
from tests.unit.simulation.image_hosts import STORES, ImageHost, Registry, read_build

SEEDS = range(1500 if os.environ.get("MESOSCTL_TESTS_BY_CHANCE") else limit_cases(40))
ROOM_FOR_ONE = "cpus:1;mem:8192;disk:10000;ports:[31000-31099]"


class Site:
    """An app with one instance on each of two agents."""

    def __init__(self, random: Random, sandbox: Path) -> None:
        self.random, self.registry, self.new_builds = random, Registry(), count(1)
        self.hosts = {name: ImageHost(random.choice(STORES), self.registry, sandbox) for name in ("a1", "a2")}
        self.world = World(Options(pull_latest=True))
        self.marathon = self.world.marathon
        self.running: dict[str, int] = {}
        self.releases: dict[str, dict[str, int]] = {}
        """What each agent ran after each release."""

    @property
    def spec(self):
        return self.marathon.specs["/web"]

    def change_images(self) -> None:
        """Do one thing behind Marathon's back."""
        action = self.random.choice(("push", "push", "pull", "pull", "load", "prune", "outage"))
        build = next(self.new_builds)
        if action == "push":
            self.registry.latest, self.registry.is_up = build, True
        elif action == "outage" and all(host.tagged is not None for host in self.hosts.values()):
            self.registry.is_up = False

        for name, host in self.random.sample(list(self.hosts.items()), self.random.randint(1, 2)):
            if action == "pull":
                host.pull_by_hand()
            elif action == "load":
                host.load(build)
            elif action == "prune":
                host.builds &= {host.tagged, self.running.get(name)}

    async def release(self) -> None:
        # A build that an operator has loaded takes precedence over the registry.
        hosts = self.hosts.values()
        requested = {self.registry.latest if host.tagged in {None, *host.pulled} else host.tagged for host in hosts}
        if self.releases:
            self.marathon.update_root(lambda root: root, restart={"/web"})
        else:
            self.world.put({"id": "/web", "cpus": 1, "instances": 2, "container": {"docker": {"image": "web"}}})
        await self._deploy()
        self.releases[config_version(self.spec)] = dict(self.running)

        builds = set(self.running.values())
        message = " ".join(warning.message for warning in list_image_warnings(self.marathon, self.spec))
        assert ("another build" in message) == (len(builds) > 1)
        assert builds <= requested or message
        if "registry is down" in message:
            assert not self.registry.is_up
        if "cannot tell" in message:
            assert any(host.store == "containerd-28" and host.tagged not in host.pulled_by_agent for host in hosts)

    async def roll_back(self) -> None:
        target = self.random.choice(list(self.releases)[-4:])
        earlier = self.releases[target]
        pinned = read_build(self.marathon.images.find("/web", target).image.id)
        assert pinned in earlier.values()
        await self.return_to(target)

        wrong = [name for name, build in self.running.items() if build not in (pinned, earlier[name])]
        assert self.is_incomplete() == bool(wrong)
        assert not any(pinned in self.hosts[name].builds for name in wrong)
        if wrong and self.random.random() < 0.5:
            # Follow the advice: provide the build, and repeat the rollback without naming a version.
            for host in self.hosts.values():
                host.builds.add(pinned)
            await self.return_to(self.marathon.images.list_earlier_builds(self.spec)[0].configuration)
            assert set(self.running.values()) == {pinned}
            assert not self.is_incomplete()

    def is_incomplete(self) -> bool:
        return WarningCode.WITHDRAWN_BUILD in [each.code for each in list_image_warnings(self.marathon, self.spec)]

    async def return_to(self, configuration: str) -> None:
        if self.marathon.images.has_other_image(self.spec, configuration):
            planned = self.marathon.plan_update(self.marathon.root, self.marathon.root, restart={"/web"})
            self.marathon.commit_update(planned._replace(image_sources={"/web": configuration}), force=False)
            await self._deploy()

    async def _deploy(self) -> None:
        """Start the instances in any order, together or one at a time."""
        names = self.random.sample(list(self.hosts), 2)
        for batch in self.random.choice(([names], [names[:1], names[1:]])):
            launches = {name: self.world.offer(name, resources=ROOM_FOR_ONE) for name in batch}
            for name, (task,) in launches.items():
                used = await self.hosts[name].launch(task)
                self.running[name] = read_build(used.id)
                self.world.status(task.task_id.value, labels=with_image_label(None, used))
        while self.world.effects.kills:
            self.world.status(self.world.effects.kills.pop()[0], TaskState.TASK_KILLED)
        self.world.clock.advance(1)


@pytest.mark.parametrize("seed", SEEDS)
def test_the_requested_build_runs_or_a_warning_says_why_not(seed: int, tmp_path: Path) -> None:
    async def scenario() -> None:
        random = Random(seed)
        site = Site(random, tmp_path)
        for _ in range(12):
            for _ in range(random.randint(0, 3)):
                site.change_images()
            await (site.roll_back() if site.releases and random.random() < 0.4 else site.release())

    asyncio.run(scenario())


@pytest.mark.parametrize("seed", range(6))
def test_a_failed_pull_does_not_bring_back_a_withdrawn_build(seed: int, tmp_path: Path) -> None:
    async def scenario() -> None:
        site = Site(Random(seed), tmp_path)
        for build in (1, 2):
            site.registry.latest = build
            await site.release()
        await site.return_to(min(site.releases))

        site.registry.is_up, site.registry.error = False, "http: server gave HTTP response to HTTPS client"
        for _ in range(2):
            await site.release()
            assert site.running == {"a1": 1, "a2": 1}
        (warning,) = list_image_warnings(site.marathon, site.spec)
        assert "insecure-registries" in warning.fix

    asyncio.run(scenario())


def test_undoing_a_rollback_that_replaced_no_build_ends_its_warning(tmp_path: Path) -> None:
    async def scenario() -> None:
        site = Site(Random(0), tmp_path)
        site.random.sample = lambda names, count: names  # a1 starts first, so its build is pinned
        site.registry.is_up = False
        site.hosts["a1"].load(1)
        for build in (2, 3):
            site.hosts["a2"].load(build)
            await site.release()

        for target, is_incomplete in zip(site.releases, (True, False), strict=True):
            await site.return_to(target)
            assert (site.running, site.is_incomplete()) == ({"a1": 1, "a2": 3}, is_incomplete)

    asyncio.run(scenario())
