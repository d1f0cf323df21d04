"""Installs software from an offline bundle on hosts that cannot reach any package source.

Each file in the bundle is a "member". The bundle has packages for one or more "systems", each an operating system with
an architecture.

`BundleSource` first asks each host which packages and images it needs (the "survey"). The needed members are uploaded,
and temporarily become the only package source of apt or dnf. The host's own sources are not changed. Afterwards the
uploaded files are deleted.
"""

import base64
import gzip
import hashlib
import re
import shutil
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from pathlib import Path
from shlex import quote

from mesosctl.distribution import bundled, tarball
from mesosctl.distribution.offline import contents, dnf, requirements
from mesosctl.distribution.offline.contents import BundledImage, OfflineBundle, TargetSystem
from mesosctl.distribution.offline.images import LAYERS
from mesosctl.engine.probe import ask_one
from mesosctl.engine.run import FACTS_STAGE, Run
from mesosctl.engine.scripts import render_script
from mesosctl.engine.step import Step
from mesosctl.errors import RefusedError
from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.bundles.stages import IMAGES, PARTS
from mesosctl.operations.parts import package_removals
from mesosctl.problems import Problem, Severity
from mesosctl.resources.program import STATE_DIR
from mesosctl.resources.types import Command, Delivery, File, Packages, Resource, SentFile
from mesosctl.support.atomic_files import replacing
from mesosctl.support.text import plural
from mesosctl.tasks.docker.repository import choose_engine_source as docker_source
from mesosctl.tasks.mesos.python import platform_of, runs_bundled
from mesosctl.tasks.zookeeper.package import locate_tarball

UPLOAD_DIR = f"{STATE_DIR}/upload"
PACKAGE_SOURCE_DIR = f"{STATE_DIR}/source"
"""The directory on the host that serves as the package source, while it is in use."""
OFFLINE_MARKER = f"{STATE_DIR}/offline"
"""A file that exists on hosts that were installed from a bundle."""
MIRROR_ADVICE = "point these hosts at a mirror of their repositories, and install the others with --bundle and --limit"
ARCHIVE_BYTES = 32_000_000
"""Members are uploaded in several tar archives. A new archive is begun when the current archive reaches this size."""


@dataclass(slots=True)
class HostNeeds:
    """The members of a bundle that one host needs."""

    system: TargetSystem
    packages: list[str] = field(default_factory=list)
    """The package files to install, including dependencies."""
    images: list[BundledImage] = field(default_factory=list)
    """The images that are not on the host yet."""
    runs_images: bool = False
    """Whether the host runs Docker images for apps, and so must have all of the bundle's images."""
    already_uploaded: frozenset[str] = frozenset()
    """The file names of the members that an interrupted run has already uploaded."""


class BundleSource:
    """Makes a bundle the package source for the hosts.

    The bundle is opened only when something has to be installed, so other commands work even if the file is missing.
    """

    def __init__(self, path: Path) -> None:
        self.needs: dict[str, HostNeeds] = {}
        """What each host of the latest run needs. Hosts on which nothing is installed are not listed."""
        self.problems: dict[str, list[str]] = {}
        """Why the bundle does not fit a host of the latest run, by host name."""
        self._path = path
        self._other_systems: dict[str, TargetSystem] = {}
        """The systems of the hosts that this bundle has no packages for."""
        self._hosts_needing_mirror: set[str] = set()
        """The hosts whose system is not supported by bundles at all. They need a mirror of their repositories
        instead.
        """
        self._has_conflicts = False
        """Whether the bundle's packages conflict with the installed packages on some host."""
        self._verified: set[str] = set()

    @cached_property
    def bundle(self) -> OfflineBundle:
        return contents.read(self._path)

    @cached_property
    def _indices(self) -> dict[str, _Index]:
        self._verify(f"{system.folder}/{system.index}" for system in self.bundle.manifest.systems)
        return {system.folder: _Index(self.bundle, system) for system in self.bundle.manifest.systems}

    def provide_tarballs(self, cluster: Cluster) -> None:
        """Copy the tarballs that the inventory lists from the bundle to this machine.

        Raises RefusedError if the bundle lacks a tarball.
        """
        self._extract_tarballs(cluster, tarball.list_declared(cluster))

    def _extract_tarballs(self, cluster: Cluster, tarballs: Iterable[tarball.DeclaredTarball]) -> None:
        """Extract the tarballs that would otherwise be downloaded, unless this machine has them already."""
        for declared in tarballs:
            path, name = locate_tarball(cluster, declared.tarball), f"tarballs/{declared.tarball.sha256}"
            if path.exists() or not declared.tarball.is_remote:
                continue
            if name not in self.bundle.manifest.files:
                raise self._make_mismatch_error([f"it lacks the {declared.title}"])
            self._verify([name])
            path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            with self.bundle.open(name) as content, replacing(path) as file:
                shutil.copyfileobj(content, file)

    def gather_packages(self, run: Run, steps: Sequence[Step]) -> None:
        """Find out what the run's hosts need for these steps, and check that the bundle can supply it.

        Raises RefusedError if the bundle lacks something, or if a needed member is damaged.
        """
        self.survey(run, steps)
        if self.problems:
            hosts_by_problem: dict[str, list[str]] = {}
            for host, problems in self.problems.items():
                for problem in problems:
                    hosts_by_problem.setdefault(problem, []).append(host)
            lines = [f"{', '.join(names)}: {problem}" for problem, names in hosts_by_problem.items()]
            raise self._make_mismatch_error(lines)

        # Even if the inventory lists no tarball, some hosts install ZooKeeper from a tarball, in a version that
        # mesosctl itself has pinned.
        if any("zookeeper_package" in step.stage.components for step in steps):
            self._extract_tarballs(run.cluster, tarball.list_pinned_for_hosts(run.cluster, run.facts))

    def survey(self, run: Run, steps: Sequence[Step]) -> None:
        """Ask the run's hosts what they need for these steps, and record the answers in `needs` and `problems`.

        A host that fails drops out of the run. Raise RefusedError if the bundle is damaged.
        """
        self.needs = {}
        self.problems = {}
        self._other_systems = {}
        self._hosts_needing_mirror = set()
        self._has_conflicts = False

        installs_software = package_removals.SOFTWARE.name in (step.stage.name for step in steps)
        required_packages = {
            host.name: _list_required_packages(steps, run.cluster, host, run.facts[host.name]) for host in run.alive
        }
        if not installs_software and not any(required_packages.values()):
            return

        # The packages that a host needs depend on which Python the bundle offers for the host's system. So record that
        # Python in the facts, and compute the packages again.
        for host in run.alive:
            host_system = requirements.detect_system(run.facts[host.name])
            if system := self.bundle.system(host_system.os, host_system.architecture):
                run.facts[host.name] = replace(
                    run.facts[host.name], offered_python=requirements.find_offered_python(system)
                )
                required_packages[host.name] = _list_required_packages(steps, run.cluster, host, run.facts[host.name])

        def survey_host(host: Host) -> None:
            facts = run.facts[host.name]
            actual_system = requirements.detect_system(facts)
            system = self.bundle.system(actual_system.os, actual_system.architecture)
            if not system or system.manager != actual_system.manager:
                if not requirements.is_supported(actual_system):
                    self.problems[host.name] = [f"there are no bundles for {actual_system.name}"]
                    self._hosts_needing_mirror.add(host.name)
                    return
                self._other_systems[actual_system.name] = actual_system
                bundle_systems = ", ".join(bundled_system.name for bundled_system in self.bundle.manifest.systems)
                self.problems[host.name] = [f"it is for {bundle_systems}, not {actual_system.name}"]
                return

            runs_images = installs_software and _runs_images(run.cluster, host, facts)
            images = self.bundle.manifest.images if runs_images else ()
            program = self._make_survey_program(system, required_packages[host.name], images)
            answer = ask_one(run, host, program, PrintedValues, timeout=run.options.host_timeout)
            self._record_needs(host, system, required_packages[host.name], answer)
            self.needs[host.name].runs_images = runs_images
            # The program has also reported which installed packages the installation would remove.
            run.facts[host.name] = replace(facts, packages=package_removals.parse_answer(answer))

        hosts = [host for host in run.alive if installs_software or required_packages[host.name]]
        # Reading `_indices` loads and verifies the package indices. Do that here, once, before the hosts are surveyed
        # in parallel.
        if self._indices:
            run.on_hosts(FACTS_STAGE, hosts, survey_host, shown=False)
        self._verify(member for needs in self.needs.values() for member in _list_members(needs))
        if installs_software:
            self._provide_runtimes(run)

    def adjust_preflight_result(self, result: Problem) -> Problem:
        """Adjust one result of `mesosctl check` for hosts that are installed from a bundle.

        Such hosts need no package sources, so the result "package-source" is replaced by whether the bundle fits the
        host. Any other result is returned unchanged.
        """
        if result.id != "package-source":
            return result
        [host] = result.hosts
        if problems := self.problems.get(host):
            fix = MIRROR_ADVICE if host in self._hosts_needing_mirror else "make another bundle: mesosctl bundle create"
            return replace(
                result,
                severity=Severity.ERROR,
                text=f"the bundle does not match this host: {'; '.join(problems)}",
                fix=fix,
            )
        return replace(result, severity=Severity.OK, text="the bundle has all packages", fix="")

    def wrap_steps(self, steps: Sequence[Step]) -> list[Step]:
        """Return the steps with the bundle as their package source.

        Two steps are added. A new first step (the stage PARTS) uploads the members, and a new last step (the stage
        IMAGES) loads the Docker images.
        """
        local_steps = [Step(step.stage, partial(_use_bundle_packages, step)) for step in steps]
        return [Step(PARTS, self._make_upload_resources), *local_steps, Step(IMAGES, self._make_image_resources)]

    def _make_survey_program(
        self, system: TargetSystem, required_packages: Sequence[tuple[str, Packages]], images: Sequence[BundledImage]
    ) -> str:
        """Return the read-only sh program that reports which of the bundle's packages and images a host needs."""
        names = dict.fromkeys(name for _, item in required_packages for name in item.names)
        variables = {
            "manager": system.manager,
            "index": self._indices[system.folder].packed,
            "names": "\n".join(" ".join(item.names) for _, item in required_packages),
            "images": "\n".join(f"{image.name} {image.layers}" for image in images),
            "form": LAYERS,  # the format with which `docker image inspect` identifies an image
            "source": PACKAGE_SOURCE_DIR,
        }

        # The first script defines shell functions. The second reports what the host needs. The third reports which
        # installed packages the installation would remove.
        return (
            render_script("operations/bundles/offline.sh", {})
            + render_script("operations/bundles/offline_look.sh", variables)
            + render_script(
                "operations/parts/package_removals.sh", {"manager": system.manager, "names": " ".join(names)}
            )
        )

    def _record_needs(
        self, host: Host, system: TargetSystem, required_packages: Sequence[tuple[str, Packages]], answer: PrintedValues
    ) -> None:
        """Parse the output of a host's survey program, and record what the host needs and why the bundle may not fit.

        `answer.all(KEY)` returns the values that the program has printed for a key. The key "image" lists the images
        that the host lacks, and "there" lists the files that are already uploaded.
        """
        files, unavailable = self._indices[system.folder].resolve(answer)
        lacking: dict[str, list[str]] = {}
        for title, item in required_packages:
            if absent := [name for name in item.names if name in unavailable]:
                lacking[title] = absent

        errors = list(dict.fromkeys([*answer.all("conflict"), *answer.all("error")]))
        if lacking:
            self.problems[host.name] = [f"it lacks {' '.join(names)} ({title})" for title, names in lacking.items()]
        elif errors:
            self.problems[host.name] = [f"its packages conflict with those on the host: {'; '.join(errors[:3])}"]
            self._has_conflicts |= bool(answer.all("conflict"))

        images = {image.name: image for image in self.bundle.manifest.images}
        self.needs[host.name] = HostNeeds(
            system=system,
            packages=files,
            images=[images[name] for name in answer.all("image")],
            already_uploaded=frozenset(answer.all("there")),
        )

    def _provide_runtimes(self, run: Run) -> None:
        """Copy the builds of mesosctl's own Mesos from the bundle into the local cache, so that nothing is downloaded.

        Only the builds that fit the hosts' Python versions and architectures are copied.
        """
        for host in run.alive:
            facts = run.facts[host.name]
            platform = platform_of(host, facts) if runs_bundled(run.cluster, host, facts) else None
            if not platform:
                continue
            for runtime in self.bundle.manifest.runtimes:
                if bundled.fits_platform(platform, runtime.version, runtime.interpreter, runtime.architecture):
                    self._verify([runtime.file])
                    with self.bundle.open(runtime.file) as archive:
                        digest = self.bundle.manifest.files[runtime.file].sha256
                        bundled.adopt(platform, run.cluster.state_dir / "bundles", archive, digest)

    def _verify(self, members: Iterable[str]) -> None:
        """Raise RefusedError if one of these members is damaged. Each member is checked only once."""
        new = set(members) - self._verified
        self.bundle.verify(sorted(new))
        self._verified |= new

    def _make_mismatch_error(self, problems: Iterable[str]) -> RefusedError:
        """Return the error for a bundle that does not fit the hosts.

        The error's advice is normally the command that creates a suitable bundle.
        """
        manifest = self.bundle.manifest
        message = "\n".join(
            ["the bundle does not match the hosts; nothing was changed:", *(f"  - {problem}" for problem in problems)]
        )
        if self._hosts_needing_mirror:
            return RefusedError(message, where=str(self._path), fix=MIRROR_ADVICE)

        # The new bundle should have everything in this bundle, plus the missing systems.
        systems = (*manifest.systems, *self._other_systems.values())
        options = [f" --os {system.os}" for system in systems]
        options += [" --repo FILE" for system in systems if system.manager == "dnf"]
        options += [
            f" --package {name}" for system in systems for name in system.components.get(requirements.EXTRA, ())
        ]
        system_options = "".join(dict.fromkeys(options))

        hint = (
            ", with --package NAME for each of these packages that is missing or too old" if self._has_conflicts else ""
        )
        missing_architectures = {system.architecture for system in self._other_systems.values()}
        missing_architectures -= {system.architecture for system in manifest.systems}
        arch_options = "".join(f" --arch {name}" for name in sorted(missing_architectures))
        images = "".join(f" --image {image.name}" for image in manifest.images)

        return RefusedError(
            message,
            where=str(self._path),
            fix=f"make another one on a machine with internet{hint}:\n"
            f"    mesosctl bundle create INVENTORY{system_options}{arch_options}{images} -o {self._path.name}",
        )

    def _make_upload_resources(self, cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
        """Return the resource that uploads the members which a host needs, and unpacks them into a package source."""
        needs = self.needs.get(host.name)
        if not needs or not (needs.packages or needs.images):
            return []

        members = _list_members(needs)
        # The checksums of the members, in the format of `sha256sum`.
        sums = "".join(f"{self.bundle.manifest.files[member].sha256}  {_get_file_name(member)}\n" for member in members)
        index = self._indices[needs.system.folder].packed if needs.packages else ""
        digest = hashlib.sha256((sums + index).encode()).hexdigest()

        size = sum(self.bundle.manifest.files[member].size for member in members)
        descriptions = [plural(len(needs.packages), "package")] if needs.packages else []
        descriptions += [plural(len(needs.images), "image")] if needs.images else []
        values = {
            "manager": needs.system.manager,
            "source": PACKAGE_SOURCE_DIR,
            "archives": f"{UPLOAD_DIR}/*.tar",
            "sums": sums,
            "index": index,
            "mark": OFFLINE_MARKER,
            "state": digest,
        }
        # After unpacking, the script writes `digest` to the file `complete`. The check compares that file with
        # `digest`, so the same members are not uploaded twice.
        not_uploaded = [member for member in members if _get_file_name(member) not in needs.already_uploaded]
        return [
            Delivery(
                name=f"{' and '.join(descriptions)} of the bundle ({size / 1e6:.0f} MB)",
                check=f'[ "$(cat {PACKAGE_SOURCE_DIR}/complete 2>/dev/null)" = {digest} ]',
                apply=render_script("operations/bundles/offline.sh", {})
                + render_script("operations/bundles/offline_unpack.sh", values),
                files=tuple(self._pack_archives(not_uploaded)),
            )
        ]

    def _pack_archives(self, members: Sequence[str]) -> Iterator[SentFile]:
        """Yield the members in archives of a moderate size, so that an interrupted upload need not start over."""
        sizes = {member: self.bundle.manifest.files[member].size for member in members}
        group: list[str] = []
        for member in members:
            group.append(member)
            size = sum(sizes[member] for member in group)
            if size >= ARCHIVE_BYTES or member == members[-1]:
                digests = "".join(self.bundle.manifest.files[member].sha256 for member in group)
                name = hashlib.sha256(digests.encode()).hexdigest()
                yield SentFile(f"{UPLOAD_DIR}/{name}.tar", size, partial(self.bundle.archive, group))
                group = []

    def _make_image_resources(self, cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
        """Return the resources that load the bundle's Docker images on a host, and then delete the uploaded files."""
        needs = self.needs.get(host.name)
        if not needs:
            return []

        resources: list[Resource] = []
        client = quote(facts.docker_engine.client or "docker")
        images = self.bundle.manifest.images if needs.runs_images else ()
        # An image is loaded unless Docker already has an image with the same name and the same layers.
        for image in images:
            inspect = f"{client} image inspect --format {quote(LAYERS)} {quote(image.name)}"
            file = f"{PACKAGE_SOURCE_DIR}/{_get_file_name(image.file)}"
            resources.append(
                Command(
                    name=f"image {image.name}",
                    check=f'[ "$({inspect} 2>/dev/null)" = {quote(image.layers)} ]',
                    apply=f"{client} load --quiet --input {file}",
                )
            )
            if cluster.tasks.image_retention:
                resources.append(_protect_from_pruning(client, image.name))

        cleanup = f"delete_tree {PACKAGE_SOURCE_DIR} {UPLOAD_DIR}/*.tar"
        return [
            *resources,
            Command(name="cleanup of uploaded files", check=f"[ ! -d {PACKAGE_SOURCE_DIR} ]", apply=cleanup),
        ]


def _protect_from_pruning(client: str, image: str) -> Command:
    """Return the resource that gives an image an extra tag, so that the Mesos agent never deletes the image.

    The agent deletes unused images that it has pulled itself, unless they have a tag that the agent did not create. The
    agent may have pulled this image before the bundle was used, and an offline host could not pull the image again.

    `client` is the Docker command. The check succeeds if the extra tag and the image's own name refer to the same image
    id.
    """
    tag = f"mesosctl-bundle:{hashlib.sha256(image.encode()).hexdigest()[:12]}"
    inspect = f"{client} image inspect --format '{{{{.Id}}}}'"
    return Command(
        name=f"image {image} is never pruned",
        check=f'_id=$({inspect} {tag} 2>/dev/null) && [ "$_id" = "$({inspect} {quote(image)})" ]',
        apply=f"{client} tag {quote(image)} {tag}",
    )


class _Index:
    """The index of the packages that a bundle has for one system."""

    def __init__(self, bundle: OfflineBundle, system: TargetSystem) -> None:
        with bundle.open(f"{system.folder}/{system.index}") as content:
            self._text = content.read()
        self._system = system
        self._members = bundle.manifest.files

    @cached_property
    def packed(self) -> str:
        """The index, compressed and in base64, as `package_source` in offline.sh expects it."""
        return base64.b64encode(gzip.compress(self._text, mtime=0)).decode()

    def resolve(self, answer: PrintedValues) -> tuple[list[str], set[str]]:
        """Interpret a host's `answer` to the survey.

        Return the package files that the host's package manager would install, and the names of the needed packages
        that the bundle lacks.
        """
        if self._system.manager == "dnf":
            table = "\n".join(answer.all("table"))
            # dnf's table also lists the packages that would be removed. They are not in the bundle, so the next line
            # drops them.
            rpms = {rpm.file for rpm in dnf.parse_transaction_table(table)}
            files = sorted(file for file in rpms if f"{self._system.folder}/{file}" in self._members)
            return files, set(answer.all("unknown"))

        missing = {name for names in answer.all("missing") for name in names.split()}
        files = [file for name in dict.fromkeys(answer.all("package")) for file in self._debs.get(name, ())]
        return files, missing - self._debs.keys() - self._virtual_names

    @cached_property
    def _virtual_names(self) -> set[str]:
        """The further names that the bundle's Debian packages provide, such as `libz-dev`."""
        lines = re.findall(r"^Provides: (.+)$", self._text.decode(), re.MULTILINE)
        return {entry.split()[0] for line in lines for entry in line.split(",")}

    @cached_property
    def _debs(self) -> dict[str, list[str]]:
        """The files of each package, by `NAME` and by `NAME=VERSION`."""
        debs: dict[str, list[str]] = {}
        entry = r"^Package: (\S+)\nVersion: (\S+)$.*?^Filename: \./(\S+)$"
        for name, version, file in re.findall(entry, self._text.decode(), re.MULTILINE | re.DOTALL):
            debs.setdefault(name, []).append(file)
            debs[f"{name}={version}"] = [file]
        return debs


def _use_bundle_packages(step: Step, cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return a step's resources with the bundle as the source of their packages, and without added repositories."""
    resources = (item for item in step.resources(cluster, host, facts) if not adds_repository(item))
    return [
        replace(item, local_source=PACKAGE_SOURCE_DIR) if isinstance(item, Packages) else item for item in resources
    ]


def adds_repository(item: Resource) -> bool:
    """Return whether a resource adds a package repository or fetches its key. An offline host can reach neither."""
    if isinstance(item, File):
        return item.path.startswith(("/etc/apt/sources.list.d/", "/etc/yum.repos.d/"))
    return isinstance(item, Command) and item.name.startswith("signing key of ")


def _list_required_packages(
    steps: Sequence[Step], cluster: Cluster, host: Host, facts: Facts
) -> list[tuple[str, Packages]]:
    """Return the packages that a host must have after these steps.

    Each group of packages is paired with the title of the component or stage that needs the group.
    """
    requested: list[tuple[str, Packages]] = []
    for step in steps:
        if step.stage.components:
            requested += requirements.list_component_packages(cluster, host, facts, step.stage.components)
        else:
            resources = step.resources(cluster, host, facts)
            requested += [(step.stage.title, item) for item in resources if isinstance(item, Packages)]
    return requested


def _list_members(needs: HostNeeds) -> list[str]:
    """Return the paths, within the bundle, of the members that a host needs."""
    return [*(f"{needs.system.folder}/{file}" for file in needs.packages), *(image.file for image in needs.images)]


def _runs_images(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Return whether a host has a Docker engine for apps, or will have one."""
    return host.has(Role.AGENT) and (docker_source(cluster, facts) != "none" or bool(facts.docker_engine.path))


def _get_file_name(member: str) -> str:
    """Return the file name that a member of the bundle has on the hosts."""
    return member.rpartition("/")[2]
