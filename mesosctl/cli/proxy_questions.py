"""Asks the operator for the proxy's user name and password."""

from dataclasses import replace

from mesosctl.cli import questions
from mesosctl.cli.screen import echo
from mesosctl.errors import UsageError
from mesosctl.inventory.proxy_credentials import ProxyCredentials, look_up_password
from mesosctl.model import Proxy

MAX_PASSWORDS = 3
"""How many typed passwords a command tries. More wrong ones could lock the account."""


class ProxyQuestions:
    """The questions of one command about the proxy's credentials."""

    def __init__(self) -> None:
        self._typed_passwords = 0

    def complete_credentials(self, proxy: Proxy, username: str) -> ProxyCredentials:
        """Return a user's credentials, and ask for the password if it is missing. Raises UsageError if nobody can."""
        password = look_up_password(proxy, username)
        if password.value:
            return ProxyCredentials(username, password)
        if not questions.is_attended():
            raise UsageError(
                f"the password of {username} at the proxy is missing",
                fix=f"put it into {password.reference}, or run the command on a terminal to be asked for it",
            )
        return self._ask_password(proxy, username)

    def ask_after_refusal(self, proxy: Proxy, reason: str) -> ProxyCredentials | None:
        """Ask for credentials after the proxy has refused a login. Return None if the refusal should stand."""
        # A wrong password in a variable or file must be corrected there, or the next command would install it.
        has_stored_password = proxy.password and not self._typed_passwords
        if has_stored_password or self._typed_passwords >= MAX_PASSWORDS or not questions.is_attended():
            return None

        echo(reason, wrap=True, err=True)
        username = questions.ask_text("User name at the proxy", default=proxy.username or "")
        return self._ask_password(proxy, username) if username else None

    def _ask_password(self, proxy: Proxy, username: str) -> ProxyCredentials:
        password = look_up_password(proxy, username)
        typed = questions.ask_secret(f"password of {username}", detail="at the proxy", fix=f"set {password.reference}")
        self._typed_passwords += 1
        return ProxyCredentials(username, replace(password, value=typed))
