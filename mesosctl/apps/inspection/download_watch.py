"""Notices whether the downloads that starting instances wait for are making progress."""

from collections.abc import Iterable

from mesosctl.clients.state import AppState


class DownloadWatch:
    """Compares the downloads of some apps from one poll to the next."""

    def __init__(self) -> None:
        self._most_bytes: dict[tuple[str, str, str], int] = {}

    def has_advanced(self, apps: Iterable[AppState]) -> bool:
        """Return whether a download has got further than at any earlier call.

        A download that keeps failing and starting over therefore cannot prolong a wait forever.
        """
        has_advanced = False
        for app in apps:
            for download in app.diagnosis.downloads if app.diagnosis else ():
                key = app.id, download.host, download.subject
                if download.work_bytes > self._most_bytes.get(key, 0):
                    self._most_bytes[key] = download.work_bytes
                    has_advanced = True
        return has_advanced
