"""What releases stored: a folder for each below `tests/data/formats`, whose README.md tells how it was recorded."""

from __future__ import annotations

import gzip
import json
from pathlib import Path
from typing import Any
from urllib.parse import unquote

from tests.helpers.releases import COMMITS

FOLDER = Path(__file__).parents[2] / "data/formats"
FIRST = COMMITS["0.1.0"]
BOOT_ID = "00000000-0000-4000-8000-000000000000"
PASSPHRASE = "for tests only"


def releases(name: str) -> list[str]:
    """The releases of which this file was recorded."""
    having = sorted(path.parent.name for path in FOLDER.glob(f"*/{name}"))
    assert having, name
    return having


def content(release: str, name: str) -> bytes:
    stored = (FOLDER / release / name).read_bytes()
    return gzip.decompress(stored) if name.endswith(".gz") else stored


def copy(release: str, name: str, target: Path) -> Path:
    target.write_bytes(content(release, name))
    return target


def unpack(release: str, name: str, folder: Path) -> Path:
    """Write the files and links of a recorded folder."""
    for relative, held in json.loads(content(release, name)).items():
        path = folder / relative
        path.parent.mkdir(parents=True, exist_ok=True)
        if isinstance(held, str):
            path.write_text(held, errors="surrogateescape")
        else:
            path.symlink_to(held["link"])
    return folder


def messages(release: str) -> list[tuple[str, str]]:
    """What "agent" and "master" said to each other."""
    return [(who, text) for who, text in json.loads(content(release, "protocol.json.gz"))]


def nodes(release: str = FIRST) -> dict[str, bytes]:
    """All lasting nodes of ZooKeeper by path, parents first: below `/mesos` and `/marathon`."""
    texts: dict[str, str] = json.loads(content(release, "zookeeper.json.gz"))
    return {path: texts[path].encode("latin-1") for path in sorted(texts)}


def values_in_zookeeper(path: str, release: str = FIRST) -> dict[str, bytes]:
    """The values by key that are stored below a path."""
    below = ((each.split("/"), value) for each, value in nodes(release).items() if each.startswith(f"{path}/registry/"))
    return {unquote(parts[-1]): value for parts, value in below if len(parts) == len(path.split("/")) + 3}


def lost(old: Any, new: Any, path: str = "") -> list[str]:
    """The places where the plain data `new` lack a key of `old` or have another value. Further keys do no harm."""
    if isinstance(old, dict) and isinstance(new, dict):
        missing = [f"{path}.{key}" for key in old if key not in new]
        return missing + [place for key in old if key in new for place in lost(old[key], new[key], f"{path}.{key}")]
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        return [place for pair in zip(old, new, strict=True) for place in lost(*pair, f"{path}[]")]
    return [] if old == new else [path]
