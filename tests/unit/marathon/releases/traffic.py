"""An ingress that follows the leader, and the referee's requests through it."""

from __future__ import annotations

from mesosctl.runtime.balancing.backends import select_upstreams
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.shared.marathon_model.ingress import IngressRoute, Upstream
from tests.unit.marathon.releases.agents import PREFIX, Agents, Task
from tests.unit.marathon.releases.referee import BrokenInvariant, Invariant, Referee

PATH = f"{PREFIX}/cart"


class Traffic:
    def __init__(self, agents: Agents, referee: Referee) -> None:
        self._agents = agents
        self._referee = referee
        self._backends: list[tuple[IngressRoute, list[Upstream]]] = []
        self._steady: set[str] = set()
        """The tasks that have served requests, and have done nothing wrong since."""

    def follow(self, marathon: Marathon) -> None:
        """Fetch the routes as an ingress does."""
        marathon.note_ingress()
        in_use = self._list_in_use()
        live = (route for route, _ in marathon.routes.list_live_routes())
        self._backends = [(route, select_upstreams(route.upstreams, in_use)) for route in live]

    def send_requests(self) -> None:
        """Request each host name that an app has ever had, and raise BrokenInvariant for a wrong result."""
        hosts = {routes.format_host(id) for (id, _), routes in self._agents.routes.items()}
        reached = {host: self._request(host) for host in sorted(hosts)}
        self._steady |= {task.id for tasks in reached.values() for task in tasks}
        self._steady &= {task.id for task in self._agents.tasks.values() if task.listens and not task.has_faltered}

        for id, app in self._referee.apps.items():
            tasks = self._agents.list_tasks(id)
            # A plain request, or a good version without a port, lets a process count as working.
            if (app.is_unprotected and not app.definition.healthChecks) or app.may_ignore_port:
                self._steady -= {task.id for task in tasks}
            answering = {task.version for task in tasks if task.listens and self._is_reached(task, reached)}
            # The two probes of a restarted task take a second each here. Until then, its version may still work.
            answering |= {task.version for task in tasks if task.runs and task.age < 2} & app.worked
            for task in tasks:
                substitutes = answering & app.worked if task.version in app.worked else answering
                if task.id in self._steady and not (substitutes or app.is_hanging_unnoticed):
                    self._referee.object_to(id, Invariant.REQUESTS, f"{task.host_name} fails beside {task.version}")

    def note_election(self, previous_leader: Marathon) -> None:
        """Excuse the tasks that are not in use, because a new leader must probe them before they get requests.

        The previous leader's last decision may or may not have been stored, so only tasks that it leaves alone count.
        """
        self._steady &= self._list_in_use()
        self.follow(previous_leader)
        self._steady &= self._list_in_use()

    def forget_tasks(self) -> None:
        self._steady.clear()

    def _list_in_use(self) -> set[str]:
        return {upstream.task for _, upstreams in self._backends for upstream in upstreams}

    def _is_reached(self, task: Task, reached: dict[str, list[Task]]) -> bool:
        """Return whether the task gets requests by its own host name."""
        return task in reached[task.routes.format_host(task.app)]

    def _request(self, host: str) -> list[Task]:
        """Return the tasks that a request for PATH may reach, after checking how it reaches them."""
        tasks = []
        for route, upstreams in self._backends:
            for upstream in upstreams if host in route.hosts and PATH.startswith(route.paths) else ():
                if task := self._agents.tasks.get(upstream.task):
                    self._check_rules(route, upstream, task)
                    self._check_access(route, task)
                    tasks.append(task)
        return tasks

    def _check_rules(self, route: IngressRoute, upstream: Upstream, task: Task) -> None:
        path = PATH.removeprefix(route.strip_prefix or "")
        if upstream.port != task.web_port or path.startswith(PREFIX) == task.routes.strips_prefix:
            raise BrokenInvariant(Invariant.RULES, f"{task.app}: {task.version} gets {path} at port {route.index}")

    def _check_access(self, route: IngressRoute, task: Task) -> None:
        own, newest = task.routes, self._agents.routes[task.app, self._referee.apps[task.app].definition.cmd]
        if not self._referee.apps[task.app].definition.ports:
            newest = own
        demanded = (newest.auth or own.auth, newest.networks or own.networks)
        keeps_restrictions = (route.auth or not own.auth) and (route.networks or not own.networks)
        if (route.auth, route.networks) != demanded or not keeps_restrictions:
            raise BrokenInvariant(Invariant.ACCESS, f"{task.app}: {task.version} is not served with {demanded}")
