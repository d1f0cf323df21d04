"""How the facts find the port of sshd."""

import os
import subprocess
from importlib.resources import files

import pytest

from tests.helpers.tiers.needs import LINUX

CONNECTION = "192.0.2.9 50000 10.0.0.2 2222"


def part(name: str, first: str, following: str) -> str:
    text = files("mesosctl.facts").joinpath(name).read_text()
    return text[text.index(first) : text.index(following)]


@pytest.mark.needs(LINUX)
def test_the_connection_is_found_although_sudo_drops_it() -> None:
    script = part("host.sh", "# sudo drops", "tell clock")
    program = f'nl="\n"\n{script}printf %s "$SSH_CONNECTION"'
    login = ["sh", "-c", 'env -u SSH_CONNECTION sh -c "$0"; :', program]
    assert subprocess.check_output(login, env=os.environ | {"SSH_CONNECTION": CONNECTION}, text=True) == CONNECTION


@pytest.mark.parametrize(
    ("on_port_of_inventory", "port"),
    [
        ("", "2222"),
        ('LISTEN 0 128 0.0.0.0:22 0.0.0.0:* users:(("sshd",pid=7,fd=3))', "22"),
        ('LISTEN 0 128 *:22 *:* users:(("systemd",pid=1,fd=40))', "22"),
        ('LISTEN 0 128 127.0.0.1:22 0.0.0.0:* users:(("sshd",pid=7,fd=3))', "2222"),
        ('LISTEN 0 128 0.0.0.0:22 0.0.0.0:* users:(("gitea",pid=7,fd=3))', "2222"),
    ],
)
def test_the_port_of_the_inventory_counts_only_if_sshd_serves_the_peers_there(
    on_port_of_inventory: str, port: str
) -> None:
    script = part("ssh.sh", "# The login may have come", 'if [ -n "$node_key" ] && [ -f /etc/ssh/ssh_config ]')
    program = (
        f'note() {{ printf %s "$2"; }}\nss() {{ echo "$0"; }}\nssh_port=22 SSH_CONNECTION="{CONNECTION}"\n{script}'
    )
    assert subprocess.check_output(["sh", "-c", program, on_port_of_inventory], text=True) == port
