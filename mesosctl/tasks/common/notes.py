"""Lets a component, such as SELinux, show the operator a message about a host in the report of a run."""

from mesosctl.resources.types import Command
from mesosctl.templates.filters import sh


def make_note(name: str, text: str) -> Command:
    """Return a resource that changes nothing on the host, and only prints a note."""
    return Command(name=name, check=format_note(text), apply=":")


def format_note(text: str) -> str:
    """Return the shell command with which a resource's script prints a note."""
    return f"echo {sh(f'note: {text}')}"
