"""Retries a refused SSH login, after asking the operator for the passphrases of keys and then for a password.

`ssh.py` opens its connections through `log_in`. Each attempt gets a new connection, because sshd would not wait long
enough for the operator to type (LoginGraceTime).

`Prompts` asks the operator, and remembers the answers for all hosts. Hosts with an equal `Question` share one answer,
so the operator types each password only once.
"""

from collections.abc import Callable
from functools import partial
from pathlib import Path

from mesosctl.transport.configuration.endpoint import SshEndpoint
from mesosctl.transport.logins.keyring import Keyring, get_secret_value
from mesosctl.transport.logins.login import LoginRefused
from mesosctl.transport.logins.login_answers import format_user_at_host, make_password_question
from mesosctl.transport.logins.prompts import IsInterrupted, Prompts, Purpose, Question, Reply

TYPED_PASSWORD_FIX = "check the user and the password, and run this again"


def log_in[Opened](
    endpoint: SshEndpoint,
    connect: Callable[[str], Opened],
    keyring: Keyring,
    prompts: Prompts,
    is_interrupted: IsInterrupted,
) -> Opened:
    """Return a logged-in connection, asking the operator for passphrases or a password if necessary.

    `connect` makes one attempt. Its argument is a typed password, or "" if there is none. Raise TransportError if no
    attempt succeeds.
    """
    user_at_host = format_user_at_host(endpoint)
    question = make_password_question(endpoint)
    inventory_password = get_secret_value(endpoint.password)
    # If a server has accepted a login earlier in this command and now refuses, it is probably rebooting. Do not ask the
    # operator then, because a prompt would only stall the run.
    may_ask = user_at_host not in prompts.logged_in
    # `try_login` stores the successful connection in `opened`, and each failure in `refusals`.
    opened: list[Opened] = []
    refusals: list[LoginRefused] = []

    def try_login(password: str) -> bool:
        try:
            opened.append(connect(password))
        except LoginRefused as refusal:
            # The password may be right. Without the code, no other password would do better.
            if refusal.lacks_code and password:
                raise
            refusals.append(refusal)
            return False
        prompts.logged_in.add(user_at_host)
        return True

    def try_unlock(key: Path) -> bool:
        reply = prompts.find_answer(
            Question(Purpose.PASSPHRASE, key),
            str(key),
            partial(keyring.unlock, key),
            prompt=f"Passphrase of {key} (Enter skips it)" if may_ask else None,
            is_interrupted=is_interrupted,
        )
        return reply is Reply.ACCEPTED

    # First try without asking: with the keys, and with the inventory's password or one that has worked before.
    get_known_password = prompts.get_accepted_answer if inventory_password else prompts.get_likely_answer
    known_password = get_known_password(question, user_at_host)
    if try_login(known_password):
        if known_password:
            prompts.record_success(question, user_at_host, known_password)
        return opened[0]
    first_password = known_password or inventory_password
    if first_password and refusals[0].has_sent_password and may_ask:
        prompts.record_rejection(question, user_at_host, first_password)

    # Then ask for the passphrases of encrypted keys. Skip that if the operator typed a password at the start of the
    # command (`typed_ahead`), and the server accepts passwords.
    first_refusal = refusals[0]
    if question.purpose not in prompts.typed_ahead or not first_refusal.accepts_password:
        for key in first_refusal.encrypted_keys:
            if try_unlock(key) and try_login(""):
                return opened[0]

    # Finally ask for a password, unless one has just failed and nobody can be asked for another.
    has_no_other_password = (first_password and not may_ask) or (inventory_password and not prompts.terminal)
    if has_no_other_password or not refusals[-1].accepts_password:
        raise refusals[-1]

    prompt = refusals[-1].password_prompt or f"Password of {user_at_host}"
    reply = prompts.find_answer(
        question,
        user_at_host,
        try_login,
        prompt=prompt if may_ask else None,
        is_interrupted=is_interrupted,
        is_inconclusive=lambda: refusals[-1].has_sent_code,
    )
    if reply is not Reply.ACCEPTED and inventory_password:
        raise refusals[-1]

    match reply:
        case Reply.ACCEPTED:
            return opened[0]
        case Reply.MISSING:
            raise refusals[-1]
        case Reply.REJECTED if refusals[-1].has_sent_code:
            message = f"the typed password or the one-time code of {endpoint.user} was rejected"
        case Reply.REJECTED:
            message = f"the typed password of {endpoint.user} was rejected"
        case Reply.WITHHELD:
            message = f"the typed password of {endpoint.user} was not tried here, because another host rejected it"

    root_hint = ". sshd refuses root's password unless PermitRootLogin is yes" if endpoint.user == "root" else ""
    raise LoginRefused("authentication", message, host=endpoint.host, fix=TYPED_PASSWORD_FIX + root_hint)
