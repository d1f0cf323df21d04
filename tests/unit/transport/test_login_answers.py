"""Which of a server's questions may get a stored password, and what the relay reads from a handshake."""

import pytest

from mesosctl.transport.logins.login_answers import is_password_prompt, remove_control_characters
from mesosctl.transport.openssh.relay import find_host_key


@pytest.mark.parametrize(
    "prompt",
    ["Password: ", "LDAP Password:", "Password for token@code.example:", "vscode's password: ", "First Factor: "],
)
def test_a_plain_question_for_the_password_is_recognized(prompt):
    assert is_password_prompt(prompt)


@pytest.mark.parametrize(
    "prompt",
    [
        "Verification code: ",
        "One-time password (OATH) for `alice': ",
        "Password & verification code: ",
        "Password + OTP:",
        "Passcode or option (1-3): ",
        "Second Factor: ",
        "New password: ",
        "Enter PIN:",
        "",
    ],
)
def test_no_other_question_gets_the_password(prompt):
    assert not is_password_prompt(prompt)


def test_a_server_cannot_send_escape_sequences_to_the_terminal():
    assert remove_control_characters("\x1b[2JPush\r\nCode:\x07 ") == "[2JPush\nCode:"


def with_length(data):
    return len(data).to_bytes(4, "big") + data


def make_packet(number, content):
    return with_length(bytes([4, number]) + content + bytes(4))


def test_the_host_key_is_found_only_once_its_packet_is_complete():
    blob = with_length(b"ssh-ed25519") + with_length(bytes(32))
    group = make_packet(31, with_length(b"\0" + b"\xff" * 256))
    received = b"Welcome\r\nSSH-2.0-x\r\n" + make_packet(20, bytes(40)) + group + make_packet(33, with_length(blob))

    assert not any(find_host_key(received[:length]) for length in range(len(received)))
    assert find_host_key(received).blob == blob
