"""What a host's package manager has reported about its package sources."""

from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class SourceResult:
    """The result of reading one package source."""

    address: str
    """The source's URL, without credentials."""
    place: str = ""
    """Where the host declares the source, as `FILE:LINE`. For a deb822 file, apt counts entries instead of lines."""
    error: str = ""
    """Why the source cannot be read, or "" if it works."""

    @property
    def is_disc(self) -> bool:
        return self.address.startswith("cdrom:")

    @property
    def server(self) -> str:
        """The server's name and port, or the whole address of a local source."""
        return self.address.partition("://")[2].partition("/")[0] or self.address


@frozen(kw_only=True)
class SourceFacts:
    """The results for all of a host's package sources."""

    own: tuple[SourceResult, ...] = ()
    """The sources that the host has now."""
    added: tuple[SourceResult, ...] = ()
    """The sources that `bootstrap` will add."""
    acme_awaits: tuple[str, ...] = ()
    """If no source has the ACME client yet: the packages with which `bootstrap` will first add repositories."""
    unavailable_packages: tuple[str, ...] = ()
    """The packages that the host lacks, and cannot install from the sources that work."""
    error: str = ""
    """Why the package manager could not try the sources, such as a syntax error in their list."""
