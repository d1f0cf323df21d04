"""A master's refusal of the credentials comes with the advice for those credentials, whatever was asked."""

from unittest.mock import Mock

import pytest

from mesosctl.clients.master import Master
from mesosctl.errors import MesosctlError


@pytest.mark.parametrize("ask", [Master.tasks, Master.fetch_last_statuses, lambda master: master.tear_down("F1")])
def test_every_request_gives_the_advice(ask, monkeypatch):
    master = Master(Mock(), ["https://m1:5050"], login_fix="check --user")
    monkeypatch.setattr(master, "_send_to_leader", Mock(return_value=Mock(status=401, body=b"")))

    with pytest.raises(MesosctlError) as refusal:
        ask(master)
    assert refusal.value.fix == "check --user"
