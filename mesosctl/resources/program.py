"""Compiles a list of resources (files, packages, services …) into one POSIX sh program for a host.

The program checks each resource, and changes it unless this is a dry run. It prints a line for each, which `reader.py`
parses and documents. The shell functions that do the work are in the `*.sh` files of this folder, which together are
called the "prelude". A program consists of the prelude functions that it needs, and one call for each resource.

A call, also called a "step", begins with the name of a prelude function and the resource's index in the list. The
functions that undo something mostly begin with `un`, as in `undirectory`. In the code below, `_q` quotes one word for
the shell, and `_words` several. A "run" is one execution of a command, which sends programs to many hosts.

The calls are wrapped in `main() { … }; main </dev/null; exit`, so that a program whose transfer is cut off runs
nothing. All files and directories are checked with one `sha256sum` and one `stat`, and all packages with one query.
Only differences cost further processes.
"""

from __future__ import annotations

import functools
import hashlib
import importlib.resources
import re
import shlex
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import groupby

from mesosctl.resources.types import (
    Account,
    Archive,
    Block,
    Command,
    Directory,
    File,
    FileReverted,
    Link,
    Packages,
    PackageVersions,
    Resource,
    Service,
    ServiceRemoved,
    SettingLine,
    Updates,
)
from mesosctl.support.frozen import frozen

PRELUDE_FILES = (
    "prelude",
    "files",
    "blocks",
    "archives",
    "directories",
    "file_checks",
    "package_locks",
    "packages",
    "updates",
    "unmanaged_servers",
    "services",
    "lock",
)
"""The files of the prelude, without their extension."""

_FUNCTION = re.compile(r"^(\w+)\(\) \{(?: .*|\n(?:.*\n)*?\})\n", re.MULTILINE)
"""A definition in the prelude: one line, or all lines up to a closing brace in the first column."""
_FUNCTION_SERIES = re.compile(r"((?:^\w+\(\) \{(?: .*|\n(?:.*\n)*?\})\n)+)", re.MULTILINE)
"""A series of consecutive function definitions."""
_WORD = re.compile(r"(?<![\w$./-])[a-z_]+(?![\w=./\\-])")
"""A word that can be a command, unlike a variable or a part of a path."""
_PLAIN_CHECK = re.compile(r"(\[|grep -qs?|cmp -s)( '[^']*'| [\w./:=!\]-]+)+( 2>/dev/null)?")
"""A check that is one silent command with literal arguments, and so needs no subshell."""

STATE_DIR = "/var/lib/mesosctl"
"""The host's folder for everything that `reset` needs to undo changes. The prelude calls it `$S`."""

SAFE_PATH = re.compile(r"/[A-Za-z0-9_.,:@%+=/~-]*")
"""The paths that are allowed. The program uses paths unquoted in lists, so any other path raises ValueError."""


@frozen(kw_only=True)
class Mode:
    """The mode of a program: whether it changes the host or is a dry run, and whether it applies or undoes."""

    write: bool
    """If False, the program only reports what it would change."""
    revert: bool = False
    """Undo the resources instead of applying them."""
    diff: bool = False
    """Print the old content of files, so that diffs can be made."""
    only_restarts: bool = False
    """A dry run that only has to report which services would restart, and the state of services with a quorum.

    It may report other resources as up to date.
    """
    before_writing: bool = False
    """A dry run whose result decides which hosts get a writing program.

    It also finds the services that such a program would have to wait for.
    """
    asks_members: bool = True
    """Whether a dry run asks the members of a service with a quorum, such as ZooKeeper, whether they lead or follow.

    If the order of restarts is derived from the dry run, it must ask. Otherwise all members would restart at once.
    """


PLAN = Mode(write=False, diff=True)
APPLY = Mode(write=True)
RESTARTS = Mode(write=False, only_restarts=True)


@frozen(kw_only=True)
class Lock:
    """The lock that a writing program takes or renews on its host.

    `run` is the id of the run, `control_machine` the machine on which it was started, and `client` its process id
    there. `seconds` is how long the lock lasts without being renewed. `owner` is shown to others who find the host
    locked, and `action` is the run's name in the host's log of changes.
    """

    run: str
    control_machine: str
    seconds: int
    owner: str
    action: str = ""
    client: int = 0
    held: bool = False
    """Whether the run already holds this lock. If so and the lock is gone, the program fails instead of retaking it."""


def compile_program(
    resources: Sequence[Resource],
    mode: Mode,
    *,
    nonce: str,
    step_timeout: int,
    lock: Lock | None = None,
    unlock: bool = False,
    dirty: frozenset[str] = frozenset(),
) -> str:
    """Return the text of the program that checks, changes or undoes these resources on a host.

    `nonce` is a random word with which the program begins each line of its output. `step_timeout` is the limit, in
    seconds, for one package or service step. `dirty` lists the services that earlier stages of a dry run would restart.
    With `unlock`, the lock is released when the program ends, even if it fails.
    """
    # Set the variables that the prelude reads.
    # Set the variables that the prelude reads. `open_state` reads the host's notes about earlier changes.
    body = [f"wants_diffs={int(mode.diff)} limit={step_timeout} dirty={_q(' '.join(sorted(dirty)))}\nopen_state\n"]
    if lock and mode.write:
        body.append(_compile_log_variables(resources, lock))
    # The prelude needs the list of all directories in which services keep data or logs.
    service_directories = [item.path for item in resources if isinstance(item, Directory) and item.entries]
    if service_directories and not mode.revert:
        body.append(f"managed={_q(' '.join(service_directories))}\n")
    if mode.only_restarts:
        body.append("only_restarts=1\n")
    if mode.before_writing:
        body.append("before_writing=1\n")

    if mode.revert:
        body += _compile_revert_steps(resources)
    else:
        to_compile = resources if mode.write else [_strip_for_dry_run(item, mode) for item in resources]
        body += _compile_steps(to_compile, write=mode.write)
    return assemble(body, nonce=nonce, write=mode.write, lock=lock, unlock=unlock)


def _strip_for_dry_run(item: Resource, mode: Mode) -> Resource:
    """Return the resource without the fields that a dry run does not use.

    The proxy is removed too, because its exported variables would also affect the checks of later resources.
    """
    if isinstance(item, Command):
        return replace(item, apply="")
    if isinstance(item, Packages):
        return replace(item, proxy=(), may_go_early=False)
    if isinstance(item, PackageVersions):
        return replace(item, proxy=())
    if isinstance(item, Service):
        ready = item.ready if mode.before_writing and item.start else ""
        return replace(item, ready=ready, needs="", member=item.member if mode.asks_members else "")
    return item


def _compile_log_variables(resources: Sequence[Resource], lock: Lock) -> str:
    """Return the shell variables for the host's log of changes: who makes this run, and the name of each resource."""
    by = "\t".join((lock.run, lock.owner, lock.action))
    return " ".join([f"by={_q(by)}", *(f"id_{index}={_q(item.id)}" for index, item in enumerate(resources))]) + "\n"


def assemble(body: Sequence[str], *, nonce: str, write: bool, lock: Lock | None = None, unlock: bool = False) -> str:
    """Return a whole program for the shell code in `body`.

    It begins with the prelude functions that the code calls, takes the host's lock if one is given, and ends its output
    with the line `NONCE end`.
    """
    # The prelude calls the nonce `n`, and `w` says whether the program may write.
    parts = ["main() {\n", f"n={nonce} w={int(write)}\n"]
    if lock:
        words = (lock.run, lock.control_machine, lock.seconds, lock.owner, lock.client, lock.action, int(lock.held))
        parts.append(f"releasing={'1' if unlock else ''}\ntake_lock {_words(*map(str, words))}\n")
    parts += body
    # `speak` prints the result lines that are still buffered.
    parts.append('speak\nprintf "%s end\\n" "$n"\n}\nmain </dev/null; exit\n')
    called: frozenset[str] = frozenset().union(*map(_find_called_functions, parts))
    return "".join([_build_prelude(called), *parts])


def without_comments(script: str) -> str:
    """Return a script without its blank lines and comment lines. No quoted text in it may contain such lines."""
    return re.sub(r"(?m)^[ \t]*(#.*)?\n", "", script)


def without_indentation(script: str) -> str:
    """Return a script without the tabs that begin its lines, to send less. No quoted text may depend on those tabs."""
    return re.sub(r"(?m)^\t+", "", script)


@functools.cache
def _load_prelude() -> tuple[str, dict[str, str]]:
    """Return the prelude's top-level statements, and the definitions of its functions by name."""
    folder = importlib.resources.files(__package__)
    text = without_comments("".join(folder.joinpath(f"{name}.sh").read_text() for name in PRELUDE_FILES))
    return _FUNCTION.sub("", text), {match[1]: without_indentation(match[0]) for match in _FUNCTION.finditer(text)}


@functools.lru_cache(maxsize=1024)  # most steps are the same on many hosts
def _find_called_functions(text: str) -> frozenset[str]:
    """Return the prelude functions that this shell code may call: all whose name occurs in it as a word."""
    _, functions = _load_prelude()
    return frozenset(functions.keys() & _WORD.findall(text))


@functools.cache
def _build_prelude(called: frozenset[str]) -> str:
    """Return the prelude with only the `called` functions, and those that they call in turn.

    Its size matters, because every program of a run carries its own copy, and bash reads it one byte at a time.
    """
    statements, functions = _load_prelude()
    needed = called.union(*(_find_called_functions(functions[name]) for name in called))
    if needed != called:
        return _build_prelude(needed)
    return statements + "".join(text for name, text in functions.items() if name in needed)


def _compile_steps(resources: Sequence[Resource], *, write: bool) -> Iterator[str]:
    """Yield the shell code that checks the resources in order, and changes them if `write` is set.

    Consecutive files and directories are handled as one batch.
    """
    yield _compile_query_lists(resources)
    variables = _find_repeated_functions(resources)
    yield from (f"{name}={_q(text)}\n" for text, name in variables.items())

    for batched, group in groupby(enumerate(resources), key=lambda item: isinstance(item[1], File | Directory)):
        if batched:
            batch = [(index, item) for index, item in group if isinstance(item, File | Directory)]
            yield from _compile_batch(batch, write=write)
            continue

        for index, resource in group:
            if isinstance(resource, Command):
                yield _compile_command(resource, index, variables)
                continue
            early_packages = ""
            if isinstance(resource, Packages):
                early_packages = _compile_early_packages(resource, resources[index + 1 :])
            yield _hide_old_content(resource, f"{_compile_apply(resource, index)}{early_packages}\n")


def _find_repeated_functions(resources: Sequence[Resource]) -> dict[str, str]:
    """Find the function definitions that occur in several `Command` scripts, and map each to a variable name.

    The program then carries each definition only once, as text in that variable. Each command evaluates the text in its
    own subshell, so the names of different commands' functions cannot clash.
    """
    scripts = (script for item in resources if isinstance(item, Command) for script in (item.check, item.apply))
    # The pieces at odd indices are the definitions.
    counts = Counter(definitions for script in scripts for definitions in _split_at_functions(script)[1::2])
    return {text: f"functions_{number}" for number, (text, count) in enumerate(counts.items()) if count > 1}


@functools.lru_cache(maxsize=256)
def _split_at_functions(script: str) -> Sequence[str]:
    """Split a script into pieces. Those at odd indices are series of function definitions."""
    return _FUNCTION_SERIES.split(script)


def _compile_command(item: Command, index: int, variables: Mapping[str, str]) -> str:
    """Return the call for a `Command`. Repeated function definitions are replaced by their `variables`."""

    def quote_script(script: str) -> str:
        return "".join(
            f'"${variables[piece]}"' if piece in variables else _q(piece) for piece in _split_at_functions(script)
        )

    # The last argument tells the prelude that the check needs no subshell.
    plain = " 1" if _PLAIN_CHECK.fullmatch(item.check) else ""
    check, apply = quote_script(item.check), quote_script(item.apply)
    return f"command_ {index} {check} {apply} {_q(_services(item))}{plain}\n"


def _compile_query_lists(resources: Sequence[Resource]) -> str:
    """Return the shell variables that list all paths and all packages, so that their state can be read at once."""
    paths = [_safe_path(item.path) for item in resources if isinstance(item, File | Directory)]
    packages = [item for item in resources if isinstance(item, Packages)]
    has_one_manager = len({item.manager for item in packages}) == 1
    names = [name for item in packages for name in item.names] if has_one_manager else []
    return f"all_paths={_q(' '.join(paths))} all_packages={_q(' '.join(names))}\n"


def _compile_early_packages(first: Packages, later: Sequence[Resource]) -> str:
    """Return extra arguments for the `packages` call of `first`: the later packages that can be installed with it.

    Only apt gets any. With dnf, installing Python may upgrade OpenSSL and break sshd, which must not happen before the
    earlier resources have succeeded.
    """
    if first.manager != "apt":
        return ""

    source = (first.manager, first.proxy, first.local_source)
    arguments = ""
    for item in later:
        if not (isinstance(item, Packages) and item.may_go_early):
            continue
        if (item.manager, item.proxy, item.local_source) == source:
            arguments += f" {_words(' '.join(item.names), _services(item))}"
    return arguments


def _compile_revert_steps(resources: Sequence[Resource]) -> Iterator[str]:
    """Yield the shell code that undoes the resources, from last to first.

    Services that mesosctl does not own, but whose configuration it changes (a running Docker), come last. They are
    restarted once all of that configuration has been undone.
    """
    indexed = list(enumerate(resources))
    foreign_services = [item for item in indexed if isinstance(item[1], Service) and item[1].only_if_installed]
    own = [item for item in reversed(indexed) if item not in foreign_services]
    for index, resource in [*own, *foreign_services]:
        undone = replace(resource, notify=resource.list_notified(revert=True))
        yield _hide_old_content(undone, f"{_compile_revert(undone, index)}\n")


def _compile_batch(batch: list[tuple[int, File | Directory]], *, write: bool) -> Iterator[str]:
    """Yield the calls for a batch of files and directories. `flush` moves the new files into place together."""
    yield f"files {_q(' '.join(_safe_path(item.path) for _, item in batch))}\n"
    for index, item in batch:
        yield (
            _compile_directory(item, index)
            if isinstance(item, Directory)
            else _hide_old_content(item, _compile_file(item, index, write))
        )
    if write:
        yield "flush\n"


def _hide_old_content(item: Resource, step: str) -> str:
    """Return the call `step`, wrapped so that it does not print the old content if that is secret or not needed.

    The old content is not needed for a `FileReverted`, which gets no diff.
    """
    hush = isinstance(item, FileReverted) or (isinstance(item, File | Block) and item.secret)
    return f"hush=1\n{step}hush=\n" if hush else step


def _compile_directory(item: Directory, index: int) -> str:
    words = _words(
        _format_mode(item), _owner(item), _safe_path(item.path), _services(item), format_entries(item.entries)
    )
    return f"put_directory {index} {words}\n"


@functools.lru_cache(maxsize=1024)  # most files are the same on many hosts
def _compile_file(item: File, index: int, write: bool) -> str:
    """Return the code that checks a file and, with `write`, writes it to the temporary file `$t` if it differs."""
    digest = hashlib.sha256(item.content.encode()).hexdigest()
    mode, owner = _format_mode(item), _owner(item)
    # A new file gets its mode from the umask if possible, which saves starting chmod. A umask can only take away from
    # 0666, so a mode with further bits (such as execute) does need chmod.
    mode_bits = int(mode, 8)
    needs_chmod = mode_bits & ~0o666 != 0
    umask = 0o077 if needs_chmod else 0o666 & ~mode_bits
    words = _words(digest, mode, owner, _safe_path(item.path), _escape_path(item.path), _services(item), f"{umask:03o}")
    if not write:
        return f"put_file {index} {words}\n"

    steps = [] if owner == "root:root" else [f'chown {_q(owner)} "$t"']
    if needs_chmod:
        steps.append(f'chmod {mode} "$t"')
    steps.append(f'printf %s {_q(item.content)} >"$t"')
    # `put_file` succeeds if the file has to be written, and `written` is told whether that worked.
    return f"if put_file {index} {words}; then\n{' && '.join(steps)}\nwritten $? {index}\nfi\n"


def _format_mode(item: File | Directory) -> str:
    """The mode as `stat -c %a` prints it."""
    return item.mode.lstrip("0") or "0"


def _owner(item: File | Directory | Block | Archive) -> str:
    return f"{item.owner}:{item.group}"


_q = shlex.quote


def _words(*words: str) -> str:
    """Return the arguments quoted for the shell, separated by spaces."""
    return " ".join(_q(word) for word in words)


def _services(item: Resource) -> str:
    """Return the services to restart when the resource changes, separated by spaces."""
    return " ".join(item.notify)


def _safe_path(path: str) -> str:
    """Return the path unchanged. Raises ValueError if it could not be used unquoted."""
    if not SAFE_PATH.fullmatch(path):
        raise ValueError(f"unsafe path {path!r}")
    return path


def format_entries(entries: Sequence[str]) -> str:
    """Return `Directory.entries`, the patterns for what a service writes there, as the prelude expects them.

    Raises ValueError for an unsafe pattern, such as one that could match the directory itself or everything in it.
    """
    for entry in entries:
        if not re.fullmatch(r"\.?\w[\w.*?-]+(/\.?[\w*][\w.*?-]*)*(/(\+[\w.]+|-)?)?", entry):
            raise ValueError(f"unsafe pattern {entry!r}")
    return " ".join(entries)


def _escape_path(path: str) -> str:
    """Return the file name under which the host keeps the original of a path."""
    return path.replace("/", "%")


def _escape_regex(key: str) -> str:
    """Return a basic regular expression that matches the key literally."""
    return re.sub(r"([.\[\]*^$/\\])", r"\\\1", key)


def format_block(item: Block) -> str:
    """Return the block as it stands in the file, with its markers but no final newline, or "" if it is empty."""
    begin, end = _format_markers(item)
    content = item.content.rstrip("\n")
    return f"{begin}\n{content}\n{end}" if content else ""


def _format_markers(item: Block) -> tuple[str, str]:
    return f"{item.comment} BEGIN mesosctl {item.name}", f"{item.comment} END mesosctl {item.name}"


def _compile_block(item: Block, text: str, index: int) -> str:
    begin, end = _format_markers(item)
    words = _words(_safe_path(item.path), item.name, begin, end, text, item.mode, _owner(item), _services(item))
    return f"block {index} {words}"


@functools.singledispatch
def _compile_apply(resource: Resource, index: int) -> str:
    """Return the prelude call that applies a resource. The functions below register one for each type."""
    raise TypeError(f"no program for {type(resource).__name__}")


@functools.singledispatch
def _compile_revert(resource: Resource, index: int) -> str:
    """Return the prelude call that undoes a resource. The functions below register one for each type."""
    raise TypeError(f"no program for {type(resource).__name__}")


# Undoing a file or a link is the same call as applying a `FileReverted`.
@_compile_revert.register(File)
@_compile_revert.register(Link)
@_compile_revert.register(FileReverted)
@_compile_apply.register
def _(item: FileReverted, index: int) -> str:
    return f"restore {index} {_words(_safe_path(item.path), _escape_path(item.path), _services(item))}"


@_compile_revert.register
def _(item: Directory, index: int) -> str:
    return f"undirectory {index} {_words(_safe_path(item.path), format_entries(item.entries))}"


@_compile_apply.register
def _(item: Block, index: int) -> str:
    return _compile_block(item, format_block(item), index)


@_compile_revert.register
def _(item: Block, index: int) -> str:
    return _compile_block(item, "", index)


@_compile_apply.register
def _(item: SettingLine, index: int) -> str:
    line = f"{item.key}={item.value}"
    return f"setting {index} {_words(_safe_path(item.path), item.key, line, _escape_regex(item.key), _services(item))}"


@_compile_revert.register
def _(item: SettingLine, index: int) -> str:
    return f"unsetting {index} {_words(_safe_path(item.path), item.key, _escape_regex(item.key), _services(item))}"


@_compile_apply.register
def _(item: Link, index: int) -> str:
    return f"link {index} {_words(_safe_path(item.path), item.target, _services(item))}"


@_compile_apply.register
def _(item: Account, index: int) -> str:
    return f"account {index} {_words(item.name, item.home)}"


@_compile_revert.register
def _(item: Account, index: int) -> str:
    return f"say {index} ok kept"


@_compile_apply.register
def _(item: Packages, index: int) -> str:
    local = f"local_source={_q(item.local_source)}; " if item.local_source else ""
    words = _words(item.manager, " ".join(item.names), " ".join(item.may_remove), _services(item))
    return f"{_format_exports(item)}{local}packages {index} {words}"


@_compile_revert.register
def _(item: Packages, index: int) -> str:
    return f"unpackages {index} {_words(item.manager, ' '.join(item.names))}"


@_compile_apply.register
def _(item: PackageVersions, index: int) -> str:
    versions = " ".join(f"{name}={version}" for name, version in item.versions)
    return f"{_format_exports(item)}package_versions {index} {_words(item.manager, versions, _services(item))}"


@_compile_revert.register
def _(item: PackageVersions, index: int) -> str:
    return f"say {index} ok kept"


@_compile_apply.register
def _(item: Updates, index: int) -> str:
    return f"{_format_exports(item)}os_updates {index} {_words(item.manager, ' '.join(item.held))}"


def _format_exports(item: Packages | PackageVersions | Updates) -> str:
    """Return the shell code that exports the proxy variables for the package manager."""
    return "".join(f"export {name}={_q(value)}; " for name, value in item.proxy)


@_compile_apply.register
def _(item: Archive, index: int) -> str:
    return f"archive {index} {_words(item.sha256, _safe_path(item.path), _owner(item), _services(item), item.warm_up)}"


@_compile_revert.register
def _(item: Archive, index: int) -> str:
    return f"unarchive {index} {_words(_safe_path(item.path))}"


@_compile_apply.register
def _(item: Service, index: int) -> str:
    seconds = str(item.ready_timeout)
    switches = (item.only_if_installed, item.restart, item.start)
    words = (
        item.name,
        item.manager,
        item.ready,
        seconds,
        *(str(int(switch)) for switch in switches),
        item.member,
        item.log,
        item.needs,
        str(item.port),
    )
    return f"service {index} {_words(*words)}"


@_compile_revert.register
def _(item: Service, index: int) -> str:
    # Another program's service is not removed. It only has to restart with the undone configuration.
    return _compile_apply(item, index) if item.only_if_installed else _compile_service_revert(item, index)


@_compile_revert.register(ServiceRemoved)
def _compile_service_revert(item: Service | ServiceRemoved, index: int) -> str:
    # The last argument says whether to enable the units again that this service has replaced.
    return f"unservice {index} {_words(item.name, item.manager, '1')}"


@_compile_apply.register
def _(item: ServiceRemoved, index: int) -> str:
    return f"unservice {index} {_words(item.name, item.manager, '0')}"


@_compile_revert.register
def _(item: Command, index: int) -> str:
    return f"uncommand {index} {_words(item.revert_if or item.check, item.revert, _services(item))}"
