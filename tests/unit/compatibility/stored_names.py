"""Collects the names that are stored, or sent between master and agent."""

from collections.abc import Iterator
from typing import Any

from msgspec import inspect

from mesosctl.operations.regressions.baseline import Baseline
from mesosctl.runtime import agent_protocol, needed_images, stored_data
from mesosctl.runtime.agent import checkpoint, evictions, image_pruning, journal, trash, volume_keeper
from mesosctl.runtime.agent.nested import checkpoint as nested_checkpoint
from mesosctl.runtime.marathon.core.job_structs import JobState
from mesosctl.runtime.marathon.core.secrets import SealedSecret
from mesosctl.runtime.marathon.core.structs import AppHistory
from mesosctl.runtime.marathon.store import records
from mesosctl.runtime.master import agent_records, draining, maintenance, quota, weights
from mesosctl.runtime.protocol.cluster import AgentInfo, FrameworkInfo
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo
from mesosctl.shared import marathon_model as model
from mesosctl.shared.marathon_model.job import JobSpec

KINDS = (
    agent_records.AGENTS,
    draining.GONE,
    draining.RESTRICTIONS,
    maintenance.MACHINES,
    quota.QUOTAS,
    weights.WEIGHTS,
)
ROOTS: dict[str, Any] = {
    "marker": stored_data.Marker,
    "servers:baseline.json": Baseline,
    **{f"registry:{kind.name}/": kind.type for kind in KINDS},
    f"marathon:{records.FRAMEWORK}": str,
    f"marathon:{records.SUBSCRIBERS}": list[str],
    f"marathon:{records.FAILURE}": dict[str, Any],
    f"marathon:{records.DEPLOYMENT}": records.StoredDeployment,
    f"marathon:{records.HISTORY}": AppHistory,
    f"marathon:{records.SECRET}": SealedSecret,
    f"marathon:{records.HANDOVER}": records.Handover,
    f"marathon:{records.APP}": model.App,
    f"marathon:{records.POD}": model.Pod,
    f"marathon:{records.GROUP}": records.GroupNode,
    f"marathon:{records.CHANGE}": records.TreeChange,
    f"marathon:{records.INSTANCE}": records.StoredInstance,
    f"marathon:{records.JOB}": JobSpec,
    f"marathon:{records.JOB_STATE}": JobState,
    f"marathon:{records.JOBS_CURRENT}": bool,
    f"agent:{trash.TRASH}/": trash.TrashRecord,
    f"agent:{volume_keeper.CREATION_TIMES_FILE}": dict[str, float],
    f"agent:{evictions.EVICTED}": list[evictions.Eviction],
    f"agent:{image_pruning.RECORD_FILE}": image_pruning.PullRecord,
    f"checkpoint:{checkpoint.BOOT_ID}": str,
    f"checkpoint:{checkpoint.STARTS}": int,
    f"checkpoint:{checkpoint.RESOURCES}": tuple[Resource, ...],
    f"checkpoint:{checkpoint.LATEST}/{checkpoint.AGENT_INFO}": AgentInfo,
    f"checkpoint:{checkpoint.LATEST}/{checkpoint.JOURNAL}": list[journal.FileChange],
    f"checkpoint:frameworks/{checkpoint.FRAMEWORK_INFO}": FrameworkInfo,
    f"checkpoint:executors/{checkpoint.EXECUTOR_INFO}": ExecutorInfo,
    f"checkpoint:runs/{checkpoint.RUN_INFO}": checkpoint.RunInfo,
    f"checkpoint:runs/{checkpoint.FORKED_PID}": checkpoint.Forked,
    f"checkpoint:runs/{checkpoint.SENTINEL}": None,
    f"checkpoint:tasks/{checkpoint.TASK_INFO}": TaskInfo,
    f"checkpoint:tasks/{checkpoint.TASK_UPDATES}": checkpoint.Update | checkpoint.Acknowledgement,
    "checkpoint:nested/": nested_checkpoint.ContainerRecord,
    f"protocol:{agent_protocol.PATH} request": agent_protocol.FromAgent,
    f"protocol:{agent_protocol.PATH} answer": agent_protocol.ToAgent,
    f"protocol:{needed_images.EXECUTOR_ID.value}": needed_images.ImageList,
}


class Outline:
    """Lines that say what JSON of some types looks like. A class is described where it first comes up."""

    def __init__(self) -> None:
        self._places: dict[type, str] = {}

    def lines(self, place: str, described: inspect.Type) -> Iterator[str]:
        """One for `place`, and those of what is below it."""
        found: list[tuple[str, inspect.Type]] = []
        yield f"{place} {self._text(place, described, found)}"
        for below, type_ in found:
            yield from self.lines(below, type_)

    def _text(self, place: str, described: inspect.Type, found: list[tuple[str, inspect.Type]]) -> str:
        match described:
            case inspect.Metadata():
                return self._text(place, described.type, found)
            case inspect.UnionType():
                return " | ".join(sorted(self._text(place, each, found) for each in described.types))
            case inspect.StructType():
                return self._struct(place, described, found)
            case inspect.EnumType():
                return f"one of {' '.join(sorted(str(each.value) for each in described.cls))}"
            case inspect.LiteralType():
                return f"one of {' '.join(sorted(map(str, described.values)))}"
            case inspect.DictType():
                return f"{{{self._text(f'{place}{{}}', described.value_type, found)}}}"
            case inspect.VarTupleType() | inspect.ListType():
                return f"[{self._text(f'{place}[]', described.item_type, found)}]"
            case inspect.TupleType():
                items = (self._text(f"{place}[{n}]", each, found) for n, each in enumerate(described.item_types))
                return f"[{', '.join(items)}]"
            case _:
                return type(described).__name__.removesuffix("Type").lower()

    def _struct(self, place: str, struct: inspect.StructType, found: list[tuple[str, inspect.Type]]) -> str:
        tag = "" if struct.tag is None else f" {struct.tag_field}={struct.tag}"
        if struct.cls in self._places:
            return f"as {self._places[struct.cls]}"
        place = self._places[struct.cls] = f"{place}({struct.tag})" if tag else place
        # Data that are there already lack what is new: it needs a default, which "?" stands for.
        found += ((f"{place}.{each.encode_name}{'' if each.required else '?'}", each.type) for each in struct.fields)
        return ("array" if struct.array_like else "object") + tag


def outline() -> list[str]:
    described = Outline()
    return [line for place, root in ROOTS.items() for line in described.lines(place, inspect.type_info(root))]
