"""An administrator who edits a host's shared files at random, and notices if one of those edits is lost."""

import itertools
from fnmatch import fnmatch

from tests.integration.site_edits.formats import FORMATS, OLDER_PROXIES

REPLACED_FILES = ("*/sources.list.d/*", "*/yum.repos.d/*", "*/ld.so.conf.d/*")
"""An older file of the same name is an older source of the same software. `bootstrap` sets it aside until `reset`."""


def find_format(path):
    return next(file_format for pattern, file_format in FORMATS.items() if fnmatch(path, pattern))


class Administrator:
    def __init__(self, host, paths, random):
        self.host = host
        self.random = random
        self.numbers = itertools.count()
        self.settings = {path: {} for path in (*paths, *OLDER_PROXIES)}
        """By path, the settings that must be in effect, each with the kind of edit that has added it."""
        self.links = set()
        self.set_aside = set()
        """The settings of `REPLACED_FILES` that may be missing until the next `reset`."""
        self.is_bootstrapped = False

        self.older_proxies = {}
        """By path, the settings that must be back whenever mesosctl has no proxy on the host."""
        for path, text in OLDER_PROXIES.items():
            if random.random() < 0.6:
                host.write(path, f"{text}\n")
                self.older_proxies[path] = set(find_format(path).read(host.locate(path)))

    def edit_files(self):
        """Edit about half of the files."""
        edits = [self.add_setting, self.edit_copy, self.replace_file, self.move_behind_link]
        for path in self.settings:
            if self.random.random() < 0.6:
                [edit] = self.random.choices(edits, weights=[6, 2, 1, 2])
                edit(path)

    def add_setting(self, path, file=None, kind="added"):
        file = file or self.host.locate(path)
        file.parent.mkdir(parents=True, exist_ok=True)
        is_own_file = not self.is_bootstrapped or self.set_aside & set(find_format(path).read(file))
        setting = find_format(path).add(file, next(self.numbers), self.random)
        self.settings[path][setting] = kind
        if (is_own_file or kind == "replaced") and any(fnmatch(path, pattern) for pattern in REPLACED_FILES):
            self.set_aside.add(setting)

    def edit_copy(self, path):
        """Add a setting to the copy in which mesosctl keeps the site's part of a file."""
        copies = self.list_copies(path)
        self.add_setting(path, *((copies[0], "added to the copy") if copies else ()))

    def replace_file(self, path):
        """Rewrite the whole file, as Puppet does."""
        # mesos.conf has no heading by which mesosctl could tell its own line from the site's only line.
        if self.host.locate(path).exists() and "ld.so" not in path:
            self.host.write(path, "")
            self.settings[path].clear()
            self.older_proxies.pop(path, None)
            self.add_setting(path, kind="replaced")

    def move_behind_link(self, path):
        file = self.host.locate(path)
        self.add_setting(path)
        if not file.is_symlink():
            target = file.rename(file.with_name(f".site{next(self.numbers)}"))
            file.symlink_to(target.name)
            self.links.add(path)

    def list_copies(self, path):
        file = self.host.locate(path)
        return sorted(file.parent.glob(f"{file.stem}-former*{file.suffix}"))

    def find_losses(self, command):
        """Yield a text for each edit that this command has lost."""
        if command in ("bootstrap", "reset"):
            self.is_bootstrapped = command == "bootstrap"

        for path, expected in self.settings.items():
            files = [self.host.locate(path), *self.list_copies(path)]
            present = {setting for file in files for setting in find_format(path).read(file)}
            if self.is_bootstrapped:
                present |= self.set_aside
            elif any(fnmatch(path, pattern) for pattern in REPLACED_FILES):
                self.set_aside |= expected.keys()

            for setting in sorted(expected.keys() - present):
                yield f"{path} has lost a setting ({expected.pop(setting)}): {setting}"
            if command in ("proxy unset", "reset") and not self.older_proxies.get(path, set()) <= present:
                yield f"{path} has lost its older proxy: {self.older_proxies.pop(path)}"
            if path in self.links and not files[0].is_symlink():
                self.links.remove(path)
                yield f"{path} is no longer a link"
