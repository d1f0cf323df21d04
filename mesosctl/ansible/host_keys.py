"""Reads SSH host keys over Ansible's connection, for hosts whose keys mesosctl does not know.

The cluster's hosts log in to each other, so their known_hosts files need these keys. The keys are used for nothing
else. mesosctl does not trust them for its own connections, because Ansible may be configured to accept any host key.
"""

import secrets
from collections.abc import Mapping
from dataclasses import replace

from mesosctl.engine import probe
from mesosctl.engine.host_program import Execute
from mesosctl.engine.scripts import TELL
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.sshd_query import ASK_SSHD
from mesosctl.model import Cluster, Host
from mesosctl.operations.context import ClusterReader
from mesosctl.resources.program import assemble_program
from mesosctl.tasks.ssh.client import KNOWN_HOSTS

PREFERRED_KEY_TYPES = ("ssh-ed25519", "ecdsa-sha2-nistp256", "ecdsa-sha2-nistp384", "ecdsa-sha2-nistp521", "ssh-rsa")
"""The key types, in the order in which mesosctl's own SSH client asks for them.

The command `mesosctl hosts trust` stores the first key that this client gets. Because the order is the same, this
module picks the same key, and running that command later does not change the known_hosts files.
"""
# Shell code that prints the public host keys of the host's own sshd. It asks `sshd -T` for the key files, and falls
# back on the default paths. `tell NAME VALUE` is mesosctl's shell function for reporting a value. The function prints
# `$n NAME VALUE`, where `$n` is a random marker that distinguishes reported values from other output.
PRINT_SSHD_KEYS = f"""{ASK_SSHD}_keys=$(ask_sshd hostkey | cut -d ' ' -f 2-)
for _key in ${{_keys:-/etc/ssh/ssh_host_*_key}}; do
	if [ -f "$_key.pub" ]; then tell key "$(cat "$_key.pub")"; fi
done
"""
# Shell code that prints the lines that mesosctl has written to the host's known_hosts file. sed selects the lines
# between mesosctl's BEGIN and END comments. It prints each one as `$n known LINE`, as `tell known LINE` would.
PRINT_KNOWN_HOSTS = (
    f"""sed -n "/^# BEGIN mesosctl nodes$/,/^# END mesosctl nodes$/s/^[^#]/$n known &/p" {KNOWN_HOSTS} 2>/dev/null\n"""
)


def read_own_keys(context: ClusterReader) -> dict[str, str]:
    """Ask each host of `context` for its own public host key, and return the keys by host name.

    The value is "" for a host that has no public key file.
    """
    with context.open_run() as run:
        answers = probe.ask(run, "host keys", lambda host: PRINT_SSHD_KEYS)
    return {name: _pick_preferred_key(answer) for name, answer in answers.items()}


def _pick_preferred_key(answer: PrintedValues) -> str:
    """Return the printed key whose type comes first in `PREFERRED_KEY_TYPES`, or "" if there is no such key.

    A printed key has the form `TYPE BASE64 COMMENT`. The comment is dropped.
    """
    keys = {kind: f"{kind} {rest.split()[0]}" for kind, rest in answer.pairs("key") if rest}
    return next((keys[kind] for kind in PREFERRED_KEY_TYPES if kind in keys), "")


def fill_in_keys(cluster: Cluster, read_keys: Mapping[str, str], execute: Execute) -> Cluster:
    """Return the cluster with host keys filled in for the hosts that have none.

    `read_keys` is the result of `read_own_keys`. That result may lack a host, for example because the host was
    unreachable. The key of such a host is taken from the known_hosts file of the host that is being configured.
    `execute` runs shell code on the host that is being configured.
    """
    known_hosts_lines: list[tuple[str, str]] = []
    if any(not (host.host_keys or read_keys.get(host.name)) for host in cluster.hosts):
        known_hosts_lines = _run_script(PRINT_KNOWN_HOSTS, execute).pairs("known")

    def keys_of(host: Host) -> tuple[str, ...]:
        if key := read_keys.get(host.name):
            return (key,)
        return tuple(key for names, key in known_hosts_lines if {host.name, host.address} & _parse_host_names(names))

    hosts = tuple(host if host.host_keys else replace(host, host_keys=keys_of(host)) for host in cluster.hosts)
    return replace(cluster, hosts=hosts)


def _parse_host_names(names: str) -> set[str]:
    """Return the names in the first field of a known_hosts line, which is `a,b` or `[a]:2222,[b]:2222`."""
    return {name.removeprefix("[").partition("]")[0] for name in names.split(",")}


def _run_script(body: str, execute: Execute) -> PrintedValues:
    """Run shell code on a host, and return the values that the code reports with `tell`."""
    # This becomes the marker `$n`. `TELL` below is the definition of `tell`.
    nonce = secrets.token_hex(8)
    answer = PrintedValues(nonce)
    execute(assemble_program([TELL, body], nonce=nonce, write=False), answer.add_line)
    return answer
