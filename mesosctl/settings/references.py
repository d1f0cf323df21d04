"""Reads the secrets of an inventory, and resolves the paths of the files that the inventory refers to.

The inventory normally has only a *reference* to a secret: `env:NAME` or `file:PATH`. Only this module resolves
references. Its error messages never contain a secret's value. But they quote the inventory's line, so
`reader.hide_rest_of_line` is called wherever a line may have a secret.

Not every command needs every secret, so the subclasses of `SecretKind` differ in when a missing value is an error.
"""

import codecs
import os
import re
from dataclasses import replace
from pathlib import Path
from typing import Any, Protocol

from mesosctl.errors import UsageError
from mesosctl.settings import nodes
from mesosctl.settings.kinds import Free, Kind, describe_node
from mesosctl.settings.reader import KeyPath, SettingsReader
from mesosctl.settings.values import Secret
from mesosctl.support import user_files

LITERAL = "literal"
"""The reference of a `Secret` that is written in the inventory itself."""
PLAIN_TEXT_WARNING = "the inventory contains a secret in plain text"
_VARIABLE_WITH_DEFAULT = re.compile(r"\$\{([A-Za-z_][A-Za-z0-9_]*):-([^}]*)\}")
_SHELL_VARIABLE = re.compile(r"\$[A-Z_][A-Z0-9_]*|\$\{[A-Za-z_][A-Za-z0-9_]*\}")
_SECRET_WORD = re.compile(r'credential|secret|passw|keytab|token|api_?key|"auth"', re.IGNORECASE)
MARATHON_SECRETS = ("http_credentials", "mesos_authentication_secret", "ssl_keystore_password")
"""Flags of Marathon whose value is a secret."""


class SecretKind(Kind):
    """Reads a reference to a secret into a `Secret`. Any other text is taken as the secret itself, with a warning."""

    expected = "env:NAME or file:PATH"
    note = expected
    secret = True
    _is_cluster_password = True
    """Whether this is a password that mesosctl writes to the hosts."""

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        if not isinstance(node, nodes.Scalar) or node.null or not node.text:
            reader.hide_rest_of_line(node.mark)
            is_empty_text = isinstance(node, nodes.Scalar) and not node.null
            what = "empty" if is_empty_text else describe_node(node)
            return reader.error(node.mark, f"`{path[-1]}` is {what}", expected=self.expected)

        scheme, _, rest = node.text.partition(":")
        if scheme == "env":
            return self._read_variable(rest, node, reader)
        if scheme == "file":
            return self._read_file(rest, node, reader)
        return read_literal_secret(node.text, node.mark, path, reader)

    def schema(self) -> dict[str, Any]:
        return {"type": "string", "minLength": 1}

    def _is_required(self, reader: SettingsReader) -> bool:
        """Whether a missing value is an error. Otherwise the `Secret` gets the value None."""
        return reader.require_secrets

    def _read_variable(self, name: str, node: nodes.Scalar, reader: SettingsReader) -> Any:
        if not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_]*", name):
            return reader.error(node, "`env:` needs the name of a variable", expected="env:NAME")
        value = os.environ.get(name) or None
        if value is None and self._is_required(reader):
            return reader.error(node, f"the environment variable {name} is not set", expected=f"export {name}=…")
        return self._create_secret(f"env:{name}", value, node, reader)

    def _read_file(self, path_text: str, node: nodes.Scalar, reader: SettingsReader) -> Any:
        """Return the `Secret` in the file at `path_text`, without a final line break, or report an error.

        An unreadable or empty file is an error only if the secret is required. A warning is reported if other users can
        access the file.
        """
        reference = f"file:{path_text}"
        if not path_text or not path_text.isprintable():
            return reader.error(node, "`file:` needs a path", expected="file:PATH")

        path = register_file(path_text, node.mark, reader)
        try:
            with user_files.open_source(path) as file:
                if os.fstat(file.fileno()).st_mode & 0o077:
                    reader.warning(node, f"{path} can be read by others", expected=f"chmod 600 {path}")
                data = user_files.read_stream(file, str(path), user_files.SECRET)
            value = user_files.decode(data, str(path))
        except user_files.UnreadableFile as error:
            message = f"the secret cannot be read from {path}: {error.reason}"
            if self._is_required(reader):
                return reader.error(node, message)
            # It is normal that a secret which this command does not need is missing on this machine.
            if not isinstance(error.__cause__, OSError):
                reader.warning(node, message)
            return Secret(reference, None, path)

        if self._is_cluster_password and data.startswith(codecs.BOM_UTF8):
            message = (
                f"the byte-order mark in {path} is not part of the password, but it was up to mesosctl 0.12. "
                "If such a release has set the password, `bootstrap` changes it on the hosts"
            )
            reader.warning(node, message, expected="UTF-8 without a byte-order mark, which ends this warning")

        value = _remove_line_end(value)
        if not value and self._is_required(reader):
            return reader.error(node, f"the secret file {path} is empty")
        secret = self._create_secret(reference, value or None, node, reader)
        return replace(secret, file=path) if isinstance(secret, Secret) else secret

    def _create_secret(self, reference: str, value: str | None, node: nodes.Scalar, reader: SettingsReader) -> Any:
        if value is not None and not _is_one_line(value):
            return reader.error(node, f"the secret of {reference} has more than one line of text")
        return Secret(reference, value)


class LoginSecretKind(SecretKind):
    """A password or passphrase for SSH or sudo.

    An SSH key is often enough, so this secret may be missing until a login really needs it.
    """

    _is_cluster_password = False

    def _is_required(self, reader: SettingsReader) -> bool:
        return reader.require_logins


class ProxyPasswordKind(SecretKind):
    """The proxy's password. It may be missing if the command neither configures nor tests the proxy."""

    def _is_required(self, reader: SettingsReader) -> bool:
        return reader.require_secrets and reader.uses_proxy


class CopiedSecretKind(SecretKind):
    """A secret that mesosctl copies to hosts. It may be missing for commands that configure no host."""

    def _is_required(self, reader: SettingsReader) -> bool:
        return reader.require_secrets and reader.copies_secrets


SECRET = SecretKind()
COPIED_SECRET = CopiedSecretKind()
LOGIN_SECRET = LoginSecretKind()
PROXY_PASSWORD = ProxyPasswordKind()


class PemSecretKind(CopiedSecretKind):
    """A secret that may have several lines, such as a private key in PEM format."""

    _is_cluster_password = False

    def _create_secret(self, reference: str, value: str | None, node: nodes.Scalar, reader: SettingsReader) -> Any:
        # The file may have been joined from several, each with its own byte-order mark.
        return Secret(reference, value and value.replace("\ufeff", ""))


class MarathonFlagValue(Free):
    """Reads the value of one of Marathon's flags as text.

    A flag in `MARATHON_SECRETS` is read as a reference to a secret, and the result is the secret's value. An empty
    list means "no value", like `null`.
    """

    def schema(self) -> dict[str, Any]:
        return {"type": [*super().schema()["type"], "array"], "maxItems": 0}

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        if path[-1] not in MARATHON_SECRETS:
            is_empty_list = isinstance(node, nodes.Sequence) and not node.items
            return "" if is_empty_list else super().read(node, path, reader)
        secret = SecretKind().read(node, path, reader)
        if not isinstance(secret, Secret):
            return secret  # An error has been reported.
        return secret.value or ""


def may_contain_secret(name: str, value: str) -> bool:
    """Whether the value of a setting may contain a secret, judging by the setting's name and the value's form.

    A value that is a path, a boolean or a number is not a secret, even if the name contains a word such as "password".
    """
    # A URL with credentials.
    if re.search(r"://[^/]*@", value):
        return True
    # JSON, in which any field may be a secret.
    if value.lstrip().startswith(("{", "[")):
        return _SECRET_WORD.search(name + value) is not None
    return _SECRET_WORD.search(name) is not None and not re.fullmatch(r"/.*|file://.*|true|false|[0-9]*", value)


def read_literal_secret(
    value: str, mark: nodes.Mark, path: KeyPath, reader: SettingsReader, expected: str = SecretKind.expected
) -> Any:
    """Return a secret that is written in the inventory itself, and warn that it is in plain text."""
    reader.hide_rest_of_line(mark)
    if not _is_one_line(value):
        return reader.error(mark, f"`{path[-1]}` has more than one line of text", expected=SecretKind.expected)
    reader.warning(mark, PLAIN_TEXT_WARNING, expected=expected)
    if _SHELL_VARIABLE.fullmatch(value):
        reader.refuse(mark, "this secret looks like a variable, but is used as it is written", expected=expected)
    return Secret(LITERAL, value)


def read_secret_reference(reference: str, *, option: str | None = None) -> Secret:
    """Return the secret for a reference from the command line. `option` names the option in error messages.

    Raises UsageError if the text is not a reference, or if the secret is unreadable, empty or has several lines.
    """
    scheme, _, rest = reference.partition(":")
    if scheme == "env" and rest:
        value = os.environ.get(rest)
    elif scheme == "file" and rest:
        try:
            value = _remove_line_end(user_files.read_text(resolve_path(rest, Path()), user_files.SECRET))
        except user_files.UnreadableFile as error:
            raise UsageError(f"the secret {reference} cannot be read: {error.reason}") from None
    else:
        raise UsageError(f"write a secret as a reference: {SecretKind.expected}", where=option)

    if not value or not _is_one_line(value):
        raise UsageError(f"the secret {reference} is empty, or more than one line of text")
    return Secret(reference, value)


def resolve_path(text: str, folder: Path) -> Path:
    """Return the file that a path in the inventory refers to. A relative path starts at `folder`.

    `~` is the home directory. `${NAME:-DEFAULT}` is the environment variable NAME, or DEFAULT if the variable is unset
    or empty.
    """
    text = _VARIABLE_WITH_DEFAULT.sub(lambda variable: os.environ.get(variable[1]) or variable[2], text)
    try:
        return folder / Path(text).expanduser()
    # The user in `~user` does not exist.
    except RuntimeError:
        return folder / text


def register_file(text: str, mark: nodes.Mark, reader: SettingsReader) -> Path:
    """Resolve the path of a file that the inventory refers to, record the path in `reader.files`, and return it.

    `mark` is where the path is written. The files are recorded because whoever copies the inventory to another machine
    needs them too.
    """
    path = resolve_path(text, mark.file.absolute().parent if mark.file else reader.folder)
    reader.files[path] = None
    if mark.file:
        reader.files_by_shared_file.setdefault(mark.file, set()).add(path)
    return path


class HasSecrets(Protocol):
    """The part of a cluster's interface that lists its secrets.

    The real class is in `mesosctl.model`. Importing it here would create an import cycle.
    """

    def list_secrets(self) -> list[Secret]: ...


def list_secret_texts(cluster: HasSecrets) -> tuple[str, ...]:
    """Return the texts that must be masked in output, the longest first.

    These are the values of all secrets. If a secret has several lines, as a PEM key does, each long line of its body is
    included separately too.
    """
    texts: set[str] = set()
    for secret in cluster.list_secrets():
        if secret.value:
            texts.add(secret.value)
            texts |= {line for line in secret.value.splitlines() if len(line) > 16 and not line.startswith("-----")}
    return tuple(sorted(texts, key=lambda text: (-len(text), text)))


def _remove_line_end(text: str) -> str:
    """Return a file's text without its final line break. A single line also loses the blank lines after it."""
    line, _, rest = text.replace("\r", "\n").partition("\n")
    return text.removesuffix("\n").removesuffix("\r") if rest.strip() else line


def _is_one_line(value: str) -> bool:
    return not any(character in "\r\n\0" for character in value)
