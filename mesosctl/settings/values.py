"""The types of two values in an inventory for which Python has no suitable type: secrets and proxy URLs."""

from dataclasses import field
from pathlib import Path

from mesosctl.errors import InventoryError
from mesosctl.support.frozen import frozen
from mesosctl.support.text import bracket_ipv6


@frozen()
class Secret:
    """A value that must not be shown. Its text form is its reference, never its value.

    `reference` is `env:NAME`, `file:PATH` or `literal` (written in the inventory itself, which causes a warning).
    """

    reference: str
    value: str | None = field(repr=False)
    file: Path | None = field(default=None, repr=False, compare=False)
    """The file that a reference in an inventory leads to."""

    def reveal(self) -> str:
        """Return the secret's value. Raise InventoryError if its reference could not be resolved."""
        if self.value is None:
            raise InventoryError(f"secret {self.reference} has no value", fix="set the variable or create the file")
        return self.value

    def __str__(self) -> str:
        return f"<secret {self.reference}>"


@frozen()
class ProxyUrl:
    """A proxy's address without credentials."""

    scheme: str
    host: str
    port: int

    def __str__(self) -> str:
        host = bracket_ipv6(self.host)
        return f"{self.scheme}://{host}:{self.port}/"
