"""`frozen` classes behave like frozen dataclasses."""

from copy import deepcopy
from dataclasses import FrozenInstanceError, field, replace

import pytest

from mesosctl.support.frozen import frozen


@frozen()
class Login:
    user: str
    password: str = field(default="", repr=False)
    options: dict = field(default_factory=dict, hash=False)
    cache: list = field(default_factory=list, compare=False, repr=False)


@frozen(kw_only=True)
class SudoLogin(Login):
    group: str = "wheel"


def test_equality_uses_the_class_and_the_compared_fields():
    assert Login("ops", cache=[1]) == Login("ops")
    assert Login("ops") not in (Login("ci"), Login("ops", options={"a": 1}), SudoLogin("ops"), "ops")
    assert SudoLogin("ops") != SudoLogin("ops", group="sudo")


def test_the_hash_leaves_out_unhashable_fields():
    assert len({Login("ops", options={"a": 1}), Login("ops", options={"a": 1}), Login("ci")}) == 2


def test_repr_hides_what_it_is_told_to():
    assert repr(SudoLogin("ops", "hush")) == "SudoLogin(user='ops', options={}, group='wheel')"


def test_fields_are_replaced_not_assigned():
    login = Login("ops")
    with pytest.raises(FrozenInstanceError):
        login.user = "ci"
    assert replace(login, user="ci") == Login("ci")


def test_a_copy_is_equal_and_shares_no_default():
    login = SudoLogin("ops", group="sudo")
    assert deepcopy(login) == login
    assert login.options is not Login("ops").options


@pytest.mark.parametrize("arguments", [(), ("ops", "hush", {}, [], "sudo")])
def test_arguments_are_checked(arguments):
    with pytest.raises(TypeError, match=r"SudoLogin\.__init__"):
        SudoLogin(*arguments)


def test_post_init_completes_what_is_no_argument():
    @frozen()
    class Port:
        number: int
        text: str = field(init=False)
        seen: list = field(init=False, default_factory=list)
        protocol: str = field(init=False, default="tcp")

        def __post_init__(self):
            object.__setattr__(self, "text", f"{self.number}/{self.protocol}")

    assert (Port(22).text, Port(22).seen) == ("22/tcp", [])
