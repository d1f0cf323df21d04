"""Generates docs/reference/fields.md from the descriptions in `mesosctl.apps.definitions.reference`."""

import re
import textwrap

from mesosctl.apps.definitions.reference.apps import APP_TOPICS, OLDER_APP_FIELDS
from mesosctl.apps.definitions.reference.entries import TOPICS, collect_entries, describe_inactive_fields, format_path
from mesosctl.runtime.flags.marathon import MarathonFlags

SHORT_MEANING_WORDS = 12
WIDTH = 120

HEAD = """\
# Fields of apps, jobs and pods

<!-- Generated from mesosctl/apps/definitions/reference. CONTRIBUTING.md says how. -->

You describe what should run in a YAML or JSON file, and `mesosctl app apply FILE` deploys it. This page explains every
field of such a file. An **app** keeps running, like a service in Docker Compose. A **job** runs to its end, on request
or on a schedule. Each is a definition of its own; a file can hold several, with a line `---` between them.

```yaml
id: /shop/web
instances: 2
cpus: 0.1                             # reserved for each instance; the default is a whole core
mem: 128                              # in MB
container:
  docker: {image: "nginx:1.27"}
  portMappings: [{containerPort: 80}]
env: {TZ: Europe/Berlin}
healthChecks: [{path: /, intervalSeconds: 10, gracePeriodSeconds: 30}]
```

The same help is available without this page:

    mesosctl example                        # lists whole apps and jobs to start from
    mesosctl explain upgradeStrategy        # explains one field
    mesosctl schema app > app.schema.json   # for your editor; `job` instead of `app` gives the schema of jobs

An editor with the YAML language server completes and checks a file whose first line is
`# yaml-language-server: $schema=app.schema.json`.

## Words on this page

[Concepts](../concepts.md) explains terms such as agent, instance, task and sandbox.

A dot in a field's name means nesting: `container.docker.image` is `image` in `docker` in `container`, and
`healthChecks.path` is `path` in each item of the list `healthChecks`. `NAME` stands for a name that you choose. Fields
are optional unless they are marked as *required*, and a nested one is needed only if you write the mapping around it.
Most examples are parts of a definition, to add to yours.

If you know Docker Compose or Kubernetes, see
[which field replaces each of their keys](../migrating.md#from-compose-or-kubernetes).
"""

INTRODUCTIONS = {
    "app": "",
    "job": "A job needs an `id` and `run`. `mesosctl job apply FILE` stores it, and `mesosctl job run ID` starts a run "
    "at once. `mesosctl example job` prints a whole one, and [Jobs](../jobs.md) has the commands.",
    "pod": "A pod is several programs that always run together on one agent, and share its network and their volumes, "
    "such as a server and its log shipper. Most people need only apps. mesosctl takes a definition with `containers` "
    "for a pod.",
    "group": "Groups come into being through the ids of their apps, so you rarely have to define one. Do so to keep "
    "several apps in one definition, or to let them all depend on something. mesosctl takes a definition with `apps`, "
    "`pods` or `groups` for a group.",
}

COMPATIBILITY = """\
## Compatibility with Marathon

This part matters if you bring definitions or start scripts from Mesosphere's Marathon 1.5 to 1.11. Each of its fields
either works as described above, or is listed below.

- Marathon answers a refused field with the status 422, unless the field is empty or `false`.
- A definition that is already stored keeps what it has, so it can still be scaled, restarted and rolled back.
- mesosctl refuses an unknown field, unless it only holds YAML anchors. Over HTTP, an unknown field of an app or a pod
  is ignored, and reported in a `Warning` header and in the log. That of a job is refused.
- Fields whose names begin with `_`, `#`, `/` or `$` are comments.
- `portDefinitions` and `requirePorts` apply only to the host's network, and `container.portMappings` only to other
  networks. As in Mesosphere's Marathon, those that do not fit the network are removed.
- [Limits](limits.md) lists the largest sizes and numbers.

These values are refused too, because their tasks could not run as defined:

- An app's id that ends with `/restart`, `/tasks` or `/versions`.
- `acceptedResourceRoles` with neither `*` nor Marathon's role.
- A variable with `=` in its name, with a NUL, or of 128 KiB or more.
- A command or an argument of 128 KiB or more, and a NUL in one, in a label's value, a user, an image, or the path of a
  file.
- A volume at `stdout` or `stderr` of the sandbox.
- More than one health check of the protocols `COMMAND` and `MESOS_*`.
- Except on Apache Mesos: a network other than the host's for a pod or for an app without an image, and `privileged`,
  `gpus` or several networks for an image of the type `MESOS`.
"""

FLAGS = """\
### Flags

`bin/start --help` lists Marathon's implemented flags. Marathon also starts with those below, which have no effect, and
lists them in its log. `mesosctl validate` and `check` warn of the ones that are not supported.
"""


def render_page():
    blocks = [HEAD, "## Contents", render_contents()]
    for kind, introduction in INTRODUCTIONS.items():
        blocks += [f"## {kind.capitalize()}s", wrap(introduction)]
        for topic in list_current_topics(kind):
            blocks += render_topic(kind, topic)

    blocks += [COMPATIBILITY, *render_topic("app", OLDER_APP_FIELDS)]
    blocks += ["### Fields that are refused or ignored", render_inactive_fields(), FLAGS, render_flags()]
    return "\n\n".join(block.strip("\n") for block in blocks if block) + "\n"


def list_current_topics(kind):
    """The older forms of an app's fields are left for the end of the page."""
    return APP_TOPICS if kind == "app" else TOPICS[kind]


def render_contents():
    lines = []
    for kind in INTRODUCTIONS:
        lines.append(f"- {link_to(f'{kind.capitalize()}s')}")
        lines += [f"  - {link_to(topic.title)}" for topic in list_current_topics(kind)]
    return "\n".join([*lines, f"- {link_to('Compatibility with Marathon')}"])


def link_to(heading):
    anchor = re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")
    return f"[{heading}](#{anchor})"


def render_topic(kind, topic):
    """A field with an example gets a heading. The fields that share its example follow as a list."""
    blocks = [f"### {topic.title}", wrap(topic.introduction)]
    for field in topic.fields:
        entry = collect_entries(kind)[field.path]
        name = f"`{format_path(entry.path)}`"
        facts = format_facts(entry)

        if field.example:
            heading = f"#### {name}" if kind == "app" else f"#### {name} of a {kind}"
            blocks += [heading, wrap(entry.meaning), wrap(facts), f"```yaml\n{entry.example}\n```"]
            continue

        item = wrap(f"- {name}: {describe_once(kind, entry)}", indent="  ")
        if blocks[-1].startswith("- "):
            blocks[-1] += f"\n{item}"
        else:
            blocks.append(item)
    return blocks


def format_facts(entry):
    facts = f"Type: {entry.type_with_unit}."
    if entry.is_required:
        return f"{facts} Required."
    return f"{facts} Default: {entry.default_in_words}." if entry.default_in_words else facts


def describe_once(kind, entry):
    """Return a field's meaning and facts. A long meaning that an app's field has too is replaced by a link to that."""
    facts = format_facts(entry)
    if kind == "app" or len(entry.meaning.split()) <= SHORT_MEANING_WORDS:
        return f"{entry.meaning} {facts}"

    for field in (field for topic in APP_TOPICS for field in topic.fields):
        if field.example:
            section = link_to(format_path(field.path)).rpartition("]")[2]
        original = collect_entries("app")[field.path]
        if original.meaning == entry.meaning:
            link = f"As in an app's [`{format_path(field.path)}`]{section}."
            return link if format_facts(original) == facts else f"{link} {facts}"
    return f"{entry.meaning} {facts}"


def wrap(text, indent=""):
    """Break lines, but not inside code, where a line could then begin with something that Markdown interprets."""
    protected = re.sub(r"`[^`]+`", lambda code: code[0].replace(" ", "\0"), text)
    lines = textwrap.fill(protected, WIDTH, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)
    return lines.replace("\0", " ")


def render_inactive_fields():
    rows = []
    for kind in TOPICS:
        paths_by_description = {}
        for path, description in sorted(describe_inactive_fields(kind).items()):
            paths_by_description.setdefault(description, []).append(path)
        for description, paths in sorted(paths_by_description.items(), reverse=True):
            rows.append((kind, format_names(paths), description))
    return format_table(("in", "field", "what happens"), rows)


def render_flags():
    values = {
        f"{flag} {value}": ignored
        for flag, accepted in MarathonFlags.ACCEPTED_VALUES.items()
        for value, ignored in accepted.items()
    }
    names = {}
    for name, ignored in sorted({**MarathonFlags.ACCEPTED, **values}.items()):
        names.setdefault((ignored.is_harmless, ignored.reason), []).append(f"--{name}")

    rows = [
        (format_names(flags), "harmless" if is_harmless else "not supported", f"{reason[0].upper()}{reason[1:]}.")
        for (is_harmless, reason), flags in sorted(names.items())
    ]
    return format_table(("flag", "treatment", "reason"), rows)


def format_names(names):
    return ", ".join(f"`{name}`" for name in names)


def format_table(header, rows):
    return "\n".join(f"| {' | '.join(cells)} |" for cells in (header, ["---"] * len(header), *rows))
