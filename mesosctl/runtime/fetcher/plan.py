"""The plan that tells the fetcher which URIs to download, where to, and as which user.

The agent passes a `Plan` to the fork server, a helper of the agent that starts processes quickly. The fork server forks
a process, which runs the module `fetcher.program` to carry out the plan. The plan has a module of its own so that the
agent and the fork server need not import the libraries for downloading.
"""

from __future__ import annotations

import msgspec

from mesosctl.runtime.secret_values import without_login

PLAN_VARIABLE = "MESOSCTL_FETCHER_PLAN"
"""The environment variable that holds the plan as JSON. If it is set, the forked process becomes the fetcher instead of
an executor.
"""
WORKING_DIRECTORY = "."
"""The value of `Plan.directory` that stands for the fetcher's working directory, which is the task's sandbox.

An absolute path might fail, because the task's user may not have access to the directories above the sandbox.
"""


class Item(msgspec.Struct, frozen=True):
    """One URI to fetch, and what to do with its file."""

    uri: str
    extract: bool = False
    executable: bool = False
    output_file: str | None = None
    """The path to save the file as, relative to the plan's directory. By default it has the name in the URI."""
    cached: str | None = None
    """The path of a copy in the agent's cache, or None. A cached file is not downloaded again."""


class Plan(msgspec.Struct, frozen=True):
    """The work of one run of the fetcher."""

    directory: str
    items: tuple[Item, ...]
    user: str | None
    """The user that the fetcher runs as, and that owns the files."""
    stall_seconds: float
    """How long a download may receive no data before it is aborted."""
    frameworks_home: str = ""
    """The directory in which URIs that are relative paths are looked up."""


class FetchError(Exception):
    """A URI could not be fetched. The message says why."""


def basename(uri: str) -> str:
    """Return the file name in a URI, which is everything after the last slash. Raises FetchError if there is none."""
    uri = without_login(uri)
    _, separator, path = uri.rpartition("://")
    name = path.rpartition("/")[2]
    has_only_host = bool(separator) and "/" not in path
    if name in ("", ".", "..") or "\0" in name or has_only_host:
        raise FetchError(f"Malformed URI '{uri}': it has no file name")
    return name
