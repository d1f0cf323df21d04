"""Orders a certificate with the system's dehydrated.

It runs as HAProxy's user in a temporary folder, and reads nothing of `/etc/dehydrated`. It gets the host name only
inside a signing request, and never sees the certificate's key.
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

RUN_SECONDS = 180
_MOST_RUNS = 8
_LONGEST_REASON = 400
_VALIDATION_ERRORS = ("connection", "dns", "incorrectResponse", "tls", "unauthorized")
_LINK = re.compile(r"https://\S{1,2000}")
_TEMPORARY_FILES = "/tmp"
"""HAProxy's user must be able to enter every folder of the path, because the Rust `mktemp` makes it absolute."""
_QUIET_OPENSSL = """\
quiet_openssl() { if [[ "$1 ${2-}" == "req -verify" ]]; then openssl "$@" >/dev/null; else openssl "$@"; fi; }
OPENSSL=quiet_openssl
"""
"""From 3.2 on, OpenSSL prints its verdict on a request, and dehydrated before 0.7.2 takes the words for host names."""


class OrderError(Exception):
    """`kind` is `validation`, `rate-limit`, `unreachable`, `refused` or `host`."""

    def __init__(self, kind: str, reason: str, retry_after: int = 0) -> None:
        super().__init__(_shortened(" ".join(reason.split())))
        self.kind, self.retry_after = kind, retry_after


def _shortened(reason: str) -> str:
    """A link stays whole: Let's Encrypt resumes the orders for a paused name only once somebody has followed it."""
    for link in _LINK.finditer(reason):
        if link.end() > _LONGEST_REASON:
            beginning = reason[: min(link.start(), _LONGEST_REASON)]
            return f"{beginning.rstrip()} {link[0]}".lstrip()
    return reason[:_LONGEST_REASON]


class Dehydrated:
    def __init__(self) -> None:
        self._folders: dict[str, Path] = {}
        """Those of the orders in progress, by host name."""
        self._registering = asyncio.Lock()

    async def order(self, name: str, settings: IngressSettings, acme: AcmeSettings) -> str:
        """A new chain with its key. Raises OrderError and OSError."""
        request, key = pem.signing_request(name)
        user = pwd.getpwnam(settings.user)
        with _order_folder() as folder:
            async with self._registering:  # two orders would each create the account
                files = {"config": _configuration(acme, folder), "request.pem": request, "ca.pem": acme.authorities}
                files["account.pem"] = await _account_key(settings.acme_dir, acme)
                for file, content in files.items():
                    (folder / file).write_text(content)
                for path in (*folder.iterdir(), folder):
                    os.chown(path, user.pw_uid, user.pw_gid)
                await _run(folder, user, acme, "--register", "--accept-terms")  # finds an existing account too
            self._folders[name] = folder
            try:
                output = await _run(folder, user, acme, "--signcsr", "request.pem")
            finally:
                del self._folders[name]
        blocks = re.findall(r"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----", output)
        chain = "\n".join((*blocks, key))
        if not pem.is_usable(chain, name):
            raise OrderError("refused", "the ACME server sent an unusable certificate", retry_after=86400)
        return chain

    def challenge_answer(self, name: str, token: str) -> bytes:
        """The answer to a challenge of an order in progress; empty if there is none."""
        with contextlib.suppress(KeyError, OSError):
            flags = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK  # the folder is not root's
            with open(os.open(self._folders[name] / token, flags), "rb") as file:
                return file.read(512) or b""
        return b""


@contextlib.contextmanager
def _order_folder() -> Iterator[Path]:
    """A private folder to hand to the user. The one around it stays root's, so the user cannot replace it by a link."""
    with tempfile.TemporaryDirectory(prefix="mesos-ingress-", dir=_TEMPORARY_FILES) as outer:
        folder = Path(outer, "order")
        folder.mkdir(mode=0o700)
        folder.parent.chmod(0o711)
        yield folder


async def _account_key(folder: Path, acme: AcmeSettings) -> str:
    """Another server or mail address gets another account."""
    digest = hashlib.sha256(f"{acme.directory} {acme.email}".encode()).hexdigest()
    file = folder / f"account-{digest[:16]}.key"
    if not file.exists():
        write_atomically(file, (await asyncio.to_thread(pem.account_key)).encode())
    return file.read_text()


def _configuration(acme: AcmeSettings, folder: Path) -> str:
    """A bash script, which dehydrated sources."""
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


async def _run(folder: Path, user: pwd.struct_passwd, acme: AcmeSettings, *arguments: str) -> str:
    """Its output. Raises OrderError and OSError."""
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
            async with asyncio.timeout(RUN_SECONDS):
                output, messages = (text.decode(errors="replace") for text in await process.communicate())
        except TimeoutError:
            raise OrderError("unreachable", f"the ACME server did not finish within {RUN_SECONDS} s") from None
        finally:
            if process.returncode is None:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                await process.wait()
        if process.returncode == 0:
            return output
        failed_runs.append(messages)
        if not may_repeat(failed_runs):
            raise failure(messages)


def may_repeat(failed_runs: Sequence[str]) -> bool:
    """Whether to run dehydrated again at once, by the messages of its runs so far.

    A server may reject any nonce and expects the client to try again, but dehydrated gives up. A run that came as far
    as the request for the certificate may have counted against the rate limit, so only one of those is repeated.
    """
    late_failures = sum("Requesting certificate..." in messages for messages in failed_runs)
    return "acme:error:badNonce" in failed_runs[-1] and len(failed_runs) < _MOST_RUNS and late_failures < 2


def failure(messages: str) -> OrderError:
    """The reason in dehydrated's messages, which quote the server's problem document as JSON, or a value a line."""
    problem = re.search(r"urn:ietf:params:acme:error:(\w+)", messages)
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
        wait = re.search(r"(?mi)^retry-after: *([0-9]{1,9})\s*$", messages)
        return OrderError(kind, reason, int(wait[1]) if wait else 0)
    if request := re.search(r"(?m)^curl: .*|An error occurred while sending .*|Problem retrieving ACME.*", messages):
        return OrderError("unreachable", request[0])
    if external := re.search(r"This CA requires an external account", messages):
        return OrderError("refused", external[0])
    lines = re.findall(r"ERROR: (.*)", messages) or messages.strip().splitlines()[-1:] or ["no message"]
    return OrderError("host", f"dehydrated failed: {lines[0]}")
