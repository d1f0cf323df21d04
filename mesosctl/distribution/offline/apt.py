"""Downloads Debian and Ubuntu packages, with all their dependencies, for an offline bundle.

The apt of the machine that runs mesosctl resolves and downloads the packages. apt gets a private root directory, so it
neither uses nor changes this machine's installed packages. apt accepts only packages that the repositories' keys have
signed. See apt.conf(5), sources.list(5) and deb822(5).
"""

import hashlib
import re
import shutil
from collections.abc import Iterable, Sequence
from pathlib import Path
from urllib.parse import unquote

from mesosctl.distribution import debian
from mesosctl.distribution.offline.contents import TargetSystem
from mesosctl.distribution.offline.root import ARCHITECTURES, Download, PackageRoot, Progress, SignedRepository
from mesosctl.errors import MesosctlError, RefusedError

APT = ("apt-get", "-q", "-y")
COMPONENTS = {"debian": "main", "ubuntu": "main universe"}
"""The sections of each distribution's archive to use, as they appear at the end of a line in sources.list."""
KEYRINGS = {
    "debian": Path("/usr/share/keyrings/debian-archive-keyring.gpg"),
    "ubuntu": Path("/usr/share/keyrings/ubuntu-archive-keyring.gpg"),
}
PACKAGES_OF_KEYRINGS = {"debian": "debian-archive-keyring", "ubuntu": "ubuntu-keyring"}
"""The package that installs each file of `KEYRINGS`."""
INDEX_FIELDS = [
    "Package",
    "Version",
    "Architecture",
    "Multi-Arch",
    "Essential",
    "Important",
    "Priority",
    "Section",
    "Installed-Size",
    "Depends",
    "Pre-Depends",
    "Provides",
    "Conflicts",
    "Breaks",
    "Replaces",
]
"""The fields that are copied into the bundle's package index. apt needs these fields to decide what to install."""

# The template of apt.conf. `{root}` is the private root directory, and `{settings}` stands for further lines of
# apt.conf, such as this machine's proxy. Doubled braces are literal braces.
CONFIGURATION = """\
Dir "{root}";
Dir::State::status "{root}/var/lib/dpkg/status";
APT::Architecture "{architecture}";
APT::Architectures {{ "{architecture}"; }};
APT::Install-Recommends "false";
APT::Cmd::Pattern-Only "true";
APT::Update::Error-Mode "any";
APT::Sandbox::User "root";
Acquire::Languages "none";
Acquire::Retries "3";
{settings}"""


class AptRoot(PackageRoot):
    """A private apt installation for one target system, such as Debian 12 on x86_64.

    Callers use `update`, then `find_missing_downloads` and `fetch`, and finally `build_repository`.
    """

    def __init__(self, folder: Path, system: TargetSystem, others: Sequence[SignedRepository] = ()) -> None:
        """Create apt's directories and configuration in `folder`. Raises RefusedError if apt is not installed.

        apt uses this machine's mirrors and download settings. `others` are additional repositories that the cluster
        needs, such as Docker's.
        """
        super().__init__(folder, system)
        if not shutil.which("apt-get"):
            raise RefusedError(
                "packages for a bundle are fetched by apt, which is not installed on this machine",
                fix="run this on a machine or in a container with Debian or Ubuntu",
            )

        self._source = make_sources_list(system)
        self._others = others
        self._archives = self._root / "var/cache/apt/archives"
        for path in ("etc/apt/apt.conf.d", "etc/apt/preferences.d", "var/lib/apt/lists/partial", "var/lib/dpkg"):
            (self._root / path).mkdir(parents=True, exist_ok=True)
        (self._archives / "partial").mkdir(parents=True, exist_ok=True)
        (self._root / "var/lib/dpkg/status").touch()

        configuration = self._root / "apt.conf"
        self._environment["APT_CONFIG"] = str(configuration)
        configuration.write_text(
            CONFIGURATION.format(
                root=self._root,
                architecture=ARCHITECTURES[system.architecture],
                settings=debian.read_download_settings(),
            )
        )

    def update(self) -> None:
        """Write the sources.list, and fetch the package lists."""
        extra_sources = "".join(
            f"deb [signed-by={self._download_key(repository)}] {repository.address}\n" for repository in self._others
        )
        (self._root / "etc/apt/sources.list").write_text(self._source + extra_sources)
        extra_advice = ", and the inventory's repositories and their keys" if extra_sources else ""
        fix = f"check the mirrors and the proxy of this machine's apt{extra_advice}, then run this again"
        self._run_checked([*APT, "update"], fix=fix)

    def find_missing_downloads(self, packages: Sequence[str]) -> set[Download]:
        """Return the files of these packages and their dependencies that have not been downloaded completely yet."""
        fix = "are these the right names for this release?"
        output = self._run_checked([*APT, "--print-uris", "install", *packages], fix=fix)
        # Each line of --print-uris is `'URL' FILE SIZE HASH`.
        matches = re.findall(r"^'[^']+' (\S+) (\d+)\b", output, re.MULTILINE)
        downloaded_sizes = {path.name: path.stat().st_size for path in self._archives.glob("*.deb")}
        return {Download(file, int(size)) for file, size in matches if downloaded_sizes.get(file) != int(size)}

    def fetch(self, packages: Sequence[str], progress: Progress) -> None:
        self._download([*APT, "--download-only", "install", *packages], progress)

    def build_repository(self) -> dict[str, Path]:
        """Verify the downloaded .deb files, and write a `Packages` index that lists them.

        Return the local path of the index and of each package, by the name that the file will have in the bundle. If a
        file's SHA-256 differs from the signed package lists, delete the file and raise MesosctlError.
        """
        files: dict[str, Path] = {}
        entries = []
        paths = sorted(self._archives.glob("*.deb"))
        records = self._read_package_records(paths)

        for path in paths:
            record = records.get(_parse_name_and_version(path))
            # The package lists no longer have this file's version. An earlier, interrupted run has left the file
            # behind, so skip it.
            if not record:
                continue

            with path.open("rb") as content:
                digest = hashlib.file_digest(content, "sha256").hexdigest()
            if digest != record["SHA256"]:
                path.unlink()
                raise MesosctlError("the file is damaged and was deleted", where=path.name, fix="run this again")

            # apt writes a version's epoch into the file name: version `1:2.0` gives `name_1%3a2.0_amd64.deb`. In the
            # bundle, that file is called `name_2.0_amd64.deb`.
            name = re.sub(r"_\d+%3a", "_", path.name)
            files[name] = path
            fields = "".join(f"{field}: {record[field]}\n" for field in INDEX_FIELDS if field in record)
            entries.append(f"{fields}Filename: ./{name}\nSize: {path.stat().st_size}\nSHA256: {digest}\n")

        index = self._root / self._system.index
        index.write_text("\n".join(entries))
        return {index.name: index, **files}

    def _read_package_records(self, paths: Sequence[Path]) -> dict[tuple[str, str], dict[str, str]]:
        """Return the fields that the signed package lists have for these files, by package name and version.

        A version that the lists no longer contain is missing from the result.
        """
        names = [f"{name}={version}" for name, version in map(_parse_name_and_version, paths)]
        result = self._run(["apt-cache", "show", *names])
        records = {}
        for stanza in result.stdout.split("\n\n"):
            record = dict(re.findall(r"^([A-Za-z0-9-]+): (.*)$", stanza, re.MULTILINE))
            if record:
                records[record["Package"], record["Version"]] = record
        return records

    def _download_key(self, repository: SignedRepository) -> Path:
        """Download a repository's signing key, and return its path.

        apt needs the suffix `.asc` for a key in text form, and `.gpg` for a binary key.
        """
        path = self._root / f"{repository.name}.key"
        path.unlink(missing_ok=True)
        self._run_checked(
            ["/usr/lib/apt/apt-helper", "download-file", repository.key, str(path)],
            fix=f"check the address of the key, or set {repository.name}.gpg_key",
        )
        return path.replace(path.with_suffix(".asc" if b"PGP PUBLIC KEY BLOCK" in path.read_bytes() else ".gpg"))

    def _list_download_files(self) -> Iterable[Path]:
        return [*self._archives.glob("*.deb"), *(self._archives / "partial").iterdir()]

    def _extract_error_lines(self, output: str) -> Iterable[str]:
        # apt prints errors and warnings as `E: …` and `W: …`, and unmet dependencies as ` package : Depends: …`.
        errors = re.findall(r"^(?:E|W): (.+)$|^( \S+ : .+)$", output, re.MULTILINE)
        return (message or unmet_dependency for message, unmet_dependency in errors)


def _parse_name_and_version(path: Path) -> tuple[str, str]:
    """Return the package name and version from the name of a .deb file that apt has downloaded."""
    name, version, _ = path.name.split("_")
    return name, unquote(version)


def make_sources_list(system: TargetSystem) -> str:
    """Return a sources.list with the distribution's own repositories, at the mirrors that this machine uses.

    Raises RefusedError if the distribution's signing keys are not installed on this machine.
    """
    distribution = system.os.partition(":")[0]
    keyring = KEYRINGS[distribution]
    if not keyring.exists():
        raise RefusedError(
            f"the keys that sign {distribution}'s packages are not on this machine",
            where=str(keyring),
            fix=f"apt-get install {PACKAGES_OF_KEYRINGS[distribution]}",
        )

    archive, security = debian.find_mirrors(distribution)
    if distribution == "ubuntu" and system.architecture != "x86_64":
        archive = security = "http://ports.ubuntu.com/ubuntu-ports"
    suites = ((archive, ""), (archive, "-updates"), (security, "-security"))
    return "".join(
        f"deb [signed-by={keyring}] {address} {system.codename}{suffix} {COMPONENTS[distribution]}\n"
        for address, suffix in suites
    )
