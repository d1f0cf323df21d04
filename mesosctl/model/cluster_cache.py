"""Computes values that are the same for all hosts once per cluster.

A cluster is immutable, so values derived from it never change. Hosts share the result itself: a text that names every
host is in memory once, however many hosts get it.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any, Concatenate, ParamSpec, Protocol, TypeVar


class HasCache(Protocol):
    """What this needs of `Cluster`, whose own methods use the decorator."""

    @property
    def derived(self) -> dict[Any, Any]: ...


Owner = TypeVar("Owner", bound=HasCache)
Result = TypeVar("Result")
Arguments = ParamSpec("Arguments")


def once_per_cluster(
    function: Callable[Concatenate[Owner, Arguments], Result],
) -> Callable[Concatenate[Owner, Arguments], Result]:
    """Keeps what a function returns for a cluster (and further hashable arguments) as long as the cluster lives.

    Nobody may change what it returns.
    """

    @functools.wraps(function)
    def remembered(cluster: Owner, /, *args: Arguments.args, **kwargs: Arguments.kwargs) -> Result:
        key = (function, args, *kwargs.items())
        cache: dict[Any, Any] = cluster.derived
        if key not in cache:
            cache[key] = function(cluster, *args, **kwargs)
        result: Result = cache[key]
        return result

    return remembered
