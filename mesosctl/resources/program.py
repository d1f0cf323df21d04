"""Compiles a list of resources (files, packages, services …) into one POSIX sh program for a host.

The program checks whether each resource is in its desired state. Unless it is a dry run, it also changes the resources
that differ. It prints a result line for each resource; `reader.py` documents and parses those lines.

A program has two parts:

1. The "prelude" defines the shell functions that do the work. `prelude.py` selects them.
2. The "steps" are calls of those functions, one for each resource. The first argument is always the resource's index in
   the list, as in `account 3 mesos /var/lib/mesos`. Most functions that undo a resource begin with `un`, as in
   `undirectory`.

The steps are wrapped in `main() { … }; main </dev/null; exit`, so that nothing is executed if the program's transfer is
cut off. To start few processes, the program checks all files and directories with one `sha256sum` and one `stat`, and
all packages with one query.
"""

import functools
import hashlib
import importlib.resources
import re
import shlex
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import groupby
from typing import TypeGuard

from mesosctl.model.user_account import UserAccount
from mesosctl.resources.abbreviations import LONGEST_SENT_TEXT, abbreviate
from mesosctl.resources.home_files import HomeBlock, HomeFile, HomeFileReverted
from mesosctl.resources.prelude import build_prelude, define_functions
from mesosctl.resources.shell_syntax import parse_script, without_comments
from mesosctl.resources.types import (
    Account,
    Archive,
    Block,
    Command,
    Directory,
    File,
    FileReverted,
    Link,
    PackageProgram,
    Packages,
    PackageVersions,
    Resource,
    Service,
    ServiceRemoved,
    SettingLine,
    Updates,
)
from mesosctl.support.frozen import frozen

_PLAIN_CHECK = re.compile(r":|true|(\[|grep -qs?|cmp -s)( '[^']*'| [\w./:=!\]-]+)+( 2>/dev/null)?")
"""Matches a `Command.check` that is one silent command with literal arguments. Such a check needs no subshell."""

STATE_DIR = "/var/lib/mesosctl"
"""The folder in which a host keeps what `mesosctl reset` needs to undo changes. The prelude calls it `$S`."""
APPLIED_SETTINGS = f"{STATE_DIR}/settings.json"
"""The settings of the last successful run on a host. See `operations/settings_edit.py`."""
DIGEST_KEY = f"{STATE_DIR}/settings.key"
"""On a master, the key for the hashes of the secrets among those settings."""

PACKAGE_BY_CONFFILE = {
    "/etc/wgetrc": "wget",
    "/etc/default/docker": "docker.io",
    "/etc/init.d/zookeeper": "zookeeperd",
}
"""The files that mesosctl may create although a Debian package ships them. See `conffiles.sh`."""

SAFE_PATH = re.compile(r"/[A-Za-z0-9_.,:@%+=/~-]*")
"""Matches the paths that a resource may have. The program puts paths into lists without quoting them."""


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
    """Whether the purpose of this dry run is only to plan the restarts of services.

    The program then finds out which services would restart, and which servers are leaders (see `asks_members`). To save
    time, it may report any resource as up to date if the resource has no bearing on restarts.
    """
    before_writing: bool = False
    """Whether this dry run decides which hosts the following real run can skip, because they have nothing to do.

    The program then also reports services that need no change, but are not ready yet. The real run must wait for such a
    service, and so must not skip the service's host.
    """
    asks_members: bool = True
    """Whether a dry run asks each member of a quorum, such as a ZooKeeper server, if it is the leader or a follower.

    Members are restarted one at a time, and the answers decide the order. So this field must be True if restarts are
    planned from the dry run. Without the answers, all members would restart at once.
    """


PLAN = Mode(write=False, diff=True)
APPLY = Mode(write=True)
RESTARTS = Mode(write=False, only_restarts=True)


@frozen(kw_only=True)
class Lock:
    """The lock that a program takes or renews before it changes its host.

    The lock belongs to a "run", which is one execution of a mesosctl command. A run sends several programs to each
    host, one after another.
    """

    run: str
    """The id of the run."""
    control_machine: str
    """The machine on which mesosctl was started."""
    seconds: int
    """How long the lock lasts if it is not renewed."""
    owner: str
    """The text that is shown to other operators who find the host locked."""
    action: str = ""
    """What the run does, such as `bootstrap`. The host writes this text into its log of changes."""
    control_pid: int = 0
    """The process id of the mesosctl command on `control_machine`."""
    held: bool = False
    """Whether the run has taken this lock earlier. If the lock has disappeared since then, the program fails."""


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

    `nonce` is a random word. The program prints it at the start of each output line. `step_timeout` is the limit, in
    seconds, for one package or service step. With `unlock`, the lock is released when the program ends, even if the
    program fails.

    `dirty` has the names of services that a dry run must report as needing a restart. It is needed because a host gets
    several programs in turn. The dry run of one program may find that zoo.cfg would change, while ZooKeeper's service
    is checked by a later program.
    """
    # Set the variables that the prelude reads. The function `open_state` loads the host's record of earlier changes.
    body = [f"wants_diffs={int(mode.diff)} limit={step_timeout} dirty={_q(' '.join(sorted(dirty)))}\nopen_state\n"]
    if lock and mode.write:
        body.append(_compile_log_variables(resources, lock))
        # These change a host without recording its settings. The file goes first, because they may be interrupted.
        if mode.revert or lock.action in ("rollback", "ansible"):
            body.append(f"[ ! -e {APPLIED_SETTINGS} ] || rm -f {APPLIED_SETTINGS} {DIGEST_KEY}\n")
    # A directory for a service's data or logs has `entries`: patterns for the files that the service writes. The
    # prelude treats everything else in that directory as somebody else's files. But the directory of one service may
    # lie inside the directory of another. So the shell variable `managed` lists all these directories, and the prelude
    # does not count them as somebody else's.
    data_directories = [item.path for item in resources if isinstance(item, Directory) and item.entries]
    if data_directories and not mode.revert:
        body.append(f"managed={_q(' '.join(data_directories))}\n")
    body.append(declare_own_lines(resources))
    if mode.only_restarts:
        body.append("only_restarts=1\n")
    if mode.before_writing:
        body.append("before_writing=1\n")

    if not mode.write:
        resources = [_reduce_to_check(item, mode) for item in resources]
    body += _compile_revert_steps(resources) if mode.revert else _compile_steps(resources, write=mode.write)
    evaluated = [script for item in resources for script in _list_scripts(item, revert=mode.revert)]
    return assemble_program(body, nonce=nonce, write=mode.write, lock=lock, unlock=unlock, evaluated=evaluated)


def declare_own_lines(resources: Sequence[Resource]) -> str:
    """Return the assignment that gives `find_own_lines` the patterns of these resources, or "" if they have none."""
    entries = "".join(
        f"\n{item.path}\n{item.own_lines.headers}\n{item.own_lines.pattern}"
        for item in resources
        if isinstance(item, File | FileReverted | Block) and item.own_lines
    )
    return f"declared_lines={_q(entries)}\n" if entries else ""


def _list_scripts(item: Resource, *, revert: bool) -> tuple[str, ...]:
    """Return the fields of a resource that its step runs as shell code. All other fields are data."""
    if isinstance(item, Command):
        return (item.revert_if or item.check, item.revert) if revert else (item.check, item.apply)
    if isinstance(item, Service):
        return (item.ready, item.needs, item.member)
    return ()


def _reduce_to_check(item: Resource, mode: Mode) -> Resource:
    """Return the resource without the fields that only a real run needs.

    For package resources, clearing `proxy` also prevents a side effect. The program would otherwise export the proxy
    variables, which would affect the checks of later resources.
    """
    if isinstance(item, Command):
        # The check of a revert only asks whether there is a script.
        return replace(item, apply="", revert=":" if item.revert else "")
    if mode.revert:
        return item

    if isinstance(item, File) and item.merge:
        item = replace(item, merge=None)
    if isinstance(item, Block | HomeFile) and len(item.content) > LONGEST_SENT_TEXT:
        return replace(item, content=abbreviate(format_block(item) if isinstance(item, Block) else item.content))
    if isinstance(item, Packages):
        return replace(item, proxy=(), may_go_early=False)
    if isinstance(item, PackageVersions):
        return replace(item, proxy=())
    if isinstance(item, Service):
        # `ready`, `needs` and `member` are shell commands. They test whether the service is ready, whether the services
        # that it depends on are up, and whether it is the leader of its quorum.
        ready = item.ready if mode.before_writing and item.start else ""
        return replace(item, ready=ready, needs="", member=item.member if mode.asks_members else "")
    return item


def _compile_log_variables(resources: Sequence[Resource], lock: Lock) -> str:
    """Return the shell variables for the host's log of changes: who makes this run, and the name of each resource."""
    run_description = "\t".join((lock.run, lock.owner, lock.action))
    return (
        " ".join([f"by={_q(run_description)}", *(f"id_{index}={_q(item.id)}" for index, item in enumerate(resources))])
        + "\n"
    )


def assemble_program(
    body: Sequence[str],
    *,
    nonce: str,
    write: bool,
    lock: Lock | None = None,
    unlock: bool = False,
    evaluated: Sequence[str] = (),
) -> str:
    """Return a whole program for the shell code in `body`.

    The program defines the prelude functions that `body` calls, takes the host's lock if `lock` is given, and runs
    `body`. Its last line of output is `NONCE end`. Without `write`, it gets no function that changes resources.

    Each item of `body` must consist of whole commands. Quoted text counts as data, so `evaluated` must list any scripts
    that `body` passes to `eval`.
    """
    # The prelude calls the nonce `n`, and `w` says whether the program may write.
    parts = ["main() {\n", f"n={nonce} w={int(write)}\n"]
    if lock:
        words = (
            lock.run,
            lock.control_machine,
            lock.seconds,
            lock.owner,
            lock.control_pid,
            lock.action,
            int(lock.held),
        )
        parts.append(f"releasing={'1' if unlock else ''}\ntake_lock {_quote_words(*map(str, words))}\n")

    parts += body
    # The prelude buffers result lines. Its function `speak` prints what is left in the buffer.
    parts.append('speak\nprintf "%s end\\n" "$n"\n}\nmain </dev/null; exit\n')

    return "".join([build_prelude([*parts, *evaluated], write=write), *parts])


def format_command_as(account: UserAccount, *words: str) -> str:
    """Return shell code with which root runs a command with an account's rights, for use outside a program."""
    definitions = define_functions(frozenset({"as_owner"}))
    return f"{definitions}as_owner {account.uid}:{account.gid} {_quote_words(*words)}"


def format_write_test(writer: UserAccount | None, path: str) -> str:
    """Return shell code that prints why a `HomeBlock` with this writer and path would be skipped, or nothing."""
    definitions = define_functions(frozenset({"find_write_obstacle"}))
    return f"{definitions}find_write_obstacle {_quote_words(path, *_describe_writer(writer))}"


def _describe_writer(writer: UserAccount | None) -> tuple[str, str]:
    """Return the arguments UID:GID and HOME of the functions in `home_files.sh`."""
    return (f"{writer.uid}:{writer.gid}", writer.home) if writer else ("0:0", "")


@functools.cache
def read_script(path: str) -> str:
    """Return the shell script at `path` in the package `mesosctl`, such as "tasks/proxy/ca.sh", byte for byte."""
    return importlib.resources.files("mesosctl").joinpath(path).read_text()


@functools.cache
def read_compact_script(path: str) -> str:
    """Return the script at `path` without its blank lines and comment lines, so that less has to be sent."""
    return without_comments(read_script(path))


def _compile_steps(resources: Sequence[Resource], *, write: bool) -> Iterator[str]:
    """Yield the shell code that checks the resources in order, and changes them if `write` is set.

    Consecutive files and directories are handled as one batch.
    """
    yield _compile_query_lists(resources)
    # Store shell functions that several commands share in variables, so that their text is sent only once.
    variable_by_definitions = _find_repeated_functions(resources)
    yield from (f"{name}={_q(text)}\n" for text, name in variable_by_definitions.items())

    # Alternate between series of files and directories, which are batched, and series of other resources.
    for batched, group in groupby(enumerate(resources), key=lambda item: _is_batched(item[1])):
        if batched:
            batch = [(index, item) for index, item in group if isinstance(item, File | Directory)]
            yield from _compile_batch(batch, write=write)
            continue

        for index, resource in group:
            if isinstance(resource, Command):
                yield _compile_command(resource, index, variable_by_definitions)
                continue
            early_packages = ""
            if isinstance(resource, Packages) and not resource.belongs_to_site:
                early_packages = _compile_early_packages(resource, resources[index + 1 :])
            yield _add_step_variables(resource, f"{_compile_apply(resource, index)}{early_packages}\n")


def _is_batched(item: Resource) -> TypeGuard[File | Directory]:
    """Return whether root checks this resource together with the other files and directories."""
    return isinstance(item, File | Directory) and not isinstance(item, HomeFile)


def _find_repeated_functions(resources: Sequence[Resource]) -> dict[str, str]:
    """Return a variable name for each series of function definitions that is repeated in the `Command` scripts.

    The keys of the result are the texts of those series. The program carries each text only once, in the shell variable
    of that name. Each command evaluates the text in its own subshell, so functions of different commands cannot clash.
    """
    scripts = (script for item in resources if isinstance(item, Command) for script in (item.check, item.apply))
    counts = Counter(text for script in scripts for defines, text in _split_at_functions(script) if defines)
    return {text: f"functions_{number}" for number, (text, count) in enumerate(counts.items()) if count > 1}


@functools.lru_cache(maxsize=256)
def _split_at_functions(script: str) -> Sequence[tuple[bool, str]]:
    """Return the parts of a script, and for each whether it is a series of function definitions."""
    series = groupby(parse_script(script), key=lambda piece: bool(piece.function))
    return [(defines, "".join(piece.text for piece in pieces)) for defines, pieces in series]


def _compile_command(item: Command, index: int, variable_by_definitions: Mapping[str, str]) -> str:
    """Return the step for a `Command`, which is a resource with its own scripts to check and to apply it.

    `variable_by_definitions` is the result of `_find_repeated_functions`. Where a script contains one of those series
    of function definitions, the step refers to the shell variable instead.
    """

    def quote_script(script: str) -> str:
        quoted = "".join(
            f'"${variable_by_definitions[piece]}"' if piece in variable_by_definitions else _q(piece)
            for _, piece in _split_at_functions(script)
        )
        return quoted or "''"

    # The last argument tells the prelude that the check needs no subshell.
    plain = " 1" if _PLAIN_CHECK.fullmatch(item.check) else ""
    check, apply = quote_script(item.check), quote_script(item.apply)
    return f"command_ {index} {check} {apply} {_q(_format_notified(item))}{plain}\n"


def _compile_query_lists(resources: Sequence[Resource]) -> str:
    """Return the shell variables that list all paths and all packages, so that their state can be read at once."""
    paths = [_require_safe_path(item.path) for item in resources if _is_batched(item)]
    packages = [item for item in resources if isinstance(item, Packages)]
    has_one_manager = len({item.manager for item in packages}) == 1
    names = [name for item in packages for name in item.names] if has_one_manager else []
    return f"all_paths={_q(' '.join(paths))} all_packages={_q(' '.join(names))}\n"


def _compile_early_packages(first: Packages, later: Sequence[Resource]) -> str:
    """Return extra arguments for the step of `first`, so that it also installs the packages of later resources.

    A later resource is included if it permits this (`may_go_early`), and has the same package source as `first`. One
    large transaction is faster than several small ones.

    This is done only with apt. With dnf, installing a package is riskier: Python, for example, may pull in a newer
    OpenSSL that breaks sshd. So with dnf, packages are installed only after all earlier resources have succeeded.
    """
    if first.manager != "apt":
        return ""

    source = (first.manager, first.proxy, first.local_source)
    arguments = ""
    for item in later:
        if not (isinstance(item, Packages) and item.may_go_early):
            continue
        if (item.manager, item.proxy, item.local_source) == source:
            arguments += f" {_quote_words(' '.join(item.names), _format_notified(item))}"
    return arguments


def _compile_revert_steps(resources: Sequence[Resource]) -> Iterator[str]:
    """Yield the shell code that undoes the resources, from last to first.

    Services that belong to other software, such as a Docker that mesosctl only configures, are moved to the end. They
    then restart after all of their configuration has been undone. Such services have `only_if_installed` set.
    """
    indexed = list(enumerate(resources))
    foreign_services = [item for item in indexed if isinstance(item[1], Service) and item[1].only_if_installed]
    other_resources = [item for item in reversed(indexed) if item not in foreign_services]
    for index, resource in [*other_resources, *foreign_services]:
        # A revert restarts more services than `notify` lists: it includes the services whose restart was postponed.
        undone = replace(resource, notify=resource.list_notified(revert=True))
        yield _add_step_variables(undone, f"{_compile_revert(undone, index)}\n")


def _compile_batch(batch: list[tuple[int, File | Directory]], *, write: bool) -> Iterator[str]:
    """Yield the calls for a batch of files and directories. The last call, `flush`, moves all new files into place."""
    yield f"files {_q(' '.join(_require_safe_path(item.path) for _, item in batch))}\n"
    for index, item in batch:
        yield (
            _compile_directory(item, index)
            if isinstance(item, Directory)
            else _add_step_variables(item, _compile_diversion(item.path, index) + _compile_file(item, index, write))
        )
    if write:
        yield "flush\n"


def _add_step_variables(item: Resource, step: str) -> str:
    """Return the shell code `step`, surrounded by the variables that apply only to this resource.

    The step of a file or block normally prints the old content, for a diff. The shell variable `hush` turns that off.
    It is set for secret content, and for a `FileReverted`, which never gets a diff.
    """
    if isinstance(item, File | FileReverted) and (merge := item.merge):
        variables = f"merge_source={merge.source_sha256} merge_undo={merge.undo} merge_remainder={_q(merge.remainder)}"
        step = f"{variables}\n{step}merge_source= merge_undo=\n"

    is_hidden = isinstance(item, FileReverted) or (isinstance(item, File | Block) and item.secret)
    return f"hush=1\n{step}hush=\n" if is_hidden else step


def _compile_diversion(path: str, index: int) -> str:
    """Return the call that precedes writing a package's configuration file, or "" for any other file."""
    return f"divert_conffile {index} {path} {PACKAGE_BY_CONFFILE[path]}\n" if path in PACKAGE_BY_CONFFILE else ""


def _compile_diversion_removal(path: str, index: int) -> str:
    """Return the call that follows restoring a package's configuration file, or "" for any other file."""
    return f"\nundivert_conffile {index} {path}" if path in PACKAGE_BY_CONFFILE else ""


def _compile_directory(item: Directory, index: int) -> str:
    words = _quote_words(
        _format_mode(item),
        _format_owner(item),
        _require_safe_path(item.path),
        _format_notified(item),
        format_entries(item.entries),
    )
    return f"put_directory {index} {words}\n"


@functools.lru_cache(maxsize=1024)  # most files are the same on many hosts
def _compile_file(item: File, index: int, write: bool) -> str:
    """Return the code that checks a file and, with `write`, writes it to the temporary file `$t` if it differs."""
    digest = hashlib.sha256(item.content.encode()).hexdigest()
    mode, owner = _format_mode(item), _format_owner(item)
    # A new file gets its mode from the umask if possible, which saves starting chmod. A umask can only take away from
    # 0666, so a mode with further bits (such as execute) does need chmod.
    mode_bits = int(mode, 8)
    needs_chmod = mode_bits & ~0o666 != 0
    umask = 0o077 if needs_chmod else 0o666 & ~mode_bits
    words = _quote_words(
        digest,
        mode,
        owner,
        _require_safe_path(item.path),
        _escape_path(item.path),
        _format_notified(item),
        f"{umask:03o}",
    )
    if not write:
        return f"put_file {index} {words}\n"

    write_commands = [] if owner == "root:root" else [f'chown {_q(owner)} "$t"']
    if needs_chmod:
        write_commands.append(f'chmod {mode} "$t"')
    write_commands.append(f'printf %s {_q(item.content)} >"$t"')
    # `put_file` compares the file, and returns true if the file needs writing. The write commands then run, and
    # `written` gets their exit status, so that it can report a failure.
    return f"if put_file {index} {words}; then\n{' && '.join(write_commands)}\nwritten $? {index}\nfi\n"


def _format_mode(item: File | Directory | Block) -> str:
    """Return the mode as `stat -c %a` prints it: without leading zeros."""
    return item.mode.lstrip("0") or "0"


def _format_owner(item: File | Directory | Block | Archive) -> str:
    return f"{item.owner}:{item.group}"


_q = shlex.quote


def _quote_words(*words: str) -> str:
    """Return the arguments quoted for the shell, separated by spaces."""
    return " ".join(_q(word) for word in words)


def _format_notified(item: Resource) -> str:
    """Return the services to restart when the resource changes, separated by spaces."""
    return " ".join(item.notify)


def _require_safe_path(path: str) -> str:
    """Return the path unchanged. Raises ValueError if it could not be used unquoted."""
    if not SAFE_PATH.fullmatch(path):
        raise ValueError(f"unsafe path {path!r}")
    return path


def format_entries(entries: Sequence[str]) -> str:
    """Return `Directory.entries` as one text for the prelude. They are patterns for the files that a service writes.

    Raises ValueError for an unsafe pattern, such as a pattern that could match the directory itself or all its
    contents.
    """
    for entry in entries:
        # An entry is a relative path with optional wildcards. Its first name cannot begin with a wildcard. It may end
        # in `/` (a directory with its contents), `/+NAME` (only if the directory contains NAME) or `/-` (only if the
        # directory is empty).
        if not re.fullmatch(r"\.?\w[\w.*?-]+(/\.?[\w*][\w.*?-]*)*(/(\+[\w.]+|-)?)?", entry):
            raise ValueError(f"unsafe pattern {entry!r}")
    return " ".join(entries)


def _escape_path(path: str) -> str:
    """Return the file name under which the host keeps a backup of the original file at `path`."""
    return path.replace("/", "%")


def _escape_regex(key: str) -> str:
    """Return a basic regular expression that matches the key literally."""
    return re.sub(r"([.\[\]*^$/\\])", r"\\\1", key)


def format_block(item: Block) -> str:
    """Return the text of a `Block`: lines that mesosctl manages within a file, enclosed by two marker lines.

    The text includes the markers, and has no final newline. An empty block gives "".
    """
    begin, end = _format_markers(item)
    content = item.content.rstrip("\n")
    return f"{begin}\n{content}\n{end}" if content else ""


def _format_markers(item: Block) -> tuple[str, str]:
    return f"{item.comment} BEGIN mesosctl {item.name}", f"{item.comment} END mesosctl {item.name}"


def _compile_block(item: Block, text: str, index: int) -> str:
    """Return the call that sets the block to `text`. An empty `text` removes the block."""
    begin, end = _format_markers(item)
    words = _quote_words(
        _require_safe_path(item.path),
        item.name,
        begin,
        end,
        text,
        item.mode,
        _format_owner(item),
        _format_notified(item),
    )
    step = f"block {index} {words}"
    return _compile_diversion(item.path, index) + step if text else step + _compile_diversion_removal(item.path, index)


def _format_home_file(item: HomeBlock | HomeFile | HomeFileReverted, warning: str = "") -> str:
    """Return the arguments that all functions of `home_files.sh` begin with. The path may contain spaces."""
    return _quote_words(item.path, *_describe_writer(item.writer), warning)


def _compile_home_block(item: HomeBlock, text: str, index: int, warning: str) -> str:
    """Return the call that sets the block in an account's file to `text`. An empty `text` removes the block."""
    words = _quote_words(_format_mode(item), *_format_markers(item), text, item.own_keys)
    return f"home_block {index} {_format_home_file(item, warning)} {words}"


@functools.singledispatch
def _compile_apply(resource: Resource, index: int) -> str:
    """Return the prelude call that applies a resource. The functions below register one for each type."""
    raise TypeError(f"no program for {type(resource).__name__}")


@functools.singledispatch
def _compile_revert(resource: Resource, index: int) -> str:
    """Return the prelude call that undoes a resource. The functions below register one for each type."""
    raise TypeError(f"no program for {type(resource).__name__}")


# A `FileReverted` asks for the original file to be restored. Undoing a file or a link is therefore the same step.
@_compile_revert.register(File)
@_compile_revert.register(Link)
@_compile_revert.register(FileReverted)
@_compile_apply.register
def _(item: FileReverted, index: int) -> str:
    arguments = _quote_words(_require_safe_path(item.path), _escape_path(item.path), _format_notified(item))
    return f"restore {index} {arguments}{_compile_diversion_removal(item.path, index)}"


@_compile_revert.register
def _(item: Directory, index: int) -> str:
    return f"undirectory {index} {_quote_words(_require_safe_path(item.path), format_entries(item.entries))}"


@_compile_apply.register
def _(item: Block, index: int) -> str:
    return _compile_block(item, format_block(item), index)


@_compile_revert.register
def _(item: Block, index: int) -> str:
    return _compile_block(item, "", index)


@_compile_apply.register
def _(item: HomeBlock, index: int) -> str:
    return _compile_home_block(item, format_block(item), index, item.warning_if_unwritable)


@_compile_revert.register
def _(item: HomeBlock, index: int) -> str:
    return _compile_home_block(item, "", index, warning="")


@_compile_apply.register
def _(item: HomeFile, index: int) -> str:
    words = _quote_words(_format_mode(item), _escape_path(item.path), item.content)
    return f"home_file {index} {_format_home_file(item)} {words}"


@_compile_revert.register(HomeFile)
@_compile_revert.register(HomeFileReverted)
@_compile_apply.register
def _(item: HomeFileReverted, index: int) -> str:
    return f"home_restore {index} {_format_home_file(item)} {_q(_escape_path(item.path))}"


@_compile_apply.register
def _(item: SettingLine, index: int) -> str:
    line = f"{item.key}={item.value}"
    arguments = _quote_words(
        _require_safe_path(item.path), item.key, line, _escape_regex(item.key), _format_notified(item)
    )
    return f"setting {index} {arguments}"


@_compile_revert.register
def _(item: SettingLine, index: int) -> str:
    arguments = _quote_words(_require_safe_path(item.path), item.key, _escape_regex(item.key), _format_notified(item))
    return f"unsetting {index} {arguments}"


@_compile_apply.register
def _(item: Link, index: int) -> str:
    return f"link {index} {_quote_words(_require_safe_path(item.path), item.target, _format_notified(item))}"


@_compile_apply.register
def _(item: Account, index: int) -> str:
    return f"account {index} {_quote_words(item.name, item.home)}"


@_compile_apply.register
def _(item: Packages, index: int) -> str:
    local = f"local_source={_q(item.local_source)}; " if item.local_source else ""
    if isinstance(item, PackageProgram):
        words = _quote_words(*item.names, _require_safe_path(item.path))
        return f"{_format_exports(item)}{local}package_program {index} {words}"
    if item.belongs_to_site:
        words = _quote_words(item.manager, " ".join(item.names), _format_notified(item))
        return f"{_format_exports(item)}{local}site_packages {index} {words}"
    words = _quote_words(item.manager, " ".join(item.names), " ".join(item.may_remove), _format_notified(item))
    return f"{_format_exports(item)}{local}packages {index} {words}"


@_compile_revert.register
def _(item: Packages, index: int) -> str:
    function = "keep_site_packages" if item.belongs_to_site else "unpackages"
    return f"{function} {index} {_quote_words(item.manager, ' '.join(item.names))}"


@_compile_apply.register
def _(item: PackageVersions, index: int) -> str:
    versions = " ".join(f"{name}={version}" for name, version in item.versions)
    arguments = _quote_words(item.manager, versions, _format_notified(item))
    return f"{_format_exports(item)}package_versions {index} {arguments}"


@_compile_revert.register(Account)
@_compile_revert.register(PackageProgram)
@_compile_revert.register(PackageVersions)
def _(item: Account | PackageProgram | PackageVersions, index: int) -> str:
    # These are never undone. The prelude's `say` only prints the result line.
    return f"say {index} ok kept"


@_compile_apply.register
def _(item: Updates, index: int) -> str:
    return f"{_format_exports(item)}os_updates {index} {_quote_words(item.manager, ' '.join(item.held))}"


def _format_exports(item: Packages | PackageVersions | Updates) -> str:
    """Return the shell code that exports the proxy variables for the package manager."""
    return "".join(f"export {name}={_q(value)}; " for name, value in item.proxy)


@_compile_apply.register
def _(item: Archive, index: int) -> str:
    arguments = _quote_words(
        item.sha256, _require_safe_path(item.path), _format_owner(item), _format_notified(item), item.warm_up
    )
    return f"archive {index} {arguments} {int(item.is_complete)}"


@_compile_revert.register
def _(item: Archive, index: int) -> str:
    return f"unarchive {index} {_quote_words(_require_safe_path(item.path))}"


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
    return f"service {index} {_quote_words(*words)}"


@_compile_revert.register
def _(item: Service, index: int) -> str:
    # A service with `only_if_installed` belongs to other software, and is not removed. It only restarts with the
    # restored configuration.
    return _compile_apply(item, index) if item.only_if_installed else _compile_service_revert(item, index)


@_compile_revert.register(ServiceRemoved)
def _compile_service_revert(item: Service | ServiceRemoved, index: int) -> str:
    # The last argument, "1", means: enable again any systemd units that this service had replaced.
    return f"unservice {index} {_quote_words(item.name, item.manager, '1')}"


@_compile_apply.register
def _(item: ServiceRemoved, index: int) -> str:
    return f"unservice {index} {_quote_words(item.name, item.manager, '0')}"


@_compile_revert.register
def _(item: Command, index: int) -> str:
    return f"uncommand {index} {_quote_words(item.revert_if or item.check, item.revert, _format_notified(item))}"
