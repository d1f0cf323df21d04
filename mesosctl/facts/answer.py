"""Collects the values that a read-only shell program prints on a host, for example to report facts.

The program prints lines of the form `NONCE KEY VALUE`, and finally the key `end`. The nonce is a random word that sets
these lines apart from any other output, such as a login banner.
"""


class PrintedValues:
    """The values of each key that one program printed, in their order."""

    def __init__(self, nonce: str) -> None:
        self._prefix = f"{nonce} "
        self._values: dict[str, list[str]] = {}
        self.complete = False
        """Whether the program ran to its end."""

    def add_line(self, line: str) -> None:
        """Record one line of the program's output. A line without the nonce is ignored."""
        if not line.startswith(self._prefix):
            return
        key, _, value = line[len(self._prefix) :].partition(" ")
        if key == "end":
            self.complete = True
        self._values.setdefault(key, []).append(value)

    def first(self, key: str) -> str:
        """Return the first value of a key without surrounding whitespace, or "" if there is none."""
        return self._values.get(key, [""])[0].strip()

    def all(self, key: str) -> list[str]:
        return self._values.get(key, [])

    def pairs(self, key: str) -> list[tuple[str, str]]:
        """Return the values of a key, each split in two at its first space."""
        pairs = [value.strip().partition(" ") for value in self.all(key)]
        return [(first, second) for first, _, second in pairs]

    def metrics(self) -> dict[str, float]:
        """Return the metrics that were printed for the host's services, by name."""
        return {name: float(value) for name, value in self.pairs("metric")}
