"""Writes and reads the audit log, which records who ran which command, when, and what changed on each host.

The log is a file of JSON lines, with secrets masked. It is kept in the cluster's state folder, on the machine that runs
mesosctl. A "run" is one execution of a command. A run writes one line when it begins and another when it ends, so a
killed run has no final line.

mesosctl can also be driven by Ansible, which applies a run in many small parts. Such a run writes one line for each
part that changes something or fails.

Several operators may manage a cluster from different machines, and each machine's log has only its own runs. So each
host also logs all changes that were made to that host, from any machine. `read_host_logs` fetches the hosts' logs.
"""

import json
import os
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any

from mesosctl.engine import lock
from mesosctl.engine.command import run_command
from mesosctl.engine.run import Run
from mesosctl.errors import UsageError
from mesosctl.model import Cluster, Host
from mesosctl.model.report import Report, Status
from mesosctl.model.state import ClusterState
from mesosctl.resources.program import STATE_DIR
from mesosctl.settings.mask import HIDDEN
from mesosctl.support import user_files
from mesosctl.support.text import format_utc

UNKNOWN = "unknown"
"""The result that is shown for a run from another machine. The hosts record a run's changes, but not its result."""


def record_begin(cluster: Cluster, report: Report, mask: Callable[[str], str]) -> None:
    """Append the line for the beginning of a run. `mask` hides the secrets in a text."""
    _append(
        cluster,
        {
            "event": "begin",
            "run": report.run_id,
            "time": format_utc(time.time()),
            "user": lock.describe_operator(),
            "action": report.action,
            "command": _mask_command_line(sys.argv, mask),
            "inventory": str(cluster.path),
            "hosts": sorted(report.hosts),
        },
    )


def record_end(cluster: Cluster, report: Report, mask: Callable[[str], str], error: BaseException | None) -> None:
    """Record how a run ended. `error` is the exception that stopped it, or None."""
    if report.interrupted:
        result = "interrupted"
    elif error or report.failed:
        result = "failed"
    else:
        result = "ok"
    _append(
        cluster,
        {
            "event": "end",
            "run": report.run_id,
            "time": format_utc(time.time()),
            "result": result,
            "error": mask(str(error)) if error and not report.interrupted else "",
            "seconds": round(report.seconds, 1),
            "changed": report.count(Status.CHANGED),
            "changes": _collect_changes(report),
            "changed_settings": [asdict(change) for change in report.changed_settings],
            "failed_hosts": {name: host.failure.cause for name, host in report.hosts.items() if host.failure},
        },
    )


def record_ansible_part(
    cluster: Cluster, run_id: str, host: str, mask: Callable[[str], str], changed: Sequence[str], failure: str
) -> None:
    """Append the line for one part of an Ansible run.

    `changed` has the names of the files, packages or services that the part has changed on `host`. If the part has
    failed, `failure` is a short id for the cause, such as `no-space`. Otherwise `failure` is "".
    """
    _append(
        cluster,
        {
            "event": "part",
            "run": run_id,
            "time": format_utc(time.time()),
            "user": lock.describe_operator(),
            "action": "ansible",
            "command": _mask_command_line(sys.argv, mask),
            "inventory": str(cluster.path),
            "hosts": [host],
            "result": "failed" if failure else "ok",
            "changed": len(changed),
            "changes": {name: [host] for name in changed},
            "failed_hosts": {host: failure} if failure else {},
        },
    )


def read_runs(cluster: Cluster) -> Iterator[dict[str, Any]]:
    """Yield one record for each run in this machine's log, oldest first, with all of the run's lines merged.

    A run that was killed or is still running has the result "no end".
    """
    path = ClusterState(cluster.state_dir).audit
    runs: dict[str, dict[str, Any]] = {}
    for line in user_files.read_lines(path, user_files.LOG_LINE) if path.exists() else ():
        try:
            record = json.loads(line)
        except ValueError, RecursionError:
            record = None
        # A machine that lost power may have left a damaged line.
        if not isinstance(record, dict) or not isinstance(record.get("run"), str):
            continue
        run = runs.setdefault(record["run"], {"result": "no end"})
        # The first part of an Ansible run fills the record, including "changes". Later parts are added to that record.
        if record.pop("event", "") == "part" and "changes" in run:
            _merge_ansible_part(run, record)
        else:
            run.update(record)
    yield from runs.values()


def _merge_ansible_part(run: dict[str, Any], part: dict[str, Any]) -> None:
    """Add the hosts, changes and failures of one part of an Ansible run to the run's record."""
    run["hosts"] = sorted({*run["hosts"], *part["hosts"]})
    run["changed"] += part["changed"]
    for name, hosts in part["changes"].items():
        known_hosts = run["changes"].setdefault(name, [])
        known_hosts.extend(host for host in hosts if host not in known_hosts)
    run["failed_hosts"].update(part["failed_hosts"])
    run["result"] = "failed" if run["failed_hosts"] else "ok"


def merge_runs(local_runs: list[dict[str, Any]], host_runs: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Merge this machine's runs with the runs that the hosts have recorded, and return them oldest first.

    If a run is in both lists, this machine's fields take precedence, and the hosts' record fills in the missing fields.
    For example, a killed run never wrote its changes to this machine's log, but the hosts have them.
    """
    runs_by_id = {record["run"]: record for record in local_runs}
    for record in host_runs:
        runs_by_id[record["run"]] = record | runs_by_id.get(record["run"], {})
    return sort_by_time(runs_by_id.values())


def sort_by_time(entries: Iterable[dict[str, Any]]) -> list[dict[str, Any]]:
    """Sort log records by their field `time`, oldest first.

    The records may be runs, or API requests that the cluster has logged. The times of API requests have fractions of a
    second. The times are compared as text, without their final `Z`, because `12:00:00.5Z` would otherwise sort before
    `12:00:00Z`.
    """
    return sorted(entries, key=lambda entry: str(entry.get("time", "")).rstrip("Z"))


def select_run(runs: list[dict[str, Any]], run_id: str, cluster: str, *, asked_hosts: bool) -> list[dict[str, Any]]:
    """Return the records with this full or short run id. Raises UsageError if there is none.

    The last two arguments only affect the error's text. `cluster` is the cluster's name, and `asked_hosts` says whether
    `runs` includes the hosts' logs.
    """
    matching = [record for record in runs if run_id in (record["run"], short_id(record["run"]))]
    if not matching:
        fix = "" if asked_hosts else "add --all to ask the hosts too"
        raise UsageError(f"the audit log has no run {run_id} of {cluster}", fix=fix)
    return matching


def short_id(run_id: str) -> str:
    """Return the last part of a run's id, which is what tables show."""
    return run_id.rpartition("-")[2]


def read_host_logs(run: Run) -> list[dict[str, Any]]:
    """Fetch the hosts' change logs, and return the past runs in them, oldest first, in the format of `read_runs`.

    The argument `run` is the current run, which has the connections to the hosts. A host that cannot be reached is
    recorded as a failure in `run.report`.
    """
    lines: dict[str, list[str]] = {host.name: [] for host in run.hosts}

    def fetch_log(host: Host) -> None:
        command = f"cat {STATE_DIR}/changes 2>/dev/null"
        connection, timeout = run.connection(host), run.options.host_timeout
        run_command(connection, host.name, command, lines[host.name].append, joined=False, timeout=timeout)

    # Call `fetch_log` in parallel for all hosts that have not failed.
    run.on_hosts("audit", run.alive, fetch_log)

    runs: dict[str, dict[str, Any]] = {}
    for host, changes in lines.items():
        for line in changes:
            # A line has five fields: time, run, user, action and change. Skip a last line that is incomplete.
            if line.count("\t") == 4:
                _add_host_change(runs, host, *line.split("\t"))
    for record in runs.values():
        record["changed"] = sum(map(len, record["changes"].values()))
    return sorted(runs.values(), key=lambda record: str(record["time"]))


def _add_host_change(
    runs: dict[str, dict[str, Any]], host: str, time: str, run_id: str, user: str, action: str, change: str
) -> None:
    """Add one line of a host's change log to the record of its run, and create that record if necessary."""
    run_fields = {"result": UNKNOWN, "run": run_id, "time": format_utc(int(time)), "user": user, "action": action}
    record = runs.setdefault(run_id, {**run_fields, "hosts": [], "changes": {}})
    # List the host both among the run's hosts and among the hosts that had this change.
    for host_names in (record["hosts"], record["changes"].setdefault(change, [])):
        if host not in host_names:
            host_names.append(host)


def _collect_changes(report: Report) -> dict[str, list[str]]:
    """Map each file, package or service that the run has changed to the hosts on which it was changed."""
    hosts_by_resource: dict[str, list[str]] = {}
    for host in report.hosts.values():
        results = (result for stage in host.stages for result in stage.results)
        changed = dict.fromkeys(result.resource for result in results if result.status is Status.CHANGED)
        for name in changed:
            hosts_by_resource.setdefault(name, []).append(host.host)
    return hosts_by_resource


def _mask_command_line(command: Sequence[str], mask: Callable[[str], str]) -> list[str]:
    """Return a command line with its secrets masked.

    A secret is also masked if it is a separate word after its option, as in `--password X`.
    """
    masked: list[str] = []
    for previous_word, word in zip(["", *command], command, strict=False):
        # `mask` recognises such a value only together with its option, so pass it both words.
        is_secret_value = mask(f"{previous_word} {word}").startswith(f"{previous_word} {HIDDEN}")
        masked.append(HIDDEN if is_secret_value else mask(word))
    return masked


def _append(cluster: Cluster, record: dict[str, Any]) -> None:
    path: Path = ClusterState(cluster.state_dir).audit
    path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
    try:
        os.write(descriptor, (json.dumps(record) + "\n").encode())
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
