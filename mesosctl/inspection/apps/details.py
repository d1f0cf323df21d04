"""One app or pod, for `app show`."""

from __future__ import annotations

from collections.abc import Mapping

from mesosctl.clients import specs
from mesosctl.clients.answers import Document, Spec
from mesosctl.clients.errors import NotFound
from mesosctl.clients.state import AppState
from mesosctl.inspection.apps.access import AppAccess, access_of
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.inspection.apps.logs import LogExcerpt
from mesosctl.inspection.apps.lookup import absolute, find, suggesting
from mesosctl.shared.marathon_model import SINGLE_INSTANCE
from mesosctl.shared.marathon_model.answers.diagnosis import ReplacedTask
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class AppDetails:
    kind: str
    state: AppState
    access: AppAccess
    addresses: Mapping[str, tuple[str, ...]]
    """Of each instance, as this machine reaches them."""
    excerpt: LogExcerpt | None
    """The output of the instance that failed last, while the app keeps failing."""
    definition: Spec
    document: Document
    queue_document: Document | None

    @property
    def replaced(self) -> tuple[ReplacedTask, ...]:
        """The replaced tasks that may still be running on unreachable agents."""
        return self.state.diagnosis.replaced if self.state.diagnosis else ()

    @property
    def may_run_twice(self) -> bool:
        """Whether it is declared a single instance, but is replaced when its host is lost."""
        is_single = self.kind == "app" and specs.labels_of(self.definition).get(SINGLE_INSTANCE) == "true"
        return is_single and self.definition.get("unreachableStrategy") != "disabled"


@frozen(kw_only=True)
class StoredVersion:
    kind: str
    definition: Spec


def details(connection: ClusterConnection, name: str, *, with_output: bool) -> AppDetails:
    """Raises NotFound. Reading the output of a failed instance may need its agent, so it is optional."""
    marathon, shown = connection.marathon, find(connection, name)
    queue = [item for item in marathon.queue_verbatim() if item.answer.id == shown.id]
    state = specs.state_of(marathon, shown, [item.answer for item in queue])
    excerpt = None
    if with_output and state.failure and state.status in ("failing", "delayed"):
        excerpt = connection.logs().excerpt(state.id, state.failure.instance)
    return AppDetails(
        kind=shown.kind,
        state=state,
        access=access_of(marathon, connection.cluster, shown.id),
        addresses={instance.task: tuple(map(connection.reachable, instance.addresses)) for instance in state.instances},
        excerpt=excerpt,
        definition={name: value for name, value in specs.definition_of(shown.spec).items() if name != "id"},
        document=shown.document,
        queue_document=queue[0].document if queue else None,
    )


def version_names(connection: ClusterConnection, name: str) -> list[str]:
    """The newest first. Raises NotFound."""
    return specs.versions(connection.marathon, find(connection, name).spec)


def stored_version(connection: ClusterConnection, name: str, version: str) -> StoredVersion:
    """Raises NotFound."""
    id = absolute(name)
    with suggesting(connection, id):
        try:
            return StoredVersion(kind="app", definition=connection.marathon.app_at(id, version))
        except NotFound as no_app:
            try:
                return StoredVersion(kind="pod", definition=connection.marathon.pod_at(id, version))
            except NotFound:
                raise no_app from None
