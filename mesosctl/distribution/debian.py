"""This machine's source of Debian's or Ubuntu's packages, for hosts of the lab and for bundles.

Reads apt's own files: sources.list(5) in both of its forms, and the settings that `apt-config dump` prints.
"""

from __future__ import annotations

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
PUBLIC = {
    "debian": (ARCHIVE, SECURITY),
    "ubuntu": ("http://archive.ubuntu.com/ubuntu", "http://security.ubuntu.com/ubuntu"),
}
"""The public mirrors of each distribution: packages, and their security updates."""

INHERITED = re.compile(r"Acquire::(?:(?:http|https|ftp)(?:::|\s)|Check-Valid-Until\s|Check-Date\s)")
"""Settings that decide whether packages can be fetched: proxies, certificates, a mirror's frozen dates."""

ONE_LINE = re.compile(r"deb\s+(?:\[[^\]]*\]\s+)?(https?://\S+)\s+(\S+)")


@dataclass(frozen=True, slots=True)
class PackageSource:
    """Mirrors and apt settings of this machine."""

    archive: str
    security: str
    settings: str
    """Lines of an apt.conf."""
    release: Release = Release.BOOKWORM
    """Debian release of the hosts. This machine may have another one."""

    @property
    def sources_list(self) -> str:
        """Content of a host's /etc/apt/sources.list."""
        return (
            f"deb {self.archive} {self.release} main\n"
            f"deb {self.archive} {self.release}-updates main\n"
            f"deb {self.security} {self.release}-security main\n"
        )


def package_source(etc: Path = Path("/etc"), release: Release = Release.BOOKWORM) -> PackageSource:
    """This machine's package source for a release, or Debian's public mirror on other systems."""
    return PackageSource(*mirrors("debian", etc), inherited_settings(), release)


def mirrors(distribution: str, etc: Path = Path("/etc")) -> tuple[str, str]:
    """This machine's mirrors of a distribution (`debian` or `ubuntu`) and of its security updates; the public ones on
    other systems."""
    archive, security = PUBLIC[distribution]
    if re.search(rf'^ID="?{distribution}"?$', _read(etc / "os-release"), re.MULTILINE):
        entries = list(_entries(etc / "apt"))
        # Others serve suites named after a release too; only the distribution has its updates beside them.
        archive = next((uri for uri, suite in entries if suite.endswith("-updates")), archive)
        security = next((uri for uri, suite in entries if suite.endswith("-security")), security)
    return archive, security


def _entries(apt: Path) -> Iterator[tuple[str, str]]:
    """(address, suite) of every http(s) source with Debian's component `main`, in apt's order."""
    for path in [apt / "sources.list", *sorted((apt / "sources.list.d").glob("*.list"))]:
        for line in _read(path).splitlines():
            match = ONE_LINE.match(line.strip())
            if match and " main" in line:
                yield match[1].rstrip("/"), match[2]
    for path in sorted((apt / "sources.list.d").glob("*.sources")):
        text = re.sub(r"^#.*\n", "", _read(path), flags=re.MULTILINE)
        for stanza in re.split(r"\n\s*\n", text):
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


def inherited_settings() -> str:
    """Lines of an apt.conf with which packages can be fetched here."""
    try:
        dump = subprocess.run(["apt-config", "dump"], capture_output=True, text=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError):
        return ""
    return "".join(f"{line}\n" for line in dump.splitlines() if INHERITED.match(line))


def _read(path: Path) -> str:
    try:
        return path.read_text(errors="replace")
    except OSError:
        return ""
