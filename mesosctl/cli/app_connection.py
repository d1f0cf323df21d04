"""`cli.connection` under its previous names, for the commands that are not operations yet."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any, TypeVar

from mesosctl.cli import connection as options
from mesosctl.cli.connection import complete_id, id_argument
from mesosctl.inspection.apps.connection import ClusterConnection

__all__ = ["Site", "complete_id", "connection_options", "id_argument"]
Function = TypeVar("Function", bound=Callable[..., Any])


class Site(ClusterConnection):
    def announce(self) -> None:
        options.announce(self)

    def agree(self, question: str, yes: bool) -> None:
        options.confirm_change(self, question, yes)

    def ingress_lines(self, id: str) -> list[str]:
        from mesosctl.inspection.apps.ingress import published
        from mesosctl.text import printable

        urls, problems, trial = published(self.marathon, self.cluster, id)
        return [
            *(f"URL: {url}" for url in urls),
            *([f"try it without DNS: {trial}"] if trial else []),
            *(f"warning: {printable(problem)}" for problem in problems),
        ]

    def name_lines(self, id: str) -> list[str]:
        from mesosctl.inspection.apps.names import name_lines

        return list(name_lines(self.marathon, self.cluster, id))


def connection_options(function: Function) -> Function:
    @functools.wraps(function)
    def inject(*args: Any, connection: ClusterConnection, **kwargs: Any) -> Any:
        connection.__class__ = Site
        return function(*args, site=connection, **kwargs)

    return options.connection_options(inject)  # type: ignore[return-value]
