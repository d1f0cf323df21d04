"""Authenticates the requests to Marathon's API, and finds out the client's address for the audit log.

Handlers get the authenticated user from `mesosctl.runtime.http.logins.login_of`.

A Marathon that is not the leader forwards requests to the leader. It passes the client's address on in the header
`X-Marathon-Client`. The address is signed, so that a user from the file `--logins` cannot forge the header. Users with
a clear-text password, and callers of a Marathon without authentication, know the key and could forge it.
"""

from __future__ import annotations

import hmac

from aiohttp import hdrs, web
from aiohttp.typedefs import Handler, Middleware

from mesosctl.runtime.flags.marathon import MarathonFlags
from mesosctl.runtime.http.audit import amend_audit_entry
from mesosctl.runtime.http.browser_logins import answer_logout, describe_login, is_logout
from mesosctl.runtime.http.credentials import read_logins
from mesosctl.runtime.http.logins import Logins, login_of
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.page import opens_web_ui
from mesosctl.runtime.pages import make_refusal_page

CLIENT_HEADER = "X-Marathon-Client"
"""The header with the client's signed address. `X-Forwarded-For` cannot be trusted, since any client can write it."""
_SIGNED_ADDRESS = web.RequestKey("voucher", str)


def make_authentication_middleware(flags: MarathonFlags) -> Middleware:
    """Return a middleware that checks each request's credentials, and determines the client's address.

    Credentials are required only if the flags configure users: with `--logins`, or with `--http_credentials` and
    optionally `--http_logins`. Raise ValueError if these flags are malformed.
    """
    passwords = _read_passwords(flags)
    logins = Logins(flags.logins, passwords) if flags.logins or passwords else None
    challenge: dict[str, str] = {hdrs.WWW_AUTHENTICATE: f'Basic realm="{flags.http_realm}"'}

    @web.middleware
    async def authenticate(request: web.Request, handler: Handler) -> web.StreamResponse:
        if logins and is_logout(request):
            return answer_logout(request, challenge[hdrs.WWW_AUTHENTICATE])
        if logins and not await logins.authenticate(request):
            if opens_web_ui(request):
                return make_refusal_page(401, None, challenge)
            return web.json_response({"message": "Invalid username or password."}, status=401, headers=challenge)

        # Choose the keys for signing the address. A key must be known to all Marathons, and ideally not to the caller.
        # The password hash in the file `--logins` is such a key, because the caller lacks the salt. Users from
        # `--http_credentials` and `--http_logins` have no hash, so their password has to serve as the key, although
        # they know it. Without authentication, the key is empty. If a user has several passwords, the first key signs,
        # and a signature by any of the keys is accepted.
        login = login_of(request)
        keys = (login.hashes or passwords[login.name]) if login else ("",)

        header = request.headers.get(CLIENT_HEADER, "")  # "ADDRESS SIGNATURE"
        address = header.rpartition(" ")[0]
        has_valid_signature = (
            header.isascii()
            and header
            and any(hmac.compare_digest(header, _sign_address(address, key)) for key in keys)
        )
        if has_valid_signature:
            # Put the real client's address into the audit log, and not that of the forwarding Marathon.
            amend_audit_entry(request, address=address)
        else:
            address = request.remote or ""

        request[_SIGNED_ADDRESS] = _sign_address(address, keys[0])
        try:
            return await handler(request)
        except ApiError as error:
            if error.status == 403 and login and opens_web_ui(request):
                return make_refusal_page(403, describe_login(login), {})
            raise

    return authenticate


def get_client_address(request: web.Request) -> str:
    """Return the address of the original client, even if another Marathon has forwarded the request."""
    return get_signed_client_address(request).rpartition(" ")[0]


def get_signed_client_address(request: web.Request) -> str:
    """Return the value to send in `X-Marathon-Client` when this request is forwarded to the leader."""
    return str(request.get(_SIGNED_ADDRESS, ""))


def _sign_address(address: str, key: str) -> str:
    return f"{address} {hmac.digest(key.encode(), address.encode(), 'sha256').hex()}"


def _read_passwords(flags: MarathonFlags) -> dict[str, tuple[str, ...]]:
    """Return the passwords of each user in `--http_credentials` and in the file `--http_logins`.

    A user may have several passwords. The file is only read if `--http_credentials` is given too.
    """
    if flags.http_credentials is None:
        return {}
    if ":" not in flags.http_credentials:
        raise ValueError("--http_credentials are written username:password")

    passwords: dict[str, tuple[str, ...]] = {}
    further_credentials = read_logins(flags.http_logins) if flags.http_logins else ()
    for login in (flags.http_credentials, *further_credentials):
        user, _, password = login.partition(":")
        passwords[user] = (*passwords.get(user, ()), password)
    return passwords
