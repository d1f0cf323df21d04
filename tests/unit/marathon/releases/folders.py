"""Releases a folder of apps whose URLs move between them, and judges each second's requests and each kill."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from random import Random

import msgspec

from mesosctl.runtime.balancing.backends import select_upstreams
from mesosctl.shared.marathon_model import parse_app, put, update_app
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from mesosctl.shared.marathon_model.declared_times import compute_start_seconds
from mesosctl.shared.marathon_model.ingress import IngressRoute
from tests.unit.marathon.releases.agents import HOSTS, TASK_CPUS, Agents, Program, Routes, Task
from tests.unit.marathon.releases.leaders import Leader
from tests.unit.marathon.releases.referee import BrokenInvariant, Invariant

URLS = ("a/", "a/x", "a/x/y", "b/", "b/x")
CHECK = {"protocol": "HTTP", "intervalSeconds": 2, "gracePeriodSeconds": 30}
POLICY = StartupCheck(rolls_back=True, timeout_seconds=600)


class Member(msgspec.Struct, frozen=True, repr_omit_defaults=True):
    """One version of an app. It claims each of its host names with each of its paths."""

    hosts: str = ""
    paths: str = ""
    program: Program = Program.WORKS
    has_password: bool = False
    needs: str = ""
    instances: int = 1

    @property
    def urls(self) -> list[str]:
        return [host + path for host in self.hosts.split() for path in self.paths.split() or ["/"]]


Folder = Mapping[str, Member]


class Change(msgspec.Struct, frozen=True, repr_omit_defaults=True):
    """A release of the apps in `after`. The times count from its request."""

    before: Folder
    after: Folder
    cancel_at: int | None = None
    elect_at: tuple[int, ...] = ()
    has_checks: bool = True
    is_full: bool = False
    """Whether the cluster has room only for one more task than the apps had before."""


class FolderRun:
    def __init__(self, change: Change) -> None:
        self._change = change
        self._folders = (change.before, {**change.before, **change.after})
        self._goal = 0
        """The index of the folder that Marathon should arrive at."""
        self._undone_at: float | None = None
        self.agents = Agents({})
        self._store: dict[str, bytes] = {}
        self._leader = Leader(self._store, self.agents, self._check_kill)
        self._in_use: set[str] = set()
        self.is_strict = not change.is_full
        """Whether each URL must have an instance, and a rollback must keep its order."""
        self.answers: dict[str, list[str]] = {url: [] for url in URLS}
        """How each URL has been answered in turn, such as `/web v0`, `503` or `/admin v1 with password`."""

    @property
    def marathon(self):
        return self._leader.marathon

    def play(self, seconds: int = 150, until: Callable[[], bool] = lambda: False) -> FolderRun:
        self.send(self._change.before, 0, None)
        while self.marathon.deployments or not all(task.age > 35 for task in self.agents.tasks.values()):
            self._advance()
        if self._change.is_full:
            self.agents.slots = {host: self.agents.count_tasks(host) + (host == HOSTS[0]) for host in HOSTS}
        self._send_requests()

        release, self._goal = self.send(self._change.after, 1, POLICY), 1
        for second in range(seconds):
            self._leader.flush()
            if second in self._change.elect_at:
                self._send_requests()
                self._leader = Leader(self._store, self.agents, self._check_kill)
            if second == self._change.cancel_at and self._goal and self.marathon.deployments:
                self._goal, self._undone_at = 0, self.agents.now
                self.marathon.cancel(release, startup_check=StartupCheck())
            self._send_requests()
            self._advance()
            if until():
                break
        return self

    def wait(self, seconds: int) -> None:
        for _ in range(seconds):
            self._send_requests()
            self._advance()

    def list_versions(self) -> dict[str, str]:
        return {task.app: task.version.split()[0] for task in self.agents.tasks.values()}

    def check_end(self) -> None:
        """Check that exactly the goal's versions run, and that each URL has arrived at its app."""
        goal = self._folders[self._goal]
        expected = {id: self._name_version(id, self._goal) for id in goal if goal[id].instances}
        if self.marathon.deployments or self.list_versions() != expected:
            raise BrokenInvariant(Invariant.PROGRESS, f"{self.list_versions()} runs instead of {expected}")
        for url in URLS:
            owner, route = _find_owner(goal, url), self._find_route(url)
            if (route and route.app) != owner or (route and route.index):
                raise BrokenInvariant(Invariant.PROGRESS, f"{url} never arrives at {owner}")

    def _advance(self) -> None:
        self._leader.advance()
        self._leader.deliver_news()
        self._leader.flush()
        self._note_failure()

    def send(self, folder: Folder, number: int, check: StartupCheck | None, *, force: bool = False) -> str:
        root = self.marathon.root
        for id, member in folder.items():
            labels = {"GROUP": "external", "VHOST": member.hosts, "PATH": member.paths}
            labels["AUTH"] = Routes(password=member.has_password).auth
            fields = {
                "id": id,
                "cmd": f"v{number} {member.program.name}",
                "cpus": TASK_CPUS,
                "mem": 32,
                "instances": member.instances,
                "portDefinitions": [{"name": "web"}],
                "dependencies": member.needs.split(),
                "healthChecks": [CHECK] if self._change.has_checks else [],
                "labels": {f"HAPROXY_0_{name}": value for name, value in labels.items() if value},
            }
            app = self.marathon.apps.get(id)
            root = put(root, update_app(app, fields, partial=True) if app else parse_app(fields))
        planned = self.marathon.plan_update(self.marathon.root, root, startup_check=check)
        return self.marathon.commit_update(planned._replace(is_whole=True), force=force).id

    def _note_failure(self) -> None:
        releases = filter(None, map(self._leader.find_release, self._change.after))
        if self._goal and any(release.failed_app for release in releases):
            self._goal, self._undone_at = 0, self.agents.now

    def _name_version(self, id: str, number: int) -> str:
        return "v1" if number and id in self._change.after else "v0"

    def _find_route(self, url: str) -> IngressRoute | None:
        """Choose a route as HAProxy does."""
        host, path = url[0], url[1:]
        routes = [live.route for live in self.marathon.routes.list_live_routes()]
        claims = [claim for route in routes for claim in route.claims]
        assert len(claims) == len(set(claims))
        rules = [(route, prefix) for route in routes if host in route.hosts for prefix in route.paths or [""]]
        rules.sort(key=lambda rule: (-rule[0].weight, -len(rule[1])))
        return next((route for route, prefix in rules if path.startswith(prefix)), None)

    def _send_requests(self) -> None:
        self.marathon.note_ingress()
        routes = [live.route for live in self.marathon.routes.list_live_routes()]
        self._in_use = {one.task for route in routes for one in select_upstreams(route.upstreams, self._in_use)}
        for url, answers in self.answers.items():
            route = self._find_route(url)
            upstreams = select_upstreams(route.upstreams, self._in_use) if route else ()
            tasks = [task for one in upstreams if (task := self.agents.tasks.get(one.task)) and task.listens]
            self._check_answer(url, route, tasks)

            answer = " ".join(sorted({f"{task.app} {task.version[:2]}" for task in tasks})) or "503"
            answer = answer + " with password" * bool(route.auth) if route else "404"
            if [answer] != answers[-1:]:
                answers.append(answer)

    def _check_answer(self, url: str, route: IngressRoute | None, tasks: list[Task]) -> None:
        owners = [_find_owner(folder, url) for folder in self._folders]
        members = [folder.get(owner) for folder, owner in zip(self._folders, owners, strict=True)]
        if not all(members):
            return

        if any(member.has_password for member in members) and route and not route.auth:
            goal = owners[self._goal], self._name_version(owners[self._goal], self._goal)
            for task in tasks:
                if members[self._goal].has_password or (task.app, task.version[:2]) != goal:
                    raise BrokenInvariant(Invariant.PROTECTION, f"{task.app} {task.version} answers {url} publicly")

        # A successor that has worked and then fails answers 503, and so does one without instances.
        may_fail = members[1].program is Program.CRASHES_LATE or not all(member.instances for member in members)
        if not (tasks or may_fail) and self.is_strict:
            raise BrokenInvariant(Invariant.HANDOVER, f"{url} is not served: {self.answers[url]}")

    def _check_kill(self, task: Task) -> None:
        """Check that a rollback stops no sound new version that another app's new version may still need."""
        if self._undone_at is None or not (self.is_strict and task.version[:2] == "v1" and task.program.is_sound):
            return
        for other in self.agents.tasks.values():
            if (
                other.app != task.app
                and other.app in self._change.before
                and other.version[:2] == "v1"
                and other.listens
            ):
                is_needed = task.app not in self._change.before or task.app in self._change.after[other.app].needs
                is_overdue = self.agents.now >= self._undone_at + compute_start_seconds(self.marathon.apps[other.app])
                if is_needed and not is_overdue:
                    raise BrokenInvariant(Invariant.ORDER, f"{task.app} is undone before {other.app}")


def _find_owner(folder: Folder, url: str) -> str | None:
    claims = [(len(claim), id) for id, member in folder.items() for claim in member.urls if url.startswith(claim)]
    return max(claims)[1] if claims else None


def generate_change(seed: int) -> Change:
    """Return a release of up to four apps, of which a third fail and a third are cancelled."""
    random = Random(seed)
    ids = ["/a", "/b", "/c", "/d"]

    def draw_folder(names: list[str], taken: set[str]) -> dict[str, Member]:
        folder = {}
        for number, id in enumerate(names):
            member = Member(
                hosts=random.choice(("a", "a", "b", "a b")),
                paths=random.choice(("", "", "/x", "/x/y", "/x /x/y")),
                program=random.choice((Program.WORKS, Program.SLOW)),
                has_password=random.random() < 0.3,
                needs=random.choice(["", *names[:number]]),
                instances=random.choice((1, 1, 2)),
            )
            folder[id] = msgspec.structs.replace(member, hosts="", paths="") if taken & {*member.urls} else member
            taken |= {*folder[id].urls}
        return folder

    before = draw_folder(ids[: random.randint(1, 3)], set())
    changed = sorted(random.sample(ids, random.randint(1, 4)))
    after = draw_folder(changed, {url for id in before.keys() - changed for url in before[id].urls})
    if seed % 3 == 1:
        after["/z"] = Member(program=Program.CRASHES, needs=random.choice(["", *changed]))
        before["/z"] = Member()
    return Change(
        before,
        after,
        cancel_at=random.randrange(1, 45) if seed % 3 == 2 else None,
        elect_at=tuple(random.sample(range(1, 70), random.choice((0, 1, 2)))),
        has_checks=random.random() < 0.7,
    )
