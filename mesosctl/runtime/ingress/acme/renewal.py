"""Decides when the ingress (HAProxy) orders and renews the ACME certificates of its host names.

A certificate is renewed when a third of its lifetime is left, and a failed order is retried with a growing delay. Each
host name has a record on disk with its certificate and its failed attempts, so a restart causes no new orders.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import logging
import shutil
import time
from collections.abc import Awaitable, Callable, Iterable
from pathlib import Path

import msgspec

from mesosctl.runtime.atomic_files import write_atomically
from mesosctl.runtime.background import start_one_off
from mesosctl.runtime.ingress import pem
from mesosctl.runtime.ingress.acme.dehydrated import OrderError
from mesosctl.runtime.ingress.certificate_list import to_wildcard
from mesosctl.runtime.ingress.settings import AcmeSettings, IngressSettings
from mesosctl.shared.trees import delete_tree

log = logging.getLogger(__name__)

MINUTE, HOUR, DAY = 60, 3600, 86400
_PARALLEL_ORDERS = 4
_MAX_WAIT_SECONDS = 7 * DAY
"""The longest wait before a retry.

The record of a name that is no longer served is also kept for this long after its certificate has expired.
"""
_MAX_REPORTED_CHARACTERS = 400
_replace = msgspec.structs.replace


class CertificateRecord(msgspec.Struct, frozen=True):
    """The certificate of a host name, and the attempts to replace it. Times are in seconds since the epoch."""

    chain: str = ""
    """The certificate chain and its private key, as PEM."""
    directory: str = ""
    """The directory URL of the ACME server that issued the certificate."""
    until: float = 0
    """When the certificate expires."""
    renew_at: float = 0
    attempts: int = 0
    """The number of attempts since the last success."""
    attempted_with: str = ""
    """A digest of the ACME settings at the last attempt.

    A change of the settings may have fixed the failure. So if the current digest differs, the order is retried at once.
    """
    retry_at: float = 0
    failure: str = ""
    """The `kind` of the last OrderError."""
    reason: str = ""
    """The message of the last OrderError."""


def compute_retry_delay(attempts: int) -> int:
    """Return the seconds to wait after this many failed attempts.

    The delays respect Let's Encrypt's limit of five failed validations per name and hour.
    """
    if attempts < 4:
        return (MINUTE, 4 * MINUTE, 16 * MINUTE)[attempts - 1]
    return HOUR if attempts < 48 else 4 * HOUR


class CertificateRenewal:
    """Keeps the ACME certificates of the served host names, and orders certificates that are missing or due."""

    def __init__(
        self,
        folder: Path,
        order: Callable[[str, IngressSettings, AcmeSettings], Awaitable[str]],
        changed: asyncio.Event,
        clock: Callable[[], float] = time.time,
    ) -> None:
        """Load the records in `folder`.

        `order` obtains a certificate chain for a host name. `changed` is set whenever an order has ended.
        """
        self._folder = folder
        self._order = order
        self._changed = changed
        self._clock = clock
        self._records: dict[str, CertificateRecord] = {}
        self._names: list[str] = []
        """The served host names that need a certificate from ACME."""
        self._orders: dict[str, asyncio.Task[None]] = {}
        """The orders in progress, by host name."""

        for file in folder.glob("*.json"):
            try:
                record = msgspec.json.decode(file.read_bytes(), type=CertificateRecord)
                if record.chain and not pem.is_usable(record.chain, file.stem):
                    raise ValueError("its certificate is unusable")
                self._records[file.stem] = record
            except (OSError, ValueError, msgspec.MsgspecError) as error:
                log.warning("ignoring %s, which cannot be read: %s", file, error)

    def select_names(self, hosts: Iterable[str], acme: AcmeSettings | None) -> dict[str, str]:
        """Decide which of the served host names need an ACME certificate, and return the chains that exist already, by
        name.

        A name needs an ACME certificate if the settings allow an order for that name, and none of the user's own
        certificates covers the name. These names are remembered for `start_orders`. A name that has no certificate yet
        is missing from the result.
        """
        own_paths = acme.own_certificates if acme else ()
        covered = {name for path in own_paths for name in pem.read_host_names(Path(path).read_text())}

        allowed = {name for name in hosts if acme and acme.allows(name)}
        self._names = sorted(name for name in allowed if name not in covered and to_wildcard(name) not in covered)
        return {name: chain for name in self._names if (chain := self._get_record(name).chain)}

    def start_orders(self, settings: IngressSettings) -> None:
        """Start the orders that are due, a few at a time, and delete the records that are no longer needed.

        Call this only when HAProxy is running, because HAProxy must forward the ACME server's challenges. If the
        settings have a new `acme_dir`, the records are first moved to that directory. Raises OSError if the move fails.
        """
        if self._folder != settings.acme_dir and self._folder.exists():
            shutil.copytree(self._folder, settings.acme_dir, dirs_exist_ok=True)
            delete_tree(self._folder)
        self._folder = settings.acme_dir
        if not (acme := settings.acme):
            return

        self._orders = {name: task for name, task in self._orders.items() if not task.done()}
        now, digest = self._clock(), _digest_settings(acme)
        due = [name for name in self._names if name not in self._orders and self._is_due(name, acme, digest, now)]
        # Fewest failed attempts first. Among equals, renewals come before names that have no certificate yet.
        due.sort(key=lambda name: (self._get_record(name).attempts, not self._get_record(name).chain))
        for name in due[: _PARALLEL_ORDERS - len(self._orders)]:
            self._orders[name] = start_one_off(self._obtain_certificate(name, settings, acme))

        unused_names = self._records.keys() - self._names - self._orders.keys()
        for name in unused_names:
            # Keep the record for a while, in case the app with this name is deployed again. The app then gets its old
            # certificate back. If the last order had failed, the delay before the retry still applies.
            if max(self._records[name].until, self._records[name].retry_at) + _MAX_WAIT_SECONDS < now:
                del self._records[name]
                with contextlib.suppress(OSError):
                    (self._folder / f"{name}.json").unlink()

    def retry_now(self) -> None:
        """End the wait of all failed orders, so that they are tried again at once."""
        # An empty digest differs from every real digest. So `_is_due` concludes that the settings have changed, and
        # ignores the delay.
        self._records = {name: _replace(record, attempted_with="") for name, record in self._records.items()}
        self._changed.set()

    async def stop(self) -> None:
        for task in self._orders.values():
            task.cancel()
        await asyncio.gather(*self._orders.values(), return_exceptions=True)

    def make_status(self) -> list[dict[str, object]]:
        """Return the state of each name's certificate, for `status.json`."""
        records = {name: self._get_record(name) for name in self._names}
        return [
            {
                "name": name,
                "until": int(record.until),
                "failure": record.failure,
                "reason": record.reason,
                "next_order": int(max(record.retry_at, 0 if record.attempts else record.renew_at)),
            }
            for name, record in records.items()
        ]

    def list_failures(self) -> dict[str, str]:
        """Return the reason of each failed order by host name, shortened for the report to Marathon."""
        records = {name: self._get_record(name) for name in self._names}
        return {name: record.reason[:_MAX_REPORTED_CHARACTERS] for name, record in records.items() if record.failure}

    def list_overdue(self) -> dict[str, float]:
        """Return when each certificate expires that should have been renewed by now, by host name.

        Renewal may take a quarter of the time until the expiry. A fixed period would not suit short-lived certificates.
        """
        overdue = {}
        for name in self._names:
            record = self._get_record(name)
            if record.chain and self._clock() > record.renew_at + (record.until - record.renew_at) / 4:
                overdue[name] = record.until
        return overdue

    def _get_record(self, name: str) -> CertificateRecord:
        return self._records.get(name) or CertificateRecord()

    def _is_due(self, name: str, acme: AcmeSettings, digest: str, now: float) -> bool:
        """Check whether a certificate should be ordered now. `digest` identifies the current ACME settings."""
        record = self._get_record(name)
        if record.directory == acme.directory and now < record.renew_at:
            # The certificate is from the configured ACME server, and needs no renewal yet. The record can still show
            # failed attempts if the settings pointed to another server for a while. Those failures no longer matter.
            if record.attempts:
                self._records[name] = _replace(record, attempts=0, retry_at=0, failure="", reason="")
            return False
        # A remaining wait of more than the maximum can only mean that the clock was set back, so it is ignored.
        is_waiting = 0 < record.retry_at - now <= _MAX_WAIT_SECONDS
        return not is_waiting or record.attempted_with != digest

    async def _obtain_certificate(self, name: str, settings: IngressSettings, acme: AcmeSettings) -> None:
        """Order a certificate for a host name, and store either the certificate or the failure in its record."""
        record, digest = self._get_record(name), _digest_settings(acme)
        attempts = record.attempts + 1 if record.attempted_with == digest else 1
        record = _replace(
            record, attempts=attempts, attempted_with=digest, retry_at=self._clock() + compute_retry_delay(attempts)
        )

        try:
            # Record the attempt first, so that neither a crash nor a full disk makes the order repeat at once.
            self._store_record(name, record)
            log.info("ordering a certificate for %s from %s", name, acme.directory)
            chain = await self._order(name, settings, acme)

            begin, end = pem.read_validity(chain)
            renew_at = end - (end - begin) / 3
            if renew_at > self._clock():
                record = CertificateRecord(chain=chain, directory=acme.directory, until=end, renew_at=renew_at)
                log.info("received a certificate for %s", name)
            else:
                record = _replace(record, chain=chain, directory=acme.directory, until=end, renew_at=renew_at)
                reason = "by this host's clock, the new certificate is already due for renewal"
                raise OrderError("host", reason, retry_after=DAY)
        except OrderError as error:
            record = self._record_failure(name, record, error)
        except (OSError, ValueError) as error:
            record = self._record_failure(name, record, OrderError("host", str(error)))
        except Exception as error:
            # Nobody awaits this task, so log the error here. Wait for a day, because a bug will not go away by itself,
            # and each attempt may count against the ACME server's limit on certificates.
            log.exception("the order for %s has ended unexpectedly", name)
            record = self._record_failure(name, record, OrderError("host", f"unexpected error: {error!r}", DAY))

        try:
            self._store_record(name, record)
        except OSError as error:
            log.error("cannot store the record of %s: %s", name, error)
        self._changed.set()

    def _record_failure(self, name: str, record: CertificateRecord, error: OrderError) -> CertificateRecord:
        """Log a failed order, and return the record with that failure and the time of the next attempt."""
        wait_seconds = min(max(compute_retry_delay(record.attempts), error.retry_after), _MAX_WAIT_SECONDS)
        log.warning("the order for %s failed, next attempt in %d min: %r", name, wait_seconds // MINUTE, str(error))
        # `retry_now` may have cleared `attempted_with` in `_records` while the order was running. Copy the field from
        # there, so that the request for an immediate retry is not lost.
        record = _replace(record, attempted_with=self._records[name].attempted_with)
        return _replace(record, retry_at=self._clock() + wait_seconds, failure=error.kind, reason=str(error))

    def _store_record(self, name: str, record: CertificateRecord) -> None:
        self._records[name] = record
        self._folder.mkdir(exist_ok=True)
        write_atomically(self._folder / f"{name}.json", msgspec.json.encode(record))


def _digest_settings(acme: AcmeSettings) -> str:
    return hashlib.sha256(msgspec.json.encode(acme)).hexdigest()[:16]
