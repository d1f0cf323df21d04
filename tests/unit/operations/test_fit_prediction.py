"""The toolkit's prediction of where an instance fits agrees with Marathon's own matching, on generated cases.

Both sides read what they would read in a cluster. Marathon gets a parsed definition and an offer. The prediction gets
the JSON of Marathon's API and of the master's `/slaves`.
"""

from collections import Counter
from dataclasses import dataclass, replace
from random import Random
from typing import Any

import msgspec
import pytest

from mesosctl.clients.master import Agent, parse_agent
from mesosctl.clients.placement import Room, predict_fits
from mesosctl.clients.state import AppState
from mesosctl.runtime.marathon.core.offer_matching import Match, Matcher, Reason, RemainingOffer
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.resources import Form, Resources
from mesosctl.runtime.resources.algebra import summarize_resources
from mesosctl.shared.marathon_model import RunSpec, parse_app, parse_pod
from tests.helpers.cases import limit_cases
from tests.helpers.runtime.marathon_core import offer
from tests.unit.operations.agents import app as make_state

PORTS = range(31000, 31006)
CONSTRAINTS = [
    "hostname UNIQUE",
    "hostname GROUP_BY",
    "hostname MAX_PER 2",
    "hostname LIKE a[01]",
    "rack CLUSTER",
    "rack GROUP_BY 2",
    "rack UNLIKE r1",
    "rack IS r2",
    "@region IS remote",
    "@region GROUP_BY",
    "@zone UNIQUE",
]
WORDS = {Reason.CPUS: "CPUs", Reason.MEMORY: "memory", Reason.DISK: "disk", Reason.GPUS: "GPUs", Reason.PORTS: "ports"}


@dataclass
class Node:
    """One agent, as Marathon sees it and as the toolkit does."""

    offered: RemainingOffer
    reported: Agent
    room: Room


def to_json(value: object) -> Any:
    return msgspec.json.decode(msgspec.json.encode(value))


def generate_node(random: Random, name: str, master_region: str) -> Node:
    ports = random.sample(PORTS, random.choice([1, 3, 6, 6]))
    used_ports = random.sample(ports, random.choice([0, 0, 1]))

    def make_resources(scalars: str, numbers: list[int]) -> Resources:
        ranges = ",".join(f"{port}-{port}" for port in numbers)
        return Resources.parse(f"{scalars};ports:[{ranges}]" if numbers else scalars)

    total = make_resources(f"cpus:{random.choice([1, 4])};mem:1024;disk:300;gpus:{random.choice([0, 2])}", ports)
    used = make_resources(f"cpus:{random.choice([0.1, 0.7])};mem:{random.choice([32, 768])}", used_ports)
    attributes = random.choice([{}, {"rack": "r1"}, {"rack": "r2"}, {"rack": "r2"}])
    domain = random.choice([None, ("home", "z1"), ("home", "z2"), ("remote", "z3")])

    offered = offer(name, attributes=attributes, domain=domain)
    offered = msgspec.structs.replace(offered, resources=(total - used).to_messages(Form.SIMPLE))
    document = {
        "id": offered.agent_id.value,
        "hostname": name,
        "attributes": attributes,
        "domain": offered.domain,
        "resources": summarize_resources(total),
        "used_resources": summarize_resources(used),
        "used_resources_full": used.to_messages(Form.ENDPOINT),
    }
    reported = parse_agent(to_json(document), master_region=master_region)
    return Node(RemainingOffer.from_offer(offered), reported, Room.from_free(reported))


def generate_definition(random: Random) -> RunSpec:
    constraints = [text.split() for text in random.sample(CONSTRAINTS, random.choice([0, 0, 1, 2]))]
    ports = [random.choice([0, port]) for port in random.sample(PORTS, random.randint(0, 2))]
    resources = {
        "cpus": random.choice([0.1, 0.3, 1]),
        "mem": random.choice([32, 256]),
        "disk": random.choice([0, 100]),
        "gpus": random.choice([0, 0, 0, 1]),
    }
    kind = random.choice(["pod", "host", "container/bridge", "container"])

    if kind == "pod":
        containers = [
            {"name": f"c{number}", "resources": resources, "endpoints": [{"name": f"e{number}", "hostPort": port}]}
            for number, port in enumerate(ports or [0])
        ]
        rules = [dict(zip(("fieldName", "operator", "value"), parts, strict=False)) for parts in constraints]
        return parse_pod({"id": "/web", "containers": containers, "scheduling": {"placement": {"constraints": rules}}})

    volumes = random.choice([[], [], [{"containerPath": "data", "mode": "RW", "persistent": {"size": 150}}]])
    container = {"type": "DOCKER", "docker": {"image": "web"}, "volumes": volumes}
    raw = {"id": "/web", "constraints": constraints, "container": container, **resources}
    if kind == "host":
        raw |= {"portDefinitions": [{"port": port} for port in ports], "requirePorts": random.choice([False, True])}
    else:
        raw["networks"] = [{"mode": kind, "name": "net"} if kind == "container" else {"mode": kind}]
        container["portMappings"] = [{"containerPort": 1}, *({"containerPort": 0, "hostPort": port} for port in ports)]
    return parse_app(raw)


def compare_placements(random: Random) -> Counter[str]:
    """Place an app's instances until none fits, and compare both sides before each. Count the kinds of results."""
    master_region = random.choice(["", "home"])
    nodes = {f"a{number}": generate_node(random, f"a{number}", master_region) for number in range(4)}
    definition = generate_definition(random)
    state: AppState = replace(make_state("/web", []), spec=to_json(definition))
    matcher = Matcher(Options(gpu_policy="unrestricted"), random)
    matcher.region = master_region or None

    results: Counter[str] = Counter()
    placed: list[Node] = []
    while len(placed) < 6:
        agents = [node.reported for node in nodes.values()]
        fits = predict_fits(state, agents, [node.reported for node in placed], lambda agent: nodes[agent.hostname].room)

        matches = []
        for node, fit in zip(nodes.values(), fits, strict=True):
            match = matcher.match(definition, node.offered, [other.offered.agent for other in placed], now=0)
            assert fit.fits == isinstance(match, Match), (definition, fit, match)
            if isinstance(match, Match):
                matches.append((node, match))
                results["fits"] += 1
                continue

            rules = [rule for rule in fit.broken_rules if not rule.startswith("fixed host port")]
            assert bool(rules) == (Reason.CONSTRAINT in match), (definition, fit, match)
            lacking = {word.split()[0] for word in fit.lacking}
            assert lacking == {WORDS[reason] for reason in match if reason in WORDS}, (definition, fit, match)
            results.update([*lacking, *(rule.split()[0] for rule in fit.broken_rules)])

        if not matches:
            break
        node, match = random.choice(matches)
        node.offered = node.offered._replace(pool=match.left)
        node.room = node.room.subtract_instance(state)
        placed.append(node)
    return results


@pytest.mark.parametrize("seed", range(limit_cases(2)))
def test_the_prediction_agrees_with_marathon(seed: int) -> None:
    random = Random(seed)
    results: Counter[str] = Counter()
    for _ in range(300):
        results += compare_placements(random)

    # Every kind of result must have occurred. "the" begins the rule for regions, and "fixed" that for ports.
    assert set(results) == {"fits", "the", "fixed", "hostname", "rack", "@region", "@zone", *WORDS.values()}
