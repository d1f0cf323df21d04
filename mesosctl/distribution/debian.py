"""Finds the Debian or Ubuntu mirrors and the apt settings that this machine uses.

Two features of mesosctl download packages. The *lab* runs local containers as hosts for trying mesosctl. `bundle
create` collects packages for hosts without internet. Both features use this machine's mirrors and settings, so that
they work wherever this machine's apt works.

The module reads sources.list(5) in both of its formats, and the output of `apt-config dump`.
"""

import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path


class Release(StrEnum):
    """The Debian releases that lab hosts can have."""

    BOOKWORM = "bookworm"
    """Debian 12, the default."""
    TRIXIE = "trixie"
    """Debian 13."""


ARCHIVE = "http://deb.debian.org/debian"
SECURITY = "http://deb.debian.org/debian-security"
PUBLIC_MIRRORS = {
    "debian": (ARCHIVE, SECURITY),
    "ubuntu": ("http://archive.ubuntu.com/ubuntu", "http://security.ubuntu.com/ubuntu"),
}
"""For each distribution, the URLs of its public package mirror and of its public security mirror."""

DOWNLOAD_SETTING = re.compile(r"Acquire::(?:(?:http|https|ftp)(?:::|\s)|Check-Valid-Until\s|Check-Date\s)")
"""Matches the apt settings that decide whether downloads work: proxies, certificates and date checks."""

ONE_LINE_SOURCE = re.compile(r"deb\s+(?:\[[^\]]*\]\s+)?(https?://\S+)\s+(\S+)")
"""Matches an entry of a sources.list in the one-line format, and captures its URI and its suite."""


@dataclass(frozen=True, slots=True)
class PackageSource:
    """The mirrors and the apt settings that are copied from this machine to the lab's hosts."""

    archive: str
    """The URL of the package mirror."""
    security: str
    """The URL of the mirror of security updates."""
    settings: str
    """Lines of an apt.conf."""
    release: Release = Release.BOOKWORM
    """The Debian release of the lab's hosts. This machine may run a different release."""

    @property
    def sources_list(self) -> str:
        """Content of a host's /etc/apt/sources.list."""
        return (
            f"deb {self.archive} {self.release} main\n"
            f"deb {self.archive} {self.release}-updates main\n"
            f"deb {self.security} {self.release}-security main\n"
        )


def find_package_source(etc: Path = Path("/etc"), release: Release = Release.BOOKWORM) -> PackageSource:
    """Return this machine's Debian mirrors and apt settings. On another distribution, return Debian's public
    mirrors.
    """
    archive, security = find_mirrors("debian", etc)
    return PackageSource(archive, security, read_download_settings(), release)


def find_mirrors(distribution: str, etc: Path = Path("/etc")) -> tuple[str, str]:
    """Return the URLs of the package mirror and the security mirror for `debian` or `ubuntu`.

    These are this machine's own mirrors if it runs that distribution, and otherwise the public ones.
    """
    archive, security = PUBLIC_MIRRORS[distribution]
    if re.search(rf'^ID="?{distribution}"?$', _read_or_empty(etc / "os-release"), re.MULTILINE):
        entries = list(_read_source_entries(etc / "apt"))
        # A suite such as `bookworm` does not identify the distribution's mirror, because third-party repositories use
        # the same name. Only the distribution's mirror has a suite such as `bookworm-updates`.
        archive = next((uri for uri, suite in entries if suite.endswith("-updates")), archive)
        security = next((uri for uri, suite in entries if suite.endswith("-security")), security)
    return archive, security


def _read_source_entries(apt: Path) -> Iterator[tuple[str, str]]:
    """Yield the URI and the suite of every HTTP(S) source that has the component `main`, in apt's order."""
    # The one-line format.
    for path in [apt / "sources.list", *sorted((apt / "sources.list.d").glob("*.list"))]:
        for line in _read_or_empty(path).splitlines():
            match = ONE_LINE_SOURCE.match(line.strip())
            if match and " main" in line:
                yield match[1].rstrip("/"), match[2]

    # The deb822 format, with one stanza for each source.
    for path in sorted((apt / "sources.list.d").glob("*.sources")):
        text = re.sub(r"^#.*\n", "", _read_or_empty(path), flags=re.MULTILINE)
        for stanza in re.split(r"\n\s*\n", text):
            # A field is `Name: value`, and its value continues on lines that begin with a space or a tab.
            fields = {
                key.lower(): re.sub(r"\s+", " ", value).strip()
                for key, value in re.findall(r"^([\w-]+):(.*(?:\n[ \t].*)*)", stanza, re.MULTILINE)
            }

            if "deb" not in fields.get("types", "").split() or "main" not in fields.get("components", "").split():
                continue
            if fields.get("enabled", "yes").lower() in {"no", "false", "0"}:
                continue

            for uri in fields.get("uris", "").split():
                if uri.startswith("http"):
                    for suite in fields.get("suites", "").split():
                        yield uri.rstrip("/"), suite


def read_download_settings() -> str:
    """Return this machine's apt settings that affect downloads, as lines of an apt.conf, or "" without apt."""
    try:
        dump = subprocess.run(["apt-config", "dump"], capture_output=True, text=True, check=True).stdout
    except OSError, subprocess.CalledProcessError:
        return ""
    return "".join(f"{line}\n" for line in dump.splitlines() if DOWNLOAD_SETTING.match(line))


def _read_or_empty(path: Path) -> str:
    try:
        return path.read_text(errors="replace")
    except OSError:
        return ""
