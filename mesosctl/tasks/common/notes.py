"""Tells the operator something about a host, in the report of a run."""

from __future__ import annotations

from mesosctl.resources.types import Command
from mesosctl.templates.filters import sh


def note(name: str, text: str) -> Command:
    """A resource that changes nothing, and shows a text."""
    return Command(name=name, check=f"echo {sh(f'note: {text}')}", apply=":")
