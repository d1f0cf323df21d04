"""A resource of every kind."""

import shlex
from pathlib import Path

from mesosctl.model.user_account import USUAL_ROOT
from mesosctl.resources import types
from mesosctl.resources.home_files import HomeBlock, HomeFile, HomeFileReverted


def build_resources(path, name, text):
    """Return resources that have this path, and the name or the text wherever a user's data can stand."""
    quoted = shlex.quote(text)
    return [
        types.File(path=path, content=text, owner=name, notify=(name,)),
        types.FileReverted(path=path, notify=(name,)),
        types.Directory(path=path, owner=name, entries=(f"{name}.*",)),
        types.Block(path=path, name=name, content=text, mode="0600"),
        types.SettingLine(path=path, key=name, value=text),
        types.Link(path=path, target=text),
        types.Account(name=name, home=path),
        types.Packages(names=(name,), manager="apt", proxy=(("http_proxy", text),)),
        types.Packages(names=(name,), manager="apt", belongs_to_site=True),
        types.PackageVersions(versions=((name, "1"),), manager="apt"),
        types.Archive(source=Path(name), sha256="0" * 64, path=path),
        types.Service(name=name, ready=f"echo {quoted}", log=path),
        types.ServiceRemoved(name=name, manager="systemd"),
        types.Command(name=name, check=f"grep {quoted} {path}", apply=f"echo {name} >{path}", revert=f"rm {path}"),
        HomeBlock(path=path, name=name, content=text, writer=USUAL_ROOT, warning_if_unwritable=text),
        HomeFile(path=path, content=text, writer=USUAL_ROOT),
        HomeFileReverted(path=path, writer=USUAL_ROOT),
    ]
