"""Control machines with a home of their own, for one lab."""

import shutil
from dataclasses import dataclass, replace
from pathlib import Path

from tests.cluster.conftest import Cluster


@dataclass
class Account(Cluster):
    home: Path = Path()

    def environment(self) -> dict[str, str]:
        own = {"HOME": str(self.home), "MESOSCTL_STATE": str(self.home / "state"), "PASSPHRASE": "correct horse"}
        return super().environment() | own


def new_account(anna: Account, name: str) -> Account:
    """An empty home that knows the host key of the first master."""
    home = anna.home.with_name(name)
    shutil.rmtree(home, ignore_errors=True)
    (home / ".ssh").mkdir(parents=True)
    trusted = (anna.home / "state" / anna.lab.name / "known_hosts").read_text().splitlines()
    (home / ".ssh" / "known_hosts").write_text(f"{trusted[0]}\n")
    return replace(anna, home=home)


def colleague(cluster: Cluster, home: Path) -> Account:
    """Someone at the same site who has a clone of the inventory, and nothing of the cluster's state."""
    assert cluster.site
    shutil.copytree(cluster.site.desk.folder / ".ssh", home / ".ssh")
    inventory = shutil.copy(cluster.inventory, home / "inventory.yaml")

    account = Account(cluster.lab, inventory, site=cluster.site, home=home)
    account.mesosctl("hosts", "trust", "--yes")
    return account
