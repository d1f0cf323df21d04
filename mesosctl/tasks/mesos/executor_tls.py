"""Gives the executors of Apache Mesos a TLS key and certificate of their own.

In Apache Mesos, an executor is a TLS server, and the agent connects to it (see "SSL" in the Mesos documentation). The
executor runs as the user of its task, and cannot start without a key that this user can read. Sharing the host's own
key would let every task impersonate the host's master or agent.

So each agent host generates a second, world-readable key with a self-signed certificate. Only the agent on that host
trusts this certificate. Executors do not verify their agent, because it is on the same host.

Shell code on the host generates the files. The code runs in Mesos' configuration directory, which already has the
host's own certificate (certificate.pem) and the cluster's CAs (ca.pem). The code keeps the host's "manifest" up to
date, which is a list of the files that mesosctl has created.
"""

import json
from collections.abc import Mapping

from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.types import FileReverted, Resource
from mesosctl.support.addresses import is_address
from mesosctl.tasks.mesos.security import CIPHERS
from mesosctl.templates.filters import sh

EXECUTOR_VARIABLES_FLAG = "executor_environment_variables"
CERTIFICATE = "executor_certificate.pem"
KEY = "executor_key.pem"
AGENT_CA_FILE = "agent_ca.pem"
"""The name of the agent's CA file, which has the cluster's CAs plus the executors' certificate."""

# The next four constants are shell code for `str.format`. `{key}` stands for `KEY`, `{certificate}` for `CERTIFICATE`,
# and `{trusted}` for `AGENT_CA_FILE`. This first constant tests whether the key exists and the certificate is valid for
# the host's address. `{question}` is openssl's option `-checkip ADDRESS` or `-checkhost NAME`.
_HAS_CERTIFICATE = "[ -s {key} ] && openssl x509 -in {certificate} -noout {question} 2>/dev/null | grep -q 'does match'"

# Generates the key and the certificate, in five steps. (1) Add the three new files to the manifest; `{notes}` has their
# manifest lines. (2) Extract the DNS names and IP addresses from the host's own certificate, because the masters know
# the agent by those names. (3) Write the names and the host's address (`{name}`) to a temporary file, as a
# `subjectAltName` extension. (4) Generate the key, and sign a copy of the host's certificate with that key
# (`-signkey`). The temporary file replaces the copy's extensions (`-clrext -extfile`). (5) Make both files readable by
# everyone, and move them into place.
_CREATE_CERTIFICATE = """\
record {notes[0]} && record {notes[1]} && record {notes[2]} || exit
names=$(openssl x509 -in certificate.pem -noout -text | sed -n '/Subject Alternative Name/{{n;p;}}' | tr , '\\n' |
	sed -n -e 's/^ *DNS:/DNS:/p' -e 's/^ *IP Address:/IP:/p')
printf 'subjectAltName=%s\\n' "$(printf '%s\\n' {name} $names | sort -u | paste -s -d , -)" >{certificate}.names
openssl genrsa -out {key}.new 2048 && openssl x509 -in certificate.pem -signkey {key}.new -clrext \\
	-extfile {certificate}.names -days 7300 -out {certificate}.new && rm {certificate}.names || exit
chmod 644 {key}.new {certificate}.new && mv {key}.new {key} && mv {certificate}.new {certificate} || exit
"""

# `_HAS_CA_FILE` tests whether the agent's CA file is up to date, and `_WRITE_CA_FILE` writes that file.
_HAS_CA_FILE = '[ "$(cat ca.pem {certificate})" = "$(cat {trusted})" ]'
_WRITE_CA_FILE = "cat ca.pem {certificate} >{trusted}.new && chmod 644 {trusted}.new && mv {trusted}.new {trusted}"


def build_agent_flags(cluster: Cluster, host: Host, directory: str) -> dict[str, str]:
    """Return the agent flags that pass the TLS settings to executors, and make the agent trust their certificate.

    The key and the certificates are in `directory`.
    """
    if not _is_needed(cluster):
        return {}

    flags = {}
    declared_variables = _parse_declared_variables(cluster.agent(host).flags)
    if declared_variables is not None:
        variables = {
            "LIBPROCESS_SSL_ENABLED": "true",
            "LIBPROCESS_SSL_CERT_FILE": f"{directory}/{CERTIFICATE}",
            "LIBPROCESS_SSL_KEY_FILE": f"{directory}/{KEY}",
            "LIBPROCESS_SSL_CIPHERS": CIPHERS,
        }
        flags[EXECUTOR_VARIABLES_FLAG] = json.dumps({**variables, **declared_variables})

    if cluster.mesos.tls and cluster.mesos.tls.ca:
        flags |= {"LIBPROCESS_SSL_CA_FILE": f"{directory}/{AGENT_CA_FILE}", "LIBPROCESS_SSL_VERIFY_IPADD": "true"}
    return flags


def _parse_declared_variables(flags: Mapping[str, str]) -> dict[str, str] | None:
    """Return the executors' environment variables that the inventory sets in the agent's flags.

    Returns None if the flag is not a JSON object, as when it refers to a file. mesosctl then leaves the flag as it is.
    """
    try:
        variables = json.loads(flags.get(EXECUTOR_VARIABLES_FLAG, "{}"))
    except ValueError:
        return None
    return variables if isinstance(variables, dict) else None


def build_file_resources(cluster: Cluster, host: Host, directory: str) -> list[Resource]:
    """Return what mesosctl must do on a host to install the files `KEY`, `CERTIFICATE` and `AGENT_CA_FILE`.

    On a host that needs the files, the result is one `FileCommand`. On any other host, the result removes the three
    files.
    """
    if not (_is_needed(cluster) and host.has(Role.AGENT)):
        return [FileReverted(path=f"{directory}/{name}") for name in (CERTIFICATE, KEY, AGENT_CA_FILE)]

    kind, check_option = ("IP", "-checkip") if is_address(host.address) else ("DNS", "-checkhost")
    manifest_lines = [sh(f"created {directory}/{name}") for name in (CERTIFICATE, KEY, AGENT_CA_FILE)]
    placeholders = {
        "certificate": CERTIFICATE,
        "key": KEY,
        "trusted": AGENT_CA_FILE,
        "notes": manifest_lines,
        "name": sh(f"{kind}:{host.address}"),
        "question": f"{check_option} {sh(host.address)}",
    }

    has_certificate = _HAS_CERTIFICATE.format(**placeholders)
    create_certificate = _CREATE_CERTIFICATE.format(**placeholders)
    if cluster.mesos.tls and cluster.mesos.tls.ca:
        has_ca_file = _HAS_CA_FILE.format(**placeholders)
        write_ca_file = _WRITE_CA_FILE.format(**placeholders)
    else:
        # Without a CA, the agent verifies no certificates and needs no CA file. ":" is the shell's no-op.
        has_ca_file = write_ca_file = ":"

    # Delete the three files, and their lines in the manifest.
    remove_files = "; ".join(
        (f"rm -f {CERTIFICATE} {KEY} {AGENT_CA_FILE}", *(f"forget - {line}" for line in manifest_lines))
    )
    return [
        FileCommand(
            name=f"certificate {directory}/{CERTIFICATE}",
            check=f"cd {sh(directory)} && {has_certificate} && {has_ca_file}",
            apply=f"cd {sh(directory)} || exit\n{has_certificate} || {{\n{create_certificate}}}\n{write_ca_file}",
            revert=f"cd {sh(directory)} && {{ {remove_files}; }}; cd / && ascend - {sh(f'{directory}/{KEY}')}",
            notify=("mesos-agent",),
        )
    ]


def _is_needed(cluster: Cluster) -> bool:
    """Return whether the cluster uses TLS, and runs a Mesos whose executors need a key.

    The executors of Apache Mesos need a key. mesosctl's own implementation of Mesos has the capability
    `TLS_WITHOUT_SETUP`, and its executors need none.
    """
    return not cluster.can(Capability.TLS_WITHOUT_SETUP) and cluster.mesos.tls is not None
