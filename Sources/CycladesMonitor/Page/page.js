// Draws status.json every second. Strings from the cluster only ever become text nodes.

/**
 * @typedef {{severity: string, text: string}} Problem
 * @typedef {{uptimeSeconds: number, clients: number, commands: number, usedBytes: number, logBytes: number,
 *   lag: number, latency: number[]}} Figures
 * @typedef {{id: number, address: string, zone: string, state: string, figures?: Figures}} Member
 * @typedef {{id: number, firstSlot: number, lastSlot: number, keys: number, leader?: number, splitsInto?: number,
 *   mergesInto?: number, reason?: string, members: number[], learners: number[], planned: number[]}} Shard
 * @typedef {{text: string}} Wait
 * @typedef {{kind: "store", cluster: string, node: number, version: string, time: number, problems: Problem[],
 *   latencyBounds: number[], nodes: Member[], shards: Shard[], waits: Wait[],
 *   clients?: {name: string, connections: number}[],
 *   slowCommands?: {node: number, time: number, microseconds: number, command: string}[]}} Store
 * @typedef {{kind: "mapreduce", node: number, leader?: number, problems: Problem[], workers: string[],
 *   jobs: {id: string, name: string, state: string, maps: number, mapsDone: number, parts: number, partsDone: number}[],
 *   tasks: {job: string, task: string, attempt: number, worker: string, milliseconds: number}[]}} Jobs
 * @typedef {{type: string, key: string, depth: number, ageMilliseconds?: number, method: string, isFailing: boolean}} Mailbox
 * @typedef {{bufferBytes: number, indexBytes: number, activeBytes: number, diskBytes: number, coldReads: number,
 *   merges: number}} ActorStorage
 * @typedef {{countByType: Record<string, number>, storedBytes: number, waitingMessages: number, outgoingMessages: number,
 *   setAsideCount: number, storage?: ActorStorage, deepestMailboxes: Mailbox[], oldestMailboxes: Mailbox[],
 *   setAside: {id: string, type: string, key: string, method: string, reason: string}[]}} Actors
 * @typedef {{isReady: boolean, lag: number, storedBytes?: number, storedBytesMax?: number, residentBytes: number,
 *   logBytes: number, uptimeSeconds: number}} AppFigures
 * @typedef {{kind: undefined, cluster: string, node: number, appVersion?: number, problems: Problem[], waits: Wait[],
 *   nodes: {id: number, address: string, zone: string, state: string, appVersion?: number, figures?: AppFigures}[],
 *   shards: {id: number, group: number, leader?: number, members: number[], learners: number[], planned: number[],
 *     commit: number, lag: number}[], actors?: Actors}} App
 * @typedef {{time: number, rates: Map<number, number>, rate: number, median: number, p99: number}} Point
 * @typedef {Node | string | number} Content
 * @typedef {Record<string, string | number>} Attributes
 */

const SLOTS = 16384;
const HISTORY_MS = 300000;

// Elements

/** @type {(element: Element, attributes: Attributes, children: Content[]) => Element} */
const filled = (element, attributes, children) => {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, String(value));
  element.append(...children.map((child) => (typeof child === "number" ? String(child) : child)));
  return element;
};

/** @type {(tag: string, attributes: Attributes, ...children: Content[]) => Element} */
const html = (tag, attributes, ...children) => filled(document.createElement(tag), attributes, children);

/** @type {typeof html} */
const svg = (tag, attributes, ...children) =>
  filled(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

/** @param {string} id */
const byID = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/**
 * Leaves unchanged content alone, so that a selection or a tooltip survives.
 * @type {(id: string, children: Element[]) => void}
 */
const show = (id, children) => {
  const old = byID(id).children;
  if (old.length === children.length && children.every((child, index) => child.isEqualNode(old[index]))) return;
  byID(id).replaceChildren(...children);
};

/**
 * A heading that begins with # is that of a column of numbers.
 * @type {(id: string, headings: string[], rows: Content[][], ifEmpty?: string) => void}
 */
const showTable = (id, headings, rows, ifEmpty = "None.") => {
  /** @type {(tag: string, cells: Content[]) => Element} */
  const row = (tag, cells) =>
    html("tr", {}, ...cells.map((cell, index) => html(tag, headings[index][0] === "#" ? { class: "number" } : {}, cell)));
  const head = row("th", headings.map((heading) => heading.replace("#", "")));
  show(id, [rows.length ? html("table", {}, head, ...rows.map((cells) => row("td", cells))) : html("p", {}, ifEmpty)]);
};

/** @param {Record<string, Content>} totals */
const showTotals = (totals) =>
  show("totals", Object.entries(totals).map(([name, value]) => html("div", {}, html("dt", {}, name), html("dd", {}, value))));

/** @param {Problem[]} problems */
const showProblems = (problems) => show("problems", problems.map(({ severity, text }) => html("li", { class: severity }, text)));

/**
 * Steps of the golden ratio keep any number of hues apart. Red is left for failures.
 * @param {number} node
 */
const colour = (node) => `oklch(58% 0.12 ${70 + 260 * ((node * 0.618 + 0.1) % 1)})`;

/** @param {number} node */
const badge = (node) => {
  const element = /** @type {HTMLElement} */ (html("span", { class: "badge" }, node));
  element.style.background = colour(node);
  return element;
};

/** @param {number[]} nodes */
const badges = (nodes) => html("span", {}, ...nodes.flatMap((node) => [badge(node), " "]));

/** @param {string} state */
const stateOf = (state) => html("span", { class: state }, state);

// Numbers

/** @param {number[]} values */
const sum = (values) => values.reduce((a, b) => a + b, 0);

/** @param {number} value */
const count = (value = NaN) => (Number.isNaN(value) ? "–" : Math.round(value).toLocaleString("en"));

/** @type {(units: [number, string][]) => (value: number) => string} */
const scaled = (units) => (value) => {
  const [size, name] = units.filter(([size]) => value >= size).pop() || units[0];
  return Number.isNaN(value) ? "–" : `${Number((value / size).toPrecision(3))} ${name}`;
};
const bytes = scaled([[1, "B"], [2 ** 10, "KiB"], [2 ** 20, "MiB"], [2 ** 30, "GiB"], [2 ** 40, "TiB"]]);
const duration = scaled([[1e-6, "µs"], [1e-3, "ms"], [1, "s"], [60, "min"], [3600, "h"], [86400, "days"]]);

/**
 * Interpolates within a bucket, as Prometheus does. NaN without any count.
 * @type {(share: number, counts: number[], bounds: number[]) => number}
 */
const quantile = (share, counts, bounds) => {
  let rank = share * sum(counts);
  for (const [index, size] of counts.entries()) {
    const low = bounds[index - 1] || 0;
    if (size > 0 && rank <= size) return low + (((bounds[index] || low) - low) * rank) / size;
    rank -= size;
  }
  return NaN;
};

// Charts

/** @type {Point[]} */
let points = [];
/** @type {Map<number, Figures & {time: number}>} */
const lastFigures = new Map();

/**
 * Adds the differences to each node's last figures to the history.
 * @param {Store} status
 */
function record({ nodes, time, latencyBounds }) {
  const rates = new Map();
  const counts = [0, ...latencyBounds].fill(0);
  for (const { id, figures } of nodes) {
    if (!figures) continue;
    const last = lastFigures.get(id);
    lastFigures.set(id, { ...figures, time });
    // A restart resets the counters.
    if (!last || time <= last.time || figures.commands < last.commands) continue;
    rates.set(id, ((figures.commands - last.commands) * 1000) / (time - last.time));
    figures.latency.forEach((total, index) => (counts[index] += Math.max(0, total - last.latency[index])));
  }
  const [median, p99] = [0.5, 0.99].map((share) => quantile(share, counts, latencyBounds));
  const point = { time, rates, rate: rates.size ? sum([...rates.values()]) : NaN, median, p99 };
  points = [...points.filter((old) => old.time > time - HISTORY_MS), point];
  return point;
}

/** @type {(id: string, series: ("rate" | "median" | "p99")[], least: number, label: (value: number) => string) => void} */
const showChart = (id, series, least, label) => {
  const [left, width, bottom, height] = [62, 556, 168, 158];
  const now = points[points.length - 1].time;
  const span = Math.max(1, Math.ceil((now - points[0].time) / 60000)) * 60000;
  const most = Math.max(least, ...series.flatMap((name) => points.map((point) => point[name] || 0)));
  const magnitude = 10 ** Math.floor(Math.log10(most));
  const top = magnitude * ([1, 2, 4, 6, 8].find((factor) => factor * magnitude >= most) || 10);
  const grid = [0, 0.25, 0.5, 0.75, 1].flatMap((share) => {
    const y = bottom - share * height;
    const age = share < 1 ? `−${duration(((1 - share) * span) / 1000)}` : "now";
    return [
      svg("line", { x1: left, x2: left + width, y1: y, y2: y }),
      svg("text", { x: left - 8, y, "text-anchor": "end" }, share ? label(share * top) : "0"),
      svg("text", { x: left + share * width, y: bottom + 14, "text-anchor": "middle" }, age),
    ];
  });
  const lines = series.map((name, number) => {
    const steps = points.map((point, index) => {
      if (Number.isNaN(point[name])) return "";
      const at = `${left + width * (1 - (now - point.time) / span)} ${bottom - (height * point[name]) / top}`;
      return index === 0 || Number.isNaN(points[index - 1][name]) ? `M${at}h0` : `L${at}`;
    });
    return svg("path", { class: `series line${number}`, d: steps.join("") });
  });
  show(id, [...grid, ...lines]);
};

// The ring

/** The node under the pointer, or 0. */
let pointedAt = 0;

/** @type {(turn: number, radius: number) => number[]} */
const polar = (turn, radius) => [radius * Math.sin(2 * Math.PI * turn), -radius * Math.cos(2 * Math.PI * turn)];

/** @param {Pick<Shard, "members" | "planned" | "learners">} shard */
const moveOf = ({ members, planned, learners }) => ({
  from: members.filter((node) => !planned.includes(node)),
  to: planned.filter((node) => !members.includes(node) || learners.includes(node)),
});

/** @type {(shard: Shard, fill: (node: number) => string) => Element} */
const arcsOf = (shard, fill) => {
  const size = (shard.lastSlot + 1 - shard.firstSlot) / SLOTS;
  const middle = shard.firstSlot / SLOTS + size / 2;
  const half = size / 2 - Math.min(0.001, size / 8);
  const holders = [shard.leader || 0, ...shard.members.filter((node) => node !== shard.leader)];
  const arcs = holders.map((node, rank) => {
    const radius = rank ? 219 - 11 * rank : 232;
    const [start, ...rest] = [-half, 0, half].map((offset) => polar(middle + offset, radius));
    return svg("path", {
      d: `M${start}${rest.map((end) => `A${radius} ${radius} 0 0 1 ${end}`).join("")}`,
      fill: "none",
      stroke: node ? fill(node) : "var(--critical)",
      "stroke-width": rank ? 9 : 34,
      class: pointedAt && node !== pointedAt ? "dimmed" : rank ? "follower" : "leader",
    });
  });
  const [x, y] = polar(middle, 232);
  const title = `Shard ${shard.id}: slots ${shard.firstSlot}–${shard.lastSlot}, on nodes ${shard.members.join(", ")}`;
  return svg("g", {}, svg("title", {}, title), ...arcs, svg("text", { x, y }, size < 1 / 64 ? "" : shard.leader || "!"));
};

/** @param {Store} status */
function showRing(status) {
  const { nodes, shards } = status;
  /** @param {number} id */
  const fill = (id) => (nodes.some((node) => node.id === id && node.state !== "down") ? colour(id) : "var(--gone)");
  /** @param {number} id */
  const place = (id) => polar(nodes.findIndex((node) => node.id === id) / nodes.length, nodes.length > 12 ? 156 : 125);
  const moves = shards.flatMap((shard) => {
    const source = place(shard.leader || shard.members[0]);
    return moveOf(shard).to.map((node) => svg("path", { class: "move", d: `M${source}Q0 0 ${place(node)}` }));
  });
  const circles = nodes.flatMap(({ id, state, address }) => {
    const [x, y] = place(id);
    const look = { cx: x, cy: y, r: Math.min(28, 420 / nodes.length), fill: fill(id), class: state, "data-node": id };
    return [svg("circle", look, svg("title", {}, `Node ${id} at ${address}: ${state}`)), svg("text", { x, y }, id)];
  });
  const centre = svg("text", { class: "centre" }, shards.length === 1 ? "1 shard" : `${shards.length} shards`);
  show("ring", [...shards.map((shard) => arcsOf(shard, fill)), ...moves, ...circles, centre]);
  byID("ring").onpointerover = ({ target }) => {
    pointedAt = Number(/** @type {Element} */ (target).getAttribute("data-node"));
    showRing(status);
  };
}

// Pages

/** @type {(status: Store, rates: Map<number, number>) => void} */
const showNodes = ({ nodes, shards }, rates) =>
  showTable(
    "nodes",
    ["Node", "State", "Address", "Zone", "#Leads", "#Holds", "#Commands/s", "#Lag", "#Clients", "#Data", "#Log", "#Uptime"],
    nodes.map(({ id, state, address, zone, figures: own }) => [
      badge(id), stateOf(state), address, zone || "–",
      shards.filter((shard) => shard.leader === id).length,
      shards.filter((shard) => shard.members.includes(id)).length,
      count(rates.get(id)),
      ...(own
        ? [count(own.lag), count(own.clients), bytes(own.usedBytes), bytes(own.logBytes), duration(own.uptimeSeconds || 1)]
        : Array(5).fill("–")),
    ]),
  );

/** @param {Store} status */
function showShards({ shards, waits }) {
  const moves = shards.flatMap((shard) => {
    const { from, to } = moveOf(shard);
    const change = shard.splitsInto !== undefined ? `splitting into shard ${shard.splitsInto}`
      : shard.mergesInto !== undefined ? `merging into shard ${shard.mergesInto}` : "";
    if (!change && from.length + to.length === 0) return [];
    const step = shard.learners.length ? "copying" : to.length ? "queued" : "removing the old replica";
    return [[shard.id, badges(from), badges(to), change || step, shard.reason || "", count(shard.keys)]];
  });
  byID("moving").hidden = moves.length + waits.length === 0;
  show("waits", waits.map(({ text }) => html("p", {}, text)));
  showTable("moves", ["Shard", "From", "To", "Step", "Why", "#Keys"], moves);
  showTable("shards", ["Shard", "Slots", "Leader", "Replicas", "#Keys"], shards.map((shard) => [
    shard.id, `${shard.firstSlot}–${shard.lastSlot}`, shard.leader ? badge(shard.leader) : "none",
    badges(shard.members), count(shard.keys),
  ]));
}

/** @param {Store} status */
function showStore(status) {
  const { nodes, shards, clients, slowCommands } = status;
  const point = record(status);
  byID("subject").textContent = `cluster ${status.cluster} · seen from node ${status.node} · version ${status.version}`;
  showTotals({
    "Nodes up": `${nodes.filter((node) => node.state !== "down").length} of ${nodes.length}`,
    "Shards with a leader": `${shards.filter((shard) => shard.leader).length} of ${shards.length}`,
    Keys: count(sum(shards.map((shard) => shard.keys))),
    "Commands per second": count(point.rate),
    "99th percentile": duration(point.p99),
  });
  showRing(status);
  showChart("throughput", ["rate"], 20, count);
  showChart("latency", ["median", "p99"], 1e-3, duration);
  showNodes(status, point.rates);
  showShards(status);
  showTable(
    "clients", ["Name", "#Connections"],
    (clients || []).map(({ name, connections }) => [name ? html("code", {}, name) : "without a name", count(connections)]),
    clients ? "None." : "Needs the ACL rule +client|list.",
  );
  showTable(
    "slow", ["Time", "Node", "#Took", "Command"],
    (slowCommands || []).map(({ time, node, microseconds, command }) => [
      new Date(time).toLocaleTimeString(), badge(node), duration(microseconds / 1e6), html("code", {}, command),
    ]),
    slowCommands ? "None." : "Needs the ACL rule +slowlog|get.",
  );
}

/** @param {Jobs} status */
function showJobs({ node, leader, jobs, tasks, workers }) {
  /** @type {(value: number, max: number) => Element} */
  const progress = (value, max) => html("span", {}, html("progress", { value, max }), `${count(value)} of ${count(max)}`);
  /** @param {string} state */
  const jobCount = (state) => jobs.filter((job) => job.state === state).length;
  const none = leader && leader !== node ? `See the page of node ${leader}, which coordinates the jobs.` : "None.";
  byID("subject").textContent = `MapReduce · seen from node ${node}`;
  showTotals({
    Coordinator: leader ? `node ${leader}` : "none",
    Running: jobCount("running"), Waiting: jobCount("waiting"), Complete: jobCount("complete"), Failed: jobCount("failed"),
  });
  showTable("jobs", ["Job", "Name", "State", "Maps", "Reduces"], jobs.map((job) => [
    html("code", {}, job.id), job.name, stateOf(job.state), progress(job.mapsDone, job.maps), progress(job.partsDone, job.parts),
  ]));
  showTable("workers", ["Address", "#Tasks"], workers.map((worker) => [
    worker, tasks.filter((task) => task.worker === worker).length,
  ]), none);
  showTable("tasks", ["Job", "Task", "#Attempt", "Worker", "#Running for"], tasks.map((task) => [
    html("code", {}, task.job), task.task, task.attempt + 1, task.worker, duration(task.milliseconds / 1000),
  ]), none);
}

/** @param {Actors} actors */
function showActors({ countByType, deepestMailboxes, oldestMailboxes, setAside }) {
  showTable("types", ["Type", "#Stored"], Object.entries(countByType).map(([type, number]) => [type, count(number)]));
  for (const [id, mailboxes] of Object.entries({ deepest: deepestMailboxes, oldest: oldestMailboxes })) {
    showTable(id, ["Type", "Key", "#Depth", "#Age", "Method"], mailboxes.map((box) => [
      box.type, html("code", {}, box.key), count(box.depth), duration(Number(box.ageMilliseconds) / 1000),
      box.isFailing ? html("span", { class: "failed" }, `${box.method} fails`) : box.method,
    ]));
  }
  showTable("set-aside", ["ID", "Type", "Key", "Method", "Reason"], setAside.map(({ id, type, key, method, reason }) => [
    id, type, html("code", {}, key), method, html("code", {}, reason),
  ]));
}

/** @param {AppFigures} figures */
const storedOf = ({ storedBytes: value = NaN, storedBytesMax: max }) =>
  max ? html("span", {}, html("progress", { value: value || 0, max }), `${bytes(value)} of ${bytes(max)}`) : bytes(value);

/** @param {App} status */
function showApp({ cluster, node, appVersion, nodes, shards, waits, actors }) {
  byID("subject").textContent = `app ${cluster} · seen from node ${node} · app version ${count(appVersion)}`;
  showTotals({
    "Nodes up": `${nodes.filter(({ state }) => state !== "down").length} of ${nodes.length}`,
    "Shards with a leader": `${shards.filter(({ leader }) => leader).length} of ${shards.length}`,
    ...(actors && {
      Actors: count(sum(Object.values(actors.countByType))),
      Stored: bytes(actors.storedBytes),
      "Waiting messages": count(actors.waitingMessages),
      "Outgoing messages": count(actors.outgoingMessages),
      "Set aside": count(actors.setAsideCount),
    }),
    ...(actors && actors.storage && {
      "In memory": bytes(actors.storage.activeBytes + actors.storage.bufferBytes + actors.storage.indexBytes),
      "On disk": bytes(actors.storage.diskBytes),
      "Cold reads": count(actors.storage.coldReads),
      Merges: count(actors.storage.merges),
    }),
  });
  showTable(
    "app-nodes",
    ["Node", "State", "Address", "Zone", "#Version", "#Leads", "#Holds", "Ready", "#Lag", "#Stored", "#Memory", "#Log", "#Uptime"],
    nodes.map(({ id, state, address, zone, appVersion: version, figures: own }) => [
      badge(id), stateOf(state), address, zone || "–", count(version),
      shards.filter(({ leader }) => leader === id).length,
      shards.filter(({ members }) => members.includes(id)).length,
      ...(own
        ? [own.isReady ? "yes" : "no", count(own.lag), storedOf(own), bytes(own.residentBytes), bytes(own.logBytes),
          duration(own.uptimeSeconds || 1)]
        : Array(6).fill("–")),
    ]),
  );
  byID("app-waiting").hidden = waits.length === 0;
  show("app-waits", waits.map(({ text }) => html("p", {}, text)));
  byID("actors").hidden = !actors;
  if (actors) showActors(actors);
  // A group has the ID of its first shard.
  const groups = shards.filter(({ id, group }) => group === id);
  const headings = ["Group", "Leader", "Replicas", "Moving to", "#Commit", "#Lag", "Shards"];
  showTable("app-shards", headings, groups.map((first) => [
    first.id, first.leader ? badge(first.leader) : "none", badges(first.members), badges(moveOf(first).to),
    count(first.commit), count(first.lag),
    shards.filter(({ group }) => group === first.id).map(({ id }) => id).join(" "),
  ]));
}

/** @returns {Promise<Store | Jobs | App>} */
async function fetchStatus() {
  const request = new AbortController();
  setTimeout(() => request.abort(), 5000);
  // Not a relative URL, which fetch refuses if that of the page has a password.
  const response = await fetch(new URL("status.json", location.origin + location.pathname), { signal: request.signal })
    .catch(() => Promise.reject(new Error("this node does not answer; open the page of another one")));
  if (!response.ok) throw new Error((await response.text()).trim());
  return response.json();
}

async function refresh() {
  const began = performance.now();
  try {
    const status = await fetchStatus();
    byID(status.kind || "app").hidden = false;
    showProblems(status.problems.length ? status.problems : [{ severity: "good", text: "The cluster is healthy." }]);
    if (status.kind === "store") showStore(status);
    else if (status.kind === "mapreduce") showJobs(status);
    else showApp(status);
    document.body.className = "";
  } catch (error) {
    showProblems([{ severity: "critical", text: `These figures are out of date: ${/** @type {Error} */ (error).message}.` }]);
    document.body.className = "stale";
  }
  setTimeout(refresh, began + 1000 - performance.now());
}

refresh();
