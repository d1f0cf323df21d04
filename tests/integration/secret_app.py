"""An app that prints digests of its secrets."""

from __future__ import annotations

import hashlib
from pathlib import Path

PASSWORD, CONFIG = b"tr0ub4dor-and-three", b"\xff\0binary-configuration\n"
SMALL = {"cpus": 0.05, "mem": 32}
SOURCES = {"secrets": {"pw": {"source": "store/password"}, "ini": {"source": "/store/app.ini"}}}
VARIABLE = {"PASSWORD": {"secret": "pw"}}
DIGEST = '{ printf %s "$PASSWORD"; cat conf/app.ini; } | sha256sum; exec sleep 1000'
APP = {
    "id": "/store/web",
    "cmd": DIGEST,
    "env": VARIABLE,
    "container": {"volumes": [{"containerPath": "conf/app.ini", "secret": "ini"}]},
    **SMALL,
    **SOURCES,
}


def digests(folder: Path, password: bytes) -> int:
    """How many tasks have printed the digest of this password and the configuration."""
    digest = hashlib.sha256(password + CONFIG).hexdigest()
    outputs = {path.resolve() for path in folder.glob("agent/**/stdout")}
    return sum(digest in path.read_text() for path in outputs)
