"""Finds a task of any framework by its id, and opens its files, without Marathon's help."""

from mesosctl.apps.inspection.agent_access import make_agent_client_factory
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.logs import LogSource
from mesosctl.clients.log_reader import LogReader
from mesosctl.clients.sandbox import SandboxFiles
from mesosctl.clients.state import Instance
from mesosctl.shared.log_pages import Period


class SingleTaskLogs:
    """The counterpart of `TaskLogs` for the id of a task. `agent_user` is the value of `--agent-user`."""

    complete_since = 0.0

    def __init__(self, connection: ClusterConnection, agent_user: str | None) -> None:
        self._connection = connection
        self._agent_user = agent_user
        self._hostnames = {agent.id: agent.hostname for agent in connection.mesos.agents()}
        self._sources: dict[str, LogSource] = {}
        """The task of each framework that is being read, by framework id."""
        self.is_finished = False
        """Whether the task had ended when `list_sources` was last called."""

    def list_sources(self, id: str) -> list[LogSource]:
        """Return the running tasks with this id, of which each framework can have one, or else the newest ended one."""
        tasks = self._connection.mesos.find_tasks(id)
        running = [task for task in tasks if not task.has_ended]
        self.is_finished = not running

        self._sources = {}
        for task in running or tasks[:1]:
            host = self._hostnames.get(task.agent_id, task.agent_id)
            instance = Instance(task=id, state=task.state, host=host, agent=task.agent_id)
            # The label shows `container`, which here tells the frameworks apart.
            owner = task.framework_id if len(running) > 1 else ""
            self._sources[task.framework_id] = LogSource(instance, container=owner, ended=task.has_ended)
        return list(self._sources.values())

    def open_file(self, id: str, task: Instance, name: str, period: Period | None = None) -> LogReader:
        """Return a reader for the file `name` in the sandbox of a task that `list_sources` has last returned."""
        framework_id = next(framework_id for framework_id, source in self._sources.items() if source.task is task)
        connect = make_agent_client_factory(self._connection, task, self._agent_user)
        return LogReader(SandboxFiles(connect(), task, framework_id), name, period)
