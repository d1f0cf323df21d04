"""How the ingress adds up HAProxy's counters, and what `doctor` makes of them."""

from __future__ import annotations

import json
import random
from collections import Counter

import pytest

from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.doctor.failing_requests import find_warnings
from mesosctl.runtime.ingress.exporter import WorkerReading
from mesosctl.runtime.ingress.metrics import RequestCounts

APPS = {"web:0": "/web", "web:1": "/web", "api:0": "/api"}


@pytest.mark.parametrize("seed", range(10))
def test_each_response_counts_once_whenever_haproxy_reloads(seed):
    chance, counts = random.Random(seed), RequestCounts(0)
    pid, in_worker, sent = 1, Counter(), {"/web": Counter(), "/api": Counter()}
    for now in range(100):
        if chance.random() < 0.3:
            pid, in_worker = pid + 1, Counter()
        for backend in chance.choices(list(APPS), k=chance.randrange(5)):
            kind = chance.choice(("2xx", "5xx", "slow"))
            in_worker[backend, kind] += 1
            sent[APPS[backend]][kind] += 1
        counts.add(WorkerReading(pid, in_worker.copy(), {}), APPS, now)
        assert counts.totals == sent

    counts.add(WorkerReading(pid + 1, Counter(), {}), {}, 100)
    assert counts.totals == counts.summarize(300, 100)["failures"] == {}


def answer_after(minutes):
    """What a host prints after so many (good, failed) requests in each minute."""
    counts, answer = RequestCounts(0), PrintedValues("n")
    for minute, (good, failed) in enumerate(minutes, 1):
        responses = Counter({("web:0", "2xx"): good, ("web:0", "5xx"): failed})
        counts.add(WorkerReading(minute, responses, {}), APPS, minute * 60)
    answer.add_line(f"n requests {json.dumps([counts.summarize(period, len(minutes) * 60) for period in (300, 60)])}")
    return answer


@pytest.mark.parametrize(
    ("hosts", "share", "period"),
    [
        ([[(9999, 0)] + [(1, 9)] * 5], "45 of 50", "5 minutes"),
        ([[(0, 1)] * 2] * 2, "4 of 4", "2 minutes"),
        ([[(99, 0)] * 5 + [(1, 9)]], "9 of 10", "60 seconds"),
        ([[(0, 9)] + [(0, 0)] * 5], None, None),
        ([[(0, 1)]], None, None),
        ([[(0, 2)], [(9, 0)]], None, None),
    ],
)
def test_doctor_warns_if_most_recent_requests_have_failed(hosts, share, period):
    answers = {f"h{number}": answer_after(minutes) for number, minutes in enumerate(hosts)}
    texts = [warning.text for warning in find_warnings(answers | {"older": PrintedValues("n")})]
    assert texts == ([f"/web: {share} requests got a server error (5xx) in the last {period}"] if share else [])
