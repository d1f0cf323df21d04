"""Gathers what `mesosctl app show` prints about one app or pod, or about one of its stored versions."""

from collections.abc import Mapping
from contextlib import suppress

from mesosctl.apps.inspection.access import AppAccess, fetch_app_access
from mesosctl.apps.inspection.agent_access import open_logs
from mesosctl.apps.inspection.blockers import Blocker, find_blockers, lacks_resources
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.logs import LogExcerpt
from mesosctl.apps.inspection.lookup import find_app_or_pod, suggest_ids_if_not_found
from mesosctl.clients import specs
from mesosctl.clients.answers import Document, Spec
from mesosctl.clients.errors import NotFound
from mesosctl.clients.state import AppState
from mesosctl.errors import MesosctlError
from mesosctl.shared.marathon_model import SINGLE_INSTANCE
from mesosctl.shared.marathon_model.answers.diagnosis import ReplacedTask
from mesosctl.support.app_ids import absolute
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class AppDetails:
    """Everything that `app show` reports about one app or pod."""

    kind: str
    """"app" or "pod"."""
    state: AppState
    access: AppAccess
    addresses: Mapping[str, tuple[str, ...]]
    """The addresses of each instance by its task id, in a form that this machine can connect to."""
    excerpt: LogExcerpt | None
    """The last output of the instance that failed most recently. None unless the app keeps failing."""
    blocker: Blocker | None = None
    """The framework or limit that makes an instance wait, if the master shows one."""
    definition: Spec
    document: Document
    """Marathon's JSON for the app or pod, as it was received."""
    queue_document: Document | None
    """Marathon's JSON for the app's entry in the launch queue, if there is such an entry."""

    @property
    def replaced_tasks(self) -> tuple[ReplacedTask, ...]:
        """The tasks on unreachable agents that Marathon has replaced with new tasks. They may still be running."""
        return self.state.diagnosis.replaced if self.state.diagnosis else ()

    @property
    def may_run_twice(self) -> bool:
        """Whether the app may run twice, although its label says that it must only ever have a single instance.

        Unless `unreachableStrategy` is "disabled", Marathon starts a replacement when the instance's host is
        unreachable. The original instance may still be running on that host.
        """
        is_single = self.kind == "app" and specs.labels_of(self.definition).get(SINGLE_INSTANCE) == "true"
        return is_single and self.definition.get("unreachableStrategy") != "disabled"


@frozen(kw_only=True)
class StoredVersion:
    """An earlier definition of an app or pod, which Marathon has kept."""

    kind: str
    definition: Spec


def fetch_details(connection: ClusterConnection, name: str, *, with_output: bool) -> AppDetails:
    """Return the definition, state and addresses of the app or pod `name`. Raises NotFound.

    With `with_output`, the last output of a failing instance and the blocker of a waiting one are included. They are
    optional because they may require a connection to the master or the instance's agent.
    """
    marathon = connection.marathon
    workload = find_app_or_pod(connection, name)
    queue = [item for item in marathon.queue_verbatim() if item.answer.id == workload.id]
    state = specs.state_of(marathon, workload, [item.answer for item in queue])

    excerpt = None
    if with_output and state.failure and state.status in ("failing", "delayed"):
        excerpt = open_logs(connection).read_excerpt(state.id, state.failure.instance)

    blocker = None
    if with_output and lacks_resources(state):
        # This user may have no access to the master. Marathon's own reason is shown in any case.
        with suppress(MesosctlError):
            blocker = find_blockers(connection.mesos, marathon.framework_id(), [state]).get(state.id)

    return AppDetails(
        kind=workload.kind,
        state=state,
        access=fetch_app_access(marathon, connection.cluster, workload.id),
        addresses={
            instance.task: tuple(map(connection.resolve_task_address, instance.addresses))
            for instance in state.instances
        },
        excerpt=excerpt,
        blocker=blocker,
        definition={name: value for name, value in specs.definition_of(workload.spec).items() if name != "id"},
        document=workload.document,
        queue_document=queue[0].document if queue else None,
    )


def list_version_names(connection: ClusterConnection, name: str) -> list[str]:
    """Return the versions of an app or pod that Marathon has kept, the newest first. Raises NotFound."""
    return specs.versions(connection.marathon, find_app_or_pod(connection, name).spec)


def fetch_stored_version(connection: ClusterConnection, name: str, version: str) -> StoredVersion:
    """Return the definition that the app or pod `name` had in this version. Raises NotFound."""
    id = absolute(name)  # with a leading slash
    with suggest_ids_if_not_found(connection, id):
        try:
            return StoredVersion(kind="app", definition=connection.marathon.app_at(id, version))
        except NotFound as no_app:
            try:
                return StoredVersion(kind="pod", definition=connection.marathon.pod_at(id, version))
            except NotFound:
                raise no_app from None
