"""A host's credentials register only that host's agent, even after the host has been renamed."""

from unittest.mock import Mock

import pytest

from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.master.server import Server
from mesosctl.runtime.protocol.basics import AgentID
from mesosctl.runtime.protocol.cluster import AgentInfo
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.shared.logins import LoginEntry


def register(hostname, *, issued_for, peer, known_address="192.0.2.1"):
    """Authorize a registration with the id of an agent that the master knows by the name `old`."""
    server = Mock()
    server.master.find_known_agent = {"S1": Mock(ip=known_address, info=AgentInfo(hostname="old"))}.get
    permit = Permit(login=LoginEntry(f"agent@{issued_for}", "agent", host=issued_for))
    Server._authorize_agent(server, permit, AgentInfo(hostname=hostname, id=AgentID("S1")), peer)


@pytest.mark.parametrize("peer", ["192.0.2.2", None])
def test_a_renamed_agent_keeps_its_id_only_at_its_old_address(peer):
    register("new", issued_for="new", peer="192.0.2.1")
    with pytest.raises(Refusal, match="register as 'old', only as 'new'"):
        register("new", issued_for="new", peer=peer)


@pytest.mark.parametrize("address", ["127.0.0.1", "::1"])
def test_a_loopback_address_does_not_identify_a_renamed_agent(address):
    with pytest.raises(Refusal, match="register as 'old', only as 'new'"):
        register("new", issued_for="new", peer=address, known_address=address)


def test_an_agent_needs_the_credentials_for_its_name_at_any_address():
    register("OLD", issued_for="old", peer="192.0.2.2")
    with pytest.raises(Refusal, match="register as 'new', only as 'old'"):
        register("new", issued_for="old", peer="192.0.2.1")
