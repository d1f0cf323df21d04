"""What somebody who knows the install guide types on a server of a secured cluster, and what they must get."""

import re
from pathlib import Path

from mesosctl.lab import Lab

ROOT = Path(__file__).parents[2]
ACCOUNT = "ops"
"""An ordinary account of every lab host."""
SERVERS = "pgrep -c -f '[Q]uorumPeerMain'; pgrep -c -x marathon"


def type_on(lab: Lab, host: str, line: str, user: str = "root") -> tuple[int, str]:
    """Run a line in a login shell of the user, and return its exit status and all that it printed."""
    done = lab.exec(host, ["su", "--login", user, "--command", f"exec 2>&1; {line}"])
    return done.returncode, done.stdout.decode()


def build_marathon_line(address: str) -> str:
    flags = f"--master zk://{address}:2181/mesos --zk zk://{address}:2181/marathon"
    return f"cd /usr/local/marathon && timeout 30 ./bin/start {flags}"


def read_curl_line() -> str:
    """Return the manual's line that posts nginx.json."""
    [line] = re.findall(r"^(curl .*nginx\.json.*)", (ROOT / "docs/migrating.md").read_text(), re.MULTILINE)
    return line


def assert_commands_help(lab: Lab, host: str, user: str) -> None:
    """Type the commands that leave a running server as it is."""
    address = lab.host(host).address

    status, output = type_on(lab, host, "zkServer.sh status", user)
    assert (status, output) in ((0, "Mode: leader\n"), (0, "Mode: follower\n"))
    already_running = "ZooKeeper is already running, as the service zookeeper.\n"
    assert type_on(lab, host, "zkServer.sh start", user) == (0, already_running)

    status, output = type_on(lab, host, "zkCli.sh ls /", user)
    assert status == 0, output
    assert "marathon" in output

    status, output = type_on(lab, host, build_marathon_line(address), user)
    assert (status, len(output.splitlines())) == (107, 1), output
    assert output.startswith("Marathon is already running here")
    assert type_on(lab, host, SERVERS) == (0, "1\n1\n")

    for port in (8080, 5050):
        assert_port_advises_https(lab, host, f"{address}:{port}")


def assert_port_advises_https(lab: Lab, host: str, endpoint: str) -> None:
    answer = type_on(lab, host, f"curl --silent --show-error --noproxy '*' {endpoint}")
    assert answer == (0, f"This port accepts only HTTPS: use https://{endpoint}/ instead.\n")
