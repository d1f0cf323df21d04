"""Downloads packages of the RHEL family, with all their dependencies, for an offline bundle.

The dnf of the machine that runs mesosctl resolves and downloads the packages, through the proxy in dnf's own
configuration. dnf gets an empty root directory, so it neither uses nor changes this machine's installed packages.

Every rpm must be signed with a key that one of the repositories lists. Those keys go into the bundle, so that the hosts
can verify the signatures again. See dnf(8), dnf.conf(5) and createrepo_c(8).
"""

import configparser
import os
import re
import shutil
import subprocess
import tarfile
from collections.abc import Iterable, Sequence
from pathlib import Path

from mesosctl.distribution.offline.contents import TargetSystem
from mesosctl.distribution.offline.root import Download, PackageRoot, Progress, SignedRepository
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.shared.trees import delete_tree
from mesosctl.support import user_files

DNF_VARIABLES_DIR = Path("/etc/dnf/vars")
FILE_NAME = "%{NAME}-%{VERSION}-%{RELEASE}.%{ARCH}.rpm"
"""The name that an rpm gets in a bundle, as a query format for `rpm`.

Downloaded files must be matched with the rows of the table that dnf prints before it installs. That table has no file
names, and a repository may name its files freely. So both a file and a row are identified by this name.
"""
TRANSACTION_ROW = re.compile(r"^ (\S+)\s+(\w+)\s+(?:\d+:)?(\S+-\S+)\s+\S+\s+([\d.]+) *([kMG]?) *$", re.MULTILINE)
"""Matches a row of the table that dnf prints before it installs.

An example is ` bash  x86_64  5.1.8-9.el9  baseos  1.7 M`. The groups are the name, the architecture, the version
without its epoch, the size and the size's unit. A row may span two lines, because dnf breaks the line after a long
value.
"""
UNITS = {"": 1, "k": 1 << 10, "M": 1 << 20, "G": 1 << 30}


class DnfRoot(PackageRoot):
    """A private dnf installation for one target system, such as Rocky 9 on x86_64.

    Callers use `update`, then `find_missing_downloads` and `fetch`, and finally `build_repository`.
    """

    def __init__(
        self, folder: Path, system: TargetSystem, files: Sequence[Path], others: Sequence[SignedRepository] = ()
    ) -> None:
        """Check that the needed programs are installed, and set up dnf's directories and repositories in `folder`.

        `files` are the user's .repo files, which define the distribution's repositories. `others` are additional
        repositories that the cluster needs, such as Docker's.
        """
        super().__init__(folder, system)
        repositories = read_repositories(files, others)

        # dnf insists on being root, even to download. For any other user, this prefix runs a command as root inside a
        # user namespace.
        self._as_root = ["unshare", "--map-root-user"] if os.geteuid() else []
        self._check_tools()

        self._rpms = self._root / "rpms"
        self._work = self._root / "work"
        self._downloads_by_packages: dict[tuple[str, ...], set[Download]] = {}
        # An interrupted run may have imported signing keys that are no longer wanted, so delete that run's working
        # files. Only the downloaded rpms are kept.
        delete_tree(self._work)
        self._rpms.mkdir(parents=True, exist_ok=True)
        self._work.mkdir(mode=0o700)  # repositories may have passwords
        with (self._work / "bundle.repo").open("w") as file:
            repositories.write(file, space_around_delimiters=False)

        self._installation = self._work / "root"
        # Repository URLs may use this machine's dnf variables, so copy the variables. Leave out the release and the
        # architecture, because these must describe the target system.
        if DNF_VARIABLES_DIR.is_dir():
            skip_platform_variables = shutil.ignore_patterns("releasever", "arch", "basearch")
            shutil.copytree(DNF_VARIABLES_DIR, self._installation / "etc/dnf/vars", ignore=skip_platform_variables)

    def list_package_groups(self) -> list[Sequence[str]]:
        """Return all packages as one group, so that dnf resolves their dependencies together.

        The base class returns a group for each component, such as ZooKeeper or Docker. Resolving those groups
        separately could miss packages, because some dependencies of an rpm apply only if another package is installed
        too.
        """
        return [[name for names in super().list_package_groups() for name in names]]

    def update(self) -> None:
        self._run_checked(
            self._build_dnf_command("--assumeyes", "makecache"),
            fix="check the repository's address and the proxy of this machine's dnf. If the address still has a $name, "
            "set DNF_VAR_name to the content of /etc/dnf/vars/name on a host",
        )

    def find_missing_downloads(self, packages: Sequence[str]) -> set[Download]:
        downloaded = self._find_downloaded_rpms()
        return {download for download in self._resolve_dependencies(packages) if download.file not in downloaded}

    def fetch(self, packages: Sequence[str], progress: Progress) -> None:
        # This call caches the list of files, which `build_repository` needs.
        self._resolve_dependencies(packages)
        options = ("--assumeyes", "--downloadonly", f"--downloaddir={self._rpms}")
        self._download(self._build_dnf_command(*options, "install", *packages), progress)

    def build_repository(self) -> dict[str, Path]:
        """Verify the signatures of the downloaded rpms, and build the repository metadata for them.

        Return the local path of the index and of each package, by the name that the file will have in the bundle. The
        index is a tar archive of `repodata`, including the signing keys. If an rpm has an invalid signature, delete it
        and raise MesosctlError.
        """
        downloaded = self._find_downloaded_rpms()
        repository_dir = self._work / "repository"
        delete_tree(repository_dir)
        repository_dir.mkdir()

        files: dict[str, Path] = {}
        for name in sorted(
            {download.file for downloads in self._downloads_by_packages.values() for download in downloads}
        ):
            if name not in downloaded:
                raise MesosctlError("dnf did not fetch this package", where=name, fix="run this again")
            check_signature = self._build_rpm_command(
                "--define=_pkgverify_level all", "--checksig", str(downloaded[name])
            )
            if self._run(check_signature).returncode:
                downloaded[name].unlink()
                raise MesosctlError(
                    "the signature is not valid; the file was deleted", where=name, fix="run this again"
                )
            files[name] = downloaded[name]
            (repository_dir / name).symlink_to(downloaded[name])

        fix = f"remove {self._root}, and run this again"
        options = ("--no-database", "--changelog-limit=0", "--general-compress-type=gz")
        self._run_checked(["createrepo_c", *options, str(repository_dir)], fix=fix)
        keys = self._run_checked(
            self._build_rpm_command("--query", "--queryformat=%{DESCRIPTION}\n", "gpg-pubkey"), fix=fix
        )
        (repository_dir / "repodata/keys.asc").write_text(keys)

        index = self._work / self._system.index
        with tarfile.open(index, "w") as archive:
            archive.add(repository_dir / "repodata", "repodata")
        return {index.name: index, **files}

    def _resolve_dependencies(self, packages: Sequence[str]) -> set[Download]:
        """Return every rpm that dnf would download to install `packages`. The result is cached."""
        key = tuple(packages)
        if key not in self._downloads_by_packages:
            result = self._run(self._build_dnf_command("--assumeno", "install", *packages))
            downloads = parse_transaction_table(result.stdout)
            if not downloads:
                fix = "check the names, and pass --repo for each repository of the release: BaseOS and AppStream"
                raise self._make_error(result.stderr, fix)
            self._downloads_by_packages[key] = downloads
        return self._downloads_by_packages[key]

    def _find_downloaded_rpms(self) -> dict[str, Path]:
        """Return the paths of the downloaded rpms, by the file names that they will have in the bundle."""
        query = ("--query", "--nosignature", "--nomanifest", f"--queryformat={FILE_NAME}", "--package")
        return {
            self._run(self._build_rpm_command(*query, str(path))).stdout: path for path in self._list_download_files()
        }

    def _check_tools(self) -> None:
        """Raise RefusedError unless this machine has dnf 4, rpm and createrepo_c, and can run dnf as root."""
        # `unshare` is needed too, unless this process runs as root.
        programs = ("dnf", "rpm", "createrepo_c", *self._as_root[:1])
        if missing := [name for name in programs if not shutil.which(name)]:
            raise RefusedError(
                f"a bundle for {self._system.os} needs programs that this machine lacks: {', '.join(missing)}",
                fix="apt-get install dnf rpm createrepo-c, or dnf install createrepo_c",
            )

        if Path(shutil.which("dnf") or "").resolve().name == "dnf5":
            raise RefusedError(
                "packages for a bundle are fetched by dnf 4, and this machine has dnf 5",
                fix="run this on a machine or in a container with Debian 12 or the hosts' system",
            )

        if self._as_root and subprocess.run([*self._as_root, "true"], capture_output=True).returncode:
            raise RefusedError(
                "dnf needs root or a user namespace, and this machine allows no user namespaces", fix="run this as root"
            )

    def _build_dnf_command(self, *arguments: str) -> list[str]:
        release = self._system.os.partition(":")[2]
        return [
            *self._as_root,
            "dnf",
            "--noplugins",
            "--color=never",
            "--disableexcludes=main",
            f"--installroot={self._installation}",
            f"--releasever={release}",
            f"--forcearch={self._system.architecture}",
            f"--setopt=module_platform_id=platform:el{release}",
            f"--setopt=reposdir={self._work.name}",  # relative, because dnf splits the value at blanks
            "--setopt=install_weak_deps=0",
            "--setopt=keepcache=1",
            "--setopt=strict=1",
            *arguments,
        ]

    def _build_rpm_command(self, *arguments: str) -> list[str]:
        return [*self._as_root, "rpm", f"--root={self._installation}", *arguments]

    def _list_download_files(self) -> Iterable[Path]:
        return self._rpms.glob("*.rpm")

    def _extract_error_lines(self, output: str) -> Iterable[str]:
        error_line_pattern = (
            r"^(?:Error: \S| +- | Problem|Public key for|Package \S+ is not signed|Curl error|Status code).*"
        )
        return re.findall(error_line_pattern, output, re.MULTILINE)

    def _make_download_error(self, output: str) -> MesosctlError:
        if "Error downloading packages" in output:
            return super()._make_download_error(output)
        # Any other failure of a download is taken to be a failed signature check.
        return self._make_error(
            output, "check the repository's key: gpgkey in the file of --repo, docker.gpg_key or distribution.gpg_key"
        )


def parse_transaction_table(output: str) -> set[Download]:
    """Return the packages in the table that dnf prints before it installs. dnf rounds their sizes."""
    # A section "Skipping packages …" lists what dnf will not install.
    table = re.split(r"(?m)^Skipping ", output)[0]
    return {
        Download(f"{name}-{version}.{architecture}.rpm", int(float(size) * UNITS[unit]))
        for name, architecture, version, size, unit in TRANSACTION_ROW.findall(table)
    }


def read_repositories(files: Sequence[Path], others: Sequence[SignedRepository]) -> configparser.ConfigParser:
    """Merge the enabled repositories of the .repo `files` into one configuration, and add the repositories in `others`.

    Signature checks are turned on for every repository. Raises RefusedError if a file is invalid, a repository has no
    key, or no repository is enabled.
    """
    strict = {"gpgcheck": "1", "skip_if_unavailable": "0"}
    merged = configparser.ConfigParser(interpolation=None)
    for file in files:
        parsed = configparser.ConfigParser(interpolation=None, strict=False)
        try:
            parsed.read_string(user_files.read_text(file, user_files.SETTINGS))
            enabled = [name for name in parsed.sections() if parsed.getboolean(name, "enabled", fallback=True)]
        except configparser.Error, ValueError:
            raise RefusedError(
                "is not a valid repository file", where=str(file), fix="copy one from /etc/yum.repos.d on a host"
            ) from None

        for name in enabled:
            keys = [_locate_key(address, file) for address in parsed[name].get("gpgkey", "").replace(",", " ").split()]
            if not keys:
                raise RefusedError(
                    f"the repository {name} has no key, and a bundle accepts only signed packages",
                    where=str(file),
                    fix="add gpgkey=ADDRESS, or enabled=0",
                )
            merged[name] = {**parsed[name], **strict, "gpgkey": " ".join(keys)}

    if not merged.sections():
        raise RefusedError("no repository is enabled", where=", ".join(map(str, files)), fix="set enabled=1")
    for other in others:
        merged[f"mesosctl-{other.name}"] = {"name": other.name, "baseurl": other.address, "gpgkey": other.key, **strict}
    return merged


def _locate_key(address: str, file: Path) -> str:
    """Return the URL at which this machine can read a signing key.

    `address` is the key's URL in the .repo `file`. That file may have been copied from a host, and so may name a path
    that exists only on that host. In that case, look for a copy of the key next to the .repo file. Raises RefusedError
    if there is no such copy.
    """
    path = Path(address.removeprefix("file://"))
    if not address.startswith("file://") or path.exists():
        return address
    copy = file.absolute().with_name(path.name)
    if not copy.exists():
        raise RefusedError(
            f"the key {path} is not on this machine", where=str(file), fix=f"copy it from a host to {copy}"
        )
    return copy.as_uri()
