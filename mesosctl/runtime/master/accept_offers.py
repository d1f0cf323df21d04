"""Handles a framework's ACCEPT call in the Mesos master.

An ACCEPT names offers from one agent, and lists operations on the offered resources: launching tasks, reserving
resources, creating volumes and so on. `OfferAcceptor` validates and performs the operations in order. Throughout this
module, the variable `left` holds the offered resources that the operations have not used so far. Whatever is left at
the end is returned to the allocator. A task that cannot be launched gets a status update that explains why.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import TypeVar

from msgspec.structs import replace

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.authorization import users_of_task
from mesosctl.runtime.master.confinement import confine_task, list_root_features, user_of_executor
from mesosctl.runtime.master.offers import Offers
from mesosctl.runtime.master.operations import Operations
from mesosctl.runtime.master.records import (
    NOTHING,
    Framework,
    MasterExecutor,
    MasterTask,
    RegisteredAgent,
    resources_of,
)
from mesosctl.runtime.master.reservations import convert_agent_resources
from mesosctl.runtime.master.state import State
from mesosctl.runtime.master.tasks import MasterTasks
from mesosctl.runtime.master.validation.operations import validate_offers, validate_operation
from mesosctl.runtime.master.validation.permissions import validate_creator, validate_permission
from mesosctl.runtime.master.validation.tasks import validate_task, validate_task_group
from mesosctl.runtime.protocol.offers import Filters, Offer
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.scheduler import Call
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo, TaskState, TaskStatus
from mesosctl.runtime.resources import Resources, ResourcesError, apply_conversions, list_conversions

_Type = Offer.Operation.Type
_Reason = TaskStatus.Reason
TaskOrExecutor = TypeVar("TaskOrExecutor", TaskInfo, ExecutorInfo)


class OfferAcceptor:
    """Performs the operations of ACCEPT calls."""

    def __init__(self, state: State, offers: Offers, tasks: MasterTasks, operations: Operations) -> None:
        self._state = state
        self._operations = operations
        self._offers = offers
        self._tasks = tasks
        self._offered_shared_volumes = NOTHING
        """The shared volumes in the offers of the current ACCEPT, and any that the call's operations have created.

        Several tasks can use a shared volume at once. In its accounting, Mesos counts one *copy* of the volume for each
        task, although no data is copied. An offer contains only one copy. If the ACCEPT launches several tasks on the
        volume, the master adds the missing copies.
        """

    def accept(self, framework: Framework, call: Call.Accept) -> None:
        """Use up the offers, perform the call's operations on them, and free the resources that remain.

        If the offers are invalid, the whole call is refused. A call without operations, or with an empty LAUNCH, has
        the same effect as declining the offers.
        """
        ids = [offer_id.value for offer_id in call.offer_ids]
        problem = validate_offers(ids, self._state.offers, framework) if ids else "No offers specified"
        if problem is not None:
            self._offers.held.on_answered_late(framework, is_accept=bool(call.operations))
            self._refuse_call(framework, ids, call.operations, f"Task launched with invalid offers: {problem}")
            return

        offers = [self._state.offers[offer_id] for offer_id in ids]
        agent, role = self._state.agents[offers[0].agent_id], offers[0].role
        left = NOTHING
        self._offered_shared_volumes = NOTHING
        framework.counters["offers", "accepted"] += len(offers)
        filters = call.filters or Filters()
        for offer in offers:
            self._offers.remove(offer)
            left += offer.resources

        tasks_before = len(agent.tasks)
        try:
            for operation in call.operations:
                self._offered_shared_volumes = left.select_shared() + self._offered_shared_volumes
                framework.counters["operations", operation.type] += 1
                for step in self._split_into_steps(framework, agent, set_allocation_role(operation, role)):
                    left = step(left)
        finally:
            # The offers are gone, so after an unexpected error nothing else would ever free their resources.
            if left:
                self._state.allocator.recover_resources(framework.id, agent.id, left, filters)

        has_launched = len(agent.tasks) > tasks_before
        for offer in offers:
            self._offers.held.on_answered(framework, offer, wants_it_again=not (has_launched or filters.refuse_seconds))
        if left and has_launched:
            # A task was launched, and the framework's next task may be waiting for the rest of the resources. So offer
            # the rest again soon, even if the call has not set a short refusal time in `filters`.
            self._offers.on_resources_freed(agent.id)

    def _split_into_steps(
        self, framework: Framework, agent: RegisteredAgent, operation: Offer.Operation
    ) -> list[Callable[[Resources], Resources]]:
        """Return the steps of an operation. Each accepts what is left of the offers, and returns what it leaves.

        Each task of a LAUNCH is a step, so that the tasks before a failed one keep their resources.
        """
        if operation.type is _Type.LAUNCH and operation.launch:
            return [partial(self._launch_task, framework, agent, task) for task in operation.launch.task_infos]
        if operation.type is _Type.LAUNCH_GROUP and operation.launch_group:
            group = operation.launch_group
            return [partial(self._launch_group, framework, agent, group.task_group.tasks, group.executor)]
        return [partial(self._convert_resources, framework, agent, operation)]

    def _launch_task(self, framework: Framework, agent: RegisteredAgent, task: TaskInfo, left: Resources) -> Resources:
        """Validate and authorize a task, record it, and send it to the agent. Return what is left of the offers.

        If the task is rejected, its framework gets TASK_ERROR and no resources are used.
        """
        if task.executor and task.executor.framework_id is None:
            executor = replace(task.executor, framework_id=framework.framework_id)
            task = replace(task, executor=executor)
        if self._is_confined(framework):
            task = confine_task(task, framework.info)

        copies = self._find_extra_shared_copies([task], left)
        if problem := validate_task(task, framework, agent, left + copies):
            self._reject_tasks(framework, [task], _Reason.REASON_TASK_INVALID, problem)
            return left
        if problem := self._check_run_permission(framework, task):
            self._reject_tasks(framework, [task], _Reason.REASON_TASK_UNAUTHORIZED, problem)
            return left

        self._state.allocator.add_shared_copies(framework.id, agent.id, copies)
        used = self._start_tasks(framework, agent, [task], task.executor, group=False)
        return left + copies - used

    def _launch_group(
        self,
        framework: Framework,
        agent: RegisteredAgent,
        tasks: Sequence[TaskInfo],
        executor: ExecutorInfo,
        left: Resources,
    ) -> Resources:
        """Validate and authorize a task group, record it, and send it to the agent. Return what is left of the offers.

        If the group or any of its tasks is rejected, all its tasks get TASK_ERROR and no resources are used.
        """
        if executor.framework_id is None:
            executor = replace(executor, framework_id=framework.framework_id)
        tasks = [task if task.executor else replace(task, executor=executor) for task in tasks]

        copies = self._find_extra_shared_copies(tasks, left)
        if problem := validate_task_group(tasks, executor, framework, agent, left + copies):
            self._reject_tasks(framework, tasks, _Reason.REASON_TASK_GROUP_INVALID, problem)
            return left
        for task in tasks:
            if problem := self._check_run_permission(framework, task):
                self._reject_tasks(framework, tasks, _Reason.REASON_TASK_GROUP_UNAUTHORIZED, problem)
                return left

        self._state.allocator.add_shared_copies(framework.id, agent.id, copies)
        used = self._start_tasks(framework, agent, tasks, executor, group=True)
        return left + copies - used

    def _find_extra_shared_copies(self, tasks: Iterable[TaskInfo], left: Resources) -> Resources:
        """Return the additional copies of shared volumes that the tasks need, because `left` has too few.

        The master adds copies only of volumes that were in the offers of this ACCEPT.
        """
        try:
            needed = sum((resources_of(task.resources) for task in tasks), NOTHING).select_shared()
        except ResourcesError:
            # Invalid resources are rejected later, by the validation.
            return NOTHING
        # Keep only the missing copies of volumes that were offered.
        missing = needed - left
        return missing.filter(
            lambda volume: bool(self._offered_shared_volumes.filter(lambda offered: offered == volume))
        )

    def _check_run_permission(self, framework: Framework, task: TaskInfo) -> str | None:
        """Return an error message if the task would run as a Unix user that the framework may not use, otherwise
        None.
        """
        permit = self._state.make_permit(framework.info)
        users, features = users_of_task(task, framework.info), []
        if self._is_confined(framework):
            users += [user_of_executor(task.executor, framework.info)] if task.executor else []
            features = list(list_root_features(task))

        if refused := [user for user in users if not permit.allows("run_tasks", user)]:
            return f"Not authorized to launch as user '{refused[0]}'"
        return f"Not authorized to launch as user 'root', which is needed for {features[0]}" if features else None

    def _is_confined(self, framework: Framework) -> bool:
        is_listed = framework.info.principal in self._state.options.confined_frameworks
        return is_listed and not self._state.make_permit(framework.info).allows("run_tasks", "root")

    def _start_tasks(
        self,
        framework: Framework,
        agent: RegisteredAgent,
        tasks: Sequence[TaskInfo],
        executor: ExecutorInfo | None,
        *,
        group: bool,
    ) -> Resources:
        """Record the tasks, and their executor if it is new, and send them to the agent. Return what they use."""
        # `executor` is None for a task that only has a command. Each such task gets a new executor.
        is_new_executor = executor is None or (framework.id, executor.executor_id.value) not in agent.executors
        used = NOTHING
        if executor and is_new_executor:
            executor_resources = resources_of(executor.resources)
            self._tasks.add_executor(
                framework, agent, MasterExecutor(executor, framework.id, agent.id, executor_resources)
            )
            used += executor_resources
        for task in tasks:
            resources = resources_of(task.resources)
            executor_id = executor.executor_id.value if executor else None
            self._tasks.add(framework, agent, MasterTask(task, framework.id, agent.id, executor_id, resources))
            used += resources

        run = agent_protocol.RunTasks(framework.info, tuple(tasks), executor, group, launches_executor=is_new_executor)
        self._state.send_to_agent(agent, run)
        return used

    def _convert_resources(
        self, framework: Framework, agent: RegisteredAgent, operation: Offer.Operation, left: Resources
    ) -> Resources:
        """Perform an operation that converts resources, such as RESERVE or CREATE. Return what is left of the offers.

        The agent is told to store the converted resources. An operation that is invalid or cannot be applied is
        reported as failed, and changes nothing.
        """
        problem = (
            validate_operation(operation, framework, agent)
            or validate_creator(operation, framework.info.principal)
            or validate_permission(operation, self._state.make_permit(framework.info))
        )
        if problem:
            self._operations.report_failed(framework, operation, agent, problem)
            return left

        try:
            resource_conversions = list_conversions(operation)
            converted = apply_conversions(left, resource_conversions)
            convert_agent_resources(self._state, agent, resource_conversions)
        except ResourcesError as error:
            self._operations.report_failed(framework, operation, agent, str(error))
            return left

        self._state.allocator.update_allocation(framework.id, agent.id, resource_conversions)
        new_resources = sum((conversion.converted for conversion in resource_conversions), NOTHING)
        result = new_resources.to_messages(framework.form)
        self._operations.report_finished(framework, operation, agent, result)
        return converted

    def _refuse_call(
        self, framework: Framework, ids: Iterable[str], operations: Iterable[Offer.Operation], message: str
    ) -> None:
        """Refuse a whole ACCEPT, and send TASK_DROPPED for each of its tasks.

        If any of the offer `ids` are valid offers to this framework, those offers are taken back.
        """
        for offer_id in ids:
            if offer := framework.offers.get(offer_id):
                self._offers.give_back(offer)

        for operation in operations:
            tasks: tuple[TaskInfo, ...] = operation.launch.task_infos if operation.launch else ()
            if operation.launch_group:
                tasks += operation.launch_group.task_group.tasks
            self._reject_tasks(framework, tasks, _Reason.REASON_INVALID_OFFERS, message, TaskState.TASK_DROPPED)

    def _reject_tasks(
        self,
        framework: Framework,
        tasks: Iterable[TaskInfo],
        reason: TaskStatus.Reason,
        message: str,
        state: TaskState = TaskState.TASK_ERROR,
    ) -> None:
        """Send the framework a final status for each of these tasks."""
        for task in tasks:
            status = self._state.make_status(framework, task.task_id.value, task.agent_id.value, state, reason, message)
            self._state.send_status_update(framework, status)
            self._tasks.count_end(framework, status)


def set_allocation_role(operation: Offer.Operation, role: str) -> Offer.Operation:
    """Return the operation with `role` filled into the `allocation_info` of all its resources.

    `role` is the role to which the offers were made. Frameworks without the MULTI_ROLE capability always omit
    `allocation_info`, and other frameworks may omit it. A role that a framework has set is not changed.
    """

    def set_role_in_all(resources: Iterable[Resource]) -> tuple[Resource, ...]:
        return tuple(_set_resource_role(resource, role) for resource in resources)

    if operation.launch:
        tasks = tuple(_set_task_role(task, role) for task in operation.launch.task_infos)
        return replace(operation, launch=replace(operation.launch, task_infos=tasks))
    if group := operation.launch_group:
        tasks = tuple(_set_task_role(task, role) for task in group.task_group.tasks)
        group = replace(
            group, executor=_set_owner_role(group.executor, role), task_group=replace(group.task_group, tasks=tasks)
        )
        return replace(operation, launch_group=group)
    if reserve := operation.reserve:
        reserve = replace(reserve, source=set_role_in_all(reserve.source), resources=set_role_in_all(reserve.resources))
        return replace(operation, reserve=reserve)
    if unreserve := operation.unreserve:
        return replace(operation, unreserve=replace(unreserve, resources=set_role_in_all(unreserve.resources)))
    if create := operation.create:
        return replace(operation, create=replace(create, volumes=set_role_in_all(create.volumes)))
    if destroy := operation.destroy:
        return replace(operation, destroy=replace(destroy, volumes=set_role_in_all(destroy.volumes)))
    if grow := operation.grow_volume:
        grow = replace(
            grow, volume=_set_resource_role(grow.volume, role), addition=_set_resource_role(grow.addition, role)
        )
        return replace(operation, grow_volume=grow)
    if shrink := operation.shrink_volume:
        return replace(operation, shrink_volume=replace(shrink, volume=_set_resource_role(shrink.volume, role)))
    return operation


def _set_task_role(task: TaskInfo, role: str) -> TaskInfo:
    if task.executor:
        task = replace(task, executor=_set_owner_role(task.executor, role))
    return _set_owner_role(task, role)


def _set_owner_role(owner: TaskOrExecutor, role: str) -> TaskOrExecutor:
    """Return a task or an executor with the role set in its `resources`. A task's executor is not changed here."""
    return replace(owner, resources=tuple(_set_resource_role(resource, role) for resource in owner.resources))


def _set_resource_role(resource: Resource, role: str) -> Resource:
    if resource.allocation_info and resource.allocation_info.role:
        return resource
    return replace(resource, allocation_info=Resource.AllocationInfo(role=role))
