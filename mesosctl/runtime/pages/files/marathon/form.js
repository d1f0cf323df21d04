// The form of an app: the fields that most apps need. It leaves all others as they are.

import { h } from "../ui.js";
import { choice, field, numberField, pairs, rows, setAt, valueAt } from "./fields.js";
import { isEqual } from "./merge.js";

const ENGINES = [["", "None: a command on the host"], ["DOCKER", "Docker image, run by Docker"], ["MESOS", "Docker image, run by Mesos"]];
const NETWORKS = [["host", "Host: the agent's ports"], ["container/bridge", "Bridge: container ports, mapped to the host"], ["container", "Container: a named network"]];
const OLD_NETWORKS = { BRIDGE: "container/bridge", HOST: "host", USER: "container" };
const OLD_PORTS = "/container/docker/portMappings";
const PROTOCOLS = [["tcp", "tcp"], ["udp", "udp"], ["udp,tcp", "udp, tcp"]];
const CHECKS = ["HTTP", "HTTPS", "TCP", "COMMAND", "MESOS_HTTP", "MESOS_HTTPS", "MESOS_TCP"].map((each) => [each, each]);
const OPERATORS = ["UNIQUE", "CLUSTER", "GROUP_BY", "LIKE", "UNLIKE", "MAX_PER", "IS"].map((each) => [each, each]);

/** The fields that a choice of the network or the container type converts, and those that a check's protocol does. */
const CONTAINER_FIELDS = ["container", "networks", "portDefinitions", "ports"];
const CHECK_FIELDS = ["protocol", "command", "host", "path", "port", "portIndex"];

const short = { className: "field short" };

const mode = (definition) => definition.networks?.[0]?.mode ?? (definition.networks?.[0] ? "container" : (OLD_NETWORKS[definition.container?.docker?.network] ?? "host"));

const engineOf = (definition) => (definition.container?.docker ? (definition.container.type ?? "DOCKER") : "");

const newMapping = () => ({ containerPort: 80, hostPort: 0, protocol: "tcp" });

/** Where a definition has its ports: as this release writes them, or as those before 1.5 did. */
function portsPath(definition) {
  if (mode(definition) === "host") return "/portDefinitions";
  return valueAt(definition, OLD_PORTS) ? OLD_PORTS : "/container/portMappings";
}

/** Changes the network and converts the ports. Without a port nobody could reach a container on a bridge: it gets one. */
function network(definition, wanted) {
  const ports = valueAt(definition, portsPath(definition)) ?? [];
  const common = (port, added) => ({ ...added, protocol: port.protocol ?? "tcp", ...(port.name ? { name: port.name } : {}), ...(port.labels ? { labels: port.labels } : {}) });
  for (const path of ["/portDefinitions", "/container/portMappings", OLD_PORTS, "/container/docker/network"]) if (valueAt(definition, path) !== undefined) setAt(definition, path, undefined);
  delete definition.ports;
  setAt(definition, "/networks", [wanted === "container" ? { mode: wanted, name: "" } : { mode: wanted }]);
  if (wanted === "host") {
    definition.portDefinitions = ports.map((port) => common(port, { port: port.servicePort ?? port.port ?? 0 }));
    if (Object.keys(definition.container ?? {}).join() === "type") delete definition.container;
  } else if (ports.length || wanted === "container/bridge") {
    const mapped = !ports.length ? [newMapping()] : ports.map((port) => common(port, { containerPort: port.containerPort ?? 0, hostPort: port.hostPort ?? 0, servicePort: port.servicePort ?? port.port ?? 0 }));
    definition.container = { type: "MESOS", ...definition.container, portMappings: mapped };
  }
}

/** Changes the container type and keeps the image. */
function engine(definition, wanted) {
  if (wanted) {
    definition.container = { ...definition.container, type: wanted, docker: definition.container?.docker ?? { image: "" } };
    return;
  }
  if (!definition.container) return;
  if (portsPath(definition) === OLD_PORTS) network(definition, mode(definition));
  delete definition.container.docker;
  if (definition.container.volumes?.length || definition.container.portMappings?.length) definition.container.type = "MESOS";
  else delete definition.container;
}

/** Changes a health check's protocol, and removes the fields that the new one does not have. */
function changeProtocol(check, wanted) {
  check.protocol = wanted;
  if (!/HTTPS?$/.test(wanted)) for (const name of ["host", "path"]) delete check[name];
  if (wanted === "COMMAND") {
    for (const name of ["portIndex", "port"]) delete check[name];
    return;
  }
  delete check.command;
  if (check.port === undefined) check.portIndex ??= 0;
}

const copyFields = (holder, names) => structuredClone(Object.fromEntries(names.map((name) => [name, holder[name]])));

function restoreFields(holder, fields) {
  for (const [name, value] of Object.entries(structuredClone(fields))) {
    if (value === undefined) delete holder[name];
    else holder[name] = value;
  }
}

export class Form {
  /** `editing` an existing app fixes its id. `changed` is called after each change of the definition. */
  constructor(definition, editing, changed) {
    this.definition = definition;
    this.editing = editing;
    this.changed = changed;
    this.root = h("div", { class: "form" });
    /** By the path of each converting choice: its `original` value, and the fields `before` and `after` the conversion. */
    this.conversions = new Map();
    // These outlive redraws, because they can have rows that the definition cannot hold, such as one without a name.
    this.variables = pairs(this, "/env", "variable");
    this.labels = pairs(this, "/labels", "label");
    this.draw();
  }

  /**
   * Returns a choice that rewrites the fields `names` of `holder` by calling `convert(holder, value)`.
   *
   * A conversion drops what the new value has no use for, and the arrow keys choose every value on their way. So each
   * conversion starts from the original fields, unless the user has edited the result of the last one.
   */
  convertingChoice(label, path, values, value, { holder, names, convert }) {
    return choice(label, path, values, value, (wanted) => {
      const fields = copyFields(holder, names);
      const last = this.conversions.get(path);
      const { original, before } = last?.holder === holder && isEqual(last.after, fields) ? last : { original: value, before: fields };
      restoreFields(holder, before);
      if (wanted !== original) convert(holder, wanted);
      this.conversions.set(path, { holder, original, before, after: copyFields(holder, names) });

      this.changed();
      this.draw();
      this.root.querySelector(`[data-path="${CSS.escape(path)}"] select`).focus();
    });
  }

  draw() {
    const { definition } = this;
    const used = engineOf(definition);
    const section = (title, ...content) => h("fieldset", {}, h("legend", {}, title), content);
    this.root.replaceChildren(
      section("General",
        field(this, "Id", "/id", { disabled: this.editing, hint: this.editing ? null : "Lower-case letters, digits, dots and dashes; slashes for groups." }),
        field(this, "Command", "/cmd", { multiline: true, hint: "Run by a shell. Optional for an image with its own command." }),
        rows(this, "/args", "argument", () => "", (path, index) => field(this, `Argument ${index + 1}`, path, {
          multiline: true, keepsEmpty: true, hint: index ? null : "Arguments are used instead of a command, and without a shell.",
        })),
        h("div", { class: "grid" },
          numberField(this, "Instances", "/instances", { placeholder: "1" }),
          numberField(this, "CPUs", "/cpus", { whole: false, placeholder: "1" }),
          numberField(this, "Memory (MiB)", "/mem", { whole: false, unit: "MiB", placeholder: "128" }),
          numberField(this, "Disk (MiB)", "/disk", { whole: false, unit: "MiB", placeholder: "0" }))),
      section("Container",
        this.convertingChoice("Container type", "/container/type", ENGINES, used, { holder: definition, names: CONTAINER_FIELDS, convert: engine }),
        used ? field(this, "Image", "/container/docker/image", { placeholder: "registry/name:tag" }) : null,
        used ? field(this, "Pull the image for every instance", "/container/docker/forcePullImage", { kind: "check" }) : null,
        used === "DOCKER" ? field(this, "Privileged", "/container/docker/privileged", { kind: "check" }) : null),
      section("Network and ports", this.network()),
      section("Environment", this.variables),
      section("Labels", this.labels),
      section("Health checks", rows(this, "/healthChecks", "health check", () => ({ protocol: "HTTP", path: "/", portIndex: 0 }), (path, index) => this.healthCheck(path, index))),
      section("Constraints", rows(this, "/constraints", "constraint", () => ["hostname", "UNIQUE"], (path) => [
        field(this, "Field", `${path}/0`, { ...short, placeholder: "hostname, @zone, an attribute" }),
        field(this, "Operator", `${path}/1`, { ...short, list: OPERATORS }),
        field(this, "Value", `${path}/2`, short)])),
      h("p", { class: "quiet" }, "The JSON tab has volumes, secrets and other fields. This form keeps them as they are."));
  }

  network() {
    const { definition } = this;
    const used = mode(definition);
    const path = portsPath(definition);
    const host = used === "host";
    return [
      this.convertingChoice("Network", "/networks(0)/mode", NETWORKS, used, { holder: definition, names: CONTAINER_FIELDS, convert: network }),
      used === "container" ? field(this, "Network name", "/networks(0)/name") : null,
      host ? field(this, "Require these host ports", "/requirePorts", { kind: "check", hint: "Otherwise free ports are assigned, and these are used as service ports." }) : null,
      // Marathon would give a port to an app without this list.
      rows(this, path, "port", () => (host ? { port: 0, protocol: "tcp" } : newMapping()), (at) => [
        host ? numberField(this, "Port (0: any)", `${at}/port`) : [
          numberField(this, "Container port", `${at}/containerPort`),
          numberField(this, "Host (0: any)", `${at}/hostPort`),
          numberField(this, "Service port", `${at}/servicePort`, { placeholder: "any" })],
        field(this, "Name", `${at}/name`, short),
        field(this, "Protocol", `${at}/protocol`, { ...short, list: PROTOCOLS, placeholder: "tcp" })], { keepsEmpty: true }),
    ];
  }

  healthCheck(path) {
    const check = valueAt(this.definition, path);
    const command = check.protocol === "COMMAND";
    const web = /HTTPS?$/.test(check.protocol ?? "HTTP");
    return [
      this.convertingChoice("Protocol", `${path}/protocol`, CHECKS, check.protocol ?? "HTTP", { holder: check, names: CHECK_FIELDS, convert: changeProtocol }),
      command ? field(this, "Command", `${path}/command/value`, { multiline: true }) : null,
      web ? field(this, "Path", `${path}/path`, { ...short, placeholder: "/" }) : null,
      web ? field(this, "Host header", `${path}/host`, short) : null,
      command ? null : check.port === undefined ? numberField(this, "Port index", `${path}/portIndex`) : numberField(this, "Port", `${path}/port`),
      numberField(this, "Grace (s)", `${path}/gracePeriodSeconds`, { unit: "seconds", placeholder: "300" }),
      numberField(this, "Every (s)", `${path}/intervalSeconds`, { unit: "seconds", placeholder: "60" }),
      numberField(this, "Timeout (s)", `${path}/timeoutSeconds`, { unit: "seconds", placeholder: "20" }),
      numberField(this, "Failures", `${path}/maxConsecutiveFailures`, { placeholder: "3" }),
    ];
  }
}
