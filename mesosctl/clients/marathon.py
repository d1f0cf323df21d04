"""The client of Marathon's REST API (`/v2/…` of Marathon 1.5) that `mesosctl app` and other commands use.

The client works with Apache Marathon, and with the compatible Marathon that comes with mesosctl. mesosctl's Marathon
has additional routes.

Responses are decoded into structs. Only the definition of an app, a pod or a group (a `Spec`) stays plain JSON, so that
fields of newer Marathon releases are not lost. An `AppOrPod` is such a definition together with its current state.

A method that changes something usually returns the `Deployment` that Marathon has started. With `force`, the change
overrides a deployment that is in progress. With `check`, old instances stay until their replacements have passed it.
With `based_on`, it raises Outdated unless the app or pod still has that version. Other Marathons ignore `based_on`.
"""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from http import HTTPStatus
from typing import Any, Literal
from urllib.parse import quote

import msgspec

from mesosctl.clients.answers import (
    AppOrPod,
    DeploymentAnswer,
    EventAnswer,
    InfoAnswer,
    LogPart,
    LogSources,
    QueueAnswer,
    Spec,
    Verbatim,
    decode_answer,
)
from mesosctl.clients.errors import Forbidden, MarathonError, NoSuchMethod, NotFound, Unavailable, make_marathon_error
from mesosctl.errors import MesosctlError
from mesosctl.shared.marathon_model.answers import ports, release, verdict
from mesosctl.shared.marathon_model.answers.diagnosis import ReleaseStatus
from mesosctl.shared.marathon_model.answers.origin import BUILDREF, RELEASE_HEADER
from mesosctl.shared.marathon_model.answers.ports import InstanceAvailability, TaskListener
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from mesosctl.shared.marathon_model.answers.status import AppAnswer, AppOverview, DeploymentRef, PodAnswer
from mesosctl.support.app_ids import absolute
from mesosctl.support.frozen import frozen
from mesosctl.transport import TransportError
from mesosctl.transport.http.client import HttpAnswer, HttpClient

Json = dict[str, Any]
type _Flags = Mapping[str, bool | str | None]
"""The parameters of a query. Those without a value are not sent."""

APP_STATE_PARTS = ("tasks", "counts", "deployments", "lastTaskFailure", "diagnosis")
"""The values of the query parameter `embed` that make Marathon include an app's state in its response."""
ROLLBACK_CHECK = StartupCheck(stable_seconds=0, allows_unserved=True)
"""The check for returning to a version that has worked. Its instances must listen, but need no second trial."""


@frozen()
class Deployment:
    """A deployment in progress: its id, and the new version of the changed apps."""

    id: str
    version: str


class _ChangeAnswer(msgspec.Struct, frozen=True, rename="camel"):
    """The response to a change, which is either a deployment, or the new app or pod with its deployments."""

    deployment_id: str = ""
    version: str = ""
    deployments: tuple[DeploymentRef, ...] = ()


class MarathonClient:
    """A client of all Marathon servers of one cluster.

    A request goes to the first server that answers, and that server forwards it to the leader. Any method may raise
    TransportError if no server answers, Unavailable while there is no leader, or MarathonError if Marathon refuses.
    """

    def __init__(self, servers: Sequence[HttpClient]) -> None:
        self._servers = list(servers)
        self._release: str | None = None

    @property
    def url(self) -> str:
        """The URL of the server that is asked first."""
        return self._servers[0].url

    def framework_id(self) -> str | None:
        """Return Marathon's framework id, or None if it has not registered with a Mesos master yet."""
        return self._get(InfoAnswer, "/v2/info").framework_id

    def master_url(self) -> str | None:
        """Return the URL of the leading Mesos master, or None while Marathon knows none."""
        info = self._get(InfoAnswer, "/v2/info", {"embed": "masterUrl"})
        url = info.master_url or info.config.mesos_leader_ui_url
        return url.rstrip("/") if url else None

    def find_responding_server(self) -> HttpClient:
        """Return the first server that responds to a ping. The last server is the fallback, and is not pinged.

        This is for a caller that may send its request only once, and so cannot try one server after another.
        """
        for server in self._servers[:-1]:
            with suppress(TransportError):
                server.get("/ping")
                return server
        return self._servers[-1]

    def info(self) -> InfoAnswer:
        """Return Marathon's `/v2/info`, including the server settings in its field `setup`."""
        return self._get(InfoAnswer, "/v2/info", {"embed": "setup"})

    def find_release(self) -> str | None:
        """Return the release of mesosctl that this Marathon belongs to, or None for Apache Marathon.

        The result is "" if the release is too old to tell. Usually an earlier response has had it in a header.
        """
        if self._release:
            return self._release
        if self.info().buildref != BUILDREF:
            return None

        # Releases up to 0.12.0 send no header, but their web UI has had the release since 0.7.0.
        try:
            script = self._send_request("GET", "/ui/page/version.js").body.decode(errors="replace")
        except NotFound, Forbidden:
            return ""
        match = re.search(r'MESOSCTL_VERSION = "(.*)"', script)
        return match[1] if match else ""

    def apps(self, *, id: str | None = None, label: str | None = None, embed: Sequence[str] = ()) -> list[AppOrPod]:
        """Return the apps whose id contains `id` and that match the selector `label`, such as `tier==web`."""
        query: Json = {name: value for name, value in (("id", id), ("label", label)) if value}
        query["embed"] = [f"apps.{part}" for part in embed]
        return [self._decode_app_or_pod(AppAnswer, app) for app in self._get_list_field("/v2/apps", "apps", query)]

    def app(self, id: str) -> AppOrPod:
        """Return an app with its tasks, deployments, last failure and diagnosis of problems. Raises NotFound."""
        answer = self._get_object(f"/v2/apps{_quote_id(id)}", {"embed": [f"app.{part}" for part in APP_STATE_PARTS]})
        return self._decode_app_or_pod(AppAnswer, answer.get("app"))

    def definitions(self) -> list[Spec]:
        """Return the definitions of all apps and pods."""
        return [app_or_pod.spec for app_or_pod in (*self.apps(), *self.pods())]

    def versions(self, id: str) -> list[str]:
        """Return the versions of an app, the newest first."""
        return decode_answer(self._get_list_field(f"/v2/apps{_quote_id(id)}/versions", "versions"), list[str], self.url)

    def app_at(self, id: str, version: str) -> Spec:
        """Return the definition that an app had in a version. Raises NotFound."""
        return self._get_object(f"/v2/apps{_quote_id(id)}/versions/{quote(version)}")

    def group(self, id: str) -> Spec:
        """Return the definition of a group. Raises NotFound."""
        return self._get_object(f"/v2/groups{_quote_id(id)}")

    def pods(self) -> list[AppOrPod]:
        try:
            return [self._decode_app_or_pod(PodAnswer, status) for status in self._get_array("/v2/pods/::status")]
        except NotFound:  # a Marathon without pods
            return []

    def pod(self, id: str) -> AppOrPod:
        """Return a pod with its state. Raises NotFound."""
        return self._decode_app_or_pod(PodAnswer, self._get_object(f"/v2/pods{_quote_id(id)}::status"))

    def pod_versions(self, id: str) -> list[str]:
        """Return the versions of a pod, the newest first."""
        return sorted(self._get(list[str], f"/v2/pods{_quote_id(id)}::versions"), reverse=True)

    def pod_at(self, id: str, version: str) -> Spec:
        """Return the definition that a pod had in a version. Raises NotFound."""
        return self._get_object(f"/v2/pods{_quote_id(id)}::versions/{quote(version)}")

    def history(self, id: str) -> list[Verbatim[EventAnswer]]:
        """Return the recent events of an app or a pod, the oldest first, or [] if Marathon keeps no history.

        Each item has both the decoded event and its original JSON.
        """
        try:
            documents = self._get_list_field("/v2/history", "events", {"id": id})
        except NotFound:
            return []
        events = (Verbatim(decode_answer(document, EventAnswer, self.url), document) for document in documents)
        return [event for event in events if event.answer.id == id]

    def log_sources(self, id: str) -> LogSources | None:
        """Return the tasks whose logs can be read. Current tasks come first, followed by ended tasks, the newest first.

        Return None if Marathon serves no logs for this id.
        """
        try:
            return self._get(LogSources, "/v2/logs/sources", {"id": id})
        except NotFound:
            return None

    def log_part(self, id: str, task: str, file: str, **position: int) -> LogPart:
        """Return a part of a task's `stdout` or `stderr`.

        Pass a `length`, and either an `offset` in the file or a `position` in the whole log.
        """
        return self._get(LogPart, "/v2/logs", {"id": id, "instance": task, "file": file, **position})

    def deployments(self) -> list[DeploymentAnswer]:
        return decode_answer(self._get_array("/v2/deployments"), list[DeploymentAnswer], self.url)

    def queue(self) -> list[QueueAnswer]:
        return [item.answer for item in self.queue_verbatim()]

    def queue_verbatim(self) -> list[Verbatim[QueueAnswer]]:
        """Return the entries of the launch queue, each with its original JSON."""
        items = self._get_list_field("/v2/queue", "queue", {"embed": "diagnosis"})
        return [Verbatim(decode_answer(item, QueueAnswer, self.url), item) for item in items]

    def overview(self, id: str) -> AppOverview | None:
        """Return a summary of an app or a pod, with its diagnosis, URLs and DNS names.

        Return None if the server is Apache Marathon.
        """
        return self._get_if_supported(AppOverview, "/v2/overview", id)

    def ports(self, id: str) -> Sequence[ports.AppPort]:
        """Return the ports of an app or a pod.

        The result is empty if the server is Apache Marathon.
        """
        port_list = self._get_if_supported(ports.PortList, ports.PATH, id)
        return port_list.ports if port_list else ()

    def availability(self, id: str) -> Sequence[InstanceAvailability] | None:
        """Return whether each instance of an app or a pod works.

        Return None if the server is Apache Marathon.
        """
        port_list = self._get_if_supported(ports.PortList, ports.PATH, id, instances="true")
        return port_list.instances if port_list else None

    def listeners(self, id: str, instance: str) -> Sequence[TaskListener] | None:
        """Return the TCP sockets on which one instance of an app or a pod listens, or None if that is unknown.

        Only mesosctl's own Marathon and agents can tell.
        """
        try:
            return self._get(ports.ListenerList, ports.LISTENERS_PATH, {"id": id, "instance": instance}).listeners
        except NotFound, Forbidden:  # The master checks the credentials too.
            return None

    def is_attached(self, service: Literal["ingress", "names"]) -> bool:
        """Return whether an ingress, or a DNS service, is reading from this Marathon."""
        answer = self._get_if_supported(Json, f"/v2/{service}", "/")
        return bool(answer and answer.get("attached"))

    def send_release(self, change: verdict.Change, check: StartupCheck) -> Deployment | None:
        """Begin a release of apps, pods and groups. Return None for Apache Marathon and 0.12.0, which cannot."""
        try:
            return self._request_change("POST", release.PATH, msgspec.to_builtins(change), {}, check)
        except NotFound, NoSuchMethod:
            return None

    def verdict(self, change: verdict.Change) -> verdict.Verdict | None:
        """Ask whether Marathon would accept a change, and what the consequences would be. Nothing is changed.

        Return None if the server is Apache Marathon, or if the user may only read.
        """
        try:
            answer = self._send_request("POST", verdict.PATH, msgspec.to_builtins(change), is_repeatable=True)
        except NotFound, NoSuchMethod, Forbidden:
            return None
        return decode_answer(self._parse_json(answer), verdict.Verdict, self.url)

    def release_members(self, id: str) -> Mapping[str, ReleaseStatus]:
        """Return the state of a release by app id, also for the apps that its rollback has removed. It may be empty."""
        try:
            return self._get(release.ReleaseAnswer, f"{release.PATH}/{quote(id)}").apps
        except NotFound:
            return {}

    def create(self, definition: Spec, *, force: bool = False, check: StartupCheck | None = None) -> Deployment:
        """Create an app. Raises Exists if its id is taken."""
        return self._request_change("POST", "/v2/apps", definition, {"force": force}, check)

    def update(
        self,
        id: str,
        definition: Spec,
        *,
        force: bool = False,
        replaces_definition: bool = False,
        check: StartupCheck | None = None,
        image_of: str | None = None,
        based_on: str | None = None,
    ) -> Deployment:
        """Change an app. Omitted fields keep their values, or get their defaults with `replaces_definition`.

        For a rollback, `image_of` is the earlier version. The app then runs that version's image, even if its tag has
        moved since.
        """
        query: _Flags = {
            "force": force,
            "partialUpdate": not replaces_definition,
            "imageOf": image_of,
            "basedOn": based_on,
        }
        return self._request_change("PUT", f"/v2/apps{_quote_id(id)}", {**definition, "id": id}, query, check)

    def replace_apps(
        self, definitions: Sequence[Spec], *, force: bool = False, check: StartupCheck | None = None
    ) -> Deployment:
        """Create or replace apps in one deployment. If Marathon refuses any of the apps, it changes none of them."""
        return self._request_change(
            "PUT", "/v2/apps", list(definitions), {"force": force, "partialUpdate": False}, check
        )

    def cancel(self, deployment: str) -> Deployment:
        """Cancel a deployment, and return the new deployment that undoes it. Raises NotFound.

        Apps and pods that the cancelled deployment has created are destroyed.
        """
        return self._request_change("DELETE", f"/v2/deployments/{quote(deployment)}", None, {}, ROLLBACK_CHECK)

    def abandon(self, deployment: str) -> None:
        """End a deployment, and leave its definitions and instances as they are. Raises NotFound."""
        self._send_request("DELETE", f"/v2/deployments/{quote(deployment)}", query={"force": "true"})

    def restart(self, id: str, *, force: bool = False, check: StartupCheck | None = None) -> Deployment:
        return self._request_change("POST", f"/v2/apps{_quote_id(id)}/restart", None, {"force": force}, check)

    def destroy(self, id: str, *, force: bool = False) -> Deployment:
        return self._request_change("DELETE", f"/v2/apps{_quote_id(id)}", None, {"force": force})

    def reset_delay(self, id: str) -> None:
        """End the back-off of an app or a pod that has been crashing, so that it starts at once.

        Raises NotFound if no instance is waiting to be launched.
        """
        self.request("DELETE", f"/v2/queue{quote(absolute(id))}/delay")

    def kill(self, tasks: Sequence[str], *, scale: bool = False, force: bool = False) -> None:
        """Kill tasks. Marathon replaces them, unless `scale` is set: that lowers each app's number of instances
        instead.
        """
        self._send_request(
            "POST", "/v2/tasks/delete", {"ids": list(tasks)}, _format_flags({"scale": scale, "force": force})
        )

    def wipe(self, ids: Sequence[str]) -> None:
        """Kill tasks or instances, and give up their volumes. New instances replace them."""
        self._send_request("POST", "/v2/tasks/delete", {"ids": list(ids)}, {"wipe": "true"})

    def create_pod(self, definition: Spec, *, force: bool = False, check: StartupCheck | None = None) -> Deployment:
        """Create a pod. Raises Exists if its id is taken."""
        return self._request_change("POST", "/v2/pods", definition, {"force": force}, check)

    def destroy_pod(self, id: str, *, force: bool = False) -> Deployment:
        return self._request_change("DELETE", f"/v2/pods{_quote_id(id)}", None, {"force": force})

    def kill_pod_instance(self, id: str, instance: str) -> None:
        """Kill an instance of a pod. The instance keeps its reservations, and is started again."""
        self._send_request("DELETE", f"/v2/pods{_quote_id(id)}::instances/{quote(instance)}")

    def update_pod(
        self,
        definition: Spec,
        *,
        force: bool = False,
        check: StartupCheck | None = None,
        image_of: str | None = None,
        based_on: str | None = None,
    ) -> Deployment:
        """Replace a pod's definition. For a rollback, `image_of` is the earlier version."""
        query: _Flags = {"force": force, "imageOf": image_of, "basedOn": based_on}
        return self._request_change("PUT", f"/v2/pods{_quote_id(definition['id'])}", definition, query, check)

    def remove_pod_instances(self, id: str, instances: Sequence[str]) -> None:
        """Kill and forget instances of a pod, with their reservations. New ones replace them."""
        self._send_request("DELETE", f"/v2/pods{_quote_id(id)}::instances", list(instances), {"wipe": "true"})

    def set_dependencies(self, group: str, dependencies: Sequence[str], *, force: bool = False) -> Deployment:
        """Set the dependencies of a group, and create the group if it is missing. Its apps and subgroups are kept."""
        body = {"id": group, "dependencies": list(dependencies)}
        return self._request_change("PUT", f"/v2/groups{_quote_id(group)}", body, {"force": force})

    def destroy_group(self, id: str, *, force: bool = False) -> Deployment:
        return self._request_change("DELETE", f"/v2/groups{_quote_id(id)}", None, {"force": force})

    def destroy_many(
        self, *, apps: Sequence[str] = (), pods: Sequence[str] = (), groups: Sequence[str] = (), force: bool = False
    ) -> Deployment:
        """Destroy apps, pods and groups in one deployment. Raises NotFound if an id or the route does not exist."""
        body = {"apps": list(apps), "pods": list(pods), "groups": list(groups)}
        return self._request_change("POST", "/v2/removals", body, {"force": force})

    def request(self, method: str, path: str, body: object = None, query: Mapping[str, Any] | None = None) -> Any:
        """Send any other request. Return the JSON of the response, or None if the response has no content.

        This is for clients that wrap this class, such as the client for jobs.
        """
        answer = self._send_request(method, path, body, query)
        return None if answer.status == HTTPStatus.NO_CONTENT else self._parse_json(answer)

    def duplicate(self) -> MarathonClient:
        """Return a client of the same servers with its own connections, for use in another thread."""
        return MarathonClient([server.duplicate() for server in self._servers])

    def close(self) -> None:
        for server in self._servers:
            server.close()

    def _request_change(
        self, method: str, path: str, body: object, flags: _Flags, check: StartupCheck | None = None
    ) -> Deployment:
        """Send a request that starts a deployment, and return that deployment.

        Depending on the route, Marathon reports the deployment's id in a field, in a header, or in the app's list of
        deployments.
        """
        answer = self._send_request(method, path, body, _format_flags(flags) | (check.to_query() if check else {}))
        change = decode_answer(self._parse_json(answer) if answer.body else {}, _ChangeAnswer, self.url)
        listed_id = change.deployments[0].id if change.deployments else ""
        deployment_id = change.deployment_id or answer.headers.get("marathon-deployment-id") or listed_id
        return Deployment(deployment_id, change.version)

    def _get[Struct](self, kind: type[Struct], path: str, query: Mapping[str, Any] | None = None) -> Struct:
        return decode_answer(self._parse_json(self._send_request("GET", path, query=query)), kind, self.url)

    def _get_if_supported[Struct](self, kind: type[Struct], path: str, id: str, **query: str) -> Struct | None:
        """GET a route for one app or pod, or return None if this Marathon does not have the route."""
        try:
            return self._get(kind, path, {"id": id, **query})
        except NotFound:
            return None

    def _get_object(self, path: str, query: Mapping[str, Any] | None = None) -> Json:
        return self._get(Json, path, query)

    def _get_list_field(self, path: str, field: str, query: Mapping[str, Any] | None = None) -> list[Any]:
        """GET a JSON object, and return the list in one of its fields."""
        return decode_answer(self._get_object(path, query).get(field) or [], list[Any], self.url)

    def _get_array(self, path: str) -> list[Any]:
        answer = self.request("GET", path)
        return answer if isinstance(answer, list) else []

    def _decode_app_or_pod(self, kind: type[AppAnswer | PodAnswer], document: Any) -> AppOrPod:
        answer: AppAnswer | PodAnswer = decode_answer(document, kind, self.url)
        return AppOrPod(answer, document)

    def _parse_json(self, answer: HttpAnswer) -> Any:
        try:
            return answer.json
        except ValueError:
            raise MarathonError(
                "answered with something other than JSON", where=self.url, fix="is it a Marathon? Check --marathon"
            ) from None

    def _send_request(
        self,
        method: str,
        path: str,
        body: object = None,
        query: Mapping[str, Any] | None = None,
        *,
        is_repeatable: bool = False,
    ) -> HttpAnswer:
        """Send a request to one server after another, and return the first response.

        A response with an error status raises an exception. Servers that are down or have no leader are skipped. The
        server that responds is tried first from then on.

        If the connection breaks during a request other than GET, the server may already have made the change. Such a
        request is therefore not sent to another server, unless `is_repeatable` is set.
        """
        error_to_raise: MesosctlError | None = None
        for server in list(self._servers):
            try:
                answer = server.request(method, path, body, query=query)
            except TransportError as error:
                error_to_raise = error_to_raise or error
                if method != "GET" and not is_repeatable and error.cause == "connection-lost":
                    break
                continue

            problem = (
                make_marathon_error(answer, server.url, body, has_login=server.has_login)
                if answer.status >= 400
                else None
            )
            if isinstance(problem, Unavailable):
                error_to_raise = problem
                continue

            self._servers.remove(server)
            self._servers.insert(0, server)
            self._release = answer.headers.get(RELEASE_HEADER.lower(), self._release)
            if problem:
                raise problem
            return answer

        assert error_to_raise is not None
        if isinstance(error_to_raise, TransportError) and error_to_raise.cause == "refused" and len(self._servers) > 1:
            error_to_raise.fix = "no other Marathon responds either; `mesosctl status` shows what is running"
        raise error_to_raise


def _format_flags(flags: _Flags) -> dict[str, str]:
    given = ((name, value) for name, value in flags.items() if value not in (None, ""))
    return {name: value if isinstance(value, str) else str(value).lower() for name, value in given}


def _quote_id(id: str) -> str:
    """Return an id as the end of a URL path. The root group becomes ""."""
    return quote(absolute(id)).rstrip("/")
