"""A decorator that caches values which are derived from a cluster, so that they are not computed again for each host.

A cluster is immutable, so such values never change. The cache also saves memory. For example, a configuration file that
lists every host is in memory only once, however many hosts get that file.
"""

import functools
from collections.abc import Callable
from typing import Any, Concatenate, Protocol


class HasCache(Protocol):
    """The part of `Cluster` that the decorator needs: the dictionary `derived`, which holds the cache.

    `Cluster` cannot be imported here, because its own methods use the decorator.
    """

    @property
    def derived(self) -> dict[Any, Any]: ...


def once_per_cluster[Owner: HasCache, **Arguments, Result](
    function: Callable[Concatenate[Owner, Arguments], Result],
) -> Callable[Concatenate[Owner, Arguments], Result]:
    """Cache the results of a function whose first argument is a cluster, for as long as that cluster exists.

    The function's other arguments must be hashable. Callers share a result, so they must not modify it.
    """

    @functools.wraps(function)
    def call_cached(cluster: Owner, /, *args: Arguments.args, **kwargs: Arguments.kwargs) -> Result:
        key = (function, args, *kwargs.items())
        cache: dict[Any, Any] = cluster.derived
        if key not in cache:
            cache[key] = function(cluster, *args, **kwargs)
        result: Result = cache[key]
        return result

    return call_cached
