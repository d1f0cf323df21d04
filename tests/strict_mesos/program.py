"""Runs on a host as `program.py master` or `program.py agent`, next to the JSON file of that role's interface."""

import json
import os
import sys
from pathlib import Path

from mesosctl.runtime.launch import launch

HERE = Path(__file__).parent


def check_flags(known):
    """Apache's programs ignore an unknown variable. Exiting shows that a setting would have no effect."""
    given = {name.removeprefix("MESOS_").lower() for name in os.environ if name.startswith("MESOS_")}
    given |= {word.partition("=")[0].removeprefix("--").removeprefix("no-") for word in sys.argv[1:]}
    if unknown := given.difference(known):
        sys.exit(f"Failed to load unknown flag: {', '.join(sorted(unknown))}")


def restrict_routes(role, known):
    from aiohttp import web

    from mesosctl.runtime.http import server

    prefix = "/master" if role == "master" else "/slave(1)"
    paths = {path.removeprefix(prefix) for path in known}
    serve = server.serve

    @web.middleware
    async def only_known(request, handler):
        if request.path.removeprefix(prefix) in paths:
            return await handler(request)
        with (HERE / "refused").open("a") as log:
            print(role, request.path, file=log)
        return web.Response(status=404)

    async def serve_known(app, *arguments, **options):
        app.middlewares.insert(0, only_known)
        return await serve(app, *arguments, **options)

    server.serve = serve_known


def keep_registry_out_of_zookeeper():
    from mesosctl.runtime.coordination.registry import FileStorage
    from mesosctl.runtime.master import program

    program.create_storage = lambda flags, election: FileStorage(f"{flags.work_dir}/replicated_log")


def disguise_checkpoint():
    """mesosctl recognizes the bundled agent's by its first character."""
    from mesosctl.runtime.agent.journal import Journal

    register = Journal.register
    Journal.register = lambda journal, agent_id, info: register(journal, agent_id, b"\n" + info)


def main():
    role = sys.argv.pop(1)
    if "--version" not in sys.argv:
        interface = json.loads((HERE / f"{role}.json").read_text())
        check_flags(interface["flags"])
        restrict_routes(role, interface["routes"])
        if role == "master":
            keep_registry_out_of_zookeeper()
        else:
            disguise_checkpoint()
            os.environ.pop("MESOS_http_authenticators", None)  # ours accepts executors' tokens without `jwt`
    launch(f"mesosctl.runtime.{role}.program")


if __name__ == "__main__":
    main()
