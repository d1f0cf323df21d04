"""The alert rules in promtool, and the configurations in promtool and amtool."""

import subprocess
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from mesosctl.model.backups import Backups
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.monitoring import alertmanager, configuration
from tests.unit.components.alerting import MAIL, PROXY, files, load

pytestmark = pytest.mark.hosts

APP = 'id="/shop/web",kind="app"'
SETTLED = {"leaderDuration": "600000x99"}
NEW_LEADER = {"leaderDuration": "600000x19 stale", "m2 leaderDuration": "_x28 0+15000x40"}
"""Nobody leads from 5m to 7m."""


class Rules:
    """Samples are 15 seconds apart. `1xN` is N + 1 samples, and `_xN` a gap of N."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        cluster = load(folder, {"webhooks": ["http://127.0.0.1:1/"]})
        cluster = replace(cluster, backups=Backups(every="8mins"))
        (folder / "rules.yml").write_text(files(cluster)[configuration.RULES].content)

    def check(
        self, series: Mapping[str, str], alert: str, expected: Mapping[str, list[tuple[dict[str, str], str]]]
    ) -> None:
        """`expected`: the labels and summaries of the firing alerts, by time."""
        test = {
            "interval": "15s",
            "input_series": [{"series": name, "values": values} for name, values in series.items()],
            "alert_rule_test": [
                {
                    "eval_time": time,
                    "alertname": alert,
                    "exp_alerts": [
                        {"exp_labels": labels, "exp_annotations": {"summary": text}} for labels, text in each
                    ],
                }
                for time, each in expected.items()
            ],
        }
        document = {"rule_files": ["rules.yml"], "evaluation_interval": "15s", "tests": [test]}
        (self._folder / "test.yml").write_text(yaml.safe_dump(document))
        run("promtool", "test", "rules", self._folder / "test.yml")


def run(*command: str | Path) -> None:
    done = subprocess.run(command, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stdout + done.stderr


def marathon(series: Mapping[str, str]) -> dict[str, str]:
    """Expands `[m2 ]metric[{labels}]` to a series of the Marathon on m1, or on m2."""
    expanded = {}
    for short, values in series.items():
        host = "m2" if short.startswith("m2 ") else "m1"
        name, _, labels = short.removeprefix("m2 ").removesuffix("}").partition("{")
        target = f'cluster="c",job="marathon",host="{host}",instance="{host}:8080"'
        expanded[f"service_mesosphere_marathon_{name}{{{target},{labels}}}"] = values
    return expanded


def job_failed(reason: str) -> list[tuple[dict[str, str], str]]:
    labels = {"cluster": "c", "id": "shop.dump", "severity": "critical"}
    return [(labels, f"The job shop.dump has failed: {reason}. Next: mesosctl job logs shop.dump")]


def of_app(summary: str, severity: str = "warning") -> list[tuple[dict[str, str], str]]:
    return [({"cluster": "c", "id": "/shop/web", "kind": "app", "severity": severity}, summary)]


LACKING = of_app("The app /shop/web lacks instances: full. Next: mesosctl app show /shop/web")


@pytest.fixture
def rules(tmp_path: Path) -> Rules:
    return Rules(tmp_path)


def test_first_failure_of_a_job_fires_at_once_and_a_success_resolves_it(rules: Rules) -> None:
    series = marathon(SETTLED | {'job_failing{id="shop.dump",reason="exit status 3"}': "_x4 1x3 stale"})
    rules.check(series, "JobFailed", {"45s": [], "1m": job_failed("exit status 3"), "2m": []})


@pytest.mark.parametrize(
    ("recorded", "quiet", "firing"),
    [
        pytest.param({}, ["1m"], ["2m"], id="never made"),
        pytest.param({"m1": "0x59 900x20", "m2": "0x80"}, ["11m", "15m"], ["12m"], id="late, and missed by a server"),
        pytest.param({"m1": "0x4 stale", "m2": "0x80"}, ["5m", "11m"], ["12m"], id="a server is lost"),
        pytest.param({"m1": "99999x80", "m2": "0x80"}, ["11m"], ["12m"], id="a wrong clock"),
    ],
)
def test_overdue_backup(rules: Rules, recorded: dict[str, str], quiet: list[str], firing: list[str]) -> None:
    series = {f'mesosctl_backup_timestamp_seconds{{host="{host}"}}': values for host, values in recorded.items()}
    alert = [({"severity": "warning"}, "A complete backup of the cluster is overdue. Next: mesosctl doctor")]
    rules.check(series, "BackupOverdue", {time: [] for time in quiet} | dict.fromkeys(firing, alert))


def test_change_of_leader_does_not_resolve_an_alert(rules: Rules) -> None:
    failing = 'job_failing{id="shop.dump",reason="exit status 3"}'
    series = marathon(NEW_LEADER | {failing: "1x19 stale", f"m2 {failing}": "_x31 1x8 stale"})
    held = dict.fromkeys(("5m", "6m45s", "7m15s", "8m", "9m"), job_failed("exit status 3"))
    rules.check(series, "JobFailed", held | {"10m": []})


def test_change_of_leader_does_not_fire_a_pending_alert(rules: Rules) -> None:
    missing = f'instances_missing{{{APP},reason="full"}}'
    series = marathon(NEW_LEADER | {missing: "_x14 1x5 stale", f"m2 {missing}": "_x28 3x4 stale"})
    rules.check(series, "AppBelowInstanceCount", {f"{minute}m": [] for minute in range(12)})


def test_missing_instances_fire_after_three_minutes_although_the_reason_changes(rules: Rules) -> None:
    reasons = {
        f'instances_missing{{{APP},reason="starting"}}': "1x3 stale",
        f'instances_missing{{{APP},reason="full"}}': "_x4 1x11 stale",
    }
    rules.check(marathon(SETTLED | reasons), "AppBelowInstanceCount", {"2m45s": [], "3m": LACKING, "4m": []})


@pytest.mark.parametrize("meanwhile", [f"deploying{{{APP}}}", f'crash_looping{{{APP},reason="x"}}'])
def test_missing_instances_stay_until_the_app_has_recovered(rules: Rules, meanwhile: str) -> None:
    series = marathon(
        SETTLED | {f'instances_missing{{{APP},reason="full"}}': "1x15 stale", meanwhile: "_x16 1x7 stale"}
    )
    rules.check(series, "AppBelowInstanceCount", {"5m": LACKING, "6m": []})


def test_crash_loop_names_the_app_and_its_exit_status(rules: Rules) -> None:
    series = marathon(SETTLED | {f'crash_looping{{{APP},reason="exit status 3"}}': "1x9"})
    summary = "The app /shop/web keeps crashing: exit status 3. Next: mesosctl app logs /shop/web"
    rules.check(series, "AppCrashLooping", {"45s": [], "1m": of_app(summary, "critical")})


def test_stuck_deployment_fires_until_it_ends(rules: Rules) -> None:
    stuck = {f"deploying{{{APP}}}": "1x19 stale", f'deploying_stuck{{{APP},reason="full"}}': "1x11 stale"}
    firing = of_app("The deployment of the app /shop/web is stuck: full. Next: mesosctl app show /shop/web")
    rules.check(marathon(SETTLED | stuck), "DeploymentStuck", {"1m": [], "2m": firing, "4m": firing, "5m": []})


def test_unserved_app_fires_until_its_url_is_confirmed(rules: Rules) -> None:
    series = {f'not_served{{{APP},reason="taken"}}': "1x11 stale", f"serving_unconfirmed{{{APP}}}": "_x12 1x7 stale"}
    firing = of_app("The app /shop/web is not served: taken. Next: mesosctl app show /shop/web", "critical")
    rules.check(marathon(SETTLED | series), "AppNotServed", {"1m45s": [], "2m": firing, "4m": firing, "5m": []})


def test_failed_order_fires_unless_the_second_attempt_succeeds(rules: Rules) -> None:
    series = marathon(SETTLED | {f'order_failing{{{APP},reason="NXDOMAIN"}}': "1x4 stale _x2 1x15 stale"})
    firing = of_app("The app /shop/web gets no new certificate: NXDOMAIN. Next: mesosctl app show /shop/web")
    rules.check(series, "CertificateOrderFailed", {"3m": [], "5m": firing, "6m": []})


def test_missed_run_fires_at_once(rules: Rules) -> None:
    series = marathon(SETTLED | {'job_missing{id="shop.dump",reason="full"}': "1"})
    summary = "The job shop.dump has missed a run: full. Next: mesosctl job history shop.dump"
    rules.check(series, "JobMissed", {"0m": [({"cluster": "c", "id": "shop.dump", "severity": "warning"}, summary)]})


def test_service_of_every_component_can_be_down_but_not_a_unit_that_runs_once(rules: Rules) -> None:
    units = {f"{component.service}.service": "simple" for component in COMPONENTS}
    series = {
        f'node_systemd_unit_state{{host="m1",name="{name}",state="active",type="{kind}"}}': "0x9"
        for name, kind in (units | {"mesos-once.service": "oneshot"}).items()
    }
    labels = {"host": "m1", "state": "active", "type": "simple", "severity": "critical"}
    rules.check(
        series, "ServiceDown", {"1m": [(labels | {"name": name}, f"{name} does not run on m1") for name in units]}
    )


def test_notifications_are_failing_once_no_alertmanager_gets_through(rules: Rules) -> None:
    failed = 'alertmanager_notifications_failed_total{{cluster="c",host="{}",integration="email"}}'
    series = {failed.format("m1"): "0+1x19", failed.format("m2"): "0x7 1+1x11"}
    labels = {"cluster": "c", "integration": "email", "severity": "critical"}
    firing = [(labels, "Alerts could not be sent by email. Next: mesosctl alert test")]
    rules.check(series, "NotificationsFailing", {"1m30s": [], "2m30s": firing})


def ingress(good: str, bad: str = "0x99", slow: str = "0x99") -> dict[str, str]:
    labels = 'cluster="c",host="m1",id="/web"'
    return {
        f'mesos_ingress_responses_total{{{labels},code="2xx"}}': good,
        f'mesos_ingress_responses_total{{{labels},code="5xx"}}': bad,
        f"mesos_ingress_slow_responses_total{{{labels}}}": slow,
    }


def count_up(every: int, start: int = 0, stop: int = 100) -> str:
    """A counter that rises by one at every so many samples, from the sample `start` until before `stop`."""
    return " ".join(str(len(range(start, min(sample + 1, stop), every))) for sample in range(100))


def of_web(summary: str, severity: str) -> list[tuple[dict[str, str], str]]:
    return [({"cluster": "c", "id": "/web", "severity": severity}, summary)]


NEVER: dict[str, Any] = {f"{seconds}s": [] for seconds in range(0, 1500, 15)}
ERRORS = of_web("The app /web answers many requests with a server error. Next: mesosctl app logs /web", "critical")
OUTAGES = {
    "busy": ingress("0+150x39 5850x59", "0x39 150+150x59"),
    "one of three instances": ingress("0+150x39 5950+100x59", "0x39 50+50x59"),
    "a request a minute": ingress(count_up(4, stop=40), count_up(4, start=40)),
    "a request in two minutes": ingress(count_up(8, stop=40), count_up(8, start=40)),
}
HARMLESS = {
    "idle": ingress("7x99", "500x99"),
    "the only request fails": ingress("0x99", "0x39 1x59"),
    "the first request of a new app fails": ingress("_x40 0x59", "_x40 0 1x58"),
    "one percent": ingress("0+99x99", "0+1x99"),
    "a release with a gap of 30 seconds": ingress("0+150x39 5850x1 6000+150x57", "0x39 200 400x58"),
    "clients wait for the first release": ingress("0x2 15+15x96", "0 15 30x97"),
    "the ingress restarts": ingress("9000+1x39 stale 0+1x58", "500x39 stale 0x58"),
}


@pytest.mark.parametrize("case", OUTAGES)
def test_server_errors_fire_within_four_minutes(rules: Rules, case: str) -> None:
    rules.check(OUTAGES[case], "AppServerErrors", {"10m": [], "14m": ERRORS, "20m": ERRORS})


@pytest.mark.parametrize("case", HARMLESS)
def test_server_errors_stay_quiet(rules: Rules, case: str) -> None:
    rules.check(HARMLESS[case], "AppServerErrors", NEVER)


def test_server_errors_are_resolved_only_by_several_good_minutes(rules: Rules) -> None:
    rules.check(ingress("0x20 9+9x78", "0+9x20 180x78"), "AppServerErrors", {"7m": ERRORS, "10m": []})


def test_slow_responses_fire_but_not_a_single_one(rules: Rules) -> None:
    summary = "The app /web answers many requests after 5 seconds or more. Next: mesosctl app logs /web"
    expected = {"10m": [], "14m": of_web(summary, "warning")}
    rules.check(ingress(count_up(2), slow=count_up(2, start=40)), "AppSlowResponses", expected)
    rules.check(ingress("0x39 1x59", slow="0x39 1x59"), "AppSlowResponses", NEVER)


def test_second_memory_kill_fires_although_hours_and_hosts_apart(rules: Rules) -> None:
    kills = 'mesos_app_memory_kills_total{{cluster="c",host="{}",id="/web"}}'
    # The first agent restarts after its kill.
    series = {kills.format("a1"): "0 1x99 0x400", kills.format("a2"): "_x2 0x477 1x20"}
    summary = "/web was repeatedly killed for exceeding its memory in the last 6 hours. Next: mesosctl app history /web"
    summary += ", or app logs for child processes"
    rules.check(series, "AppOutOfMemory", {"1m": [], "119m": [], "121m": of_web(summary, "warning")})


@pytest.mark.parametrize(
    ("days", "severity", "left"),
    [(30, "", ""), (20.5, "warning", "20 days left"), (3.5, "critical", "3 days left"), (-2, "critical", "expired")],
)
@pytest.mark.parametrize("source", ["file", "acme"])
def test_certificate_of_the_ingress_fires_once_for_all_hosts(
    rules: Rules, source: str, days: float, severity: str, left: str
) -> None:
    expiry = 'mesos_ingress_certificate_expiry_timestamp_seconds{{cluster="c",host="{}",name="a.example",source="{}"}}'
    series = {expiry.format(host, source): f"{days * 86400}+0x3 stale" for host in ("m1", "m2")}
    advice = "renew it if it is in ingress.certificates, and run mesosctl bootstrap"
    if source == "acme":
        advice = "mesosctl doctor"
    labels = {"cluster": "c", "name": "a.example", "source": source, "severity": severity}
    firing = [(labels, f"The ingress's certificate for a.example has {left}. Next: {advice}")]
    rules.check(series, "IngressCertificateExpiresSoon", {"1m": firing if severity == "warning" else []})
    rules.check(series, "IngressCertificateExpiring", {"1m": firing if severity == "critical" else []})


def test_the_certificate_for_browsers_is_reported_later_than_a_hosts(rules: Rules) -> None:
    expiry = 'mesosctl_certificate_expiry_timestamp_seconds{{host="{}",kind="{}"}}'
    certificates = [("m1", "host", 60), ("m2", "browser", 20), ("m1", "browser", 60)]
    series = {expiry.format(host, kind): f"{days * 86400 + 60}x3" for host, kind, days in certificates}
    firing = [
        (
            {"host": host, "kind": kind, "severity": "warning"},
            f"The {kind} certificate on {host} expires in {days} days",
        )
        for host, kind, days in certificates[:2]
    ]
    rules.check(series, "CertificateExpiresSoon", {"1m": firing})


def disk(**values: str) -> dict[str, str]:
    values = {"size_bytes": "10000x99", "readonly": "0x99"} | values
    return {f'node_filesystem_{name}{{host="m1",mountpoint="/srv"}}': samples for name, samples in values.items()}


def of_disk(summary: str) -> list[tuple[dict[str, str], str]]:
    return [({"host": "m1", "mountpoint": "/srv", "severity": "warning"}, f"/srv on m1 {summary}")]


def test_disk_fires_below_a_tenth_of_its_space_or_inodes(rules: Rules) -> None:
    series = disk(avail_bytes="1100x19 900x79", files="100x99", files_free="11x19 9x79")
    for alert, what in (("DiskAlmostFull", "space"), ("DiskLowOnInodes", "inodes")):
        rules.check(series, alert, {"7m": [], "8m": of_disk(f"has 9% of its {what} left. Next: mesosctl doctor")})
    rules.check(disk(files="0x99", files_free="0x99"), "DiskLowOnInodes", NEVER)  # as btrfs reports it


def test_disk_fires_for_steady_growth_but_not_for_one_large_write(rules: Rules) -> None:
    firing = of_disk("will be full within 4 hours at this rate. Next: mesosctl volume list")
    rules.check(disk(avail_bytes="6000-10x99"), "DiskFillingUp", {"14m": [], "16m": firing})
    rules.check(disk(avail_bytes="6000-1x99"), "DiskFillingUp", NEVER)
    rules.check(disk(avail_bytes="6000x9 2000x89"), "DiskFillingUp", NEVER)


def test_services_of_a_dead_host_are_not_said_to_run(rules: Rules) -> None:
    service, node = 'up{host="m1",job="marathon"}', 'up{host="m1",job="node"}'
    rules.check({service: "1x3 0x95", node: "1x4 0x94"}, "ServiceNotAnswering", NEVER)
    down = [({"host": "m1", "job": "node", "severity": "critical"}, "m1 does not answer. Next: mesosctl doctor")]
    rules.check({node: "0x9"}, "HostDown", {"2m": down, "4m": []})
    firing = [({"host": "m1", "job": "marathon", "severity": "critical"}, "marathon runs on m1, but does not answer")]
    rules.check({service: "0x9", node: "1x9"}, "ServiceNotAnswering", {"1m": firing})


@pytest.mark.parametrize("secure", [True, False])
def test_programs_accept_their_configurations(tmp_path: Path, secure: bool) -> None:
    alerts: dict[str, Any] = {"webhooks": ["https://hooks.example.com/a?b=c", "http://[::1]:1"], "mail": MAIL}
    alerts["heartbeat"] = "http://127.0.0.1:1/alive"
    cluster = load(tmp_path, alerts, secure=secure, proxy=PROXY, alertmanagers=["alerts.example.com:9093"])
    for path, file in files(cluster).items():
        copy = tmp_path / path[1:]
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_text(file.content.replace("/etc/", f"{tmp_path}/etc/"))
    run("amtool", "check-config", f"{tmp_path}{alertmanager.CONFIGURATION}")
    run("promtool", "check", "config", f"{tmp_path}{configuration.CONFIGURATION}")
    run("promtool", "check", "web-config", f"{tmp_path}{alertmanager.WEB}")
