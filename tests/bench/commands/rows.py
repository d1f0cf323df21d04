"""The table of what is measured, and the goals. To measure something new, add a row; for other hosts, add a site."""

from dataclasses import dataclass

from tests.bench.commands import sites


@dataclass(frozen=True)
class Command:
    line: str
    """The shell's words after `mesosctl`. The command runs in the site's folder, and must exit with 0 or 2."""
    note: str = ""
    before: str = ""
    """A shell command that is not measured. It lets the row run alone, and more than once."""
    is_repeatable: bool = True
    """If false, the row runs only in the first round."""

    @property
    def name(self) -> str:
        return f"{self.line} ({self.note})" if self.note else self.line


@dataclass(frozen=True)
class Completion:
    """Pressing Tab after `mesosctl` and these words."""

    words: str

    @property
    def name(self) -> str:
        return f"{self.words}<Tab>"


@dataclass(frozen=True)
class Route:
    server: str
    path: str
    body: object = None
    """If given, the request is a POST."""

    @property
    def name(self) -> str:
        return f"{self.server}: {self.path}"


type Row = Command | Completion | Route

PASSPHRASE = "--passphrase env:PHRASE"
EXPORT_STATE = f"test -e saved.state || mesosctl state export saved.state {PASSPHRASE} -y"
FIRST_RELEASE = "mesosctl app apply apps-1 --stable 0"
APPLY_OTHERS = "app apply other --stable 0"
NEW_APP = "app run --id /new --cmd true --instances 0 --stable 0"

HELP = Command("--help")
COMPLETE_COMMAND = Completion("")
LIST, LIST_JSON, LIST_YAML = Command("app list"), Command("app list -o json"), Command("app list -o yaml")
CHANGES = (
    Command("app scale web 2", before="mesosctl app scale web 1"),
    Command("app apply one-2 --stable 0", "one app", before="mesosctl app apply one-1 --stable 0"),
    Command("app restart web --stable 0"),
    *(Command(f"app {name} --help") for name in ("scale", "apply", "restart")),
)
APPLY_UNCHANGED = Command("app apply apps-1 --stable 0", "unchanged", before=FIRST_RELEASE)
APPLY_CHANGED = Command("app apply apps-2 --stable 0", "all changed", before=FIRST_RELEASE)

ROWS: dict[sites.OpenSite, list[Row]] = {
    sites.inventory: [
        HELP,
        COMPLETE_COMMAND,
        *map(Completion, ("app ", "bootstrap --", "ssh h1", "status --limit h1")),
        *map(Command, ("--version", "app --help", "bootstrap --help", "completion bash", "example web", "schema")),
        *map(Command, ("explain upgradeStrategy", "validate", "validate --effective -o yaml", "inventory --ansible")),
        *map(Command, ("hosts list", "audit --no-requests", "bundle show bundle.tar", "bundle verify bundle.tar")),
        Command("init --name new $HOSTS -o new.yaml", before="rm -rf new.yaml state/new"),
        Command("render out", before="rm -rf out"),
        Command(f"state export new.state {PASSPHRASE} -y", before="rm -f new.state"),
        Command(f"state import saved.state -i copy.yaml {PASSPHRASE} -y", before=f"rm -f copy.yaml; {EXPORT_STATE}"),
        Command(f"backup saved.state --check {PASSPHRASE}", before=EXPORT_STATE),
        Command("dev --detach && mesosctl dev status && mesosctl dev stop"),
    ],
    sites.apps: [
        *(LIST, LIST_JSON, LIST_YAML, *CHANGES, APPLY_UNCHANGED, APPLY_CHANGED),
        Command("app apply apps-2 -n", "all changed", before=FIRST_RELEASE),
        Command(APPLY_OTHERS, "new", before="mesosctl app destroy --group /other -y || true"),
        Command("app apply other/0.yaml --prune -g /other -y --stable 0", before=f"mesosctl {APPLY_OTHERS}"),
        Command("app destroy --group /other -y", before=f"mesosctl {APPLY_OTHERS}"),
        Command("app apply export.yaml -n", before="mesosctl app list -o yaml > export.yaml"),
        Command("app update web env.X=2 --stable 0", before="mesosctl app update web env.X=1 --stable 0"),
        Command("app rollback web --stable 0", before="mesosctl app update web env.X=3 --stable 0"),
        Command("app cancel web", before="mesosctl app update web cpus=99 --no-wait"),
        Command("app kill web $AGENT_HOST", before="mesosctl app scale web 1"),
        Command(NEW_APP, before="mesosctl app destroy /new -y || true"),
        *map(Command, ("app show many", "app history web", "app wait web many --stable 2", "app logs many")),
        Completion("app show shop/g1/"),
        *map(Command, ("tasks", "tasks -o yaml", "nodes", "framework list", "api /v2/apps", "secret list")),
        Command("secret set shop/s1 < value", before="date +%N > value"),
        Command("secret rollback shop/s2", before="date +%N | mesosctl secret set shop/s2"),
        Command("secret remove shop/unused -y", before="date | mesosctl secret set shop/unused"),
        Command("job apply jobs-2", "all changed", before="mesosctl job apply jobs-1"),
        *map(Command, ("job list", "job list -o yaml", "job show shop.job1", "job run shop.job1")),
        Command("job history shop.job1"),
        Command("job logs shop.job2", before="mesosctl job run shop.job2"),
        Command("job stop shop.job3"),
        Command("job destroy shop.job0 -y", before="mesosctl job apply jobs-1/0.yaml"),
        *(
            Route("marathon", path)
            for path in (
                *("/v2/apps?embed=apps.diagnosis", "/v2/groups?embed=group.groups", "/v2/pods/::status", "/v2/info"),
                *("/v2/apps/many?embed=app.tasks&embed=app.diagnosis", "/v2/apps/web/versions", "/v2/deployments"),
                *("/v2/queue?embed=lastUnusedOffers&embed=diagnosis", "/v2/diagnoses", "/v2/login", "/v2/secrets"),
                *("/v2/history?servers=true", "/v2/history?id=/web", "/v2/overview?id=/many", "/v2/names"),
                *("/v2/overview/usage?id=/many", "/v2/logs/sources?id=/many", "/v2/ingress", "/metrics/prometheus"),
                "/v1/jobs?embed=schedules,activeRuns,history",
            )
        ),
        Route("marathon", "/v2/verdict", {"apps": [sites.make_app(1, "3")]}),
        *(
            Route("master", path)
            for path in (
                *("/state-summary", "/tasks?limit=30", "/frameworks", "/roles", "/slaves", "/flags", "/version"),
                *("/maintenance/schedule", "/maintenance/status", "/metrics/snapshot", "/metrics/prometheus"),
                *("/page/agents/unreachable", "/page/agents/usage", "/page/agents/$AGENT/state"),
            )
        ),
        *(Route("agent", path) for path in ("/state", "/containers", "/monitor/statistics", "/metrics/prometheus")),
    ],
    sites.logs: [
        *map(Command, ("app logs log", "app logs log -n 9999999", "app logs log --since 1h -t")),
        Command("app exec log -- cat stdout"),
        Route("marathon", "/v2/logs?id=/log&tail=200"),
        Route("master", "/page/agents/$AGENT/files/browse?path=$SANDBOX/many"),
        Route("master", "/page/agents/$AGENT/files/read?path=$SANDBOX/stdout&offset=0&length=50000"),
        Route("master", "/page/agents/$AGENT/files/download?path=$SANDBOX/stdout"),
    ],
}
"""The rows of each site, in the order in which they run."""


@dataclass(frozen=True)
class Goal:
    """At this scale, a row may cost the client at most `ratio` times the CPU time of `base`."""

    row: Row
    base: Row
    ratio: float
    scale: int = 1


GOALS = (
    Goal(COMPLETE_COMMAND, HELP, 1.5),
    *(Goal(row, LIST, 1.5) for row in CHANGES),
    Goal(LIST_YAML, LIST_JSON, 3, scale=10),
    Goal(APPLY_CHANGED, APPLY_UNCHANGED, 1.5, scale=10),
)
MAX_GROWTH = 11
"""How many times its usual CPU time a row may cost at ten times the size, including the servers' time."""
