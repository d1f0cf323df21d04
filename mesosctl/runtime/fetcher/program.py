"""The main program of mesos-fetcher, which downloads a task's URIs into its sandbox before the task starts.

It reads a `Plan` from its environment, switches to the task's user, and then downloads, copies or unpacks each item of
the plan. It reports its progress on standard error.
"""

from __future__ import annotations

import importlib
import io
import os
import re
import sys
from collections.abc import Mapping
from contextlib import closing
from typing import Any

import msgspec

from mesosctl.runtime.fetcher.archives import extract, is_archive
from mesosctl.runtime.fetcher.download import copy_with_progress, download
from mesosctl.runtime.fetcher.plan import PLAN_VARIABLE, FetchError, Item, Plan, basename
from mesosctl.runtime.fetcher.progress_file import ProgressWriter
from mesosctl.runtime.fetcher.tree import SandboxTree
from mesosctl.runtime.process.user import become_user
from mesosctl.runtime.secret_values import without_login
from mesosctl.shared.url_credentials import without_url_credentials

_MODULES_TO_PRELOAD = ("bz2", "encodings.ascii", "encodings.cp437", "encodings.idna", "ftplib", "mimetypes")
"""Modules that the standard library imports only on demand.

`main` imports them before it switches to the task's user, who may not be allowed to read their files.
"""
_HTML_START = re.compile(
    rb"(\xef\xbb\xbf)?\s*(<\?xml[^>]*>\s*)?<(!--|!doctype html|html|head|body|meta|script)", re.IGNORECASE
)
_TAR_BLOCK_BYTES = 512


def fetch(plan: Plan) -> None:
    """Fetch all items of a plan into its directory. Raises FetchError or OSError at the first one that fails."""
    tree = SandboxTree(plan.directory)
    with closing(ProgressWriter()) as progress:
        for item in plan.items:
            _log(f"Fetching URI '{without_login(item.uri)}'")
            _fetch_item(item, plan, tree, progress)
    tree.finish()


def _fetch_item(item: Item, plan: Plan, tree: SandboxTree, progress: ProgressWriter) -> None:
    """Download one URI or copy it from the cache, and unpack it if it is an archive that should be extracted.

    A cached archive is unpacked straight from the cache, without a copy in the sandbox.
    """
    name = item.output_file or basename(item.uri)
    must_unpack = item.extract and not item.executable and is_archive(name)

    if item.cached is None or not must_unpack:
        with tree.create_file(name, 0o755 if item.executable else 0o644, into_volumes=True) as file:
            if item.cached is None:
                download(item.uri, file, plan.stall_seconds, plan.frameworks_home, progress)
                # This also covers a download into the cache, where the page would outlast the block.
                if is_archive(name):
                    file.flush()
                    _reject_html_page(os.path.join(plan.directory, name), item.uri)
                _log(f"Fetched '{without_login(item.uri)}' to '{name}'")
            else:
                with open(item.cached, "rb") as cached_file:
                    copy_with_progress(cached_file, file, progress)
                _log(f"Copied '{without_login(item.uri)}' from the cache to '{name}'")

    if must_unpack:
        if item.cached:
            _reject_html_page(item.cached, item.uri)
        with io.BufferedReader(_ArchiveFile(item.cached or os.path.join(plan.directory, name), progress)) as archive:
            extract(archive, os.path.basename(name), tree)
        _log(f"Extracted '{name}'")


class _ArchiveFile(io.FileIO):
    """An archive that counts whatever is read from it as unpacked."""

    def __init__(self, path: str, progress: ProgressWriter) -> None:
        super().__init__(path)
        self._progress = progress

    def readinto(self, buffer: Any) -> int:
        size = super().readinto(buffer) or 0
        self._progress.add_unpacked(size)
        return size


def _reject_html_page(path: str, uri: str) -> None:
    """Raise FetchError if the file at `path`, which should be an archive, is an HTML page.

    Proxies send such a page with status 200 for a blocked address, and some servers do so for a missing login.
    """
    with open(path, "rb") as file:
        start = file.read(_TAR_BLOCK_BYTES)
    # A tar file begins with the name of its first member, which can be any text. But null bytes follow that name.
    if _HTML_START.match(start) and b"\0" not in start:
        raise FetchError(
            f"Failed to fetch '{without_login(uri)}': this is an HTML page instead of an archive, probably a proxy's "
            "block page or a login page"
        )


def _log(text: str) -> None:
    """Write a line to standard error, without the credentials of any URL in it."""
    sys.stderr.write(f"{without_url_credentials(text)}\n")
    sys.stderr.flush()


def main(environment: Mapping[str, str]) -> None:
    """Carry out the plan in `environment`, as the user that the plan names.

    Exits with status 1 if something could not be fetched. The last line on standard error then says why.
    """
    plan = msgspec.json.decode(environment[PLAN_VARIABLE], type=Plan)
    for module in _MODULES_TO_PRELOAD:
        importlib.import_module(module)

    try:
        become_user(plan.user)
        os.umask(0o022)
        fetch(plan)
    except (FetchError, OSError, LookupError) as error:
        _log(str(error))
        sys.exit(1)
