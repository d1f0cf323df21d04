"""The bundled runtime: complete, on its own, and the same bytes for the same content."""

import re
import subprocess
import sys
import tomllib
import zipfile
from dataclasses import replace
from importlib import metadata
from pathlib import Path

import pytest

import mesosctl
from mesosctl.distribution import bundled, dependencies
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts, make_typical_facts
from mesosctl.model import Cluster, Host, Proxy, ProxyUrl, Role, Secret
from mesosctl.model.distribution import Platform
from mesosctl.tasks.common import runtime_programs
from mesosctl.tasks.mesos.python import choose_python, platform_of
from tests.helpers.repository.imports import SHARED, imports_of

PACKAGE = Path(mesosctl.__file__).parent
HERE = Platform(
    interpreter=str(Path(sys.executable).resolve()),
    python=sys.version_info[:2],
    architecture=__import__("platform").machine(),
    libc=" ".join(__import__("platform").libc_ver()),
)


def imported(folder: Path) -> set[str]:
    """The full name of everything that a package or a module imports."""
    paths = (*folder.rglob("*.py"), *folder.parent.glob(f"{folder.name}.py"))
    return {name for path in paths for name in imports_of(path)}


def test_runtime_imports_match_the_bundle_and_pyproject() -> None:
    packages = metadata.packages_distributions()
    names = imported(PACKAGE / "runtime").union(*(imported(PACKAGE / name) for name in SHARED))
    outside = {name.split(".")[0] for name in names} - sys.stdlib_module_names - {"mesosctl"}
    wanted = {packages[name][0] for name in outside}
    assert set(dependencies.DIRECT) <= wanted <= dependencies.resolve_dependencies(HERE).found.keys()
    project = tomllib.loads((PACKAGE.parent / "pyproject.toml").read_text())["project"]
    named = {re.split("[^a-z]", requirement)[0] for requirement in project["dependencies"]}
    assert set(dependencies.DIRECT) <= named


@pytest.fixture(scope="module")
def prefix(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A bundle for this machine's own Python, packed and unpacked."""
    folder = tmp_path_factory.mktemp("bundles")
    packed = bundled.ensure_bundle(HERE, folder)
    subprocess.run(["tar", "-xf", packed.path, "-C", folder], check=True)
    (folder / "mesos").rename(folder / "elsewhere")
    return folder / "elsewhere"


def test_precompiled_programs_compile_nothing_when_they_load(prefix: Path) -> None:
    python = [prefix / "lib" / "mesosctl" / "bin" / "python3", "-I", "-m"]
    services = [program.service for program in runtime_programs.ALL]
    subprocess.run([*python, "mesosctl.runtime.precompile", *services], check=True)
    compiled = set(prefix.rglob("*.pyc"))
    for program in runtime_programs.ALL:
        subprocess.run([prefix / program.path, "--help"], capture_output=True, check=True)
    assert {file.name.partition(".")[0] for file in set(prefix.rglob("*.pyc")) - compiled} <= {"__main__"}


def test_programs_run_from_wherever_they_are(prefix: Path, tmp_path: Path) -> None:
    link = tmp_path / "mesos-slave"
    link.symlink_to(prefix / "sbin" / "mesos-slave")
    for program in (prefix / "sbin" / "mesos-master", prefix / "sbin" / "mesos-agent", link):
        done = subprocess.run([program, "--version"], capture_output=True, text=True, env={"PYTHONPATH": "/nowhere"})
        assert (done.stdout, done.stderr) == ("mesos 1.11.0\n", "")


def test_every_module_is_found_in_the_prefix_alone(prefix: Path) -> None:
    look = (
        "import importlib, pkgutil, sys, mesosctl.runtime\n"
        "for module in pkgutil.walk_packages(mesosctl.runtime.__path__, 'mesosctl.runtime.'):\n"
        "    if not module.name.endswith('__main__'): importlib.import_module(module.name)\n"
        "print(*{module.__file__ for module in sys.modules.values() if getattr(module, '__file__', None)}, sep='\\n')"
    )
    python = prefix / "lib" / "mesosctl" / "bin" / "python3"
    done = subprocess.run([python, "-I", "-c", look], capture_output=True, text=True, check=True)
    outside = [path for path in done.stdout.splitlines() if not path.startswith(str(prefix))]
    assert not [path for path in outside if "site-packages" in path or str(PACKAGE) in path]


def test_it_looks_like_mesos_own_install(prefix: Path) -> None:
    files = {str(path.relative_to(prefix)) for path in prefix.rglob("*") if "lib/mesosctl/lib" not in str(path)}
    parts = ("masters", "agents", "slaves", "cluster")
    scripts = {f"sbin/mesos-{verb}-{part}.sh" for verb in ("start", "stop") for part in parts}
    programs = {"sbin/mesos-master", "sbin/mesos-agent", "sbin/mesos-slave", "libexec/mesos/mesos-executor"}
    templates = {f"etc/mesos/mesos-{name}-env.sh.template" for name in ("master", "agent", "slave", "deploy")}
    assert scripts | programs | templates | {"sbin/mesos-daemon.sh"} <= files
    assert all((prefix / name).stat().st_mode & 0o111 for name in scripts | programs)


@pytest.mark.needs("shellcheck")
def test_scripts_pass_shellcheck(prefix: Path) -> None:
    scripts = [*prefix.glob("sbin/*"), *prefix.glob("libexec/mesos/*"), *prefix.glob("etc/mesos/*")]
    scripts.append(prefix / "lib" / "mesosctl" / "deploy.sh")
    run = subprocess.run(["shellcheck", *map(str, scripts)], capture_output=True, text=True, check=False)
    assert (run.stdout, run.returncode) == ("", 0)


def test_the_same_content_makes_the_same_bytes(prefix: Path, tmp_path: Path) -> None:
    first, second = bundled.ensure_bundle(HERE, tmp_path / "a"), bundled.ensure_bundle(HERE, prefix.parent)
    assert first.sha256 == second.sha256
    written = first.path.stat().st_mtime_ns
    assert bundled.ensure_bundle(HERE, tmp_path / "a") == first
    assert first.path.stat().st_mtime_ns == written, "packed once"


def test_another_python_is_fetched_for_with_pip(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """No index is asked: what pip is told counts, and that its refusal is told."""
    other = Platform(interpreter="/usr/bin/python3.12", python=(3, 12), architecture="aarch64", libc="glibc 2.34")
    assert not dependencies.installed_fits(other)
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    with pytest.raises(MesosctlError, match=r"for Python 3.12 on aarch64 \(glibc 2.34\)") as told:
        bundled.ensure_bundle(other, tmp_path)
    assert "No matching distribution found" in str(told.value)


OTHER = replace(HERE, interpreter="/usr/bin/python3.99", python=(3, 99))


def wheel(folder: Path, name: str, version: str, *requires: str) -> None:
    """A package with a module of its own name, for every Python."""
    information = f"{name}-{version}.dist-info"
    content = {
        f"{name}.py": "",
        f"{information}/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n"
        + "".join(f"Requires-Dist: {each}\n" for each in requires),
        f"{information}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
    }
    content[f"{information}/RECORD"] = "".join(f"{path},,\n" for path in content)
    with zipfile.ZipFile(folder / f"{name}-{version}-py3-none-any.whl", "w") as archive:
        for path, text in content.items():
            archive.writestr(path, text)


def test_requirements_are_those_of_the_hosts_python_and_machine(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """What only the host's Python needs is fetched though this one does without, and the other way round."""
    index, here = tmp_path / "index", tmp_path / "here"
    index.mkdir()
    requires = [
        'needed_there>=2,<3; python_version == "3.99"',
        'needed_here; python_version < "3.99"',
        f'of_the_machine; platform_machine == "{HERE.architecture}" and sys_platform == "linux"',
        'of_others; platform_machine == "other" or sys_platform == "win32" or implementation_name == "pypy"',
        'of_an_extra; extra == "speedups"',
    ]
    for name in dependencies.DIRECT:
        wheel(index, name, "1.0", *(requires if name == "aiohttp" else []))
        with zipfile.ZipFile(index / f"{name}-1.0-py3-none-any.whl") as archive:
            archive.extractall(here)
        wheel(index, name, "1.1")
    wheel(index, "needed_there", "2.1", 'of_a_patch[more]; python_full_version < "3.99.2"')
    wheel(index, "needed_there", "3.0")
    wheel(index, "of_a_patch", "1.0", 'of_more; extra == "more"')
    for name in ("of_the_machine", "of_more"):
        wheel(index, name, "1.0")
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_FIND_LINKS", str(index))
    monkeypatch.syspath_prepend(here)

    fetched = {each.name: each.version for each in dependencies.fetch(OTHER, tmp_path / "packages")}
    indirect = {"needed_there": "2.1", "of_a_patch": "1.0", "of_more": "1.0", "of_the_machine": "1.0"}
    assert fetched == {**dict.fromkeys(dependencies.DIRECT, "1.0"), **indirect}


def test_pip_settings_for_the_users_own_installations_do_not_apply(tmp_path, monkeypatch):
    wheel(tmp_path, "only", "1.0")
    settings = tmp_path / "pip.conf"
    settings.write_text(
        f"[global]\nno-index = true\nfind-links = {tmp_path}\nrequire-virtualenv = true\n"
        f"[install]\nuser = true\ndry-run = true\nno-binary = :all:\nprefix = {tmp_path}/elsewhere\n"
    )
    monkeypatch.setenv("PIP_CONFIG_FILE", str(settings))
    monkeypatch.setenv("PIP_ROOT", str(tmp_path / "elsewhere"))
    monkeypatch.delenv("PIP_FIND_LINKS", raising=False)
    monkeypatch.setattr(dependencies, "DIRECT", ("only",))

    assert [package.name for package in dependencies.fetch(OTHER, tmp_path / "packages")] == ["only"]
    assert not (tmp_path / "elsewhere").exists()


def test_pip_falls_back_to_the_inventorys_proxy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    proxies = []

    def fail(wanted, folder, packages, environment):
        proxies.append(environment["https_proxy"])
        raise MesosctlError(f"cannot be fetched:\n{proxies[-1]} failed")

    monkeypatch.setattr(dependencies, "_run_pip", fail)
    monkeypatch.setenv("https_proxy", "http://own:1/")
    proxy = Proxy(https=ProxyUrl("http", "declared", 2), username="anna", password=Secret("env:P", "open-sesame"))
    cluster = Cluster(name="c", path=Path("inventory.yaml"), state_dir=tmp_path, hosts=(), proxy=proxy)
    with pytest.raises(MesosctlError, match="through the inventory's proxy") as raised:
        dependencies.fetch(OTHER, tmp_path, cluster)
    assert proxies == ["http://own:1/", "http://anna:open-sesame@declared:2/"]
    assert "open-sesame" not in str(raised.value)


def test_a_build_for_another_python_does_not_fit(tmp_path: Path) -> None:
    assert dependencies.installed_fits(HERE)
    assert not dependencies.installed_fits(OTHER)
    assert not dependencies.installed_fits(replace(HERE, architecture="riscv64"))
    assert not dependencies.installed_fits(replace(HERE, libc="musl"))
    assert not dependencies.installed_fits(replace(HERE, libc="glibc 2.4"))


def host_of(*roles: Role) -> Host:
    return Host(name="h", address="10.0.0.1", roles=frozenset(roles))


@pytest.mark.parametrize(
    ("facts", "path", "package"),
    [
        (make_typical_facts("debian"), "/usr/bin/python3.11", "python3"),
        (make_typical_facts("redhat"), "/usr/bin/python3.12", "python3.12"),
        (
            Facts(
                os_id="ubuntu",
                os_version="22.04",
                family="debian",
                package_manager="apt",
                init="systemd",
                pythons=(("/usr/bin/python3.10", "3.10.12"), ("/usr/local/bin/python3.13", "3.13.1")),
            ),
            "/usr/local/bin/python3.13",
            "",
        ),
    ],
)
def test_the_python_of_a_host(facts: Facts, path: str, package: str) -> None:
    python = choose_python(facts)
    assert python is not None
    assert (python.path, python.package) == (path, package)


def test_only_masters_and_agents_need_one() -> None:
    assert platform_of(host_of(Role.ZOOKEEPER), make_typical_facts("debian")) is None
    assert platform_of(host_of(Role.AGENT), make_typical_facts("debian")) is not None
    alpine = Facts(os_id="alpine", os_version="3.20", family="", package_manager="", init="script")
    assert choose_python(alpine) is None


def test_a_bundle_is_made_for_each_platform(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    made: list[Platform] = []
    monkeypatch.setattr(bundled, "ensure_bundle", lambda platform, *_: made.append(platform))
    hosts = tuple(
        Host(name=name, address=name, roles=frozenset({Role.AGENT if name != "z" else Role.ZOOKEEPER}))
        for name in ("a", "b", "c", "z", "unreachable")
    )
    cluster = Cluster(name="c", hosts=hosts, path=tmp_path, state_dir=tmp_path)
    families = {"a": "debian", "b": "debian", "c": "redhat", "z": "debian"}
    bundled.attach_bundles(cluster, {name: make_typical_facts(family) for name, family in families.items()})
    assert [platform.libc for platform in made] == ["glibc 2.36", "glibc 2.34"]


def test_a_checkout_ships_no_file_that_an_installed_package_lacks(prefix: Path) -> None:
    """Otherwise two control machines with the same version would replace each other's runtime on every run."""
    [package] = prefix.glob("lib/mesosctl/lib/python*/site-packages/mesosctl")
    settings = tomllib.loads((Path(__file__).parents[3] / "pyproject.toml").read_text())
    patterns = ["**/*.py", *settings["tool"]["setuptools"]["package-data"]["mesosctl"]]
    installed = {file for pattern in patterns for file in package.glob(pattern)}
    assert {file for file in package.rglob("*") if file.is_file() and file.suffix != ".pyc"} <= installed
