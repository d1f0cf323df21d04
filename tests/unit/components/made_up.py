"""The keys and facts with which tests render hosts."""

import dataclasses

from mesosctl.facts import Facts, make_typical_facts
from mesosctl.model import Keys, Secret
from mesosctl.model.user_account import USUAL_ROOT, UserAccount

DEPLOY = UserAccount(name="deploy", uid=1000, gid=100, home="/home/deploy")
KEYS = Keys(
    operator_public="ssh-ed25519 AAAAoperator operator",
    node_public="ssh-ed25519 AAAAnodes nodes",
    node_private=Secret("file:node", "the private half\n"),
)


def facts_of(family: str) -> Facts:
    return dataclasses.replace(make_typical_facts(family), accounts={"root": USUAL_ROOT, "deploy": DEPLOY})
