"""A dry run recognizes long texts by their checksums, so that its program does not grow with the cluster."""

import os
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.engine.host_program import HostProgram
from mesosctl.inventory.load import read_bytes
from mesosctl.model.distribution import Bundle
from mesosctl.model.report import Status
from mesosctl.model.user_account import USUAL_ROOT
from mesosctl.resources.home_files import HomeBlock, HomeFile
from mesosctl.resources.program import PLAN, STATE_DIR, compile_program, format_block
from mesosctl.resources.types import Block
from mesosctl.tasks import STAGES, resources_of
from mesosctl.tasks.mesos.python import platform_of
from tests.unit.components.made_up import KEYS, facts_of

TEXT = "".join(f"192.0.2.{number} höst{number} '%s\\n'\n" for number in range(200))
HOST_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFAvgm7y/QeXeLc/nveKVMnxEopxmA2o4u73aktUezrs"


@pytest.fixture(params=[Block, HomeBlock, HomeFile])
def installed(request, tmp_path):
    """A resource with a long text, whose file is as declared."""
    file = tmp_path / "file"
    fields = {} if request.param is HomeFile else {"name": "hosts"}
    if request.param is not Block:
        fields["writer"] = USUAL_ROOT
    resource = request.param(path=str(file), content=TEXT, mode="0600", **fields)

    file.write_text(TEXT if request.param is HomeFile else f"another's line\n{format_block(resource)}\n")
    file.chmod(0o600)
    return resource


def plan(resource):
    def execute(program, on_line):
        assert "höst7" not in program
        program = program.replace(STATE_DIR, f"{resource.path}.state")
        for line in subprocess.check_output(["sh"], input=program, text=True).splitlines():
            on_line(line)

    return HostProgram("h1", [resource], PLAN, mask=str, step_timeout=60).run(execute).results[0]


def test_an_unchanged_text_is_recognized(installed):
    assert plan(installed).status is Status.OK


def test_a_changed_text_gets_its_diff(installed):
    result = plan(replace(installed, content=f"{TEXT}one more\n"))

    assert (result.status, result.message) == (Status.PENDING, "change")
    assert [line for line in result.diff.splitlines()[2:] if line[0] in "+-"] == ["+one more"]


def test_a_wrong_mode_is_not_taken_for_a_changed_text(installed):
    os.chmod(installed.path, 0o644)
    result = plan(installed)

    assert (result.status, result.diff) == (Status.PENDING, "")
    assert result.message.startswith("mode 644")


def measure_programs(hosts):
    """Return the sizes of the drift checks of a server and of an agent, in a cluster behind a proxy."""
    text = "name: c\nsecure: false\nproxy: http://proxy.example:8080/\nhosts:\n"
    for number in range(hosts):
        roles = "agent" if number else "zookeeper, master, marathon"
        address = f"10.0.{number // 250}.{number % 250 + 1}"
        text += f"  h{number}: {{address: {address}, roles: [{roles}], host_keys: ['{HOST_KEY}']}}\n"
    cluster, facts = read_bytes(text.encode(), Path("inventory.yaml")).cluster, facts_of("debian")
    cluster = replace(cluster, keys=KEYS, bundles={platform_of(cluster.hosts[0], facts): Bundle(Path("b"), "b" * 64)})

    sizes = []
    for host in cluster.hosts[:2]:
        resources = [resource for stage in STAGES for resource in resources_of(stage, cluster, host, facts)]
        sizes.append(len(compile_program(resources, PLAN, nonce="n", step_timeout=60)))
    return sizes


def test_a_host_among_1000_is_sent_no_more_than_one_among_100():
    for small, large in zip(measure_programs(100), measure_programs(1000), strict=True):
        assert large <= small * 1.01
