"""The nodes' host keys, read over Ansible's connection, for hosts whose keys mesosctl does not know.

They only go into the nodes' own known hosts. mesosctl does not trust them for its connections, because Ansible may be
set to accept any key.
"""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from dataclasses import replace

from mesosctl.engine import probe
from mesosctl.engine.host_program import Execute
from mesosctl.engine.scripts import TELL
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host
from mesosctl.operations.context import ClusterReader
from mesosctl.resources.program import assemble
from mesosctl.tasks.ssh.client import KNOWN_HOSTS

PREFERRED = ("ssh-ed25519", "ecdsa-sha2-nistp256", "ecdsa-sha2-nistp384", "ecdsa-sha2-nistp521", "ssh-rsa")
"""The order in which mesosctl asks for keys, so that `hosts trust` later stores the same one."""
OWN = """_keys=$(sshd -T 2>/dev/null | sed -n 's/^hostkey //p')
for _key in ${_keys:-/etc/ssh/ssh_host_*_key}; do
	if [ -f "$_key.pub" ]; then tell key "$(cat "$_key.pub")"; fi
done
"""
KNOWN = (
    f"""sed -n "/^# BEGIN mesosctl nodes$/,/^# END mesosctl nodes$/s/^[^#]/$n known &/p" {KNOWN_HOSTS} 2>/dev/null\n"""
)


def own_keys(context: ClusterReader) -> dict[str, str]:
    """The key that the SSH server of each selected host presents, "" if its public half is not there."""
    with context.open_run() as run:
        answers = probe.ask(run, "host keys", lambda host: OWN)
    return {name: _preferred(answer) for name, answer in answers.items()}


def _preferred(answer: PrintedValues) -> str:
    keys = {kind: f"{kind} {rest.split()[0]}" for kind, rest in answer.pairs("key") if rest}
    return next((keys[kind] for kind in PREFERRED if kind in keys), "")


def completed(cluster: Cluster, read: Mapping[str, str], execute: Execute) -> Cluster:
    """The cluster with the keys that were `read` in this run, by host. The other hosts keep the keys that
    the host of `execute` has for them."""
    known: list[tuple[str, str]] = []
    if any(not (host.host_keys or read.get(host.name)) for host in cluster.hosts):
        known = _ask(KNOWN, execute).pairs("known")

    def keys_of(host: Host) -> tuple[str, ...]:
        if key := read.get(host.name):
            return (key,)
        return tuple(key for names, key in known if {host.name, host.address} & _without_ports(names))

    hosts = tuple(host if host.host_keys else replace(host, host_keys=keys_of(host)) for host in cluster.hosts)
    return replace(cluster, hosts=hosts)


def _without_ports(names: str) -> set[str]:
    """The names in the first field of a line of the known hosts: `a,b` or `[a]:2222,[b]:2222`."""
    return {name.removeprefix("[").partition("]")[0] for name in names.split(",")}


def _ask(body: str, execute: Execute) -> PrintedValues:
    nonce = secrets.token_hex(8)
    answer = PrintedValues(nonce)
    execute(assemble([TELL, body], nonce=nonce, write=False), answer.line)
    return answer
