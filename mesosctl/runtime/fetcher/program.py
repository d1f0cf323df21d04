"""mesos-fetcher: fetches what a plan says, as the user of the task, and reports on standard error."""

from __future__ import annotations

import importlib
import os
import shutil
import sys
from collections.abc import Mapping

import msgspec

from mesosctl.runtime.fetcher.archives import extract, is_archive
from mesosctl.runtime.fetcher.download import download
from mesosctl.runtime.fetcher.plan import PLAN, FetchError, Item, Plan, basename
from mesosctl.runtime.fetcher.tree import SandboxTree
from mesosctl.runtime.process.user import become
from mesosctl.runtime.secret_values import without_login
from mesosctl.runtime.url_credentials import without_url_credentials

_LOADED_LATE = ("bz2", "encodings.ascii", "encodings.cp437", "encodings.idna", "ftplib", "mimetypes")
"""Modules that others import when they need them. By then the process may have a user who cannot read them."""


def fetch(plan: Plan) -> None:
    """Raises FetchError and OSError."""
    tree = SandboxTree(plan.directory)
    for item in plan.items:
        _say(f"Fetching URI '{without_login(item.uri)}'")
        _fetch(item, plan, tree)
    tree.finish()


def _fetch(item: Item, plan: Plan, tree: SandboxTree) -> None:
    name = item.output_file or basename(item.uri)
    unpack = item.extract and not item.executable and is_archive(name)
    if item.cached is None or not unpack:
        with tree.file(name, 0o755 if item.executable else 0o644, into_volumes=True) as file:
            if item.cached is None:
                download(item.uri, file, plan.stall_seconds, plan.frameworks_home)
                _say(f"Fetched '{without_login(item.uri)}' to '{name}'")
            else:
                with open(item.cached, "rb") as cached:
                    shutil.copyfileobj(cached, file)
                _say(f"Copied '{without_login(item.uri)}' from the cache to '{name}'")
    if unpack:
        with open(item.cached or os.path.join(plan.directory, name), "rb") as archive:
            extract(archive, os.path.basename(name), tree)
        _say(f"Extracted '{name}'")


def _say(text: str) -> None:
    sys.stderr.write(f"{without_url_credentials(text)}\n")
    sys.stderr.flush()


def main(environment: Mapping[str, str]) -> None:
    """Exits with status 1 if something could not be fetched. The last line on standard error says why."""
    plan = msgspec.json.decode(environment[PLAN], type=Plan)
    for module in _LOADED_LATE:
        importlib.import_module(module)
    try:
        become(plan.user)
        os.umask(0o022)
        fetch(plan)
    except (FetchError, OSError, LookupError) as error:
        _say(str(error))
        sys.exit(1)
