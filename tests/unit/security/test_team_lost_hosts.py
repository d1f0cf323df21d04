"""An old checkout does not lift the block of a lost host, even on the machine that removed it."""

import re

from mesosctl.errors import ExitCode
from tests.helpers.toolkit.team import Team, inventory


def test_only_an_outdated_inventory_needs_consent_to_lift_a_block(tmp_path, monkeypatch):
    team = Team(tmp_path, monkeypatch)

    def run_with(text, line, code=ExitCode.OK):
        team.anna.check_out(text)
        return team.anna.run(line, code).text

    run_with(inventory(agents=("a1", "a2")), "bootstrap -y")
    run_with(inventory(agents=("a1", "a3")) + "lost_hosts: [192.0.2.22]\n", "bootstrap -y")
    before = team.hosts.snapshot()

    refusal = run_with(inventory(agents=("a1", "a2", "a3")), "bootstrap -y", ExitCode.REFUSED)
    assert ("lift the block of the lost host 192.0.2.22" in refusal, "removed a2" in refusal) == (True, True)
    # An inventory from an old backup has no newer version to pull, so the refusal says what to enter.
    assert re.search(r"enter the cluster's hosts: .*a3=.*`lost_hosts: \[192.0.2.22]`", " ".join(refusal.split()))
    # This checkout is older than both a2 and a3.
    assert "added a3" in run_with(inventory(agents=("a1",)), "bootstrap -y", ExitCode.REFUSED)
    assert team.hosts.snapshot() == before

    # Deleting the address is the documented way to lift the block.
    run_with(inventory(agents=("a1", "a3")), "bootstrap -y")
    run_with(inventory(agents=("a1", "a2", "a3")), "bootstrap -y --accept lost-hosts")
