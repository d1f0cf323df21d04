"""Compiles the modules of services to bytecode, which more than halves the cost of their first start.

mesosctl runs `python -m mesosctl.runtime.precompile SERVICE...` on a host when it installs the runtime. The modules are
only imported, which makes Python cache their bytecode; no service is started. `compileall` would take twice as long,
because it also compiles the many modules that a host never loads.
"""

from __future__ import annotations

import importlib
import sys

from mesosctl.runtime.imports import speed_up_imports

_SERVER_MODULES = (".launch", "kazoo.client")
_DOCKER_MODULES = (".agent.containerizer.docker", ".agent.nested.docker_sessions", ".executor.docker")
MODULES = {
    "mesos-master": (".master.program", *_SERVER_MODULES),
    "mesos-agent": (".agent.program", ".executor.fork_server", *_SERVER_MODULES, *_DOCKER_MODULES),
    "marathon": (".marathon.program", *_SERVER_MODULES),
    "mesos-ingress": (".ingress.controller",),
    "mesos-names": (".names.controller",),
}
"""What each service and its helper processes load."""


def main() -> None:
    with speed_up_imports():
        for service in sys.argv[1:]:
            for module in MODULES[service]:
                importlib.import_module(module, __package__)


if __name__ == "__main__":
    main()
