"""Builds the environment variables with which the agent starts an executor.

The variables tell the executor who it is and how to reach the agent, including the settings for TLS. The `MESOS_*`
variables are the same as in Apache Mesos (see "Executor Environment Variables" in its docs/executor-http-api.md).
"""

from __future__ import annotations

import logging
import os
import re
from collections.abc import Mapping
from pathlib import Path

import msgspec

from mesosctl.runtime.addresses import format_host_and_port
from mesosctl.runtime.agent.records import ExecutorRecord
from mesosctl.runtime.agent.tokens import Tokens, get_agent_process_name
from mesosctl.runtime.atomic_files import write_atomically
from mesosctl.runtime.container_info import runs_in_docker
from mesosctl.runtime.executor.agent_link import HOSTNAME_VARIABLE, TLS_FILE_VARIABLE, TOKEN_VARIABLE
from mesosctl.runtime.process.task_process import with_environment
from mesosctl.runtime.process.user import user_variables
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.sandbox_files import open_in_sandbox
from mesosctl.runtime.tls import CA_FILE, executor_variables
from mesosctl.shared.durations import format_mesos_duration
from mesosctl.shared.proxy_variables import override_variables

log = logging.getLogger(__name__)

_INHERITED = re.compile(
    r"PATH|PYTHONPATH|CLASSPATH|LD_LIBRARY_PATH|TMPDIR|TZ|LANG|LANGUAGE|LC_[A-Z]+"
    r"|(?!XDG_|MESOS_)[A-Z0-9_]+_HOME"
    r"|(?i:(http|https|ftp|all|no)_proxy)"
    r"|SSL_CERT_(FILE|DIR)|(CURL|REQUESTS)_CA_BUNDLE|NODE_EXTRA_CA_CERTS|GIT_SSL_CAINFO|PIP_CERT"
)
"""Matches the names of the agent's variables that executors inherit.

These variables describe the host: search paths, locale, installed software, and the proxy and its CA. Any other
variable may be a credential, and is not passed on.
"""

TLS_FILE = "executor-tls.json"
"""The file in the agent's work directory from which running executors read the current TLS variables."""
SANDBOX_CA_FILE = ".mesos-ca.pem"
"""The file in a sandbox to which `copy_cas_into_sandbox` copies the CA certificates."""


class AgentAddress(msgspec.Struct, frozen=True):
    """What an executor needs in order to reach its agent, and to authenticate."""

    ip: str
    port: int
    agent_id: str
    hostname: str = ""
    tokens: Tokens | None = None
    """Issues the authentication tokens of executors. None if executors need not authenticate."""
    tls_file: str = ""
    """The path of `TLS_FILE`."""


def parse_configured_variables(flag: str | None) -> dict[str, str]:
    """Parse `--executor_environment_variables`. An invalid value is logged and ignored, so the agent still starts."""
    try:
        return msgspec.json.decode(flag or "{}", type=dict[str, str])
    except msgspec.MsgspecError as error:
        log.error("Ignoring --executor_environment_variables, which must be a JSON object of strings: %s", error)
        return {}


def make_host_variables(inherited: Mapping[str, str], configured: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that all executors and tasks on the host start with.

    `inherited` is the agent's own environment. Only the variables that match `_INHERITED` are taken from it.
    `configured` comes from `--executor_environment_variables`, and takes precedence.
    """
    passed = {name: value for name, value in inherited.items() if _INHERITED.fullmatch(name)}
    return override_variables({"PATH": os.defpath, **passed}, configured)


def make_executor_environment(
    inherited: Mapping[str, str],
    agent: AgentAddress,
    framework: FrameworkInfo,
    executor: ExecutorRecord,
    shutdown_grace_period: float,
    recovery_timeout: float,
    subscription_backoff_max: float,
    shared: Mapping[str, str] | None = None,
) -> dict[str, str]:
    """Return all environment variables of an executor's process. Raises LookupError and ValueError.

    They come from four sources. A later source overrides an earlier one:

    1. the account of the executor's user, such as `HOME`;
    2. `shared`, which is the result of `make_host_variables`;
    3. the executor's CommandInfo;
    4. the agent, such as `MESOS_*`.

    `inherited` is the agent's own environment. Only its TLS settings are used here. Times are in seconds.
    """
    # MESOS_SLAVE_PID has the form `NAME@ip:port`. If executors must authenticate, NAME contains a secret, which
    # libmesos' driver uses to register. The built-in command executor does not need that secret, because it uses the
    # HTTP API. It is not given the secret either, because its task could read the variable.
    agent_process_name = get_agent_process_name(None if executor.is_command else agent.tokens, executor.container_id)
    grace = executor.info.shutdown_grace_period
    grace_seconds = grace.nanoseconds / 1e9 if grace else shutdown_grace_period
    from_agent = {
        "MESOS_AGENT_ENDPOINT": format_host_and_port(agent.ip, agent.port),
        "MESOS_SLAVE_ID": agent.agent_id,
        "MESOS_SLAVE_PID": f"{agent_process_name}@{format_host_and_port(agent.ip, agent.port)}",
        "MESOS_FRAMEWORK_ID": framework.id.value if framework.id else "",
        "MESOS_EXECUTOR_ID": executor.id,
        "MESOS_DIRECTORY": executor.directory,
        "MESOS_SANDBOX": executor.directory,
        "MESOS_CONTAINER_IP": agent.ip,
        "MESOS_CHECKPOINT": "1" if framework.checkpoint else "0",
        "MESOS_EXECUTOR_SHUTDOWN_GRACE_PERIOD": format_mesos_duration(grace_seconds),
        "MESOS_HTTP_COMMAND_EXECUTOR": "1" if executor.is_command else "0",
        "LIBPROCESS_IP": agent.ip,
        "LIBPROCESS_PORT": "0",
    }

    if framework.checkpoint:
        from_agent |= {
            "MESOS_RECOVERY_TIMEOUT": format_mesos_duration(recovery_timeout),
            "MESOS_SUBSCRIPTION_BACKOFF_MAX": format_mesos_duration(subscription_backoff_max),
        }
    if agent.tokens:
        from_agent[TOKEN_VARIABLE] = agent.tokens.issue_token(
            from_agent["MESOS_FRAMEWORK_ID"], executor.id, executor.container_id
        )

    # A framework's custom executor gets no TLS variables if it runs directly on the host. The executor's user may be
    # unable to read the agent's key, and libmesos' driver would then refuse to start. Such an executor does not need
    # TLS, because the agent recognizes connections from its own executors (see `own_executors.py`).
    may_use_tls = executor.is_built_in or runs_in_docker(executor.info.container)
    if may_use_tls and (tls_variables := executor_variables(inherited)):
        from_agent |= {**tls_variables, HOSTNAME_VARIABLE: agent.hostname, TLS_FILE_VARIABLE: agent.tls_file}

    environment = {**user_variables(executor.user, executor.directory), **(shared or {})}
    # For the command executor, the variables in CommandInfo are meant for the task, and not for the executor itself.
    if not executor.is_command:
        environment = with_environment(
            environment, executor.info.command.environment if executor.info.command else None
        )
    return environment | from_agent


def get_tls_file_path(work_dir: str) -> str:
    return os.path.abspath(os.path.join(work_dir, TLS_FILE))


def write_tls_file(work_dir: str, inherited: Mapping[str, str]) -> None:
    """Write the agent's current TLS variables to `TLS_FILE`. Raises OSError.

    Running executors read this file when they reconnect to a restarted agent. The executors' own environment may be out
    of date by then, because TLS may have been turned off, or the CAs replaced. `inherited` is the agent's environment.
    """
    path, variables = Path(get_tls_file_path(work_dir)), executor_variables(inherited)
    if not variables and not path.exists():
        return  # TLS was never on
    write_atomically(path, msgspec.json.encode(variables), mode=0o644, sync=False, temporary=path.with_suffix(".new"))


def copy_cas_into_sandbox(environment: dict[str, str], executor: ExecutorRecord, sandbox: str) -> None:
    """Copy the agent's CA file into the sandbox of a custom executor in Docker, and point `environment` at the copy.

    The executor needs the file to verify the agent, but the original is not visible inside the container. For any other
    executor, this function does nothing. `sandbox` is the sandbox's path inside the container. Raises OSError.
    """
    ca_file = environment.get(CA_FILE)
    if ca_file and runs_in_docker(executor.info.container) and not executor.is_built_in:
        descriptor = open_in_sandbox(executor.directory, SANDBOX_CA_FILE, os.O_WRONLY | os.O_CREAT | os.O_EXCL)
        with os.fdopen(descriptor, "wb") as copy:
            copy.write(Path(ca_file).read_bytes())
            os.fchmod(descriptor, 0o644)
        environment[CA_FILE] = f"{sandbox}/{SANDBOX_CA_FILE}"
