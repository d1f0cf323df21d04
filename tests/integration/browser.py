"""Debian's Chromium, driven by Playwright."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from playwright.sync_api import Browser, ConsoleMessage, Error, Page, expect, sync_playwright

WAIT_MS = 60_000


@contextmanager
def chromium(*arguments: str, home: Path | None = None) -> Iterator[Browser]:
    """Start a browser. It trusts the CAs in `.pki/nssdb` of its `home`."""
    path = shutil.which("chromium")
    assert path, "install Debian's chromium"
    expect.set_options(timeout=WAIT_MS)
    with sync_playwright() as playwright:
        args = ["--no-sandbox", "--disable-dev-shm-usage", "--disable-background-networking", *arguments]
        browser = playwright.chromium.launch(executable_path=path, args=args, env={"HOME": str(home)} if home else None)
        try:
            yield browser
        finally:
            browser.close()


class PasswordPrompt:
    """Answers the browser's prompts for a password in one tab: with the next of `answers`, or else by cancelling.

    Playwright's `http_credentials` would answer every prompt, and so hide whether the browser remembers a password.
    """

    def __init__(self, page: Page, *answers: tuple[str, str]) -> None:
        self.answers = [*answers]
        self.count = 0
        self._session = page.context.new_cdp_session(page)
        self._session.on("Fetch.requestPaused", self._resume)
        self._session.on("Fetch.authRequired", self._answer)
        # Each request that matches has to wait for the test, so scripts and styles are left out.
        patterns = [{"resourceType": kind} for kind in ("Document", "XHR", "Fetch")]
        self._session.send("Fetch.enable", {"handleAuthRequests": True, "patterns": patterns})

    def _resume(self, event: dict[str, Any]) -> None:
        with suppress(Error):  # the page may have aborted the request
            self._session.send("Fetch.continueRequest", {"requestId": event["requestId"]})

    def _answer(self, event: dict[str, Any]) -> None:
        self.count += 1
        answer = {"response": "CancelAuth"}
        if self.answers:
            name, password = self.answers.pop(0)
            answer = {"response": "ProvideCredentials", "username": name, "password": password}
        with suppress(Error):
            self._session.send(
                "Fetch.continueWithAuth", {"requestId": event["requestId"], "authChallengeResponse": answer}
            )


@contextmanager
def watched(page: Page, refusals: bool = False) -> Iterator[None]:
    """Nothing that happens inside may leave an error on the console; answers of 4xx may with `refusals`."""
    complaints: list[str] = []

    def note(message: ConsoleMessage) -> None:
        refused = refusals and "the server responded with a status of 4" in message.text
        if message.type in ("error", "warning") and not refused:
            complaints.append(message.text)

    def failed(error: Exception) -> None:
        complaints.append(str(error))

    page.on("console", note)
    page.on("pageerror", failed)
    yield
    page.remove_listener("console", note)
    page.remove_listener("pageerror", failed)
    assert complaints == []
