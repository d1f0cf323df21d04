"""The state machine of the Mesos agent, which makes all of the agent's decisions about tasks and executors.

`Agent` reacts to messages from the master, to calls from executors, and to containers that start or exit. It is
synchronous and does no I/O. It acts through `AgentEffects`, and gets the time from a `Clock`.

The behaviour follows Apache Mesos (src/slave/slave.cpp). A message that comes too early is queued, and a message that
comes too late is dropped. Every accepted task eventually gets a terminal status. `capacity.py` explains the "claimed"
resources.
"""

from __future__ import annotations

import logging
import uuid
from collections.abc import Callable
from functools import partial

import msgspec
from msgspec.structs import replace

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent import capacity, events
from mesosctl.runtime.agent.admission import (
    reject_if_executor_unavailable,
    reject_if_unauthorized,
    reject_if_volume_unusable,
)
from mesosctl.runtime.agent.adopted import UNKNOWN_STATUS
from mesosctl.runtime.agent.checkpoint import CheckpointWriter, Store
from mesosctl.runtime.agent.command_task import make_command_executor
from mesosctl.runtime.agent.effects import AgentEffects
from mesosctl.runtime.agent.host_shutdown import NOT_STARTED, HostShutdown
from mesosctl.runtime.agent.records import (
    Ending,
    ExecutorAddress,
    ExecutorRecord,
    ExecutorState,
    FrameworkRecord,
    UnusableVolume,
)
from mesosctl.runtime.agent.recovery.checkpoint_reader import RecoveredState, restore_registry
from mesosctl.runtime.agent.task_registry import TaskRegistry
from mesosctl.runtime.agent.volumes import is_volume, volume_key, without_volumes
from mesosctl.runtime.agent_protocol import TERMINAL
from mesosctl.runtime.clock import Clock
from mesosctl.runtime.protocol import executor as api
from mesosctl.runtime.protocol.basics import AgentID, ContainerID, FrameworkID, Labels, TaskID
from mesosctl.runtime.protocol.cluster import AgentInfo, MasterInfo
from mesosctl.runtime.protocol.containers import ContainerInfo, KillPolicy
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo, TaskState, TaskStatus
from mesosctl.runtime.resources import Resources, enlarge_to_cover, strip_claims
from mesosctl.runtime.version import VERSION
from mesosctl.shared.acls import Acls
from mesosctl.shared.durations import format_mesos_duration

log = logging.getLogger(__name__)

Reason = TaskStatus.Reason
_CERTIFICATE_CHECK_SECONDS = 600.0
"""How often the agent checks whether its out-of-date certificate has become valid."""
_Capability = AgentInfo.Capability
CAPABILITIES = (
    _Capability(_Capability.Type.MULTI_ROLE),
    _Capability(_Capability.Type.HIERARCHICAL_ROLE),
    _Capability(_Capability.Type.RESERVATION_REFINEMENT),
    _Capability(_Capability.Type.RESIZE_VOLUME),
    _Capability(_Capability.Type.AGENT_OPERATION_FEEDBACK),
    _Capability(_Capability.Type.AGENT_DRAINING),
    _Capability(_Capability.Type.TASK_RESOURCE_LIMITS),
)
_REBOOTED = Ending(Reason.REASON_AGENT_RESTARTED, "The host was rebooted or lost power before the task was stopped")


class Settings(msgspec.Struct, frozen=True):
    """The flags of the agent that affect its decisions. Times are in seconds."""

    ip: str
    """The address that containers report."""
    registration_timeout: float = 60.0
    is_registration_timeout_explicit: bool = False
    """Whether the operator has set `registration_timeout`. Only then does it include the time for downloads."""
    reregistration_timeout: float = 2.0
    """How long recovered executors may take to subscribe again."""
    is_certificate_out_of_date: Callable[[], bool] = lambda: False
    """Returns whether this agent's certificate has expired or is not valid yet. Executors then cannot subscribe."""
    recovery_timeout: float | None = None
    """How long an executor waits for its agent to come back. The executor is told this when it is launched."""
    shutdown_grace_period: float = 5.0
    max_completed_executors: int = 150
    switch_user: bool = True
    is_host_user: Callable[[str], bool] = lambda user: True
    """Returns whether the host has a Unix account of this name, or will create such an account when it is needed."""
    acls: Acls | None = None
    """Who may run tasks as which users. None allows everything."""


class Agent:
    """Decides what happens to the tasks and executors of one agent.

    Their records are kept in `registry`. Finished executors and frameworks are "retired" to the registry's history.
    """

    def __init__(self, info: AgentInfo, settings: Settings, clock: Clock, effects: AgentEffects, store: Store) -> None:
        self.info = info
        self.real_resources = Resources.from_messages(info.resources)
        """The resources that the agent really has, according to its flags and its machine.

        `info.resources` has the claimed resources instead, which can be larger.
        """
        self.master: MasterInfo | None = None
        """Set while the agent is registered."""
        self._history_sent_to: str | None = None
        """The id of the last master to which this agent has sent the history of its finished tasks."""

        self._checkpoint = CheckpointWriter(store)
        self.registry = TaskRegistry(
            clock, self._forward_status, settings.ip, settings.max_completed_executors, self._checkpoint
        )

        self.checkpointed: tuple[Resource, ...] = ()
        """The dynamic reservations and persistent volumes, as the master has last sent them."""
        self.set_aside: list[UnusableVolume] = []
        """The persistent volumes that cannot be used now. Each stays listed until it works again or is destroyed."""
        self._stored_resources: tuple[Resource, ...] = ()
        """The part of `checkpointed` that is really stored on disk.

        New volumes that could not be created are left out.
        """

        self.start_count = 0
        """How often an agent has been started on this work directory before."""
        self._registration_attempts = 0
        self.missing: set[str] = set()
        """The container ids of the executors that have not subscribed again since the agent was restarted.

        The agent does not register with the master until this set is empty.
        """

        self._settings = settings
        self._clock = clock
        self._effects = effects
        self.host_shutdown = HostShutdown(
            self.registry, clock, effects, self._shutdown_executor, settings.is_certificate_out_of_date
        )

    # The master

    def make_registration(self) -> agent_protocol.Register:
        """Return the next Register message, which lists the agent's tasks, executors, frameworks and reservations.

        Frameworks that are being shut down are left out. Each call counts as a new attempt to register.
        """
        self._registration_attempts += 1
        # The claim from recovery may include executors that have turned out to be dead.
        self.release_claims()
        running = [
            (framework, executor) for framework, executor in self.registry.executors() if not framework.terminating
        ]

        return agent_protocol.Register(
            agent=self.info,
            version=VERSION,
            tasks=tuple(
                agent_protocol.RunningTask(
                    framework_id=framework.info_id,
                    executor_id=None if executor.is_command else executor.info.executor_id,
                    task=task.info,
                    status=task.status(),
                )
                for framework, executor in running
                for task in (*executor.tasks(), *executor.terminated.values())
            ),
            executors=tuple(
                agent_protocol.RunningExecutor(framework.info_id, executor.info)
                for framework, executor in running
                if not executor.is_command and executor.state is not ExecutorState.TERMINATED
            ),
            checkpointed=self.checkpointed,
            capabilities=CAPABILITIES,
            ip=self._settings.ip,
            order=(
                self.start_count,
                self._registration_attempts,
            ),  # tells the master which of two registrations is newer
            frameworks=tuple(
                framework.info for framework in self.registry.frameworks.values() if not framework.terminating
            ),
        )

    def on_registered(self, agent_id: AgentID, master: MasterInfo) -> None:
        """Take the id that the master has assigned, and resume sending status updates.

        If the master has changed, also send it the history of finished tasks. Raises OSError if the id cannot be
        checkpointed.
        """
        self.info = replace(self.info, id=agent_id)
        self.registry.agent_id = agent_id
        self._checkpoint.write_agent(self.info)

        self.master = master
        self.registry.updates.resume()
        if master.id != self._history_sent_to:
            self._history_sent_to = master.id
            for message in self.registry.make_history_messages():
                self._effects.send_to_master(message)

    def on_disconnected(self) -> None:
        self.master = None
        self.registry.updates.pause()

    def handle_master_message(self, message: agent_protocol.ToAgent) -> None:
        """Handle a message from the master.

        Registered, Refused and Ping concern the connection itself, and are handled in `master_link.py`.
        """
        match message:
            case agent_protocol.RunTasks():
                self._run_tasks(message)
            case agent_protocol.KillTask():
                self._kill_task(message.framework_id, message.task_id, message.kill_policy)
            case agent_protocol.Acknowledge():
                self.registry.acknowledge(message.framework_id, message.task_id, message.uuid)
            case agent_protocol.ShutdownExecutor():
                if recipient := self.registry.find(message.framework_id, message.executor_id):
                    _, executor = recipient
                    self._shutdown_executor(executor)
            case agent_protocol.ShutdownFramework():
                self._shutdown_framework(message.framework_id)
            case agent_protocol.SchedulerMessage():
                self._deliver_message(message)
            case agent_protocol.Checkpoint():
                self._change_resources(message.resources)
            case agent_protocol.UpdateFramework():
                if message.framework.id and message.framework.id.value in self.registry.frameworks:
                    self.registry.add_or_update_framework(message.framework)
                    # The framework may have a new scheduler, so send its unacknowledged status updates again at once.
                    self.registry.updates.repeat(message.framework.id)
            case _:
                log.warning("Ignoring an unexpected %s from the master", type(message).__name__)

    def _change_resources(self, resources: tuple[Resource, ...]) -> None:
        """Replace the reservations and persistent volumes by the `resources` that the master has sent. Raises OSError.

        New volumes are created. The data of destroyed volumes is moved to the trash, where it is kept for a while. A
        new volume is stored in the checkpoint only if it could be created.
        """
        before = self._stored_resources
        self._effects.record_destroyed_volumes(before, resources)  # only notes on disk which volumes were destroyed
        unusable = self._effects.prepare_volumes(before, resources)

        unusable_keys = {volume_key(item.volume) for item in unusable}
        existing_keys = {volume_key(resource) for resource in before if is_volume(resource)}
        stored = without_volumes(resources, unusable_keys - existing_keys)
        self._checkpoint.write_resources(stored)

        self.checkpointed = resources
        self._stored_resources = stored
        self.set_aside = unusable
        self._effects.finish_volume_changes(before, stored)  # moves the destroyed volumes to the trash

        # Check that the claimed resources cover all reservations and volumes. Despite its name, `strip_claims` has
        # nothing to do with the claimed resources. It converts reservations and volumes to the plain resources that
        # they occupy.
        claimed = Resources.from_messages(self.info.resources)
        if not claimed.contains(strip_claims(Resources.from_messages(resources))):
            # The master made a reservation just before this agent was restarted with fewer resources.
            self._update_claimed_resources()

    def release_claims(self) -> bool:
        """Lower the claimed resources towards the real resources, as far as tasks and reservations now allow.

        Returns whether `info` has changed, in which case the agent must register again.
        """
        claimed = Resources.from_messages(self.info.resources)
        if claimed == self.real_resources:
            return False
        self._update_claimed_resources()
        return Resources.from_messages(self.info.resources) != claimed

    def _update_claimed_resources(self) -> None:
        """Set the claimed resources in `info`: the real resources, or more if tasks and reservations hold more."""
        held = capacity.sum_held_resources(self.checkpointed, (executor for _, executor in self.registry.executors()))
        claimed = enlarge_to_cover(self.real_resources, held)
        if claimed != Resources.from_messages(self.info.resources):
            self.info = replace(self.info, resources=claimed.to_messages())
            for shortfall in capacity.find_shortfalls(self.real_resources, claimed):
                log.warning("Not enough %s: %s", shortfall.id, shortfall.reason)

    def _reject_for_unusable_volume(
        self, info: ExecutorInfo, tasks: tuple[TaskInfo, ...]
    ) -> tuple[TaskState, Ending] | None:
        """If the tasks need an unusable volume, return the state and the reason for rejecting them. Otherwise None.

        Before it rejects the tasks, the agent tries once more to create the volume.
        """
        resources = [*info.resources, *(resource for task in tasks for resource in task.resources)]
        volumes = tuple(filter(is_volume, resources))
        if not volumes:
            return None
        # Preparing volumes that are not new only checks that their folders still exist.
        if reject_if_volume_unusable(volumes, self.set_aside) or self._effects.prepare_volumes(volumes, volumes):
            self._change_resources(self.checkpointed)
        return reject_if_volume_unusable(resources, self.set_aside)

    def _run_tasks(self, message: agent_protocol.RunTasks) -> None:
        framework = self.registry.add_or_update_framework(message.framework)
        if message.group:
            self._run_on_executor(framework, message.executor, message.tasks, message)
        else:
            for task in message.tasks:
                self._run_on_executor(framework, message.executor or task.executor, (task,), message)
        self.registry.retire_framework_if_idle(framework)

    def _run_on_executor(
        self,
        framework: FrameworkRecord,
        info: ExecutorInfo | None,
        tasks: tuple[TaskInfo, ...],
        message: agent_protocol.RunTasks,
    ) -> None:
        """Queue a task or a task group on its executor, and launch that executor if it is not running yet.

        `info` is None for a task that needs the built-in command executor. If the tasks cannot run, each task gets a
        terminal status instead.
        """
        executor_info = replace(
            info or make_command_executor(framework.info_id, tasks[0]), framework_id=framework.info_id
        )
        executor = framework.executors.get(executor_info.executor_id.value)

        master_expects_running = info is not None and not message.launches_executor
        acl_rejection = reject_if_unauthorized(framework.info, tasks, self._settings.acls, group=message.group)
        rejection = acl_rejection or reject_if_executor_unavailable(
            framework, executor, executor_info, master_expects_running=master_expects_running
        )
        if self.host_shutdown.has_begun:
            rejection = framework.dropped_state, NOT_STARTED
        rejection = rejection or self._reject_for_unusable_volume(executor_info, tasks)

        if rejection:
            for task in tasks:
                self.registry.report_rejected(framework, task, executor_info, *rejection)
            # The master may have counted the resources of an executor that will now never start. Report the executor as
            # exited, so that the master releases those resources.
            master_counts_executor = info is not None and message.launches_executor
            if master_counts_executor and (executor is None or executor.state is ExecutorState.TERMINATED):
                self._effects.send_to_master(
                    agent_protocol.ExecutorExited(framework.info_id, executor_info.executor_id, UNKNOWN_STATUS)
                )
        elif executor:
            self._enqueue(framework, executor, tasks, group=message.group)
            self._effects.link_task_volumes(executor)
            if executor.state is ExecutorState.RUNNING:
                self._deliver_queued_tasks(executor)
        else:
            executor = self._make_executor_record(framework, executor_info, is_command=info is None)
            self.registry.add_executor(framework, executor)
            self._enqueue(framework, executor, tasks, group=message.group)
            self._start_registration_timer(executor)
            self._effects.launch(framework.info, executor)

    def _enqueue(
        self, framework: FrameworkRecord, executor: ExecutorRecord, tasks: tuple[TaskInfo, ...], *, group: bool
    ) -> None:
        executor.enqueue(tasks, group=group)
        for task in tasks:
            self._checkpoint.write_task(framework, executor, task)

    def _make_executor_record(
        self, framework: FrameworkRecord, info: ExecutorInfo, *, is_command: bool
    ) -> ExecutorRecord:
        """Return the record for a new executor, with a fresh container id, its sandbox and the user to run it as."""
        assert self.info.id is not None
        container_id = str(uuid.uuid4())

        command_user = info.command.user if info.command else None
        is_docker = info.container is not None and info.container.type is ContainerInfo.Type.DOCKER
        if command_user and is_docker and not self._settings.is_host_user(command_user):
            # This user exists only inside the container, so the framework's user is used on the host.
            command_user = None
        user = command_user or framework.info.user

        return ExecutorRecord(
            info=info,
            container_id=container_id,
            directory=self._effects.get_sandbox_path(self.info.id, framework.id, info.executor_id.value, container_id),
            user=user if self._settings.switch_user else None,
            is_command=is_command,
            launched_at=self._clock.now(),
            recovery_timeout=self._settings.recovery_timeout,
        )

    def _start_registration_timer(self, executor: ExecutorRecord) -> None:
        """Have the executor's container destroyed if the executor does not subscribe in time."""
        seconds = self._settings.registration_timeout
        executor.timer = self._clock.after(seconds, lambda: self._registration_timed_out(executor))

    def _deliver_queued_tasks(self, executor: ExecutorRecord) -> None:
        """Send the queued tasks to a subscribed executor. The container's limits are raised for these tasks first."""
        self._effects.update_limits(executor)
        for tasks, is_group in executor.dequeue():
            event = (
                events.make_launch_group_event(task.info for task in tasks)
                if is_group
                else events.make_launch_event(tasks[0].info)
            )
            self._effects.send_to_executor(executor.container_id, event)

    def _deliver_message(self, message: agent_protocol.SchedulerMessage) -> None:
        """Pass a scheduler's message on to its executor. The message is dropped if the executor is not running."""
        _, executor = self.registry.find(message.framework_id, message.executor_id) or (None, None)
        if executor and executor.state is ExecutorState.RUNNING:
            self.registry.counters["valid_framework_messages"] += 1
            self._effects.send_to_executor(executor.container_id, events.make_message_event(message.data))
        else:
            self.registry.counters["invalid_framework_messages"] += 1

    def _kill_task(self, framework_id: FrameworkID, task_id: TaskID, kill_policy: KillPolicy | None) -> None:
        """Ask the task's executor to kill the task. If the executor has not subscribed yet, the agent ends the task."""
        framework_and_executor = self.registry.find_task(framework_id, task_id)
        if framework_and_executor is None:
            log.warning("Ignoring the kill of unknown task %s", task_id.value)
            return

        framework, executor = framework_and_executor
        if executor.state is ExecutorState.RUNNING:
            self._effects.send_to_executor(executor.container_id, events.make_kill_event(task_id, kill_policy))
        elif executor.state is ExecutorState.REGISTERING:
            ending = Ending(Reason.REASON_TASK_KILLED_DURING_LAUNCH, "Killed before delivery to the executor")
            for task in executor.cancel_queued(task_id.value):
                self.registry.end_task(framework, executor, task, TaskState.TASK_KILLED, ending)
            if not executor.queued:
                self._shutdown_executor(executor)

    def _shutdown_executor(self, executor: ExecutorRecord) -> None:
        """Ask an executor to shut down, and destroy its container after the grace period.

        An executor that has not subscribed yet is destroyed at once.
        """
        if executor.state is ExecutorState.RUNNING:
            self._effects.send_to_executor(executor.container_id, events.make_shutdown_event())
            grace = executor.info.shutdown_grace_period
            seconds = grace.nanoseconds / 1e9 if grace else self._settings.shutdown_grace_period
            executor.state = ExecutorState.TERMINATING
            executor.stop_timer()
            executor.timer = self._clock.after(seconds, lambda: self._effects.destroy(executor))
        elif executor.state is ExecutorState.REGISTERING:
            executor.state = ExecutorState.TERMINATING
            executor.stop_timer()
            self._effects.destroy(executor)

    def _shutdown_framework(self, framework_id: FrameworkID) -> None:
        """Shut down all executors of a framework, and drop its pending status updates."""
        framework = self.registry.frameworks.get(framework_id.value)
        self.registry.updates.drop_framework(framework_id)
        if framework is None or framework.terminating:
            # The framework may have been retired to the history already. Mark it as terminating there too, so that a
            # new master learns of the shutdown.
            if framework := self.registry.completed_frameworks.get(framework_id.value):
                framework.terminating = True
            return

        framework.terminating = True
        for executor in list(framework.executors.values()):
            self._shutdown_executor(executor)
            self.registry.retire_if_done(framework, executor)

    def _forward_status(self, framework_id: FrameworkID, status: TaskStatus, latest: TaskStatus) -> None:
        """Send a status update to the master. If the task has a newer status by now (`latest`), include that too."""
        newest = latest if latest is not status else None
        self._effects.send_to_master(agent_protocol.StatusUpdate(framework_id, status, newest))

    # Executors

    def record_executor_address(
        self, framework: FrameworkRecord, executor: ExecutorRecord, address: ExecutorAddress
    ) -> None:
        """Checkpoint the address of an executor that uses libmesos' driver, so that a restarted agent can find it."""
        if executor.address != address:
            executor.address = address
            self._checkpoint.write_executor_address(framework, executor, address)

    def on_executor_subscribed(
        self, framework: FrameworkRecord, executor: ExecutorRecord, subscribe: api.Call.Subscribe
    ) -> None:
        """Accept an executor that subscribes, for the first time or again, and send it its queued tasks.

        The executor may have been disconnected for a while. So the agent handles the status updates that the executor
        could not deliver, and ends the tasks that never reached the executor. If the executor or its framework is being
        shut down, the executor only gets a shutdown event.
        """
        if framework.terminating or executor.state in (ExecutorState.TERMINATING, ExecutorState.TERMINATED):
            self._effects.send_to_executor(executor.container_id, events.make_shutdown_event())
            return

        executor.state = ExecutorState.RUNNING
        executor.stop_timer()
        container_id = ContainerID(executor.container_id)
        self._effects.send_to_executor(
            executor.container_id, events.make_subscribed_event(executor.info, framework.info, self.info, container_id)
        )

        # Catch up on what was lost while the executor was disconnected.
        for update in subscribe.unacknowledged_updates:
            self.handle_status_update(framework, executor, update.status)
        received_task_ids = {task.task_id.value for task in subscribe.unacknowledged_tasks}
        message = "Task launched while the executor was disconnected"
        if (
            self.registry.drop_undelivered_tasks(framework, executor, received_task_ids, message)
            and executor.is_command
        ):
            # A command executor has only one task, so it has nothing left to do.
            self._shutdown_executor(executor)

        self._deliver_queued_tasks(executor)
        self.missing.discard(executor.container_id)
        self.host_shutdown.on_executor_subscribed(executor)

    def handle_status_update(self, framework: FrameworkRecord, executor: ExecutorRecord, status: TaskStatus) -> None:
        """Record a validated status update from an executor, and acknowledge it.

        An update is acknowledged even if it is ignored, because its task is unknown or its framework is being shut
        down.
        """
        task = executor.find(status.task_id.value)
        if task is None or framework.terminating:
            log.warning("Ignoring %s of unknown task %s", status.state, status.task_id.value)
            self.registry.counters["invalid_status_updates"] += 1
        else:
            self.registry.counters["valid_status_updates"] += 1
            # If the container has exceeded a limit, report that as the reason for the failure.
            if status.state is TaskState.TASK_FAILED and (ending := self._effects.find_exceeded_limit(executor)):
                status = replace(status, reason=ending.reason, message=ending.message, limitation=ending.limitation)
            self.registry.record_status(framework, executor, task, status)
            if status.state in TERMINAL and not executor.is_command:
                self._effects.update_limits(executor)
                self.host_shutdown.on_task_ended(executor)

        assert status.uuid is not None
        self._effects.send_to_executor(
            executor.container_id, events.make_acknowledged_event(status.task_id, status.uuid)
        )

    def forward_executor_message(self, framework: FrameworkRecord, executor: ExecutorRecord, data: bytes) -> None:
        self._effects.send_to_master(agent_protocol.ExecutorMessage(framework.info_id, executor.info.executor_id, data))

    # Recovery

    def recover(self, recovered: RecoveredState) -> None:
        """Restore the state that the previous agent process has checkpointed, if any. Call this before anything else.

        Executors that are still running are listed in `missing` until they have subscribed again or timed out.
        """
        self.checkpointed = self._stored_resources = recovered.resources
        self.set_aside = self._effects.prepare_volumes(recovered.resources, recovered.resources)
        self.start_count = recovered.start_count
        if recovered.info is not None:
            self._recover_executors(recovered)
        self._update_claimed_resources()

    def _recover_executors(self, recovered: RecoveredState) -> None:
        """Take over the agent id, the executors and the tasks of the previous agent process.

        Executors that may still be running are "adopted": the agent watches their processes. An executor counts as
        exited if the host was rebooted, or if its process was never started.
        """
        assert recovered.info is not None
        assert recovered.info.id is not None
        self.info, self.real_resources = recovered.info, Resources.from_messages(recovered.info.resources)
        self.registry.agent_id = recovered.info.id
        self._checkpoint.write_agent(self.info)

        executors = restore_registry(self.registry, recovered)
        log.info("Recovering as agent %s, with %d executors", recovered.info.id.value, len(executors))

        for framework, executor in executors:
            self.missing.add(executor.container_id)
            self._start_reregistration_timer(executor)
            if recovered.rebooted:
                for task in list(executor.tasks()):
                    self.registry.end_task(framework, executor, task, framework.gone_state, _REBOOTED)
                self._handle_executor_exit(framework, executor, status=UNKNOWN_STATUS)
            elif executor.pid is None:
                self.registry.drop_undelivered_tasks(
                    framework, executor, set(), "The agent exited before the executor was started"
                )
                self._handle_executor_exit(framework, executor, status=UNKNOWN_STATUS)
            else:
                self._effects.adopt(executor)

    # Containers

    def note_download(self, container_id: str, subject: str | None) -> None:
        """Note that a download for a container has begun, or with None that it has ended.

        The default registration timeout starts over after a download, which has its own limit (see `downloads.py`).
        """
        _, executor = self.registry.find_container(container_id) or (None, None)
        if executor is None or executor.state is not ExecutorState.REGISTERING:
            return

        executor.download = subject
        if not self._settings.is_registration_timeout_explicit:
            executor.stop_timer()
            if subject is None:
                self._start_registration_timer(executor)

    def container_launched(self, container_id: str, pid: int) -> None:
        if owners := self.registry.find_container(container_id):
            framework, executor = owners
            executor.pid = pid
            self._checkpoint.write_forked_pid(framework, executor, pid)

    def container_failed(self, container_id: str, message: str, labels: Labels | None = None) -> None:
        """Fail the tasks of a container that could not be launched. `labels` are added to their statuses."""
        if owners := self.registry.find_container(container_id):
            self.registry.counters["container_launch_errors"] += 1
            framework, executor = owners
            executor.ending = Ending(Reason.REASON_CONTAINER_LAUNCH_FAILED, message, labels=labels)
            self._handle_executor_exit(framework, executor, status=1 << 8)  # exit code 1, as waitpid(2) encodes it

    def container_exited(self, container_id: str, status: int) -> None:
        """Handle a container whose last process has exited. `status` is encoded as by waitpid(2)."""
        if owners := self.registry.find_container(container_id):
            self._handle_executor_exit(*owners, status=status)

    def _handle_executor_exit(self, framework: FrameworkRecord, executor: ExecutorRecord, status: int) -> None:
        """Mark an executor as terminated, fail the tasks that it still had, and tell the master."""
        executor.stop_timer()
        self.missing.discard(executor.container_id)
        executor.state = ExecutorState.TERMINATED
        self.registry.counters["executors_terminated"] += 1

        ending = executor.ending or Ending(Reason.REASON_EXECUTOR_TERMINATED, "Abnormal executor termination")
        if not framework.terminating:
            for task in list(executor.tasks()):
                self.registry.end_task(framework, executor, task, TaskState.TASK_FAILED, ending)
            if not executor.is_command:
                self._effects.send_to_master(
                    agent_protocol.ExecutorExited(framework.info_id, executor.info.executor_id, status)
                )

        self.registry.retire_if_done(framework, executor)

    def _registration_timed_out(self, executor: ExecutorRecord) -> None:
        text = f"Executor did not register within {format_mesos_duration(self._settings.registration_timeout)}"
        if executor.download:
            text += f" (executor_registration_timeout): the download of {executor.download} had not finished"
        self._destroy(executor, Ending(Reason.REASON_EXECUTOR_REGISTRATION_TIMEOUT, text))

    def _reregistration_timed_out(self, executor: ExecutorRecord) -> None:
        if self._settings.is_certificate_out_of_date():
            self._wait_for_certificate(executor)
            return

        text = f"Executor did not reregister within {format_mesos_duration(self._settings.reregistration_timeout)}"
        self._destroy(executor, Ending(Reason.REASON_EXECUTOR_REREGISTRATION_TIMEOUT, text))

    def _wait_for_certificate(self, executor: ExecutorRecord) -> None:
        """Keep an executor alive, although it cannot subscribe because this agent's certificate is out of date.

        The executor refuses the certificate, but will reconnect once the agent has a valid certificate.
        """
        if executor.container_id in self.missing:
            log.warning("Executor %s keeps running without this agent, whose certificate is out of date", executor.id)
            # Let the agent register without waiting for the executor. Otherwise the master would consider all of the
            # agent's tasks unreachable.
            self.missing.remove(executor.container_id)
        executor.timer = self._clock.after(_CERTIFICATE_CHECK_SECONDS, partial(self._recheck_certificate, executor))

    def _recheck_certificate(self, executor: ExecutorRecord) -> None:
        """Check the certificate again. If it is valid now, give the executor the full time to subscribe.

        The certificate can become valid without a restart of the agent if somebody corrects the host's clock.
        """
        if self._settings.is_certificate_out_of_date():
            self._wait_for_certificate(executor)
        else:
            self._start_reregistration_timer(executor)

    def _start_reregistration_timer(self, executor: ExecutorRecord) -> None:
        seconds = self._settings.reregistration_timeout
        executor.timer = self._clock.after(seconds, partial(self._reregistration_timed_out, executor))

    def _destroy(self, executor: ExecutorRecord, ending: Ending) -> None:
        """Destroy an executor's container at once. `ending` becomes the reason in the final status of its tasks."""
        executor.ending = ending
        executor.state = ExecutorState.TERMINATING
        executor.timer = None
        self._effects.destroy(executor)
