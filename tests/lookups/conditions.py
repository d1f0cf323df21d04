"""How a host's name servers can behave, in the order of its resolv.conf."""

from tests.lookups.servers import NXDOMAIN, REFUSED, SERVFAIL, Behaviour

GOOD = Behaviour()
CONDITIONS = {
    "quick": (GOOD, GOOD),
    "slow-0.4s": (Behaviour(delay=0.4),),
    "slow-2s": (Behaviour(delay=2), Behaviour(delay=2)),
    "slow-4s": (Behaviour(delay=4),),
    "lost-packet": (Behaviour(lost=1),),
    "first-servfail": (Behaviour(SERVFAIL), GOOD),
    "first-refused": (Behaviour(REFUSED), GOOD),
    "first-closed": (Behaviour(is_closed=True), GOOD),
    "first-silent": (Behaviour(is_silent=True), GOOD),
    "first-drops-the-name": (Behaviour(lost=100), GOOD),
    "only-third-works": (Behaviour(SERVFAIL), Behaviour(is_silent=True), GOOD),
    "only-first-knows": (Behaviour(delay=1.5), Behaviour(NXDOMAIN)),
    "chain-13": (Behaviour(chain=13),),
    "slow-chain-20": (Behaviour(chain=20, delay=0.4),),
    "large": (Behaviour(addresses=40),),
    "large-first-servfail": (Behaviour(SERVFAIL), Behaviour(addresses=40)),
}
