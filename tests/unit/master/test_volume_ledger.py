"""Which differences between an agent's volumes and the master's a lost message explains."""

import pytest

from mesosctl.runtime.master import volume_ledger
from mesosctl.runtime.master.volume_ledger import VolumeLedger


@pytest.mark.parametrize(
    ("reported", "is_other_disk"),
    [
        ({"used", "new"}, False),
        ({"used"}, False),
        ({"used", "destroyed"}, False),
        ({"new"}, True),
        ({"used", "new", "unknown"}, True),
    ],
)
def test_only_a_missed_creation_or_destruction_is_repeated(monkeypatch, reported, is_other_disk):
    monkeypatch.setattr(volume_ledger, "collect_volume_ids", set)
    ledger = VolumeLedger()
    ledger.note_registration({"destroyed"})
    ledger.note_use({"used"})
    ledger.note_change({"used", "destroyed"}, {"used", "new"})
    assert ledger.shows_other_disk(reported, {"used", "new"}) == is_other_disk


def test_the_loss_of_a_volume_is_noticed_although_its_id_was_used_before(monkeypatch):
    monkeypatch.setattr(volume_ledger, "collect_volume_ids", set)
    ledger = VolumeLedger()
    ledger.note_change({"db"}, set())
    ledger.note_change(set(), {"db"})
    ledger.note_registration({"db"})
    assert ledger.shows_other_disk(set(), {"db"})
