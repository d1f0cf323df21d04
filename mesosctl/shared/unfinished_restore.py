"""The mark that `mesosctl restore` leaves in ZooKeeper while it writes, and that the master and Marathon report."""

UNFINISHED_RESTORE_MARK = "run `mesosctl restore` again, it was interrupted"
"""The text is stored, and earlier releases quote it in their logs, so it must never change."""
