"""The control machine keeps only the most recently used bundles of the runtime."""

import os

from mesosctl.distribution import bundled


def test_a_bundle_stays_while_a_recent_mark_refers_to_it(tmp_path, monkeypatch):
    monkeypatch.setattr(bundled, "MAX_CACHED_BUNDLES", 2)
    (tmp_path / "notes.txt").touch()
    for last_use, checksum in enumerate(["old", "reused", "new", "reused"]):
        (tmp_path / f"{checksum}.tar.gz").touch()
        mark = tmp_path / f"{last_use}.sha256"
        mark.write_text(checksum)
        os.utime(mark, (last_use, last_use))

    bundled._evict_old_bundles(tmp_path)

    assert set(os.listdir(tmp_path)) == {"2.sha256", "3.sha256", "new.tar.gz", "reused.tar.gz", "notes.txt"}
