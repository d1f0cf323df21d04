"""The handlers in Marathon's REST API that are about the server itself, and not about an app.

They serve `/ping`, `/v2/info`, `/v2/login`, `/v2/leader`, `/v2/plugins` and `/v2/schemas`, and the metrics, both as
JSON and for Prometheus. Metrics have the names that the original Marathon uses, which is why some look like Java
classes.
"""

from __future__ import annotations

import asyncio
import re
import tarfile
import time
from collections import Counter
from typing import Any
from urllib.parse import unquote, urlsplit

import msgspec
from aiohttp import hdrs, web

from mesosctl.runtime.http.logins import login_of
from mesosctl.runtime.marathon.api import alert_metrics
from mesosctl.runtime.marathon.api.context import Context, Endpoint, make_json_response
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.job_views import add_metrics
from mesosctl.runtime.marathon.api.statistics import count_tasks
from mesosctl.runtime.marathon.api.views import list_visible_instances
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.store.backup import read_backup
from mesosctl.runtime.marathon.version import NAME, VERSION
from mesosctl.runtime.prometheus import CONTENT_TYPE, Exposition
from mesosctl.runtime.stored_data import UnknownFormatError
from mesosctl.shared.host_and_port import strip_port
from mesosctl.shared.marathon_model import ValidationError, Violation
from mesosctl.shared.marathon_model.answers.diagnosis import AppStatus
from mesosctl.shared.marathon_model.answers.origin import BUILDREF
from mesosctl.shared.marathon_model.app_parser import AppForm
from mesosctl.shared.marathon_model.group import walk

Json = dict[str, Any]

_REQUESTS_METRIC = "org.eclipse.jetty.servlet.ServletContextHandler.dispatches"
_STATUS_UPDATES_PREFIX = "service.mesosphere.marathon.core.task.update.impl.ThrottlingTaskStatusUpdateProcessor"
_GROUP_UPDATES_PREFIX = "service.mesosphere.marathon.state.GroupManager"
_TROUBLE_METRIC = "service.mesosphere.marathon.trouble"
_TRAFFIC_PREFIX = "service.mesosphere.marathon.api.HTTPMetricsFilter"


class System(Endpoint):
    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._started = time.monotonic()

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/ping", self.ping),
            web.get("/metrics", self.metrics),
            web.get("/metrics/prometheus", self.prometheus),
            web.get("/v2/info", self.info),
            web.get("/v2/login", self.login),
            web.get("/v2/leader", self.leader),
            web.delete("/v2/leader", self.abdicate),
            web.get("/v2/plugins", self.plugins),
            web.get("/v2/schemas/app", self.schema),
        ]

    async def ping(self, request: web.Request) -> web.Response:
        return web.Response(text="pong", content_type="text/plain")

    async def metrics(self, request: web.Request) -> web.Response:
        """Respond with the gauges and counters, in the JSON format of the original Marathon."""
        gauges = {name: {"value": value} for name, value in self._collect_gauges().items()}
        counters = {name: {"count": value} for name, value in self._collect_counters().items()}
        # The original Marathon reports the number of requests as a timer, so it is moved out of the counters.
        timers = {_REQUESTS_METRIC: {"count": counters.pop(_REQUESTS_METRIC)["count"]}}
        others: Json = {"histograms": {}, "meters": {}, "timers": timers}
        return make_json_response(request, {"version": "4.0.0", "gauges": gauges, "counters": counters, **others})

    async def prometheus(self, request: web.Request) -> web.Response:
        """Respond with the metrics in Prometheus' text format. The leader adds metrics for each app, pod and job."""
        exposition = Exposition()
        for kind, values in (("gauge", self._collect_gauges()), ("counter", self._collect_counters())):
            for name, value in values.items():
                exposition.add(name, value, kind, f"{name} in /metrics")
        if core := self._context.core:
            _add_workload_metrics(exposition, core)
        return web.Response(body=exposition.text().encode(), headers={hdrs.CONTENT_TYPE: CONTENT_TYPE})

    async def info(self, request: web.Request) -> web.Response:
        """Respond with this Marathon's version, the current leader, and its configuration.

        `?embed=setup` adds the settings that decide which definitions are accepted, and `?embed=masterUrl` adds the URL
        at which Marathon reaches the Mesos master. Credentials are removed from the ZooKeeper URL.
        """
        context, flags = self._context, self._context.flags
        framework_id = context.archive.framework_id if context.core else None
        # Format the value of `--master` as text. The flag's type hides the password of a ZooKeeper URL.
        master_flag_text = flags.declarations()["master"].kind.write(flags.master)
        config = {
            "master": master_flag_text,
            "failover_timeout": int(flags.failover_timeout),
            "framework_name": flags.framework_name,
            "ha": flags.ha,
            "checkpoint": flags.checkpoint,
            "local_port_min": flags.local_port_min,
            "local_port_max": flags.local_port_max,
            "executor": flags.executor,
            "hostname": strip_port(context.leadership.own),
            "webui_url": flags.webui_url,
            "mesos_role": flags.mesos_role,
            "task_launch_timeout": flags.task_launch_timeout,
            "reconciliation_initial_delay": flags.reconciliation_initial_delay,
            "reconciliation_interval": flags.reconciliation_interval,
            "mesos_user": flags.mesos_user,
            "leader_proxy_connection_timeout_ms": flags.leader_proxy_connection_timeout,
            "leader_proxy_read_timeout_ms": flags.leader_proxy_read_timeout,
            "mesos_leader_ui_url": flags.mesos_leader_ui_url or (context.master and context.master.page),
            "features": list(flags.features),
        }

        # `mesos_leader_ui_url` has the master's host name, which clients outside the cluster may be unable to resolve.
        # `masterUrl` has the address that Marathon itself uses.
        optional_fields = {"setup": context.setup, "masterUrl": context.master and str(context.master.url.origin())}
        return make_json_response(
            request,
            {
                "name": NAME,
                "version": VERSION,
                "buildref": BUILDREF,
                "elected": context.leadership.ready,
                "leader": context.leadership.leader,
                "frameworkId": framework_id,
                "marathon_config": {name: value for name, value in config.items() if value is not None},
                "zookeeper_config": {
                    "zk": re.sub(r"//[^/]*@", "//", flags.zk),
                    "zk_timeout": 10000,
                    "zk_connection_timeout": 10000,
                    "zk_session_timeout": flags.zk_session_timeout,
                    "zk_max_versions": flags.zk_max_versions,
                },
                "http_config": {"http_port": flags.http_port, "https_port": flags.https_port},
                **{name: value for name, value in optional_fields.items() if name in request.query.getall("embed", [])},
            },
        )

    async def login(self, request: web.Request) -> web.Response:
        """Respond with the caller's name, kind of account and groups.

        The web UI uses them to offer only the actions that the caller may take. `login` is null if Marathon does not
        require authentication.
        """
        login = login_of(request)
        return make_json_response(
            request, {"login": login and {"name": login.name, "kind": login.kind, "groups": login.groups}}
        )

    async def leader(self, request: web.Request) -> web.Response:
        leader = self._context.leadership.leader
        if leader is None:
            raise ApiError(404, "There is no leader")
        return make_json_response(request, {"leader": leader})

    async def abdicate(self, request: web.Request) -> web.Response:
        """Give up the leadership, so that a new leader is elected.

        `?backup=` and `?restore=` take `file://` URLs. The next leader first backs up the store to the file `backup`,
        and then restores the store from the file `restore`.
        """
        if not self._context.leadership.ready:
            raise ApiError(404, "There is no leader")

        backup, restore = _read_file_parameter(request, "backup"), _read_file_parameter(request, "restore")
        # If `restore` and `backup` name the same file, that file will only be written by the next leader, and cannot be
        # checked now.
        if restore is not None and restore != backup:
            await _check_backup(restore)
        if backup is not None or restore is not None:
            # Leave both paths in the store, where the next leader finds them.
            self._context.writer.hand_over(backup, restore)
            await self._context.writer.flush()

        self._context.leadership.abdicate()
        return make_json_response(request, {"message": "Leadership abdicated"})

    async def plugins(self, request: web.Request) -> web.Response:
        return make_json_response(request, {"plugins": []})

    async def schema(self, request: web.Request) -> web.Response:
        """Respond with the JSON Schema of an app's definition."""
        return make_json_response(request, msgspec.json.schema(AppForm))

    def _collect_counters(self) -> dict[str, int]:
        traffic = self._context.traffic
        return {
            _REQUESTS_METRIC: traffic.requests,
            f"{_TRAFFIC_PREFIX}.bytesRead": traffic.read,
            f"{_TRAFFIC_PREFIX}.bytesWritten": traffic.written,
        }

    def _collect_gauges(self) -> dict[str, float]:
        """Return the gauges by name. Only the leader reports gauges about apps, tasks and deployments."""
        is_leader = self._context.core is not None
        gauges: dict[str, float] = {
            "service.mesosphere.marathon.uptime": round((time.monotonic() - self._started) * 1000),
            "service.mesosphere.marathon.leader": is_leader,
        }

        if is_leader:
            marathon = self._context.marathon
            task_counts = count_tasks(marathon, list_visible_instances(marathon))
            gauges |= {
                "service.mesosphere.marathon.leaderDuration": round(marathon.seconds_led * 1000),
                "service.mesosphere.marathon.master.connected": int(marathon.has_master),
                "service.mesosphere.marathon.app.count": len(marathon.apps),
                "service.mesosphere.marathon.group.count": sum(1 for _ in walk(marathon.root)),
                f"{_GROUP_UPDATES_PREFIX}.processing": min(1, self._context.updates),
                f"{_GROUP_UPDATES_PREFIX}.queued": max(0, self._context.updates - 1),
                # Status updates are handled as they arrive, so none is ever in progress or queued.
                f"{_STATUS_UPDATES_PREFIX}.processing": 0,
                f"{_STATUS_UPDATES_PREFIX}.queued": 0,
                "service.mesosphere.marathon.deployment.count": len(marathon.deployments),
                "service.mesosphere.marathon.task.staged.count": task_counts["tasksStaged"],
                "service.mesosphere.marathon.task.running.count": task_counts["tasksRunning"],
                "service.mesosphere.marathon.queue.count": sum(item.count for item in marathon.queue()),
            }

            diagnoses = marathon.diagnose_all()
            stuck_deployment_ids = {
                app_diagnosis.deploying.id
                for app_diagnosis in diagnoses
                if app_diagnosis.deploying and app_diagnosis.deploying.stuck
            }
            gauges["service.mesosphere.marathon.deployment.stuck.count"] = len(stuck_deployment_ids)

            statuses = Counter(diagnosis.status for diagnosis in diagnoses)
            gauges |= {f"service.mesosphere.marathon.status.{status}.count": statuses[status] for status in AppStatus}
        return gauges


async def _check_backup(path: str) -> None:
    """Raise ValidationError if the file is not a backup that can be restored.

    The next leader would refuse the file too, but could not report that to the client.
    """
    try:
        await asyncio.to_thread(read_backup, path)
    except OSError:
        # The file may exist only on the host of the next leader, so this is no error.
        return
    except (tarfile.TarError, UnknownFormatError) as error:
        raise ValidationError(Violation("/restore", f"cannot be restored: {error}")) from None


def _read_file_parameter(request: web.Request, name: str) -> str | None:
    """Return the path in the `file:///` URL of a query parameter, or None if the parameter is absent.

    Raise ValidationError if it is any other kind of URL.
    """
    text = request.query.get(name)
    if text is None:
        return None

    url = urlsplit(text)
    path = unquote(url.path)
    is_local_url = url.scheme == "file" and not url.netloc and not url.query
    is_file_path = not path.endswith("/") and "\0" not in path
    if not (is_local_url and is_file_path):
        raise ValidationError(Violation(f"/{name}", "must be file:/// with the path of a file"))
    return path


def _add_workload_metrics(exposition: Exposition, core: Marathon) -> None:
    """Add the metrics of individual apps, pods and jobs: their problems, their alert conditions, and the jobs' runs.

    A diagnosis is the status of an app or a pod. Its `cause` is set if something is wrong.
    """
    for diagnosis in core.diagnose_all():
        labels = {"id": diagnosis.id, "kind": diagnosis.kind}
        if diagnosis.cause:
            trouble = labels | {"status": diagnosis.status, "cause": diagnosis.cause}
            exposition.add(
                _TROUBLE_METRIC, 1, "gauge", "An app or a pod that is failing, waiting or unhealthy", trouble
            )
        alert_metrics.add_conditions(exposition, alert_metrics.find_app_conditions(diagnosis), **labels)
        alert_metrics.add_conditions(exposition, alert_metrics.find_url_conditions(diagnosis.urls), **labels)
        if app := core.apps.get(diagnosis.id):
            alert_metrics.add_conditions(
                exposition,
                alert_metrics.find_certificate_order_conditions(core.serving.describe_failed_orders(app)),
                **labels,
            )

    add_metrics(core.jobs, exposition)
    for id, job in core.jobs.jobs.items():
        alert_metrics.add_conditions(
            exposition, alert_metrics.find_job_conditions(job, core.jobs.state(id), core.now), id=id
        )
