"""Two people's changes of one definition, and what the web UI must make of them."""

from typing import Any, NamedTuple

Json = dict[str, Any]


class Merge(NamedTuple):
    base: Json
    mine: Json
    theirs: Json
    merged: Json
    conflicts: tuple[str, ...] = ()


def of_field(name: str, *, conflicts: tuple[str, ...] = (), **versions: Any) -> Merge:
    """Return a case about one field. None stands for a definition without that field."""
    definitions = {side: {} if value is None else {name: value} for side, value in versions.items()}
    return Merge(**definitions, conflicts=conflicts)


HTTP = {"protocol": "HTTP", "path": "/", "timeoutSeconds": 20, "intervalSeconds": 60}
TCP = {"protocol": "TCP", "timeoutSeconds": 20, "intervalSeconds": 60}
QUICK, UP = {"timeoutSeconds": 5}, {"path": "/up"}
A, B, C = ({"name": name, "port": 0} for name in "abc")
UNIQUE, RACK = ["hostname", "UNIQUE"], ["rack", "GROUP_BY", "2"]

MERGES = {
    "the same change": of_field("mem", base=1, mine=2, theirs=2, merged=2),
    "several conflicts": Merge(
        base={"mem": 1, "env": {"A": "1"}},
        mine={"mem": 2},
        theirs={"mem": 3, "env": {"A": "3", "B": "3"}},
        merged={"mem": 2, "env": {"B": "3"}},
        conflicts=("mem", "env.A"),
    ),
    "they remove the only variable": of_field(
        "env", base={"A": "1"}, mine={"A": "1", "B": "2"}, theirs=None, merged={"B": "2"}
    ),
    "both add a first label": of_field(
        "labels", base=None, mine={"a": "1"}, theirs={"b": "2"}, merged={"a": "1", "b": "2"}
    ),
    "they remove the container that I edit": of_field(
        "container",
        base={"type": "DOCKER"},
        mine={"type": "DOCKER", "volumes": []},
        theirs=None,
        merged={"type": "DOCKER", "volumes": []},
        conflicts=("container",),
    ),
    "two fields of an item": of_field(
        "healthChecks", base=[HTTP], mine=[HTTP | QUICK], theirs=[HTTP | UP], merged=[HTTP | QUICK | UP]
    ),
    "one field of an item": of_field(
        "healthChecks",
        base=[TCP, HTTP],
        mine=[TCP, HTTP | UP],
        theirs=[HTTP | QUICK | {"path": "/health"}],
        merged=[HTTP | QUICK | UP],
        conflicts=("healthChecks.0.path",),
    ),
    "they remove the item that I edit": of_field(
        "healthChecks",
        base=[HTTP, TCP],
        mine=[HTTP | UP, TCP],
        theirs=[TCP],
        merged=[HTTP | UP, TCP],
        conflicts=("healthChecks.0",),
    ),
    "I remove the item that they edit": of_field(
        "healthChecks", base=[HTTP], mine=None, theirs=[HTTP | UP], merged=[], conflicts=("healthChecks.0",)
    ),
    "both add an item": of_field("healthChecks", base=[], mine=[HTTP], theirs=[TCP], merged=[TCP, HTTP]),
    "both add the same item": of_field("ports", base=[A], mine=[A, B, C], theirs=[A, B], merged=[A, B, C]),
    "both add the same name": of_field(
        "ports", base=[], mine=[A], theirs=[A | {"port": 80}], merged=[A], conflicts=("ports.0.port",)
    ),
    "I insert at the front": of_field("ports", base=[A], mine=[B, A], theirs=[A, C], merged=[B, A, C]),
    "another name is another item": of_field(
        "ports", base=[A], mine=[A | {"port": 80}], theirs=[B], merged=[B, A | {"port": 80}], conflicts=("ports.1",)
    ),
    "I reorder": of_field("ports", base=[A, B], mine=[B, A], theirs=[A, B, C], merged=[B, A, C]),
    "they reorder": of_field("ports", base=[A, B], mine=[A, B, C], theirs=[B, A], merged=[B, A, C]),
    "both reorder": of_field(
        "ports", base=[A, B, C], mine=[B, A, C], theirs=[A, C, B], merged=[B, A, C], conflicts=("ports",)
    ),
    "a list of names": of_field("dependencies", base=["a", "b"], mine=["a", "b", "c"], theirs=["b"], merged=["b", "c"]),
    "two constraints": of_field("constraints", base=[UNIQUE], mine=[UNIQUE, RACK], theirs=[], merged=[RACK]),
    "a constraint is one value": of_field(
        "constraints",
        base=[RACK],
        mine=[["rack", "MAX_PER", "2"]],
        theirs=[["rack", "GROUP_BY", "3"]],
        merged=[["rack", "MAX_PER", "2"]],
        conflicts=("constraints.0",),
    ),
    "a command line is one value": of_field(
        "args", base=["-n", "1"], mine=["-n", "2"], theirs=["-n", "3"], merged=["-n", "2"], conflicts=("args",)
    ),
}
