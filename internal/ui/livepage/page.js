// Shows what the server tells of the system. All of it is shown as text: nothing here makes
// elements or addresses of it.
export {};

/**
 * @typedef {{name: string, cluster: string, version: string, in: number, out: number, clients: number, slow: number, cpu: number,
 *   memory: number, silent: number, outside: boolean}} Server
 * @typedef {{from: number, to: number, kind: string, rtt: number, pending: number}} Link
 * @typedef {{account: string, name: string, server: string, messages: number, bytes: number, waiting: number,
 *   consumers: {name: string, pending: number, unacked: number}[], more: number}} Stream
 * @typedef {{account: string, reason: string, text: string, messages: number,
 *   last: {time: string, subject: string, messages: number, from: string, user: string, to: string, server: string}[]}} Drop
 * @typedef {{id: number, time: string, account: string, subject: string, server: string, text: string, lost: boolean,
 *   errors: string[], servers: string[]}} Trace
 * @typedef {{X: number, Y: number, Width: number, Height: number}} Rect
 * @typedef {{width: number, height: number, boxes: Rect[], frames: (Rect & {Group: string})[], lines: {link: number, path: string}[]}} Drawing
 * @typedef {{servers: Server[], links: Link[], streams: Stream[], slow: {server: string, client: string, pending: number}[],
 *   drops: Drop[], traces: Trace[], notes: string[], drawings: Drawing[]}} View
 * @typedef {{text: string, more?: string, kind?: string, trace?: number, lost?: Drop["last"]}} Cell
 */

/** @param {string} id */
const find = id => {
  const element = document.getElementById(id);
  if (!element) throw Error("the page has no " + id);
  return element;
};

/** @param {number} n */
const count = n => n < 0 ? "" : (n < 10 ? Math.round(n * 10) / 10 : Math.round(n)).toLocaleString("en");

/** @param {number} n */
const clients = n => n === 1 ? "1 client" : count(n) + " clients";

/** @param {number} n */
const bytes = n => {
  for (const unit of ["B", "KB", "MB", "GB"]) {
    if (n < 1000) return `${count(n)} ${unit}`;
    n /= 1024;
  }
  return n.toFixed(1) + " TB";
};

/** @param {number} ms */
const duration = ms => ms <= 0 ? "" : ms < 1 ? `${Math.round(ms * 1000)} µs` : `${ms.toPrecision(3)} ms`;

/** @param {Element} element @param {string} text */
const write = (element, text) => {
  if (element.textContent !== text) element.textContent = text; // a selection stays where nothing changes
};

// grow makes an element have so many children.
/** @param {Element} parent @param {number} n @param {() => Element} make */
const grow = (parent, n, make) => {
  while (parent.children.length > n) parent.lastElementChild?.remove();
  while (parent.children.length < n) parent.append(make());
  return Array.from(parent.children);
};

// fill shows a list in a table.
/** @param {string} id @param {Cell[][]} rows */
function fill(id, rows) {
  const body = find(id);
  const heads = Array.from(body.closest("table")?.querySelectorAll("thead th") ?? []);
  const empty = rows.length === 0 && body.dataset.empty;
  body.classList.toggle("empty", Boolean(empty));
  if (empty) rows = [[{ text: empty }]];
  grow(body, rows.length, () => document.createElement("tr")).forEach((row, i) => {
    grow(row, rows[i].length, () => document.createElement("td")).forEach((cell, j) => {
      const { text, more, kind, trace, lost } = rows[i][j];
      cell.className = `${empty ? "" : heads[j].className} ${kind ?? ""}`.trim();
      if (empty) cell.setAttribute("colspan", String(heads.length));
      else cell.removeAttribute("colspan");
      if (lost) return list(cell, lost);
      const parts = grow(cell, more ? 2 : 1, () => document.createElement(cell.children.length ? "small" : "bdi"));
      write(parts[0], text);
      if (more) write(parts[1], more);
      if (trace) link(parts[0], trace);
    });
  });
}

// list shows lost messages, each with a button that asks why.
/** @param {Element} cell @param {Drop["last"]} messages */
function list(cell, messages) {
  const make = () => {
    const line = document.createElement("div");
    line.append(document.createElement("span"), " ", document.createElement("button"));
    return line;
  };
  grow(cell, messages.length, make).forEach((line, i) => {
    const m = messages[i];
    const button = /** @type {HTMLButtonElement} */ (line.children[1]);
    write(line.children[0], exampleOf(m));
    write(button, "Why?");
    button.hidden = !m.subject; // what was lost with a connection
    button.ariaLabel = `Why was ${m.subject} not delivered?`;
    Object.assign(button.dataset, { subject: m.subject, user: m.user });
  });
}

// link makes a text lead to a trace, which the frame shows.
/** @param {Element} element @param {number} trace */
function link(element, trace) {
  const a = element.querySelector("a") ?? document.createElement("a");
  a.href = `trace?id=${trace}`;
  a.target = "answer";
  if (a.parentElement !== element) {
    a.textContent = element.textContent;
    element.replaceChildren(a);
  }
}

/** @param {string} name @param {Record<string, string | number>} attributes @param {...(Element | string)} content */
function shape(name, attributes, ...content) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, String(value));
  element.append(...content);
  return element;
}

const pen = document.createElement("canvas").getContext("2d");

// fit shortens a name to a width on the drawing.
/** @param {string} text @param {number} width */
function fit(text, width) {
  if (!pen) return text;
  pen.font = `600 12px ${getComputedStyle(document.body).fontFamily}`;
  const letters = Array.from(text);
  while (letters.length > 1 && pen.measureText(letters.join("")).width > width) letters.splice(-2, 2, "…");
  return letters.join("");
}

/** @param {Server} s */
const cardKind = s => s.outside ? "outside" : s.silent ? "lost" : "";

// apart keeps a name that is written from right to left from turning the words around it. Others get
// no invisible marks, which would be copied with them.
/** @param {string} name */
const apart = name => /[\u0590-\u08ff\ufb1d-\ufefc]/.test(name) ? `\u2068${name}\u2069` : name;

/** @param {View} view @param {Link} l */
const linkName = (view, l) => `${apart(view.servers[l.from].name)} – ${apart(view.servers[l.to].name)}`;

/** @param {View} view @param {Drawing} d @param {string} size */
function draw(view, d, size) {
  const svg = shape("svg", { class: "drawing " + size, width: d.width, height: d.height, viewBox: `0 0 ${d.width} ${d.height}`, role: "img", "aria-label": "The servers and their links, as in the lists below" });
  for (const f of d.frames) {
    svg.append(shape("g", { class: "frame" }, shape("rect", { x: f.X, y: f.Y, width: f.Width, height: f.Height, rx: 10 })));
  }
  for (const line of d.lines) {
    const l = view.links[line.link];
    svg.append(shape("g", { class: `hop ${l.kind} ${l.pending > 0 ? "waits" : ""}` },
      shape("title", {}, `${linkName(view, l)} by ${l.kind} ${duration(l.rtt)}`), shape("path", { class: "way", d: line.path })));
  }
  for (const f of d.frames) { // above the lines that cross it
    svg.append(shape("g", { class: "frame" }, shape("text", { x: f.X + 11, y: f.Y + 17 }, fit(f.Group, f.Width - 30))));
  }
  d.boxes.forEach((box, i) => {
    const s = view.servers[i];
    const lines = s.outside ? ["of another system"] : s.silent ? [`silent for ${s.silent} s`] :
      [s.in < 0 ? "" : `${count(s.in)} in, ${count(s.out)} out /s`, clients(s.clients)];
    svg.append(shape("g", { class: "card " + cardKind(s), transform: `translate(${box.X} ${box.Y})` }, shape("title", {}, s.name),
      shape("rect", { width: box.Width, height: box.Height, rx: 7 }), shape("text", { class: "name", x: 10, y: 19 }, fit(s.name, box.Width - 20)),
      ...lines.map((text, n) => shape("text", { class: "figure", x: 10, y: 37 + 16 * n }, text))));
  });
  return svg;
}

/** @param {View} view */
function show(view) {
  const responding = view.servers.filter(s => !s.outside && !s.silent);
  const sum = (/** @type {(s: Server) => number} */ of) => responding.reduce((n, s) => n + Math.max(0, of(s)), 0);
  const state = find("state");
  state.className = "quiet";
  write(state, `${responding.length === 1 ? "1 server" : responding.length + " servers"}, ${clients(sum(s => s.clients))}`);
  grow(find("notes"), view.notes.length, () => document.createElement("li")).forEach((item, i) => write(item, view.notes[i]));
  find("drawings").replaceChildren(...view.drawings.map((d, i) => draw(view, d, ["wide", "narrow"][i])));
  fill("servers", view.servers.filter(s => !s.outside).map(s => [
    { text: s.name, more: s.silent ? `silent for ${s.silent} s` : s.cluster, kind: s.silent ? "bad" : "" }, { text: count(s.in) }, { text: count(s.out) },
    { text: count(s.clients) }, { text: count(s.slow), kind: s.slow ? "bad" : "" }, { text: `${count(s.cpu)} %` }, { text: bytes(s.memory) }, { text: s.version },
  ]));
  showTraces(view.traces);
  fill("drops", view.drops.map(d => [
    { text: d.text || d.reason, more: d.account }, { text: count(d.messages) }, { text: "", lost: d.last },
  ]));
  fill("slow", view.slow.map(c => [{ text: c.client }, { text: c.server }, { text: bytes(c.pending), kind: "bad" }]));
  fill("links", view.links.map(l => [
    { text: linkName(view, l) }, { text: l.kind }, { text: duration(l.rtt) }, { text: bytes(l.pending), kind: l.pending ? "bad" : "" },
  ]));
  fill("streams", view.streams.map(s => [
    { text: s.name, more: `${apart(s.account)}, on ${apart(s.server)}` }, { text: count(s.messages) }, { text: bytes(s.bytes) }, { text: workOf(s) },
  ]));
}

/** @type {Trace[]} */
let traces = [];

/** @param {string} name */
const filter = name => /** @type {HTMLInputElement | HTMLSelectElement} */ (find("filter").querySelector(`[name="${name}"]`));

// offer has a list of choices under those that are always there, and keeps what was chosen.
/** @param {string} name @param {string[]} choices */
function offer(name, choices) {
  const select = filter(name);
  const fixed = select.querySelectorAll("option:not(.found)").length, chosen = select.value;
  if (chosen && !choices.includes(chosen) && !select.querySelector(`option:not(.found)[value="${CSS.escape(chosen)}"]`)) choices.push(chosen);
  const names = [...new Set(choices)].sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
  if (names.join("\n") === Array.from(select.querySelectorAll(".found"), o => o.textContent).join("\n")) return;
  while (select.children.length > fixed) select.lastElementChild?.remove();
  for (const text of names) {
    const option = new Option(text, text, false, text === chosen);
    option.className = "found";
    select.append(option);
  }
}

// matches reports whether a subject is one that a filter with wildcards means, or contains it.
/** @param {string} subject @param {string} wanted */
function matches(subject, wanted) {
  if (!/(^|\.)[*>](\.|$)/.test(wanted)) return subject.includes(wanted);
  const tokens = subject.split("."), pattern = wanted.split(".");
  const open = pattern.at(-1) === ">";
  return (open ? tokens.length >= pattern.length : tokens.length === pattern.length) &&
    pattern.every((p, i) => p === "*" || p === tokens[i] || open && i === pattern.length - 1);
}

/** @param {Trace[]} latest */
function showTraces(latest) {
  traces = latest;
  offer("server", traces.flatMap(t => t.servers));
  offer("error", traces.flatMap(t => t.errors));
  const subject = filter("subject").value.trim(), server = filter("server").value, error = filter("error").value;
  const wanted = traces.filter(t => matches(t.subject, subject) && (!server || t.servers.includes(server)) &&
    (!error || (error === "any" ? t.lost : t.errors.includes(error))));
  const body = find("traces");
  body.dataset.none ??= body.dataset.empty;
  body.dataset.empty = traces.length ? `None of the last ${traces.length} is like that.` : body.dataset.none;
  fill("traces", wanted.map(t => [
    { text: t.subject, more: `${new Date(t.time).toLocaleTimeString("en-GB")}, ${t.account}`, trace: t.id }, { text: t.server }, { text: t.text, kind: t.lost ? "bad" : "" },
  ]));
}

/** @param {Drop["last"][0]} m */
function exampleOf(m) {
  const user = m.user && m.user !== m.from ? ` (user ${apart(m.user)})` : "";
  const parties = (m.from && ` from ${apart(m.from)}${user}`) + (m.to && ` to ${apart(m.to)}`);
  const what = m.messages === 0 ? apart(m.subject) : `${m.messages === 1 ? "1 message" : count(m.messages) + " messages"}${m.subject && `, such as ${apart(m.subject)}`}`;
  return `${new Date(m.time).toLocaleTimeString("en-GB")} ${what}${parties}, on ${apart(m.server)}`;
}

/** @param {Stream} s */
function workOf(s) {
  if (s.consumers.length === 0) return "it has none";
  const list = s.consumers.map(c => `${apart(c.name)}: ` +
    ([c.pending && `${count(c.pending)} to get`, c.unacked && `${count(c.unacked)} to acknowledge`].filter(Boolean).join(", ") || "nothing"));
  return list.concat(s.more ? [`and ${s.more} more`] : []).join("; ");
}

// The response to the form is a page of its own, as high as it needs to be.
find("where").addEventListener("submit", () => find("answer").removeAttribute("hidden"));
find("drops").addEventListener("click", event => {
  const button = event.target;
  if (!(button instanceof HTMLButtonElement)) return;
  const field = (/** @type {string} */ name) => /** @type {HTMLInputElement} */ (find("where").querySelector(`[name="${name}"]`));
  field("subject").value = button.dataset.subject ?? "";
  field("user").value = button.dataset.user ?? "";
  field("password").value = "";
  field(button.dataset.user ? "password" : "user").focus();
  find("where").scrollIntoView({ block: "nearest" });
});
find("filter").addEventListener("input", () => showTraces(traces));
find("filter").addEventListener("submit", event => event.preventDefault());
find("traces").addEventListener("click", event => {
  if (event.target instanceof HTMLAnchorElement) find("answer").removeAttribute("hidden");
});
find("answer").addEventListener("load", event => {
  const frame = event.target;
  if (frame instanceof HTMLIFrameElement && frame.contentDocument?.body) {
    frame.style.height = `${frame.contentDocument.documentElement.scrollHeight + 4}px`;
    frame.scrollIntoView({ block: "nearest" });
  }
});

// listen shows each view that the server sends.
function listen() {
  const events = new EventSource("events");
  events.onmessage = event => show(JSON.parse(event.data));
  events.onerror = () => {
    const state = find("state");
    state.className = "lost";
    write(state, "The server does not respond, or too many pages are open. What is below is old.");
    if (events.readyState === EventSource.CLOSED) setTimeout(restart, 5000);
  };
  return events;
}

/** @type {EventSource | undefined} */
let open;

function restart() {
  open?.close();
  open = document.hidden ? undefined : listen(); // a page that nobody looks at asks for nothing
}

document.addEventListener("visibilitychange", restart);
restart();
