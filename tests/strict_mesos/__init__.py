"""A stand-in for Apache Mesos: the bundled master and agent, restricted to the routes and flags that Apache's have.

The calls of the v1 APIs need no filter: `test_protocol_definitions.py` holds ours equal to the published ones.
"""

import json
import shlex
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from mesosctl.distribution import bundled
from mesosctl.lab import Lab
from mesosctl.model.distribution import Platform

FOLDER = "/usr/lib/strict-mesos"
REFUSED = f"{FOLDER}/refused"
"""On the host: a line for each request to a route that Apache's program lacks."""
PROBED = {
    "master /page/agents/unreachable",
    "master /page/agents/usage",
    "master /system/routes",
    "agent /system/routes",
}
"""Routes that commands try in order to learn whether they exist. The 404 of any other may pass for an empty answer."""

_GOLDEN = Path(__file__).parents[1] / "golden/mesos"
_PLATFORM = Platform(interpreter="/usr/bin/python3.11", python=(3, 11), architecture="x86_64", libc="glibc 2.36")
_UNRECORDED_ROUTES = {
    "master": ("/", "/internal/agent"),  # the web page, and our counterpart of libprocess' messages from agents
    "agent": ("/api/v1/executor",),
}
_FLAGS_WITH_TLS = {"master": (), "agent": ("authenticate_http_executors", "jwt_secret_key")}


def interface(role: str) -> dict[str, list[str]]:
    """The routes that answered in the recordings of a `master` or an `agent`, and its flags."""
    lines = (line for file in _GOLDEN.glob(f"endpoints/{role}*.jsonl") for line in file.read_text().splitlines())
    answered = (exchange for exchange in map(json.loads, lines) if exchange["response"]["status"] != 404)
    return {
        "routes": [
            *{exchange["request"]["path"].partition("?")[0] for exchange in answered},
            *_UNRECORDED_ROUTES[role],
        ],
        "flags": [*(_GOLDEN / f"flags/mesos-{role}.txt").read_text().split(), *_FLAGS_WITH_TLS[role]],
    }


def prefix(folder: Path) -> tuple[str, ...]:
    """Words that turn `PYTHON -m mesosctl.runtime.ROLE …` into the stand-in, on this machine. It logs to `folder`."""
    folder.mkdir()
    program = shutil.copy(Path(__file__).with_name("program.py"), folder)
    for role in ("master", "agent"):
        (folder / f"{role}.json").write_text(json.dumps(interface(role)))
    script = f'python=$1 role=${{3##*.}}; shift 3; exec "$python" {shlex.quote(str(program))} $role "$@"'
    return "sh", "-c", script, "sh"


@contextmanager
def installed(lab: Lab, host: str, scratch: Path) -> Iterator[None]:
    """During the block, the programs are where `distribution: preinstalled` expects them."""

    def sh(script: str, stdin: bytes | None = None) -> None:
        lab.exec(host, ["sh", "-ec", script], stdin=stdin).check_returncode()

    release = bundled.ensure_bundle(_PLATFORM, scratch).path
    sh(f"mkdir {FOLDER}; touch {REFUSED}; tar -xz -C {FOLDER} --strip-components=1", release.read_bytes())
    sh(f"cat >{FOLDER}/program.py", Path(__file__).with_name("program.py").read_bytes())
    for role in ("master", "agent"):
        sh(f"cat >{FOLDER}/{role}.json", json.dumps(interface(role)).encode())
        launcher = f'#!/bin/sh\nexec {FOLDER}/lib/mesosctl/bin/python3 -I {FOLDER}/program.py {role} "$@"\n'
        sh(f"cd /usr/local/sbin; cat >mesos-{role}; chmod 755 mesos-{role}", launcher.encode())

    yield
    sh(f"rm -r {FOLDER} /usr/local/sbin/mesos-master /usr/local/sbin/mesos-agent")
