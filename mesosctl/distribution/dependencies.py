"""Collects the PyPI packages that mesosctl's runtime needs, in builds that run on a given host.

`bundled.py` puts the runtime and these packages into one archive, so that hosts download nothing. A package's
requirements depend on the Python version and the machine, so they are evaluated for the host's `Platform`.

If all packages are installed on this machine, in builds that also run on the host, the installed files are used.
Otherwise pip downloads the same versions for the host's Python. pip first tries this machine's own network settings,
and then the proxy that the cluster's inventory declares. `library_cache.py` keeps the result.

The metadata is specified in "Dependency specifiers", "Recording installed projects" and "Platform compatibility tags"
at packaging.python.org.
"""

import platform
import re
import shlex
import subprocess
import sys
import threading
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import CancelledError
from contextlib import suppress
from contextvars import ContextVar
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
"""The architectures for which all of the runtime's dependencies are published as wheels."""

_UNNEEDED_SUFFIXES = {".c", ".cpp", ".h", ".pxd", ".pxi", ".pyc", ".pyi", ".pyx"}
_INSTALLATION_RECORDS = {"INSTALLER", "RECORD", "REQUESTED", "direct_url.json"}
"""The files in `.dist-info` that describe the installation on this machine, and that hosts do not need."""
_LEGACY_MANYLINUX_TAGS = {"manylinux1": (2, 5), "manylinux2010": (2, 12), "manylinux2014": (2, 17)}
"""The legacy names of manylinux tags, with the version of glibc that each requires."""
_PIP_TIMEOUT_SECONDS = 600
"""Seconds that one call of pip may take."""
_PIP_RESET_OPTIONS = ("--no-user", "--prefix=", "--root=/")
"""pip options that override settings in the user's pip.conf or environment.

The overridden settings would conflict with `--target`, or would make pip install somewhere else. The user's settings
for package sources and allowed packages stay in effect.
"""
_PIP_RESET_VARIABLES = {"PIP_DRY_RUN": "0", "PIP_REQUIRE_VIRTUALENV": "0", "PIP_REQUIRE_VENV": "0"}
"""Like `_PIP_RESET_OPTIONS`, for settings that no option can turn off. Variables take precedence over pip.conf."""
_USUAL_TAGS = ("manylinux_2_28_", "manylinux_2_17_", "manylinux2014_", "musllinux_")
"""The platform tags under which the dependencies are published. They keep an advised command short."""


@dataclass(slots=True)
class PipSignals:
    """Lets another thread see that pip has started, and stop it."""

    started: threading.Event = field(default_factory=threading.Event)
    cancelled: threading.Event = field(default_factory=threading.Event)


pip_signals: ContextVar[PipSignals] = ContextVar("pip_signals")
"""The signals for the current thread's downloads, if that thread works in the background."""


@dataclass(slots=True)
class PythonDependencies:
    """The runtime's direct and indirect dependencies on a platform, split into installed and missing packages."""

    found: dict[str, metadata.Distribution] = field(default_factory=dict)
    """The installed packages, by name."""
    missing: dict[str, SpecifierSet] = field(default_factory=dict)
    """The acceptable versions of each package that is not installed, by name."""


def resolve_dependencies(target: Platform, folders: Sequence[Path] | None = None) -> PythonDependencies:
    """Follow the runtime's requirements on a platform, and return which packages are installed and which are missing.

    Packages are looked up in `folders`. If `folders` is None, they are looked up in this Python environment. The
    requirements of a missing package are unknown, and so are not followed.
    """
    path = sys.path if folders is None else [str(folder) for folder in folders]
    result = PythonDependencies()
    pending = [Requirement(name) for name in DIRECT]
    seen: set[tuple[str, frozenset[str]]] = set()

    while pending:
        requirement = pending.pop()
        name = canonicalize_name(requirement.name)
        if name not in result.found and name not in result.missing:
            installed = next(iter(metadata.distributions(name=name, path=path)), None)
            if installed:
                result.found[name] = installed

        # A package can be required several times with different extras. Follow its requirements once for each set of
        # extras.
        name_and_extras = (name, frozenset(requirement.extras))
        if name not in result.found:
            result.missing[name] = result.missing.get(name, SpecifierSet()) & requirement.specifier
        elif name_and_extras not in seen:
            seen.add(name_and_extras)
            pending += _select_requirements(result.found[name], requirement.extras, target)

    return PythonDependencies(dict(sorted(result.found.items())), dict(sorted(result.missing.items())))


def _select_requirements(
    distribution: metadata.Distribution, extras: Iterable[str], target: Platform
) -> Iterator[Requirement]:
    """Yield the requirements of a package that apply on a platform, including the requirements of the given extras."""
    environments = [
        {**environment, "extra": extra} for environment in _make_marker_environments(target) for extra in ("", *extras)
    ]
    for text in distribution.requires or ():
        requirement = Requirement(text)
        if not requirement.marker or any(requirement.marker.evaluate(environment) for environment in environments):
            yield requirement


def _make_marker_environments(target: Platform) -> Iterator[dict[str, str]]:
    """Yield the values that conditions such as `python_version < "3.11"` (environment markers) see on a platform.

    The patch version of the host's Python is unknown, so two dictionaries are yielded. The first assumes the lowest
    patch version, and the second the highest.
    """
    version = f"{target.python[0]}.{target.python[1]}"
    for patch in ("0", "99"):
        yield {
            "implementation_name": "cpython",
            "implementation_version": f"{version}.{patch}",
            "os_name": "posix",
            "platform_machine": target.architecture,
            "platform_python_implementation": "CPython",
            "platform_release": "",
            "platform_system": "Linux",
            "platform_version": "",
            "python_full_version": f"{version}.{patch}",
            "python_version": version,
            "sys_platform": "linux",
        }


def installed_fits(target: Platform) -> bool:
    """Return whether all dependencies are installed on this machine, in builds that run on the platform."""
    installed = resolve_dependencies(target)
    tags = _list_supported_tags(target)
    return not installed.missing and all(_fits(distribution, tags) for distribution in installed.found.values())


def _fits(distribution: metadata.Distribution, supported: set[Tag]) -> bool:
    """Return whether an installed package was built for any of the `supported` wheel tags.

    A package without a list of its files never fits, because it could not be copied into the archive.
    """
    if distribution.files is None:
        return False
    tags = re.findall(r"^Tag: (\S+)$", distribution.read_text("WHEEL") or "", re.MULTILINE)
    return any(not supported.isdisjoint(parse_tag(tag)) for tag in tags)


def _list_supported_tags(target: Platform) -> set[Tag]:
    """Return the wheel tags of all builds that run on a platform."""
    # "any" keeps the list from being empty, which older versions of `packaging` take to mean this machine's platforms.
    platforms = [*_list_platform_tags(target), "any"]
    local_libc = " ".join(platform.libc_ver())
    if (
        sys.platform == "linux"
        and target.libc.startswith("glibc ")
        and _parse_libc_version(local_libc) <= _parse_libc_version(target.libc)
    ):
        # A package that was compiled on this machine has a tag such as `linux_x86_64`. It runs on hosts with the same
        # or a newer glibc.
        platforms.append(f"linux_{target.architecture}")

    interpreter = _interpreter_tag(target)
    tags = set(cpython_tags(target.python, abis=[interpreter], platforms=platforms))
    return tags | set(compatible_tags(target.python, interpreter, platforms))


def _interpreter_tag(target: Platform) -> str:
    return f"cp{target.python[0]}{target.python[1]}"


def _parse_libc_version(libc: str) -> tuple[int, int]:
    """Return the version in a text such as `glibc 2.36`, or (0, 0) if it has none."""
    match = re.search(r"(\d+)\.(\d+)$", libc)
    return (int(match[1]), int(match[2])) if match else (0, 0)


def fetch(target: Platform, folder: Path, cluster: Cluster | None = None) -> list[metadata.Distribution]:
    """Download the dependencies for a platform into a folder with pip, and return the downloaded packages.

    Each package gets the version that is installed on this machine. pip first runs with this machine's own settings,
    because this machine may be outside the hosts' network. If that fails, it tries the cluster's proxy. Raises
    MesosctlError if pip fails.
    """
    # This is the environment of this process, plus variables that make pip trust the proxy's CA certificates.
    own_environment = trust.pip_environment(cluster.proxy.authorities if cluster else (), folder)
    if not (cluster and cluster.proxy.configured):
        return _download_in_rounds(target, folder, own_environment)

    try:
        # Allow only one retry. If a firewall drops the packets, pip's usual five retries would take minutes before the
        # proxy is tried.
        return _download_in_rounds(target, folder / "own", {"PIP_RETRIES": "1", **own_environment})
    except MesosctlError as direct_error:
        unproxied = {name: value for name, value in own_environment.items() if not name.lower().endswith("_proxy")}
        try:
            return _download_in_rounds(target, folder / "proxy", unproxied | dict(proxy_url.list_variables(cluster)))
        except MesosctlError as proxy_error:
            # Drop the first line of the message, which is the same in both errors. `Mask` hides the proxy's password.
            proxy_output = Mask(cluster)(proxy_error.what.partition("\n")[2])
            raise MesosctlError(
                f"{direct_error.what}\nthrough the inventory's proxy:\n{proxy_output}", fix=direct_error.fix
            ) from None


def _download_in_rounds(target: Platform, folder: Path, environment: Mapping[str, str]) -> list[metadata.Distribution]:
    """Download the dependencies in rounds, each round into a new subfolder, and return the packages.

    After each round, the requirements of the downloaded packages are evaluated for the host. The next round downloads
    whatever is still missing. pip could follow requirements itself, but it would evaluate them for this machine's
    Python instead of the host's.
    """
    missing = _list_known_packages(target)
    folders: list[Path] = []
    while missing:
        round_folder = folder / str(len(folders))
        folders.append(round_folder)
        requirements = [_pin_requirement(name, versions) for name, versions in missing.items()]
        _run_pip(target, round_folder, requirements, environment)

        requested = missing
        missing = resolve_dependencies(target, folders).missing
        if still_missing := requested.keys() & missing.keys():
            raise MesosctlError(f"pip fetched no {', '.join(sorted(still_missing))}", where=str(round_folder))

    return list(resolve_dependencies(target, folders).found.values())


def _list_known_packages(target: Platform) -> dict[str, SpecifierSet]:
    """Return each package that is known to be needed before any download, including those that are installed here."""
    installed = resolve_dependencies(target)
    return {**dict.fromkeys(installed.found, SpecifierSet()), **installed.missing}


def list_requirements(target: Platform) -> list[str]:
    """Return the requirements with which a download for this platform begins."""
    return [_pin_requirement(name, versions) for name, versions in _list_known_packages(target).items()]


def _pin_requirement(name: str, versions: SpecifierSet) -> str:
    """Return the requirement for pip: the version that is installed here, or else any of `versions`."""
    installed = next(iter(metadata.distributions(name=name)), None)
    return f"{name}=={installed.version}" if installed else f"{name}{versions}"


def _run_pip(target: Platform, folder: Path, packages: Iterable[str], environment: Mapping[str, str]) -> None:
    """Install wheels for another platform into a folder, without their requirements. Raises MesosctlError."""
    version = f"{target.python[0]}.{target.python[1]}"
    command = [sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile"]
    command += ["--no-deps", "--only-binary=:all:", "--implementation=cp", f"--python-version={version}"]
    command += [f"--abi={_interpreter_tag(target)}", *(f"--platform={name}" for name in _list_platform_tags(target))]
    command += [*_PIP_RESET_OPTIONS, f"--target={folder}", *packages]
    failure = _call_pip(command, {**environment, **_PIP_RESET_VARIABLES})

    if failure and target.architecture not in ARCHITECTURES:
        raise MesosctlError(
            f"the runtime supports {' and '.join(ARCHITECTURES)}; not all of its packages are published for "
            f"{target.architecture}:\n{failure}",
            fix=f"run mesosctl on a {target.architecture} machine with Python {version}, where pip builds them; or set "
            "distribution to a build of Apache Mesos",
        )
    if failure:
        raise MesosctlError(
            f"the runtime's packages for Python {version} on {target.architecture} ({target.libc}) cannot be "
            f"fetched:\n{failure}",
            fix=_advise_other_sources(target),
        )


def _call_pip(command: Sequence[str], environment: Mapping[str, str]) -> str:
    """Run pip, and return why it failed, or "". Raises CancelledError if another thread cancels the download."""
    signals = pip_signals.get(PipSignals())
    signals.started.set()
    deadline = time.monotonic() + _PIP_TIMEOUT_SECONDS

    try:
        pip = subprocess.Popen(
            command,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            text=True,
        )
    except OSError as error:
        return str(error)

    with pip:
        try:
            while time.monotonic() < deadline:
                if signals.cancelled.is_set():
                    raise CancelledError
                with suppress(subprocess.TimeoutExpired):
                    _, errors = pip.communicate(timeout=0.1)
                    return (errors.strip() or "pip failed") if pip.returncode else ""
            return f"pip has not finished in {_PIP_TIMEOUT_SECONDS} seconds"
        finally:
            pip.kill()


def _advise_other_sources(target: Platform) -> str:
    tags = [f"--platform={tag}" for tag in _list_platform_tags(target) if tag.startswith(_USUAL_TAGS)]
    options = ["--dest=wheels", "--only-binary=:all:", f"--python-version={target.python[0]}.{target.python[1]}", *tags]
    return (
        "give pip a package index (PIP_INDEX_URL, https_proxy, pip.conf). Without one, use a bundle that this version "
        "of mesosctl has made: mesosctl explain docs/offline.md\n"
        "  or fill a folder on a connected machine, copy it here, and set PIP_NO_INDEX=1 PIP_FIND_LINKS=FOLDER:\n"
        f"    {shlex.join(['pip', 'download', *options, *list_requirements(target)])}"
    )


def _list_platform_tags(target: Platform) -> list[str]:
    """Return the manylinux or musllinux tags that suit a platform's C library, the best first."""
    if target.libc == "musl":
        return [f"musllinux_1_{minor}_{target.architecture}" for minor in (2, 1)]

    # A host runs the wheels for its own glibc and for all older ones, back to glibc 2.5.
    glibc = _parse_libc_version(target.libc)
    names = [f"manylinux_2_{minor}" for minor in range(glibc[1], 4, -1)]
    names += [name for name, required_glibc in reversed(_LEGACY_MANYLINUX_TAGS.items()) if required_glibc <= glibc]
    return [f"{name}_{target.architecture}" for name in names]


def list_package_files(distributions: Iterable[metadata.Distribution]) -> Mapping[PurePosixPath, Path]:
    """Return the files of these packages that hosts need. Each path below site-packages maps to the local file.

    Tests, C sources, bytecode and the records of the local installation are left out. Licences are kept.
    """
    sources: dict[PurePosixPath, Path] = {}
    for distribution in distributions:
        for file in distribution.files or ():
            path = PurePosixPath(*file.parts)
            is_metadata = path.parts[0].endswith(".dist-info")
            if ".." in path.parts or path.suffix in _UNNEEDED_SUFFIXES or "tests" in path.parts:
                continue
            if is_metadata and path.name in _INSTALLATION_RECORDS:
                continue

            source = Path(str(distribution.locate_file(file)))
            if source.is_file():
                sources[path] = source
    return sources
