"""Computes values that are the same for all hosts once per cluster.

A cluster is immutable, so values derived from it never change. Hosts share the result itself: a text that names every
host is in memory once, however many hosts get it.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar

if TYPE_CHECKING:
    from mesosctl.model import Cluster

Result = TypeVar("Result")
Arguments = ParamSpec("Arguments")


def once_per_cluster(
    function: Callable[Concatenate[Cluster, Arguments], Result],
) -> Callable[Concatenate[Cluster, Arguments], Result]:
    """Keeps what a function returns for a cluster (and further hashable arguments) as long as the cluster lives.

    Nobody may change what it returns.
    """

    @functools.wraps(function)
    def remembered(cluster: Cluster, /, *args: Arguments.args, **kwargs: Arguments.kwargs) -> Result:
        key = (function, args, *kwargs.items())
        found: dict[Any, Any] = cluster.derived
        if key not in found:
            found[key] = function(cluster, *args, **kwargs)
        result: Result = found[key]
        return result

    return remembered
