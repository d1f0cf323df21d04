"""The packages that the runtime needs from PyPI, as files for the Python of a host.

What a package requires depends on the Python and the machine that it runs on, so requirements are read for the host.
Where all of them are installed on this control machine, and in a build that runs on the host, those files are taken.
Otherwise pip fetches the same versions for the host's Python, with the control machine's own settings or else through
the inventory's proxy; hosts fetch nothing. Metadata: "Dependency specifiers", "Recording installed projects" and
"Platform compatibility tags" of packaging.python.org.
"""

from __future__ import annotations

import platform
import re
import subprocess
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from importlib import metadata
from pathlib import Path, PurePosixPath

from packaging.requirements import Requirement
from packaging.specifiers import SpecifierSet
from packaging.tags import Tag, compatible_tags, cpython_tags, parse_tag
from packaging.utils import canonicalize_name

from mesosctl.distribution import trust
from mesosctl.errors import MesosctlError
from mesosctl.model import Cluster
from mesosctl.model.distribution import Platform
from mesosctl.settings.mask import Mask
from mesosctl.tasks.common import proxy_url

DIRECT = ("aiohttp", "cronsim", "cryptography", "kazoo", "msgspec", "protobuf", "regex", "tzdata")
"""Packages that the runtime imports."""
ARCHITECTURES = ("x86_64", "aarch64")
"""Those for which all of them are published as wheels."""

_NOT_NEEDED = {".c", ".cpp", ".h", ".pxd", ".pxi", ".pyc", ".pyi", ".pyx"}
_OF_THE_INSTALLATION = {"INSTALLER", "RECORD", "REQUESTED", "direct_url.json"}
"""Files of `.dist-info` that describe the installation on this machine. Licences and metadata are kept."""
_OLDER_NAMES = {"manylinux1": (2, 5), "manylinux2010": (2, 12), "manylinux2014": (2, 17)}
_TIMEOUT = 600
"""Seconds for pip."""
_NEUTRAL_OPTIONS = ("--no-user", "--prefix=", "--root=/")
"""They undo settings of the user's pip.conf or environment that conflict with `--target`, or install somewhere else.
Settings that say where packages come from, or which ones are allowed, stay in effect."""
_NEUTRAL_VARIABLES = {"PIP_DRY_RUN": "0", "PIP_REQUIRE_VIRTUALENV": "0", "PIP_REQUIRE_VENV": "0"}
"""The same for settings that no option can switch off. A variable takes precedence over pip.conf."""


@dataclass(slots=True)
class PythonDependencies:
    """The runtime's direct and indirect dependencies on a host, as far as they are among the given packages."""

    found: dict[str, metadata.Distribution] = field(default_factory=dict)
    """By name."""
    missing: dict[str, SpecifierSet] = field(default_factory=dict)
    """Names of missing requirements, and the versions that would do."""


def needed(wanted: Platform, folders: Sequence[Path] | None = None) -> PythonDependencies:
    """The packages that a platform needs from some folders, or from this environment if `None`."""
    path = sys.path if folders is None else [str(folder) for folder in folders]
    result = PythonDependencies()
    waiting = [Requirement(name) for name in DIRECT]
    seen: set[tuple[str, frozenset[str]]] = set()
    while waiting:
        requirement = waiting.pop()
        name = canonicalize_name(requirement.name)
        if name not in result.found and name not in result.missing:
            there = next(iter(metadata.distributions(name=name, path=path)), None)
            if there:
                result.found[name] = there
        if name not in result.found:
            result.missing[name] = result.missing.get(name, SpecifierSet()) & requirement.specifier
        elif (mark := (name, frozenset(requirement.extras))) not in seen:
            seen.add(mark)
            waiting += _requirements(result.found[name], requirement.extras, wanted)
    return PythonDependencies(dict(sorted(result.found.items())), dict(sorted(result.missing.items())))


def _requirements(
    distribution: metadata.Distribution, extras: Iterable[str], wanted: Platform
) -> Iterator[Requirement]:
    """The requirements of a distribution on a platform, with some of its extras."""
    environments = [{**environment, "extra": extra} for environment in _environments(wanted) for extra in ("", *extras)]
    for text in distribution.requires or ():
        requirement = Requirement(text)
        if not requirement.marker or any(requirement.marker.evaluate(environment) for environment in environments):
            yield requirement


def _environments(wanted: Platform) -> Iterator[dict[str, str]]:
    """Values of environment markers for such a host, with the lowest and the highest patch release it may have."""
    version = f"{wanted.python[0]}.{wanted.python[1]}"
    for patch in ("0", "99"):
        yield {
            "implementation_name": "cpython",
            "implementation_version": f"{version}.{patch}",
            "os_name": "posix",
            "platform_machine": wanted.architecture,
            "platform_python_implementation": "CPython",
            "platform_release": "",
            "platform_system": "Linux",
            "platform_version": "",
            "python_full_version": f"{version}.{patch}",
            "python_version": version,
            "sys_platform": "linux",
        }


def installed_fits(wanted: Platform) -> bool:
    """Whether the packages installed on this machine are complete and run on such a host."""
    there = needed(wanted)
    tags = _supported(wanted)
    return not there.missing and all(_fits(distribution, tags) for distribution in there.found.values())


def _fits(distribution: metadata.Distribution, supported: set[Tag]) -> bool:
    """Whether an installed distribution was built for one of these tags."""
    if distribution.files is None:
        return False
    tags = re.findall(r"^Tag: (\S+)$", distribution.read_text("WHEEL") or "", re.MULTILINE)
    return any(not supported.isdisjoint(parse_tag(tag)) for tag in tags)


def _supported(wanted: Platform) -> set[Tag]:
    """The tags of all builds that run on such a host."""
    platforms = _platforms(wanted)
    here = " ".join(platform.libc_ver())
    if sys.platform == "linux" and wanted.libc.startswith("glibc ") and _version(here) <= _version(wanted.libc):
        platforms.append(f"linux_{wanted.architecture}")  # built on this machine
    interpreter = _interpreter(wanted)
    tags = set(cpython_tags(wanted.python, abis=[interpreter], platforms=platforms))
    return tags | set(compatible_tags(wanted.python, interpreter, platforms))


def _interpreter(wanted: Platform) -> str:
    return f"cp{wanted.python[0]}{wanted.python[1]}"


def _version(libc: str) -> tuple[int, int]:
    match = re.search(r"(\d+)\.(\d+)$", libc)
    return (int(match[1]), int(match[2])) if match else (0, 0)


def fetch(wanted: Platform, folder: Path, cluster: Cluster | None = None) -> list[metadata.Distribution]:
    """Have pip fetch what such a host needs into a folder, in the versions that are installed here.

    The control machine may be outside the hosts' network, so the cluster's proxy is the second choice. Raises
    MesosctlError.
    """
    own = trust.pip_environment(cluster.proxy.authorities if cluster else (), folder)
    if not (cluster and cluster.proxy.configured):
        return _fetch(wanted, folder, own)
    try:
        # Where a firewall drops packets, pip's five retries would delay the second choice by minutes.
        return _fetch(wanted, folder / "own", {"PIP_RETRIES": "1", **own})
    except MesosctlError as first:
        unproxied = {name: value for name, value in own.items() if not name.lower().endswith("_proxy")}
        try:
            return _fetch(wanted, folder / "proxy", unproxied | dict(proxy_url.variables(cluster)))
        except MesosctlError as second:
            said = Mask(cluster)(second.what.partition("\n")[2])
            raise MesosctlError(f"{first.what}\nthrough the inventory's proxy:\n{said}", fix=first.fix) from None


def _fetch(wanted: Platform, folder: Path, environment: Mapping[str, str]) -> list[metadata.Distribution]:
    """Fetch each package by name, and then those that they require on the host: pip would read the requirements for
    the Python that it runs in."""
    here = needed(wanted)
    missing = {**dict.fromkeys(here.found, SpecifierSet()), **here.missing}
    folders: list[Path] = []
    while missing:
        folders.append(folder / str(len(folders)))
        _pip(wanted, folders[-1], [_version_of(name, versions) for name, versions in missing.items()], environment)
        before, missing = missing, needed(wanted, folders).missing
        if again := before.keys() & missing.keys():
            raise MesosctlError(f"pip fetched no {', '.join(sorted(again))}", where=str(folders[-1]))
    return list(needed(wanted, folders).found.values())


def _version_of(name: str, versions: SpecifierSet) -> str:
    """The requirement for pip: the version that is installed here, otherwise any that is allowed."""
    here = next(iter(metadata.distributions(name=name)), None)
    return f"{name}=={here.version}" if here else f"{name}{versions}"


def _pip(wanted: Platform, folder: Path, packages: Iterable[str], environment: Mapping[str, str]) -> None:
    """Install packages, without their requirements, for another Python into a folder. Raises MesosctlError."""
    version = f"{wanted.python[0]}.{wanted.python[1]}"
    command = [sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile"]
    command += ["--no-deps", "--only-binary=:all:", "--implementation=cp", f"--python-version={version}"]
    command += [f"--abi={_interpreter(wanted)}", *(f"--platform={name}" for name in _platforms(wanted))]
    command += [*_NEUTRAL_OPTIONS, f"--target={folder}", *packages]
    environment = {**environment, **_NEUTRAL_VARIABLES}

    try:
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=_TIMEOUT, env=environment, stdin=subprocess.DEVNULL
        )
        said = (done.stderr.strip() or "pip failed") if done.returncode else ""
    except (OSError, subprocess.TimeoutExpired) as error:
        said = str(error)
    if said and wanted.architecture not in ARCHITECTURES:
        raise MesosctlError(
            f"the runtime supports {' and '.join(ARCHITECTURES)}; not all of its packages are published for "
            f"{wanted.architecture}:\n{said}",
            fix=f"run mesosctl on a {wanted.architecture} machine with Python {version}, where pip builds them; or set "
            "distribution to a build of Apache Mesos",
        )
    if said:
        raise MesosctlError(
            f"the runtime's packages for Python {version} on {wanted.architecture} ({wanted.libc}) cannot be "
            f"fetched:\n{said}",
            fix="give pip access to a package index (PIP_INDEX_URL, https_proxy) and check its other settings "
            f"(pip config list), or run mesosctl on Linux with Python {version}; without internet, use a bundle that "
            "was made by this version of mesosctl",
        )


def _platforms(wanted: Platform) -> list[str]:
    """The platform tags of published builds that run with the C library of such a host, the best first."""
    if wanted.libc == "musl":
        return [f"musllinux_1_{minor}_{wanted.architecture}" for minor in (2, 1)]
    newest = _version(wanted.libc)
    names = [f"manylinux_2_{minor}" for minor in range(newest[1], 4, -1)]
    names += [name for name, least in reversed(_OLDER_NAMES.items()) if least <= newest]
    return [f"{name}_{wanted.architecture}" for name in names]


def files(distributions: Iterable[metadata.Distribution]) -> Mapping[PurePosixPath, Path]:
    """Modules and licences of some distributions: path below site-packages, and the file here."""
    sources: dict[PurePosixPath, Path] = {}
    for distribution in distributions:
        for file in distribution.files or ():
            path = PurePosixPath(*file.parts)
            information = path.parts[0].endswith(".dist-info")
            if ".." in path.parts or path.suffix in _NOT_NEEDED or "tests" in path.parts:
                continue
            if information and path.name in _OF_THE_INSTALLATION:
                continue
            source = Path(str(distribution.locate_file(file)))
            if source.is_file():
                sources[path] = source
    return sources
