"""A client of Marathon's REST API (`/v2/…` of Marathon 1.5), as far as `mesosctl app` needs it.

Definitions are passed on as JSON, so that fields of later Marathons work as well.
"""

from __future__ import annotations

import base64
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any
from urllib.parse import quote

from mesosctl.clients.errors import MarathonError, NotFound, Unavailable, failure
from mesosctl.errors import MesosctlError
from mesosctl.frozen import frozen
from mesosctl.transport import TransportError
from mesosctl.transport.http import HttpAnswer, HttpServer

Json = dict[str, Any]


@frozen()
class Deployment:
    """A deployment in progress: its id, and the new version of the changed apps."""

    id: str
    version: str


class MarathonClient:
    """The Marathons of one cluster. Requests go to the first server that answers, which forwards them to the leader.

    All methods raise TransportError if no server answers, Unavailable while there is no leader, and MarathonError.
    """

    def __init__(self, servers: Sequence[HttpServer]) -> None:
        self._servers = list(servers)
        self._info: Json | None = None

    @property
    def url(self) -> str:
        """The server that is asked first."""
        return self._servers[0].url

    def info(self) -> Json:
        return self._object("/v2/info")

    def master_url(self) -> str | None:
        """The address of the leading master, None while Marathon has none."""
        info = self._object("/v2/info", {"embed": "masterUrl"})
        url = info.get("masterUrl") or (info.get("marathon_config") or {}).get("mesos_leader_ui_url")
        return url.rstrip("/") if isinstance(url, str) else None

    def responding(self) -> HttpServer:
        """The first server that responds at all, for a request that must be sent only once."""
        for server in self._servers[:-1]:
            with suppress(TransportError):
                server.get("/ping")
                return server
        return self._servers[-1]

    def settings(self) -> Json:
        """`info`, asked only once: for what stays the same while a command runs."""
        if self._info is None:
            self._info = self._object("/v2/info", {"embed": "setup"})
        return self._info

    def apps(
        self, *, id: str | None = None, label: str | None = None, cmd: str | None = None, embed: Sequence[str] = ()
    ) -> list[Json]:
        """The apps that match: `id` and `cmd` are parts of these fields, `label` is a selector such as `tier==web`."""
        query: Json = {name: value for name, value in (("id", id), ("label", label), ("cmd", cmd)) if value}
        found = self._object("/v2/apps", {**query, "embed": [f"apps.{each}" for each in embed]}).get("apps")
        return [each for each in found if isinstance(each, dict)] if isinstance(found, list) else []

    def app(self, id: str) -> Json:
        """The app with its tasks, deployments, last failure and diagnosis. Raises NotFound."""
        query = {
            "embed": [f"app.{each}" for each in ("tasks", "counts", "deployments", "lastTaskFailure", "diagnosis")]
        }
        found = self._object(f"/v2/apps{_path(id)}", query).get("app")
        if not isinstance(found, dict):
            raise MarathonError(f"has no app in its answer about {id}", where=self.url)
        return found

    def definitions(self) -> list[Json]:
        """The definitions of all apps and pods."""
        return [*self.apps(), *(status["spec"] for status in self.pods())]

    def versions(self, id: str) -> list[str]:
        """The versions of an app, the newest first."""
        found = self._object(f"/v2/apps{_path(id)}/versions").get("versions") or []
        return [str(each) for each in found]

    def app_at(self, id: str, version: str) -> Json:
        """The definition of an app in an earlier version. Raises NotFound."""
        return self._object(f"/v2/apps{_path(id)}/versions/{quote(version)}")

    def group(self, id: str) -> Json:
        """Raises NotFound."""
        return self._object(f"/v2/groups{_path(id)}")

    def pods(self) -> list[Json]:
        """The status of each pod, with its definition as `spec`."""
        try:
            return self._objects("/v2/pods/::status")
        except NotFound:  # a Marathon without pods
            return []

    def pod(self, id: str) -> Json:
        """The status of a pod, with its definition as `spec`. Raises NotFound."""
        return self._object(f"/v2/pods{_path(id)}::status")

    def pod_versions(self, id: str) -> list[str]:
        """The versions of a pod, the newest first."""
        return sorted(map(str, self._json(self._ask("GET", f"/v2/pods{_path(id)}::versions"))), reverse=True)

    def pod_at(self, id: str, version: str) -> Json:
        """The definition of a pod in an earlier version. Raises NotFound."""
        return self._object(f"/v2/pods{_path(id)}::versions/{quote(version)}")

    def history(self, id: str) -> list[Json]:
        """The recent events of an app or a pod, the oldest first. Empty if this Marathon keeps none."""
        try:
            events = self._object("/v2/history", {"id": id}).get("events") or []
        except NotFound:
            return []
        return [each for each in events if isinstance(each, dict) and each.get("id") == id]

    def log_sources(self, id: str) -> list[Json] | None:
        """The present tasks, then the ended ones from the newest. None if Marathon serves no logs of this id."""
        try:
            sources: list[Json] | None = self._object("/v2/logs/sources", {"id": id}).get("sources")
        except NotFound:
            return None
        return sources

    def log(self, id: str, task: str, file: str, **position: int) -> Json:
        """A part of a task's `stdout` or `stderr`: the `tail` of so many lines, or what follows an `offset`."""
        return self._object("/v2/logs", {"id": id, "instance": task, "file": file, **position})

    def deployments(self) -> list[Json]:
        return self._objects("/v2/deployments")

    def ingress(self, id: str) -> Json | None:
        """The routes and the problems of an app; None if this Marathon has no routes."""
        try:
            return self._object("/v2/ingress", {"id": id})
        except NotFound:
            return None

    def names(self, id: str) -> Json | None:
        """The names, VIPs and problems of an app; None if this Marathon has no names."""
        try:
            return self._object("/v2/names", {"id": id})
        except NotFound:
            return None

    def queue(self) -> list[Json]:
        found = self._object("/v2/queue", {"embed": "diagnosis"}).get("queue") or []
        return [each for each in found if isinstance(each, dict)]

    def create(self, definition: Json, *, force: bool = False) -> Deployment:
        """Raises Exists."""
        return self._change("POST", "/v2/apps", definition, {"force": force})

    def update(self, id: str, definition: Json, *, force: bool = False, whole: bool = False) -> Deployment:
        """`whole` resets fields that the definition omits to their defaults. Otherwise they stay."""
        query = {"force": force, "partialUpdate": not whole}
        return self._change("PUT", f"/v2/apps{_path(id)}", {**definition, "id": id}, query)

    def replace_apps(self, definitions: Sequence[Json], *, force: bool = False) -> Deployment:
        """Create or replace apps in one deployment. If Marathon refuses one, it changes none."""
        return self._change("PUT", "/v2/apps", list(definitions), {"force": force, "partialUpdate": False})

    def cancel(self, deployment: str) -> Deployment:
        """Cancel a deployment. Returns the one that undoes it, and destroys what it created. Raises NotFound."""
        return self._change("DELETE", f"/v2/deployments/{quote(deployment)}", None, {})

    def abandon(self, deployment: str) -> None:
        """End a deployment, and leave its definitions and instances as they are. Raises NotFound."""
        self._ask("DELETE", f"/v2/deployments/{quote(deployment)}", query={"force": "true"})

    def restart(self, id: str, *, force: bool = False) -> Deployment:
        return self._change("POST", f"/v2/apps{_path(id)}/restart", None, {"force": force})

    def destroy(self, id: str, *, force: bool = False) -> Deployment:
        return self._change("DELETE", f"/v2/apps{_path(id)}", None, {"force": force})

    def kill(self, tasks: Sequence[str], *, scale: bool = False, force: bool = False) -> None:
        """Kill tasks. They are replaced, or with `scale` their apps have fewer instances from then on."""
        self._ask("POST", "/v2/tasks/delete", {"ids": list(tasks)}, _query({"scale": scale, "force": force}))

    def create_pod(self, definition: Json, *, force: bool = False) -> Deployment:
        """Raises Exists."""
        return self._change("POST", "/v2/pods", definition, {"force": force})

    def destroy_pod(self, id: str, *, force: bool = False) -> Deployment:
        return self._change("DELETE", f"/v2/pods{_path(id)}", None, {"force": force})

    def kill_pod_instance(self, id: str, instance: str) -> None:
        """Kill an instance of a pod. It keeps its reservations, and is started again."""
        self._ask("DELETE", f"/v2/pods{_path(id)}::instances/{quote(instance)}")

    def update_pod(self, definition: Json, *, force: bool = False) -> Deployment:
        return self._change("PUT", f"/v2/pods{_path(definition['id'])}", definition, {"force": force})

    def remove_pod_instances(self, id: str, instances: Sequence[str]) -> None:
        """Kill and forget instances of a pod, with their reservations. New ones replace them."""
        self._ask("DELETE", f"/v2/pods{_path(id)}::instances", list(instances), {"wipe": "true"})

    def create_group(self, definition: Json, *, force: bool = False) -> Deployment:
        """Creates no pods: a group takes none. Raises Exists."""
        return self._change("POST", "/v2/groups", _without_pods(definition), {"force": force})

    def set_dependencies(self, group: str, dependencies: Sequence[str], *, force: bool = False) -> Deployment:
        """Creates the group if it is missing. Its apps and groups stay."""
        body = {"id": group, "dependencies": list(dependencies)}
        return self._change("PUT", f"/v2/groups{_path(group)}", body, {"force": force})

    def destroy_group(self, id: str, *, force: bool = False) -> Deployment:
        return self._change("DELETE", f"/v2/groups{_path(id)}", None, {"force": force})

    def secrets(self) -> list[Json]:
        """The secrets that the login may use, without their values. Raises NotFound if this Marathon has no store."""
        return [each for each in self._object("/v2/secrets").get("secrets") or () if isinstance(each, dict)]

    def set_secret(self, name: str, value: bytes, *, force: bool = False) -> Json:
        """Returns the secret as `secrets` lists it."""
        body = {"base64": base64.b64encode(value).decode()}
        secret: Json = self._json(self._ask("PUT", f"/v2/secrets{_path(name)}", body, _query({"force": force})))
        return secret

    def remove_secret(self, name: str, *, force: bool = False) -> None:
        self._ask("DELETE", f"/v2/secrets{_path(name)}", query=_query({"force": force}))

    def request(self, method: str, path: str, body: object = None, query: Mapping[str, Any] | None = None) -> Any:
        """The JSON of any other request."""
        return self._json(self._ask(method, path, body, query))

    def close(self) -> None:
        for server in self._servers:
            server.close()

    def _change(self, method: str, path: str, body: object, flags: Mapping[str, bool]) -> Deployment:
        answer = self._ask(method, path, body, _query(flags))
        found = self._json(answer) if answer.body else {}
        if not isinstance(found, dict):
            raise MarathonError(f"answered {method} {path} with something other than an object", where=self.url)
        deployments = found.get("deployments") or [{}]
        id = found.get("deploymentId") or answer.headers.get("marathon-deployment-id") or deployments[0].get("id", "")
        return Deployment(str(id), str(found.get("version", "")))

    def _object(self, path: str, query: Mapping[str, Any] | None = None) -> Json:
        found = self._json(self._ask("GET", path, query=query))
        if not isinstance(found, dict):
            raise MarathonError(
                f"answered {path} with something other than an object: is it a Marathon?", where=self.url
            )
        return found

    def _objects(self, path: str) -> list[Json]:
        found = self._json(self._ask("GET", path))
        return [each for each in found if isinstance(each, dict)] if isinstance(found, list) else []

    def _json(self, answer: HttpAnswer) -> Any:
        try:
            return answer.json
        except ValueError:
            raise MarathonError(
                "answered with something other than JSON", where=self.url, fix="is it a Marathon? Check --marathon"
            ) from None

    def _ask(self, method: str, path: str, body: object = None, query: Mapping[str, Any] | None = None) -> HttpAnswer:
        """The answer of the first server that gives one. This server is asked first from then on.

        If the connection breaks during a change, the change may have been made, so it is not sent to another server.
        """
        failed: MesosctlError | None = None
        for server in list(self._servers):
            try:
                answer = server.request(method, path, body, query=query)
            except TransportError as error:
                failed = failed or error
                if method != "GET" and error.cause == "connection-lost":
                    break
                continue
            problem = failure(answer, server.url, body, has_login=server.has_login) if answer.status >= 400 else None
            if isinstance(problem, Unavailable):
                failed = problem
                continue
            self._servers.remove(server)
            self._servers.insert(0, server)
            if problem:
                raise problem
            return answer
        assert failed is not None
        raise failed


def absolute(id: str) -> str:
    """An app's id with its leading slash."""
    return "/" + id.strip("/")


def _without_pods(group: Json) -> Json:
    own = {name: value for name, value in group.items() if name != "pods"}
    if isinstance(own.get("groups"), list):
        own["groups"] = [_without_pods(each) if isinstance(each, dict) else each for each in own["groups"]]
    return own


def _query(flags: Mapping[str, bool]) -> dict[str, str]:
    return {name: str(value).lower() for name, value in flags.items()}


def _path(id: str) -> str:
    return quote(absolute(id)).rstrip("/")
