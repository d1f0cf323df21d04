"""The safety checks for ZooKeeper on a real host, in each layout that the inventory allows: the files are those that
`bootstrap` writes, and a program that answers as a server does listens where they say."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.engine.claim_conflicts import add_occupants
from mesosctl.engine.gather import gather
from mesosctl.facts import Facts, make_typical_facts
from mesosctl.facts.network import NetworkFacts
from mesosctl.lab import Lab
from mesosctl.model import Cluster, Host, Role, Zookeeper
from mesosctl.model.distribution import Tarball
from mesosctl.resources.program import APPLY, Mode, compile_program
from mesosctl.resources.types import Resource
from mesosctl.tasks import safety_checks
from mesosctl.tasks.zookeeper import configuration as zookeeper

HERE = "/srv/zookeeper"
DROP_INS = "/run/systemd/system/zookeeper.service.d"
ARGUMENTS = "org.apache.zookeeper.server.quorum.QuorumPeerMain /etc/zookeeper/conf/zoo.cfg"
SERVER = f"""
import os, socket, sys
kind = socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET
with socket.create_server((sys.argv[1], int(sys.argv[2])), family=kind) as server:
    open("{HERE}/pid", "w").write(str(os.getpid()))
    while True:
        client = server.accept()[0]
        client.recv(4)
        client.sendall(open("{HERE}/answer", "rb").read())
        client.close()
"""
LEADER = "Zookeeper version: 3.8.0-1, built on 01/01/2022\nMode: leader\n"
STANDALONE = "Zookeeper version: 3.4.13-2, built on 01/01/2019\nMode: standalone\n"
NOT_ALLOWED = "srvr is not executed because it is not in the whitelist.\n"
LAYOUTS = {
    "package": (Zookeeper(), "127.0.0.1"),
    "directories": (
        Zookeeper(data_dir=f"{HERE}/data", data_log_dir=f"{HERE}/log", client_port=2281),
        "127.0.0.1",
    ),
    "address": (
        Zookeeper(
            tarball=Tarball("apache-zookeeper.tar.gz", "0" * 64),
            data_dir=f"{HERE}/data",
            client_port=2281,
            settings={"clientPortAddress": "[::1]"},
        ),
        "::1",
    ),
}


def server(number: int) -> Host:
    return Host(name=f"h{number}", address=f"10.0.0.{number}", roles=frozenset({Role.ZOOKEEPER}), zookeeper_id=number)


def cluster(its: Zookeeper, *members: int) -> Cluster:
    hosts = tuple(server(number) for number in members)
    return Cluster(name="c", path=Path("i"), state_dir=Path("s"), hosts=hosts, zookeeper=its)


@pytest.fixture
def run(plain_host: Lab) -> Callable[[str], str]:
    def run(text: str) -> str:
        done = plain_host.exec("h1", ["sh", "-s"], stdin=text.encode())
        assert done.returncode == 0, done.stdout.decode() + done.stderr.decode()
        return done.stdout.decode()

    return run


@pytest.fixture
def set_up(run: Callable[[str], str]) -> Iterator[Callable[..., None]]:
    """Makes the host look as if the server of a cluster ran there and clients had written; gone after the test."""
    used: list[list[Resource]] = []

    def set_up(made: Cluster, address: str) -> None:
        used.append(zookeeper.resources(made, made.hosts[0], make_typical_facts("debian")))
        run(compile_program(used[-1], APPLY, nonce="f00dcafe", step_timeout=60))
        its = made.zookeeper
        start = f"ExecStart=/usr/bin/python3 {HERE}/server.py {address} {its.client_port} {ARGUMENTS}"
        run(f"""
            mkdir -p {HERE} {its.data_dir}/version-2 {its.data_log_dir or its.data_dir}/version-2
            touch {its.data_dir}/version-2/snapshot.0 {its.data_log_dir or its.data_dir}/version-2/log.1
            echo started zookeeper >>/var/lib/mesosctl/manifest
            rm /var/lib/mesosctl/dirty/zookeeper
            echo 0 >/proc/sys/net/ipv6/conf/lo/disable_ipv6
            cat >{HERE}/server.py <<'END'\n{SERVER}\nEND
            mkdir -p {DROP_INS}
            printf '%s\\n' '[Service]' User=root Restart=no ExecStart= '{start}' >{DROP_INS}/stand-in.conf
            systemctl daemon-reload; systemctl start zookeeper
            for i in $(seq 1200); do [ ! -s {HERE}/pid ] || exit 0; sleep 0.1; done; exit 1
        """)

    yield set_up
    run(f"systemctl stop zookeeper; umount {HERE}/small; rm -rf {HERE} {DROP_INS} /var/lib/zookeeper/*; :")
    for resources in used:
        run(compile_program(resources, Mode(write=True, revert=True), nonce="f00dcafe", step_timeout=60))
    run("sed -i '/^started /d' /var/lib/mesosctl/manifest")


def facts(lab: Lab, made: Cluster) -> Facts:
    def execute(program: str, line: Callable[[str], None]) -> None:
        done = lab.exec("h1", ["sh", "-s"], stdin=program.encode())
        assert not done.stderr, done.stderr.decode()
        for text in done.stdout.decode().splitlines():
            line(text)

    # the addresses of these inventories are made up
    return replace(
        add_occupants(made, made.hosts[0], gather(made, made.hosts[0], execute), execute), network=NetworkFacts()
    )


def refused(made: Cluster, its: Facts) -> list[str]:
    """The other hosts of the cluster are new."""
    everything = {host.name: make_typical_facts("debian") for host in made.hosts} | {"h1": its}
    return [refusal.id for refusal in safety_checks.find_refusals(made, everything)]


@pytest.mark.parametrize("layout", LAYOUTS)
def test_each_layout(plain_host: Lab, run: Callable[[str], str], set_up: Callable[..., None], layout: str) -> None:
    its, address = LAYOUTS[layout]
    one, three = cluster(its, 1), cluster(its, 1, 2, 3)
    set_up(one, address)

    def now(answer: str, change: str = "", asked: Cluster = one) -> Facts:
        run(f"cat >{HERE}/answer <<'END'\n{answer}END\n{change}")
        return facts(plain_host, asked)

    found = now(LEADER)
    assert (found.zookeeper.mode, found.zookeeper.version) == ("leader", "3.8.0")
    assert refused(one, found) == refused(cluster(its, 1, 2), found) == []
    assert refused(three, found) == ["zookeeper-members"]
    assert refused(replace(one, hosts=(replace(server(1), zookeeper_id=7),)), found) == [
        *("zookeeper-id", "zookeeper-members")
    ]
    assert refused(three, now(STANDALONE)) == ["zookeeper-standalone"]

    other, small = f"{HERE}/other", f"{HERE}/small"
    prepare = f"mkdir -p {other}/version-2 {small}; touch {other}/version-2/log.1; mount -t tmpfs -o size=1m t {small}"
    run(prepare)
    for moved, refusal in (({"data_dir": other}, "zookeeper-directory"), ({"data_log_dir": small}, "zookeeper-space")):
        elsewhere = cluster(replace(its, **moved), 1)
        assert refused(elsewhere, now(LEADER, asked=elsewhere)) == [refusal]

    others = "".join(f"echo server.{n}=10.0.0.{n}:2888:3888 >>/etc/zookeeper/conf/zoo.cfg;" for n in (2, 3))
    found = now(NOT_ALLOWED, others)
    assert refused(three, found) == ["zookeeper-data"], "two are empty, and the third may not say whether it serves"
    assert "zookeeper-ports" in refused(cluster(replace(its, peer_port=2333), 1, 2, 3), found)

    found = now(NOT_ALLOWED, "touch /var/lib/mesosctl/dirty/zookeeper")
    assert refused(three, found) == ["zookeeper-members"], "the change that brings the others was not read yet"
    assert "zookeeper-unfinished" in refused(one, found)

    data = its.data_dir
    notes = "/var/lib/mesosctl/manifest"
    forget = (
        f"cp {notes} {HERE}; sed -i '/zookeeper/d' {notes}; sed -i '/Written by mesosctl/d' /etc/zookeeper/conf/zoo.cfg"
    )
    assert "zookeeper-foreign" in refused(one, now(LEADER, forget))
    stop = f"kill $(cat {HERE}/pid)"
    assert "zookeeper-foreign" in refused(one, now(LEADER, stop))

    broken = f"cp {HERE}/manifest {notes}; mv {data}/version-2 {HERE}/away; ln -s version-2 {data}/version-2"
    assert "zookeeper-unknown" in refused(one, now(LEADER, broken))
    assert refused(one, now(LEADER, f"rm -rf {data}/* {its.data_log_dir or data}/*")) == ["zookeeper-data"]
    assert refused(one, now(LEADER, "echo dataDir= >/etc/zookeeper/conf/zoo.cfg"))[0] == "zookeeper-unknown"
