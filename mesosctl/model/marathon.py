"""The inventory's section `marathon`, which configures Marathon on the hosts with that role."""

from collections.abc import Mapping
from functools import partial

from mesosctl.settings import flags
from mesosctl.settings import formats as form
from mesosctl.settings.cautions import Caution, is_added, is_changed, is_lowered, is_removed
from mesosctl.settings.fields import EMPTY_MAPPING, setting
from mesosctl.settings.kinds import BOOLEAN, MapOf
from mesosctl.settings.references import MarathonFlagValue
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class MarathonSettings:
    """The section `marathon`."""

    home: str = setting("/usr/local/marathon", form.UNIT_DIRECTORY, "Where Marathon is installed.")
    port: int = setting(
        8080,
        form.PORT,
        "Port of the web interface and the API.",
        common=True,
        cautions=[Caution(is_changed, "Clients that connect to the old port will get no answer.")],
    )
    zk_path: str = setting(
        "/marathon",
        form.ZK_PATH,
        "Path of Marathon's state in ZooKeeper.",
        cautions=[Caution(is_changed, "Marathon will not find the apps that it has stored under the old path.")],
    )
    native_library: str | None = setting(
        None,
        form.DIRECTORY,
        "libmesos.so, which Apache's Marathon loads. Default: the one under `mesos.prefix`.",
        example="/usr/lib64/libmesos.so",
    )
    """Apache's Marathon gets this path in the environment variable MESOS_NATIVE_JAVA_LIBRARY."""
    secrets: bool = setting(
        False,
        BOOLEAN,
        "Store the secrets of apps (`mesosctl secret`). Needs the bundled Marathon.",
        cautions=[Caution(is_removed, "Apps with secrets will start no new tasks.")],
    )
    flags: Mapping[str, str] = setting(
        EMPTY_MAPPING,
        MapOf(flags.MARATHON_FLAG, MarathonFlagValue()),
        "Further flags of Marathon, without dashes. Give a flag that takes no value an empty one. Write a "
        "password as env:NAME or file:PATH. `[]` removes a default flag.",
        example="{task_launch_timeout: 300000}",
        common=True,
        cautions=[
            Caution(is_removed, "Marathon may accept requests without a password.", entry="http_credentials"),
            Caution(is_removed, "Marathon may accept requests without TLS.", entry="disable_http"),
            Caution(is_changed, "Clients that connect to the old port will get no answer.", entry="https_port"),
            Caution(
                is_added,
                "Pages of that origin will be able to read Marathon's answers.",
                entry="access_control_allow_origin",
            ),
            Caution(
                partial(is_lowered, unset=50), "Older versions of the apps will be deleted.", entry="zk_max_versions"
            ),
            Caution(
                partial(is_lowered, unset=7 * 86400),
                "All tasks will be killed if Marathon is down for this many seconds.",
                entry="failover_timeout",
            ),
        ],
    )
    limits: Mapping[str, int] = setting(
        EMPTY_MAPPING,
        form.INPUT_LIMITS,
        "Overrides the limits on the size and number of apps, pods and jobs, which `mesosctl explain "
        "docs/reference/limits.md` lists.",
        example="{instances: 20000}",
    )

    @property
    def keystore(self) -> str:
        """The path of the keystore with Marathon's certificate in a secured cluster."""
        return f"{self.home}/conf/keystore.p12"

    @property
    def https_only(self) -> bool:
        return "disable_http" in self.flags

    @property
    def client_port(self) -> int:
        """The port of the API and the web UI: `port`, or Marathon's `https_port` if it speaks only HTTPS."""
        return int(self.flags.get("https_port", "8443")) if self.https_only else self.port
