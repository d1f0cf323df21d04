"""Which settings of sshd keep the start scripts out."""

import pytest

from mesosctl.facts import root_login


@pytest.mark.parametrize(
    ("printed", "obstacle"),
    [
        ("", ""),
        ("permitrootlogin without-password\nauthenticationmethods any", ""),
        ("permitrootlogin no", "PermitRootLogin no"),
        ("permitrootlogin forced-commands-only", "PermitRootLogin forced-commands-only"),
        ("allowusers admin\nallowusers ro*", ""),
        ("allowusers admin", "AllowUsers lacks root"),
        ("allowusers root@10.0.0.0/24", ""),
        ("allowusers root@10.0.0.*", ""),
        ("allowusers root@192.0.2.0/24", "AllowUsers lacks root"),
        ("allowusers root@*,!10.0.0.0/30", "AllowUsers lacks root"),
        ("denyusers root@192.0.2.1", ""),
        ("denyusers guest\ndenyusers root", "DenyUsers has root"),
        ("allowgroups wheel", ""),
        ("allowgroups staff", "AllowGroups lacks root's groups"),
        ("denygroups whe?l", "DenyGroups has a group of root"),
        ("pubkeyauthentication no", "PubkeyAuthentication no"),
        ("authorizedkeysfile none", "AuthorizedKeysFile none"),
        ("authenticationmethods password publickey", ""),
        ("authenticationmethods publickey,password", "AuthenticationMethods publickey,password"),
        ("pubkeyacceptedalgorithms rsa-sha2-256,ssh-ed25519", ""),
        ("pubkeyacceptedkeytypes rsa-sha2-256", "PubkeyAcceptedAlgorithms lacks ssh-ed25519"),
    ],
)
def test_the_obstacle_is_named(printed: str, obstacle: str) -> None:
    settings = root_login.parse_sshd_settings([*printed.splitlines(), "groups root wheel"])
    assert settings.find_obstacle("10.0.0.1", has_forced_command=False) == obstacle


def test_a_restricted_key_passes_where_only_forced_commands_do() -> None:
    assert not root_login.parse_sshd_settings(["permitrootlogin forced-commands-only"]).find_obstacle(
        "10.0.0.1", has_forced_command=True
    )
