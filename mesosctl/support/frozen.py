"""Frozen dataclasses that are cheap to define.

Python compiles six methods for each frozen dataclass, and a command defines more than a hundred of them before it does
anything. Here `__init__` is compiled when it is first called, and the other methods are shared.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import MISSING, FrozenInstanceError, dataclass, field, fields
from operator import attrgetter
from typing import Any, TypeVar, dataclass_transform

Kind = TypeVar("Kind")


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def frozen(*, kw_only: bool = False) -> Callable[[type[Kind]], type[Kind]]:
    """Like `dataclass(frozen=True, slots=True)`, but without `InitVar`. Subclasses need this decorator too."""

    def define(declared: type[Kind]) -> type[Kind]:
        declared.__doc__ = declared.__doc__ or declared.__name__  # or Python makes one from the signature
        made: Any = dataclass(slots=True, kw_only=kw_only, init=False, eq=False, repr=False)(declared)
        significant = [member for member in fields(made) if member.compare]
        compared = attrgetter("__class__", *(member.name for member in significant))
        hashed = attrgetter("__class__", *(member.name for member in significant if member.hash is not False))

        def first_init(self: object, /, *args: object, **kwargs: object) -> None:
            made.__init__ = _compile_init(made)
            made.__init__(self, *args, **kwargs)

        def equals(self: object, other: object) -> bool:
            return compared(self) == compared(other) if other.__class__ is self.__class__ else NotImplemented

        methods = {"__init__": first_init, "__eq__": equals, "__hash__": lambda self: hash(hashed(self))}
        shared = {"__repr__": _repr, "__setattr__": _refuse, "__delattr__": _refuse, "__setstate__": _restore}
        for name, method in (*methods.items(), *shared.items()):
            if name not in vars(made):
                setattr(made, name, method)
        return made  # type: ignore[no-any-return]

    return define


def _compile_init(kind: type[Any]) -> Any:
    scope: dict[str, Any] = {"_set": object.__setattr__, "_missing": MISSING}
    positional, keywords, body = ["self"], list[str](), []
    for member in fields(kind):
        value, default = member.name, ""
        if member.default_factory is not MISSING:
            scope[f"_new_{member.name}"], default = member.default_factory, "=_missing"
            value = f"_new_{member.name}()" + (f" if {value} is _missing else {value}" if member.init else "")
        elif member.default is not MISSING:
            scope[f"_default_{member.name}"], default = member.default, f"=_default_{member.name}"
            value = value if member.init else f"_default_{member.name}"
        elif not member.init:
            continue
        if member.init:
            (keywords if member.kw_only else positional).append(member.name + default)
        body.append(f"_set(self, {member.name!r}, {value})")
    body.append("self.__post_init__()" if hasattr(kind, "__post_init__") else "pass")
    parameters = [*positional, "*", *keywords] if keywords else positional
    exec(f"def __init__({', '.join(parameters)}): {'; '.join(body)}", scope)
    scope["__init__"].__qualname__ = f"{kind.__qualname__}.__init__"
    return scope["__init__"]


def _repr(self: Any) -> str:
    shown = ", ".join(f"{member.name}={getattr(self, member.name)!r}" for member in fields(self) if member.repr)
    return f"{type(self).__qualname__}({shown})"


def _refuse(self: object, name: str, *_: object) -> None:
    raise FrozenInstanceError(f"cannot change the field {name!r}")


def _restore(self: object, state: tuple[None, dict[str, object]]) -> None:
    """For `copy` and `pickle`."""
    for name, value in state[1].items():
        object.__setattr__(self, name, value)
