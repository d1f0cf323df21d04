"""Orders a TLS certificate from an ACME server by running `dehydrated`, the ACME client installed on the host.

dehydrated is a shell script, so it is given as few rights and secrets as possible. It runs as HAProxy's unprivileged
user in a temporary folder, and reads nothing from `/etc/dehydrated`. It gets the host name only inside a signing
request, and never sees the certificate's private key.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
import os
import pwd
import re
import shlex
import signal
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from mesosctl.runtime.atomic_files import write_atomically
from mesosctl.runtime.ingress import pem
from mesosctl.runtime.ingress.settings import AcmeSettings, IngressSettings

RUN_TIMEOUT_SECONDS = 180
_MAX_RUNS = 8
_MAX_REASON_CHARACTERS = 400
_VALIDATION_ERRORS = ("connection", "dns", "incorrectResponse", "tls", "unauthorized")
_LINK = re.compile(r"https://\S{1,2000}")
_TEMPORARY_PARENT = "/tmp"
"""The parent of the temporary folders.

HAProxy's user must be allowed to enter every directory on the path to such a folder. Merely starting dehydrated inside
the folder is not enough, because dehydrated calls `mktemp`, and the Rust version of `mktemp` uses absolute paths.
"""
# Lines for dehydrated's configuration file, which is a bash script. They make dehydrated call OpenSSL through a wrapper
# that discards the output of `openssl req -verify`. OpenSSL 3.2 and later print a result for that command, and
# dehydrated before 0.7.2 mistakes the printed words for host names.
_QUIET_OPENSSL = """\
quiet_openssl() { if [[ "$1 ${2-}" == "req -verify" ]]; then openssl "$@" >/dev/null; else openssl "$@"; fi; }
OPENSSL=quiet_openssl
"""


class OrderError(Exception):
    """An order of a certificate has failed.

    `kind` is `validation`, `rate-limit`, `unreachable` or `refused` for a problem with the ACME server, or `host` for a
    problem on this machine. `retry_after` is the minimum number of seconds to wait before the next attempt.
    """

    def __init__(self, kind: str, reason: str, retry_after: int = 0) -> None:
        super().__init__(_shorten_reason(" ".join(reason.split())))
        self.kind, self.retry_after = kind, retry_after


def _shorten_reason(reason: str) -> str:
    """Cut a message to about `_MAX_REASON_CHARACTERS`, but keep the first link that would be cut off.

    The link matters because Let's Encrypt blocks a host name whose orders keep failing. The block is lifted only after
    somebody has followed the link in the error message.
    """
    for link in _LINK.finditer(reason):
        if link.end() > _MAX_REASON_CHARACTERS:
            beginning = reason[: min(link.start(), _MAX_REASON_CHARACTERS)]
            return f"{beginning.rstrip()} {link[0]}".lstrip()
    return reason[:_MAX_REASON_CHARACTERS]


class Dehydrated:
    """Runs dehydrated for orders, and supplies the answers to the challenges of the orders in progress."""

    def __init__(self) -> None:
        self._folders: dict[str, Path] = {}
        """The temporary folder of each order in progress, by host name."""
        self._registering = asyncio.Lock()

    async def order(self, name: str, settings: IngressSettings, acme: AcmeSettings) -> str:
        """Order a certificate for a host name, and return its chain followed by its new private key.

        The ACME account is registered first, if it does not exist yet. Raises OrderError or OSError.
        """
        signing_request, key = pem.create_signing_request(name)
        user = pwd.getpwnam(settings.user)

        with _create_order_folder() as folder:
            # Without the lock, two concurrent orders would each create the account.
            async with self._registering:
                files = {
                    "config": _render_configuration(acme, folder),
                    "request.pem": signing_request,
                    "ca.pem": acme.authorities,
                }
                files["account.pem"] = await _load_account_key(settings.acme_dir, acme)
                for file_name, content in files.items():
                    (folder / file_name).write_text(content)
                for path in (*folder.iterdir(), folder):
                    os.chown(path, user.pw_uid, user.pw_gid)
                # Registering also succeeds if the account exists already.
                await _run_dehydrated(folder, user, acme, "--register", "--accept-terms")

            self._folders[name] = folder
            try:
                output = await _run_dehydrated(folder, user, acme, "--signcsr", "request.pem")
            finally:
                del self._folders[name]

        blocks = re.findall(r"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----", output)
        chain = "\n".join((*blocks, key))
        if not pem.is_usable(chain, name):
            raise OrderError("refused", "the ACME server sent an unusable certificate", retry_after=86400)
        return chain

    def challenge_answer(self, name: str, token: str) -> bytes:
        """Return the answer to a challenge of an order in progress, or empty bytes if there is no answer.

        dehydrated writes the answer into the order's folder, as a file that is named after the token.
        """
        with contextlib.suppress(KeyError, OSError):
            # HAProxy's user owns the folder, and could put a symbolic link or a FIFO there. Do not follow the link, and
            # do not block on the FIFO.
            flags = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK
            with open(os.open(self._folders[name] / token, flags), "rb") as file:
                # `read` returns None if a FIFO has no data.
                return file.read(512) or b""
        return b""


@contextlib.contextmanager
def _create_order_folder() -> Iterator[Path]:
    """Create a private temporary folder that can be handed over to HAProxy's user.

    The folder's parent still belongs to root, so that HAProxy's user cannot replace the folder with a link.
    """
    with tempfile.TemporaryDirectory(prefix="mesos-ingress-", dir=_TEMPORARY_PARENT) as outer:
        folder = Path(outer, "order")
        folder.mkdir(mode=0o700)
        folder.parent.chmod(0o711)
        yield folder


async def _load_account_key(folder: Path, acme: AcmeSettings) -> str:
    """Return the key of the ACME account, creating the key if necessary.

    There is a separate account for each combination of ACME server and email address.
    """
    digest = hashlib.sha256(f"{acme.directory} {acme.email}".encode()).hexdigest()
    file = folder / f"account-{digest[:16]}.key"
    if not file.exists():
        write_atomically(file, (await asyncio.to_thread(pem.generate_account_key)).encode())
    return file.read_text()


def _render_configuration(acme: AcmeSettings, folder: Path) -> str:
    """Return dehydrated's configuration file, which is a bash script that it sources."""
    options = "--proto =https --show-error --connect-timeout 20 --max-time 60"
    if acme.authorities:
        options += f" --cacert {folder / 'ca.pem'}"
    values = {
        "CA": acme.directory,
        "CONTACT_EMAIL": acme.email,
        "API": "2",
        "WELLKNOWN": str(folder),
        "CURL_OPTS": options,
    }
    return "".join(f"{name}={shlex.quote(value)}\n" for name, value in values.items()) + _QUIET_OPENSSL


async def _run_dehydrated(folder: Path, user: pwd.struct_passwd, acme: AcmeSettings, *arguments: str) -> str:
    """Run dehydrated as `user` with these arguments, and return its standard output.

    A run that fails because of a rejected nonce is repeated (see `may_repeat`). A run that takes too long is killed.
    Raises OrderError or OSError.
    """
    failed_runs: list[str] = []
    while True:
        process = await asyncio.create_subprocess_exec(
            *(acme.program, "--config", f"{folder}/config", "--no-lock", "--privkey", "account.pem", *arguments),
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            cwd=folder,
            env={"PATH": "/usr/bin:/bin", "HOME": str(folder), "TMPDIR": str(folder), **acme.environment},
            user=user.pw_uid,
            group=user.pw_gid,
            extra_groups=(),
            start_new_session=True,
        )

        try:
            async with asyncio.timeout(RUN_TIMEOUT_SECONDS):
                output, error_output = (text.decode(errors="replace") for text in await process.communicate())
        except TimeoutError:
            raise OrderError("unreachable", f"the ACME server did not finish within {RUN_TIMEOUT_SECONDS} s") from None
        finally:
            if process.returncode is None:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                await process.wait()

        if process.returncode == 0:
            return output
        failed_runs.append(error_output)
        if not may_repeat(failed_runs):
            raise parse_failure(error_output)


def may_repeat(failed_runs: Sequence[str]) -> bool:
    """Return whether to run dehydrated again at once, given the error output of each failed run so far.

    Every ACME request carries a nonce. The server may reject any nonce, and then expects the client to try again.
    dehydrated gives up instead, so the whole run is repeated.

    A run that got as far as requesting the certificate may count against the server's rate limit. After two such runs,
    there is no further attempt.
    """
    runs_that_requested = sum("Requesting certificate..." in error_output for error_output in failed_runs)
    return "acme:error:badNonce" in failed_runs[-1] and len(failed_runs) < _MAX_RUNS and runs_that_requested < 2


def parse_failure(messages: str) -> OrderError:
    """Turn dehydrated's error output into an OrderError with the kind and the reason of the failure.

    If the ACME server refused something, the output quotes the server's error response. If the output has no such
    response, the cause usually lies in the network or on this host.
    """
    problem = re.search(r"urn:ietf:params:acme:error:(\w+)", messages)
    # The server's explanation is a JSON string. dehydrated prints it either as `"detail": "…"` or as `["detail"] "…"`.
    detail = re.search(r'"detail"\s*[]:]\s*("(?:[^"\\]|\\.)*")', messages)

    if problem:
        reason = problem[1]
        with contextlib.suppress(ValueError):
            reason = json.loads(detail[1], strict=False) if detail else reason
        reason = re.sub(r"/\.well-known/acme-challenge/[\w-]+", "/...", reason)  # the token means nothing to a reader

        if problem[1] == "rateLimited":
            kind = "rate-limit"
        elif problem[1] in _VALIDATION_ERRORS and "Challenge is invalid" in messages:
            kind = "validation"
        else:
            kind = "refused"

        retry_after = re.search(r"(?mi)^retry-after: *([0-9]{1,9})\s*$", messages)
        return OrderError(kind, reason, int(retry_after[1]) if retry_after else 0)

    network_error = re.search(r"(?m)^curl: .*|An error occurred while sending .*|Problem retrieving ACME.*", messages)
    if network_error:
        return OrderError("unreachable", network_error[0])
    if external := re.search(r"This CA requires an external account", messages):
        return OrderError("refused", external[0])

    # Quote the first ERROR line, or else the last line of the output.
    lines = re.findall(r"ERROR: (.*)", messages) or messages.strip().splitlines()[-1:] or ["no message"]
    return OrderError("host", f"dehydrated failed: {lines[0]}")
