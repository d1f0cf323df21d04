"""Makes a lab's bastion demand a key and a one-time code, and opens a control connection to it, as the manual says."""

import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from mesosctl.lab import Lab, LabHost
from tests.cluster.control_machines import sh
from tests.cluster.desk import Desk
from tests.integration.company_logins import CODES, SECRET

REQUIRE_CODE = """\
echo 'HOTP {account} - {secret}' >/etc/users.oath
chmod 600 /etc/users.oath
sed -i 's|^@include common-auth|auth required pam_oath.so usersfile=/etc/users.oath window=3|' /etc/pam.d/sshd
printf '%s\\n' 'UsePAM yes' 'KbdInteractiveAuthentication yes' 'AuthenticationMethods publickey,keyboard-interactive' \\
    >/etc/ssh/sshd_config.d/00-second-factor.conf
systemctl restart ssh
"""


def require_one_time_codes(lab: Lab, host: str, account: str) -> None:
    """Let sshd ask `account` for the `CODES`. The PAM module is copied from this machine, so nothing is downloaded."""
    [module], [library] = (
        list(Path("/usr/lib").glob(f"*/{name}")) for name in ("security/pam_oath.so", "liboath.so.0")
    )
    files = subprocess.check_output(["tar", "-c", "--dereference", "-P", module, library])
    sh(lab, host, "tar -x -P", files)
    sh(lab, host, REQUIRE_CODE.format(account=account, secret=SECRET))


@contextmanager
def behind_second_factor(lab: Lab, bastion: LabHost, account: str, desk: Desk) -> Iterator[None]:
    """The desk types one code for the bastion, which its ssh_config calls `gate`. No second login could succeed."""
    require_one_time_codes(lab, bastion.name, account)
    # Below the desk's home, the path of a socket would be too long.
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        with (desk.folder / ".ssh/config").open("a") as config:
            config.write(f"\nHost gate\n  ControlPath {folder}/%C\n")
        askpass = Path(folder, "type-code")
        askpass.write_text(f"#!/bin/sh\necho {CODES[0]}\n")
        askpass.chmod(0o700)

        # The bastion's key is not recorded, so that mesosctl still has to ask for it.
        options = "-o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null"
        desk.type(
            f"SSH_ASKPASS={askpass} SSH_ASKPASS_REQUIRE=force ssh -fNM {options} -E {folder}/log gate &>/dev/null"
        )
        try:
            yield
            desk.type("ssh -O check gate")
        finally:
            desk.type("ssh -O exit gate || true")
