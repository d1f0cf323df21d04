"""The decorator `@frozen()`, which is `@dataclass(frozen=True, slots=True)` with a shorter import time.

The standard decorator generates and compiles six methods as soon as a class is defined, and the command
`mesosctl bootstrap` defines about 250 dataclasses before it contacts a host. This decorator compiles only `__init__`,
and only when the first instance is created. The other five methods are ordinary functions. `field`, `fields`, `replace`
and `asdict` work as usual.

With the standard decorator, `bootstrap` needs a fifth more CPU time to reach its first connection:

    decorator     minimum    median
    @frozen        861 ms   1090 ms
    @dataclass    1048 ms   1313 ms

These are 20 alternating runs of each, for five hosts, with Python 3.11 and cached bytecode on a busy two-core machine.
To repeat the measurement, let `frozen` return the standard decorator in a copy of the package, and make
`socket.socket.connect` and `connect_ex` end the process. This module is worth keeping as long as it saves more than a
tenth of that CPU time.
"""

from collections.abc import Callable
from dataclasses import MISSING, Field, FrozenInstanceError, dataclass, field, fields
from operator import attrgetter
from typing import Any, dataclass_transform


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def frozen[Kind](*, kw_only: bool = False) -> Callable[[type[Kind]], type[Kind]]:
    """Return a decorator that turns a class into a frozen dataclass with slots.

    Subclasses need this decorator too. `InitVar` is not supported.
    """

    def decorate(declared: type[Kind]) -> type[Kind]:
        # Give the class a docstring. Otherwise `dataclass` would spend time on generating one from the class's
        # signature.
        declared.__doc__ = declared.__doc__ or declared.__name__

        # With these options, `dataclass` collects the fields and adds the slots, but compiles nothing.
        cls = dataclass(slots=True, kw_only=kw_only, init=False, eq=False, repr=False)(declared)

        for name, method in _create_methods(cls).items():
            if name not in vars(cls):
                setattr(cls, name, method)
        return cls

    return decorate


def _create_methods(cls: type[Any]) -> dict[str, Callable[..., object]]:
    """Return the methods of a frozen dataclass, by name."""
    compared_fields = [member for member in fields(cls) if member.compare]
    hashed_fields = [member for member in compared_fields if member.hash is not False]

    # `attrgetter` needs at least one name, and `__class__` provides it for a class without fields.
    compared_values = attrgetter("__class__", *(member.name for member in compared_fields))
    hashed_values = attrgetter("__class__", *(member.name for member in hashed_fields))

    # This stands in for `__init__` until the first instance is created, and then replaces itself by the compiled one.
    def init_first_instance(self: object, /, *args: object, **kwargs: object) -> None:
        cls.__init__ = _compile_init(cls)
        cls.__init__(self, *args, **kwargs)

    def equals(self: object, other: object) -> bool:
        return compared_values(self) == compared_values(other) if other.__class__ is self.__class__ else NotImplemented

    return {
        "__init__": init_first_instance,
        "__eq__": equals,
        "__hash__": lambda self: hash(hashed_values(self)),
        "__repr__": _format_instance,
        "__setattr__": _refuse_change,
        "__delattr__": _refuse_change,
        "__setstate__": _restore_slots,
    }


def _compile_init(cls: type[Any]) -> Any:
    """Generate and compile the `__init__` of a class.

    For the fields `user: str` and `port: int = 22`, its source is:

        def __init__(self, user, port=_default_port):
            _set(self, 'user', user)
            _set(self, 'port', port)
    """
    namespace: dict[str, Any] = {"_set": object.__setattr__, "_missing": MISSING}
    positional = ["self"]
    keyword_only: list[str] = []
    statements: list[str] = []

    for member in fields(cls):
        namespace[f"_default_{member.name}"] = member.default
        namespace[f"_factory_{member.name}"] = member.default_factory
        if member.init:
            (keyword_only if member.kw_only else positional).append(_generate_parameter(member))
        if value := _generate_initial_value(member):
            statements.append(f"_set(self, {member.name!r}, {value})")

    if hasattr(cls, "__post_init__"):
        statements.append("self.__post_init__()")

    parameters = [*positional, "*", *keyword_only] if keyword_only else positional
    body = "\n    ".join(statements or ["pass"])
    exec(f"def __init__({', '.join(parameters)}):\n    {body}", namespace)

    # Python uses this name in the TypeError for wrong arguments.
    namespace["__init__"].__qualname__ = f"{cls.__qualname__}.__init__"
    return namespace["__init__"]


def _generate_parameter(member: Field[Any]) -> str:
    """Return the source of a field's parameter, with its default."""
    if member.default_factory is not MISSING:
        return f"{member.name}=_missing"
    if member.default is not MISSING:
        return f"{member.name}=_default_{member.name}"
    return member.name


def _generate_initial_value(member: Field[Any]) -> str | None:
    """Return the source of the value that `__init__` assigns to a field.

    Return None if the field has neither a parameter nor a default. `__post_init__` must set such a field.
    """
    name = member.name
    if member.default_factory is not MISSING:
        return f"_factory_{name}() if {name} is _missing else {name}" if member.init else f"_factory_{name}()"
    if member.init:
        return name
    if member.default is not MISSING:
        return f"_default_{name}"
    return None


def _format_instance(self: Any) -> str:
    shown = ", ".join(f"{member.name}={getattr(self, member.name)!r}" for member in fields(self) if member.repr)
    return f"{type(self).__qualname__}({shown})"


def _refuse_change(self: object, name: str, *_: object) -> None:
    raise FrozenInstanceError(f"cannot change the field {name!r}")


def _restore_slots(self: object, state: tuple[None, dict[str, object]]) -> None:
    """Fill in the fields of a new instance that `copy` or `pickle` has created.

    By default, these modules would call `__setattr__`, which raises an error in a frozen class.
    """
    _, slots = state
    for name, value in slots.items():
        object.__setattr__(self, name, value)
