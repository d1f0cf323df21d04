"""Postpones loading the system's CA certificates until a connection needs them, so that servers start faster.

aiohttp creates two TLS contexts when it is imported, and reads all of the system's certificates for each. That takes a
sixth of the CPU time that a server needs to start, and most servers never use these contexts. So a server imports its
modules inside a `with defer_loading_certificates()` block (see `imports.py`).
"""

from __future__ import annotations

import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any


class _LazyContext(ssl.SSLContext):
    """A TLS context that loads the system's certificates on first use, and then becomes a plain `ssl.SSLContext`.

    The methods below look recursive, but are not. `_load_certificates` changes the object's class, so the second call
    reaches the method of `ssl.SSLContext`.
    """

    def wrap_bio(self, *arguments: Any, **options: Any) -> ssl.SSLObject:
        _load_certificates(self)
        return self.wrap_bio(*arguments, **options)

    def wrap_socket(self, *arguments: Any, **options: Any) -> ssl.SSLSocket:
        _load_certificates(self)
        return self.wrap_socket(*arguments, **options)


def _load_certificates(context: ssl.SSLContext) -> None:
    """Turn a lazy context into a normal one, and load the system's certificates if it verifies its peers."""
    context.__class__ = ssl.SSLContext
    if context.verify_mode != ssl.CERT_NONE:
        context.set_default_verify_paths()


def _make_lazy(context: ssl.SSLContext) -> None:
    """Turn a context into a `_LazyContext`.

    This function temporarily replaces the method `set_default_verify_paths`, which would load the certificates at once.
    """
    context.__class__ = _LazyContext


@contextmanager
def defer_loading_certificates() -> Iterator[None]:
    """Make the TLS contexts that are created in this block load the system's certificates only when first used."""
    context_class: Any = ssl.SSLContext  # the type checker would not let us replace a method
    context_class.set_default_verify_paths = _make_lazy
    try:
        yield
    finally:
        # `ssl.SSLContext` inherits the real method from its base class, so deleting the replacement restores it.
        del context_class.set_default_verify_paths
