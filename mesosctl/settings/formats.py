"""Parsers for the formats of values in an inventory: names, addresses, paths, URLs, host keys and Mesos resources.

Each `parse_…` function returns the value, normalised if there is more than one way to write it.

Most classes here are kinds, and so are the constants at the end of the module.
"""

import binascii
import os
import re
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple
lazy import ipaddress
lazy import json
lazy import shlex
lazy import ssl
lazy from urllib.parse import unquote

from mesosctl.settings import nodes
from mesosctl.settings.kinds import Free, Integer, Kind, MapOf, ScalarKind, Text, Wrong, describe_node
from mesosctl.settings.reader import INVALID, KeyPath, SettingsReader
from mesosctl.settings.references import register_file
from mesosctl.settings.resource_names import find_intended_resource
from mesosctl.settings.values import ProxyUrl
from mesosctl.support import user_files
from mesosctl.support.file_structure import check_json_limits
lazy from mesosctl.shared import client_tls
lazy from mesosctl.shared.acls import parse_acls

_LABEL = r"[A-Za-z0-9](?:[A-Za-z0-9-]{0,61}[A-Za-z0-9])?"
_HOSTNAME = rf"{_LABEL}(?:\.{_LABEL})*"
_KEY_TYPES = (
    "ssh-ed25519",
    "ecdsa-sha2-nistp256",
    "ecdsa-sha2-nistp384",
    "ecdsa-sha2-nistp521",
    "ssh-rsa",
    "sk-ssh-ed25519@openssh.com",
    "sk-ecdsa-sha2-nistp256@openssh.com",
)


def _check_hostname(text: str) -> str:
    """Return a host name unchanged. Raises `Wrong` if it is too long, or has only digits and dots."""
    if len(text) > 253 or re.fullmatch(r"[0-9.]+", text):
        raise Wrong
    return text


def parse_ip_address(text: str) -> str:
    """Parse an IPv4 or IPv6 address. An IPv6 address is returned in its short form."""
    try:
        return str(ipaddress.ip_address(text))
    except ValueError:
        raise Wrong from None


def parse_address(text: str) -> str:
    """Parse a host name or an IP address. An IPv6 address is returned in its short form, without brackets."""
    bare = text[1:-1] if text.startswith("[") and text.endswith("]") else text
    if ":" in bare or re.fullmatch(r"[0-9.]+", bare):
        try:
            return str(ipaddress.ip_address(bare))
        except ValueError:
            host, _, port = text.rpartition(":")
            if host and port.isdigit() and ":" not in host:
                raise Wrong(f"`{text}` has a port; set ssh.port", host) from None
            raise Wrong from None

    if not re.fullmatch(_HOSTNAME, bare):
        if "/" in bare:
            raise Wrong("a network, not an address" if re.fullmatch(r"[0-9./]+", bare) else "")
        if "_" in bare:
            raise Wrong(suggestion=bare.replace("_", "-").strip("-"))
        raise Wrong
    return _check_hostname(bare)


def parse_web_host(text: str) -> str:
    """Parse `HOST` or `HOST:PORT`, as in the address line of a browser."""
    if match := re.fullmatch(r"https?://([^/?#]+).*", text):
        raise Wrong("the address of a page, not the name of a host", suggestion=match[1])

    match = re.fullmatch(r"(\[[^\]]+\]|[^:]+)(?::([0-9]{1,5}))?", text)
    if not match or not _is_absent_or_valid_port(match[2]):
        raise Wrong

    host, port = parse_address(match[1]), match[2]
    host = f"[{host}]" if ":" in host else host.lower()
    return f"{host}:{port}" if port else host


def _is_absent_or_valid_port(digits: str | None) -> bool:
    return not digits or 1 <= int(digits) <= 65535


def parse_server(text: str) -> str:
    """Parse the name or address of a server outside the cluster. Its name may have underscores and a final dot."""
    if re.fullmatch(r"[\w-]+(\.[\w-]+)*\.?", text, re.ASCII) and re.search("[^0-9.]", text):
        return _check_hostname(text.removesuffix("."))
    return parse_ip_address(text.removeprefix("[").removesuffix("]"))


def parse_host_network(text: str) -> str:
    """Parse an IPv4 network with a prefix of /12 to /24. Loopback, multicast and unspecified networks are refused."""
    try:
        network = ipaddress.IPv4Network(text)
    except ValueError:
        raise Wrong from None

    is_reserved = network.is_loopback or network.is_multicast or network.is_unspecified
    if not 12 <= network.prefixlen <= 24 or is_reserved:
        raise Wrong
    return str(network)


def parse_network(text: str) -> str:
    """Parse a network such as 10.0.0.0/8."""
    try:
        return str(ipaddress.ip_network(text))
    except ValueError:
        pass

    # If only the host bits are wrong, as in 10.0.0.5/8, suggest the network that was probably meant.
    try:
        network = ipaddress.ip_network(text, strict=False)
    except ValueError:
        raise Wrong from None
    raise Wrong("the address has host bits set", str(network))


def parse_directory(text: str) -> str:
    """Parse an absolute path on a host, and return it without surplus slashes. `.` and `..` are refused."""
    parts = [part for part in text.split("/") if part]
    if not text.startswith("/") or any(part in (".", "..") for part in parts):
        raise Wrong
    if not parts:
        raise Wrong("/ belongs to the operating system", expected="a directory below it")
    return "/" + "/".join(parts)


def parse_host_key(text: str) -> str:
    """Parse a public host key, and return its type and base64 text without a comment."""
    key_type, _, rest = text.strip().partition(" ")
    encoded = rest.split(" ", 1)[0]
    if key_type not in _KEY_TYPES:
        # If a key type appears later in the text, this is probably a line from known_hosts, which begins with host
        # names.
        if any(f" {known} " in f"{text} " for known in _KEY_TYPES):
            without_names = text.partition(" ")[2]
            raise Wrong("a host key must not contain host names", suggestion=without_names[:40] + "…")
        raise Wrong

    try:
        blob = binascii.a2b_base64(encoded.encode(), strict_mode=True)
    except binascii.Error, ValueError:
        raise Wrong("the key is incomplete: its base64 text ends early or has invalid characters") from None

    # The decoded key consists of the length of the type's name (4 bytes), the type's name, and at least 32 more bytes.
    name_end = 4 + int.from_bytes(blob[:4], "big")
    if blob[4:name_end] != key_type.encode() or len(blob) < name_end + 32:
        raise Wrong(f"the {key_type} key is incomplete")
    return f"{key_type} {encoded}"


def parse_jump(text: str) -> str:
    """Parse an SSH jump host, `[user@]host[:port]`, or several of these separated by commas."""
    for hop in text.split(","):
        match = re.fullmatch(r"(?:[^@\s:/]+@)?(\[[^\]]+\]|[^@:\s/]+)(?::([0-9]{1,5}))?", hop.strip())
        if not match or not _is_absent_or_valid_port(match[2]):
            raise Wrong
        parse_address(match[1])
    return ",".join(hop.strip() for hop in text.split(","))


def parse_ssh_address(text: str) -> str:
    """Parse `host[:port]`, where the host may be any alias of an OpenSSH configuration."""
    # Several colons without brackets can only be an IPv6 address without a port.
    if text.count(":") > 1 and not text.startswith("["):
        return parse_ip_address(text)
    match = re.fullmatch(r"(?:\[([^\]]+)\]|\w[\w.-]*)(?::([0-9]{1,5}))?", text, re.ASCII)
    if not match or not _is_absent_or_valid_port(match[2]):
        raise Wrong("the user belongs in ssh.user" if "@" in text else "")
    if bracketed_address := match[1]:
        parse_ip_address(bracketed_address)
    return text


def parse_http_url(text: str) -> str:
    """Parse an http(s) address, and return it without a slash at its end."""
    match = re.fullmatch(r"https?://([^/\s@?#]+)(/[^\s?#]*)?", text)
    if not match:
        lacks_only_scheme = re.fullmatch(rf"{_HOSTNAME}(/\S*)?", text) and "." in text
        raise Wrong(suggestion=f"https://{text}" if lacks_only_scheme else "")
    return text.rstrip("/")


def parse_mirror(text: str) -> str:
    """Parse the URL of a registry mirror.

    A path is refused, because older versions of Docker do not start if a mirror's URL has a path.
    """
    address = parse_http_url(text)
    # The scheme, host and port: everything before the third slash.
    server = "/".join(address.split("/")[:3])
    if address != server:
        raise Wrong("the address of a mirror cannot have a path", server)
    if not re.fullmatch(rf"https?://({_HOSTNAME}|\[[0-9A-Fa-f:]+\])(:[0-9]{{1,5}})?", address):
        raise Wrong
    return address


def parse_tarball_location(text: str) -> str:
    """Parse the path or the http(s) address of a tarball."""
    if "://" in text:
        return parse_http_url(text)
    if not re.search(r"\.(tar\.gz|tgz|tar\.xz|tar\.bz2|tar)$", text):
        raise Wrong
    return text


def parse_sha256(text: str) -> str:
    if not re.fullmatch(r"[0-9A-Fa-f]{64}", text):
        raise Wrong
    return text.lower()


class ProxyAddress(NamedTuple):
    """A proxy's URL, and the user name and password if the address in the inventory includes them."""

    url: ProxyUrl
    username: str | None
    password: str | None
    mark: nodes.Mark
    """Where the address is written in the inventory."""


class ProxyAddressKind(ScalarKind):
    """Reads a proxy's address, `http://[user:password@]host:port`.

    Error messages never repeat the address, because the address may contain a password.
    """

    expected = "http://HOST:PORT/ or https://HOST:PORT/"

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        value = super().read(node, path, reader)
        return value if value is INVALID else value._replace(mark=node.mark)

    def parse(self, text: str) -> ProxyAddress:
        """Split the text into the proxy's URL and its credentials. The scheme defaults to http, but a port is required.

        This method does not know where the text is in the inventory. So the result's `mark` is a placeholder, and
        `read` fills in the real position.
        """
        match = re.fullmatch(r"(?:([A-Za-z][A-Za-z0-9+.-]*)://)?(?:(.*)@)?([^@/?#]*)/?", text)
        if not match and re.search(r"\.pac$|/wpad\.dat$", text, re.IGNORECASE):
            expected = "the proxy that the file names after PROXY, as http://HOST:PORT/"
            raise Wrong("this is the address of a PAC file, which the hosts' tools cannot read", expected=expected)
        if not match:
            raise Wrong

        scheme, credentials, server = match[1], match[2], match[3]
        host_and_port = re.fullmatch(r"(\[[^\]]+\]|[^:\[\]]+)(?::([0-9]{1,5}))?", server)
        if not host_and_port:
            raise Wrong
        host, port = parse_server(host_and_port[1]), host_and_port[2]

        if scheme is None and not port:
            raise Wrong
        scheme = scheme or "http"
        if scheme.lower() not in ("http", "https"):
            raise Wrong(f"a proxy of the scheme {scheme} is not supported")
        if not port or not 1 <= int(port) <= 65535:
            raise Wrong("the proxy has no port" if not port else "the proxy's port is out of range")

        username, password = _split_credentials(credentials)
        return ProxyAddress(ProxyUrl(scheme.lower(), host, int(port)), username, password, mark=nodes.Mark(1, 1))

    def schema(self) -> dict[str, Any]:
        return {"type": "string", "pattern": r"^([Hh][Tt][Tt][Pp][Ss]?://)?.+:[0-9]+/?$"}


def _split_credentials(text: str | None) -> tuple[str | None, str | None]:
    """Return the decoded user name and password in a URL's `user[:password]`, with None for a missing part."""
    if text is None:
        return None, None

    username, colon, password = text.partition(":")
    if not username:
        raise Wrong("the proxy's credentials have no user name")
    return unquote(username), unquote(password) if colon else None


class _File(ScalarKind):
    """Reads the path of a file on the machine that runs mesosctl. The file may be missing."""

    expected = "a path on this machine"

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        text = super().read(node, path, reader)
        return (
            INVALID if text is INVALID else self._read_file(register_file(text, node.mark, reader), node.mark, reader)
        )

    def _read_file(self, file: Path, mark: nodes.Mark, reader: SettingsReader) -> Any:
        """Return the key's value for this file, or report an error and return `INVALID`."""
        return file

    def parse(self, text: str) -> str:
        if not text:
            raise Wrong
        return text

    def schema(self) -> dict[str, Any]:
        return {"type": "string", "minLength": 1}


class FilePath(_File):
    """Reads the path of a file, and warns if the file does not exist."""

    def _read_file(self, file: Path, mark: nodes.Mark, reader: SettingsReader) -> Any:
        # `Path.is_file` would raise an error for an impossible name, such as a name that is too long.
        if not os.path.isfile(file):
            reader.warning(mark, f"the file {file} does not exist")
        return file


class FileContent(_File):
    """Reads the file at the given path, and returns its content. `check` raises `Wrong` for invalid content."""

    def __init__(self, expected: str, limit: user_files.SizeLimit, check: Callable[[str], object]) -> None:
        self.expected = expected
        self._limit = limit
        self._check = check

    def _read_file(self, file: Path, mark: nodes.Mark, reader: SettingsReader) -> Any:
        try:
            content = user_files.read_text(file, self._limit)
            self._check(content)
        except (user_files.UnreadableFile, ValueError, Wrong) as error:
            # If the file should contain PEM certificates, the user may have supplied the binary DER format by mistake.
            if "PEM" in self.expected and _is_der(file):
                command = f"openssl x509 -inform der -in {shlex.quote(str(file))} -out certificate.pem"
                return reader.error(mark, f"{file} is in DER format; convert it to PEM: {command}")
            if isinstance(error, user_files.UnreadableFile):
                return reader.error(mark, f"{file} {error.what}", expected=self.expected if error.position else "")
            return reader.error(mark, f"{file} has invalid content", expected=self.expected)
        return content


class _AclFile(FileContent):
    """Also refuses rules with which our masters would not start, and which Apache's would ignore."""

    def _read_file(self, file: Path, mark: nodes.Mark, reader: SettingsReader) -> Any:
        content = super()._read_file(file, mark, reader)
        if isinstance(content, str):
            try:
                parse_acls(content)
            except ValueError as error:
                reader.refuse(mark, f"{file}: {error}", expected="rules in the format of Mesos' flag --acls")
        return content


def _is_der(file: Path) -> bool:
    """Whether a file begins like a binary certificate: with an ASN.1 sequence whose length takes two bytes."""
    with suppress(user_files.UnreadableFile):
        return os.path.isfile(file) and user_files.read_bytes(file, user_files.KEYS).startswith(b"\x30\x82")
    return False


def _check_json_object(content: str) -> None:
    check_json_limits(content, "")
    if not isinstance(json.loads(content), dict):
        raise Wrong


def check_certificates(content: str) -> None:
    """Raise `Wrong` if a text contains no PEM certificate."""
    if "-----BEGIN CERTIFICATE-----" not in content:
        raise Wrong


def extract_certificates(content: str) -> str:
    """Return only the certificates in a PEM text, dropping duplicates and other content such as a private key.

    Raises `Wrong` if there is no certificate, or if one is invalid.
    """
    # Without the cut, each beginning after the last end would search the rest of the text.
    end = "-----END CERTIFICATE-----"
    blocks = re.findall(f"-----BEGIN CERTIFICATE-----.*?{end}", content.rpartition(end)[0] + end, re.DOTALL)
    if not blocks:
        raise Wrong

    # Converting each certificate to DER and back normalises its text, so that duplicates compare equal.
    pems = "".join(dict.fromkeys(ssl.DER_cert_to_PEM_cert(ssl.PEM_cert_to_DER_cert(block)) for block in blocks))
    try:
        client_tls.create_context(ca_pem=pems)
    except ssl.SSLError, ValueError:
        raise Wrong from None
    return pems


class TarballFile(Text):
    """Reads the location of a tarball: an http(s) URL, or an existing local file, whose path is made absolute."""

    def __init__(self) -> None:
        super().__init__("a .tar.gz file: a path, or an http or https address", parse=parse_tarball_location)

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        text = super().read(node, path, reader)
        if text is INVALID or "://" in text:
            return text
        file = register_file(text, node.mark, reader)
        # `Path.is_file` would raise an error for an impossible name, such as a name that is too long.
        if not os.path.isfile(file):
            return reader.error(node.mark, f"the file {file} does not exist")
        return str(file.absolute())


class _UnpinnedPackage(Text):
    def parse(self, text: str) -> Any:
        name, _, version = text.partition("=")
        if version:
            raise Wrong("`packages` cannot pin a version", suggestion=name.rstrip("<> "))
        return super().parse(text)


class ResourceValue(Kind):
    """Reads the amount of a Mesos resource: a number, ranges such as `[31000-32000]`, or a set such as `{a,b}`."""

    expected = 'a number, ranges such as "[31000-32000]", or a set such as "{a,b}"'

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        """Return the amount in Mesos' syntax, without white space.

        The last part of `path` is the resource's name, and some names allow only one form. `cpus`, `mem`, `disk` and
        `gpus` must be numbers, and `ports` must be ranges.
        """
        text = self._convert_to_text(node)
        if text is None:
            return reader.error(node.mark, f"`{path[-1]}` is {describe_node(node)}", expected=self.expected)

        text = "".join(text.split())
        # A reserved resource has its role in parentheses, as in `cpus(web)`.
        name = path[-1].partition("(")[0]
        # No standard resource is a set, so `disks: {a,b}` is meant as it is.
        if not text.startswith("{") and (intended := find_intended_resource(name)):
            message = f"`{name}` is a custom resource, and does not limit the `{intended}` that the agent offers"
            reader.warning(reader.find_position(path), message, suggestion=intended + path[-1].removeprefix(name))

        # A number.
        if re.fullmatch(r"[0-9]{1,15}(\.[0-9]{1,3})?", text) and name != "ports":
            if name == "gpus" and "." in text:
                return reader.error(node.mark, "gpus must be whole numbers", expected="a whole number")
            return text

        # Ranges.
        if re.fullmatch(r"\[[0-9]{1,15}-[0-9]{1,15}(,[0-9]{1,15}-[0-9]{1,15})*\]", text) and name not in _SCALARS:
            pairs = [pair.split("-") for pair in text[1:-1].split(",")]
            if any(int(low) > int(high) for low, high in pairs):
                return reader.error(node.mark, "a range ends before it begins", expected="[LOW-HIGH]")
            if name == "ports" and any(int(high) > 65535 for _, high in pairs):
                return reader.error(node.mark, "a port is out of range", expected="ports up to 65535")
            return text

        # A set.
        if re.fullmatch(r"\{[^{},;]+(,[^{},;]+)*\}", text) and name not in (*_SCALARS, "ports"):
            return text
        return reader.error(node.mark, f"`{path[-1]}` is not {self._describe_expected(name)}")

    def _describe_expected(self, name: str) -> str:
        if name in _SCALARS:
            return "a number"
        return 'ranges such as "[31000-32000]"' if name == "ports" else self.expected

    def _convert_to_text(self, node: nodes.Node) -> str | None:
        """Return a node as text in Mesos' syntax, or None if it cannot be a resource.

        Without quotes, YAML reads `[1-2]` as a list, and `{a,b}` as a mapping without values. Both are turned back into
        text.
        """
        if isinstance(node, nodes.Scalar):
            return None if node.null else node.text
        if isinstance(node, nodes.Sequence) and all(isinstance(item, nodes.Scalar) for item in node.items):
            return "[" + ",".join(item.text for item in node.items if isinstance(item, nodes.Scalar)) + "]"
        if isinstance(node, nodes.Mapping):
            has_only_keys = all(isinstance(value, nodes.Scalar) and value.null for _, value in node.entries.values())
            if has_only_keys:
                return "{" + ",".join(node.entries) + "}"
        return None

    def schema(self) -> dict[str, Any]:
        return {"type": ["string", "number", "array"], "items": {"type": "string"}}


_SCALARS = ("cpus", "mem", "disk", "gpus")
"""The resources whose amount must be a number."""

PORT = Integer(1, 65535, "a port")
ADDRESS = Text("a host name or IP address", parse=parse_address)
IP_ADDRESS = Text("an IP address", parse=parse_ip_address)
HOST_NAME = Text("a host name: letters, digits, `-` and `.`", _HOSTNAME, _check_hostname)
CLUSTER_NAME = Text("a name of letters, digits, `.`, `_` and `-`, 63 at most", r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}")
WEB_HOST = Text("a host name, with its port unless that is 80 or 443", parse=parse_web_host)
NETWORK = Text("a network such as 10.0.0.0/8", parse=parse_network)
HOST_NETWORK = Text("an IPv4 network of /12 to /24, such as 198.19.240.0/20", parse=parse_host_network)
DIRECTORY = Text("an absolute path", r"/.*", parse_directory)
UNIT_DIRECTORY = Text(
    "an absolute path of letters, digits and _.,:/@%+=*-", r"/[A-Za-z0-9_.,:/@%+=*-]*", parse_directory
)
"""A directory that stands without quotes in the command of a systemd unit."""
USER = Text("a user name", r"[a-z_][a-z0-9_-]{0,30}\$?")
LOGIN = Text("a user name", r"[^\s:/,@]{1,64}(@[^\s:/,@]{1,253})?")
ZK_PATH = Text("a ZooKeeper path such as /mesos", r"(/[A-Za-z0-9._-]+)+")
ZK_USER = Text("a user name")
REGISTRY = Text("a registry as it appears in image names, such as registry.example.com:5000", rf"{_HOSTNAME}(:[0-9]+)?")
REGISTRY_USER = Text("a user name")
HTTP_URL = Text("an http or https address", parse=parse_http_url)
MIRROR = Text("an address such as https://mirror.example.com:5000", parse=parse_mirror)
PACKAGE = Text("a package name", r"[A-Za-z0-9][A-Za-z0-9.+_:~-]*(=[A-Za-z0-9.+_:~-]+)?")
# apt takes a final hyphen as a request to remove the package.
PACKAGE_NAME = _UnpinnedPackage(
    "a plain package name such as nfs-common", r"[A-Za-z0-9]([A-Za-z0-9.+_-]*[A-Za-z0-9+])?"
)
REPOSITORY = Text(
    "an http or https address, for apt with suite and components", r"https?://[^\s\[\]]+( [A-Za-z0-9./_-]+)*"
)
WORD = Text("a word of letters, digits, `.`, `_` and `-`", r"[A-Za-z0-9][A-Za-z0-9._-]*")
TARBALL = TarballFile()
SHA256 = Text("64 hexadecimal digits", parse=parse_sha256)
HOST_KEY = Text("a public key such as `ssh-ed25519 AAAA…`", parse=parse_host_key)
JUMP = Text("[USER@]HOST[:PORT], several separated by commas", parse=parse_jump)
SSH_ADDRESS = Text("HOST[:PORT], or an alias of ~/.ssh/config", parse=parse_ssh_address)
COMMAND_WORD = Text("a four-letter word of ZooKeeper, or *", r"[a-z]{4}|\*")
ATTRIBUTE = Text("a name of letters, digits, `.`, `_` and `-`", r"[A-Za-z0-9][A-Za-z0-9._-]*")
RESOURCE = Text("a name such as cpus, mem, disk, gpus, ports", r"[A-Za-z][A-Za-z0-9_.-]*(\([A-Za-z0-9_./-]+\))?")
FREE = Free()
COUNT = Integer(1, 1_000_000_000)
INPUT_LIMITS = MapOf(WORD, COUNT, "a mapping of the names of limits to numbers")


class AttributeValue(ScalarKind):
    """Reads the value of an agent's attribute. The value must not contain `;`, which is Mesos' separator."""

    expected = "text without `;`"

    def parse(self, text: str) -> str:
        if not text or ";" in text:
            raise Wrong
        return text

    def schema(self) -> dict[str, Any]:
        return {"type": ["string", "number", "boolean"]}


PROXY_ADDRESS = ProxyAddressKind()
FILE = FilePath()
BUNDLE = _File()  # `mesosctl bundle create` may make the file later
ACLS = _AclFile("access control lists of Mesos, a JSON object", user_files.SETTINGS, _check_json_object)
AUTHORITIES = FileContent("certificates as PEM", user_files.KEYS, extract_certificates)
CERTIFICATES = FileContent("certificates as PEM", user_files.KEYS, check_certificates)
HOSTS_FILE = Text("a path on this machine, with {host} for the host's name", r".*\S.*")
PRINCIPAL = Text("a principal, without `:`, spaces or quotes", r"[^\s:\"\\\\]+")
ATTRIBUTE_VALUE = AttributeValue()
RESOURCE_VALUE = ResourceValue()
