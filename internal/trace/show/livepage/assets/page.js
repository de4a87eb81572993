// The entry point: receives the state of the system, and renders the view that the address names.
import { address, currentAddress, withFilter } from "./address.js";
import { moveCursor } from "./chart.js";
import { clients } from "./clients.js";
import { consumers } from "./consumers.js";
import { byID, html, isField, patch } from "./dom.js";
import { drops } from "./drops.js";
import { explain } from "./explain.js";
import { flows } from "./flows.js";
import { plural, printable } from "./format.js";
import { links } from "./links.js";
import { answerTo, fetchAnswer, forgetAnswer } from "./lookup.js";
import { overview } from "./overview.js";
import { search } from "./search.js";
import { servers } from "./servers.js";
import { streams } from "./streams.js";
import { traces } from "./traces.js";
import { empty, notFound } from "./widgets.js";

const views = new Map(Object.entries({ overview, flows, traces, drops, streams, consumers, clients, explain, search, servers, links }));
const reconnectMillis = 5000;

/** @type {import("./types.js").System | undefined} */
let system;

/** @type {EventSource | undefined} */
let events;

const searchField = /** @type {HTMLInputElement} */ (byID("search").firstElementChild);

/** Returns the current view, the lookup that it needs, and the answer so far. */
function currentView() {
  const { name, item, query } = currentAddress(), view = views.get(name);
  const lookup = system && view?.lookup?.(item, query, system);
  return { view, lookup, answer: answerTo(lookup) };
}

function render() {
  const { name, item, query } = currentAddress(), { view, answer } = currentView();
  document.title = printable([name === "search" ? query.get("q") : item, view?.title, "midge"].filter(Boolean).join(" · "));
  for (const tab of document.querySelectorAll("nav a")) tab.ariaCurrent = tab.getAttribute("href") === address(view?.tab ?? name) ? "page" : null;
  const content = !view ? notFound("view", name) : !system ? empty("Asking the servers…") :
    view.render({ system, item, query, answer });
  patch(byID("view"), html("main", {}, html("div", { id: "view-" + name, class: "stack" }, content),
    html("ul", { id: "notes" }, system?.notes.map(note => html("li", {}, note)))));
}

/** Fetches the latest data for the current view, and renders it. */
async function refresh() {
  const { lookup } = currentView();
  if (lookup) {
    render(); // a lookup can take seconds
    await fetchAnswer(lookup);
  }
  render();
}

/** Scrolls and focuses a view that has just been opened. */
function enterView() {
  document.querySelector("#traces [aria-current]")?.scrollIntoView({ block: "nearest" });
  scrollTo(0, 0);
  const field = document.querySelector("[data-focus]");
  if (isField(field)) field.focus();
}

/** @param {boolean} connected @param {string} text */
function showState(connected, text) {
  byID("offline").hidden = connected;
  byID("state").className = connected ? "good" : "bad";
  patch(byID("state"), html("p", {}, html("i", { class: "dot" }), text));
}

/** Subscribes to the server's updates only while the page is visible, so that a hidden page causes no polling. */
function listen() {
  events?.close();
  if (document.hidden) return;
  const source = events = new EventSource("events");
  source.onmessage = async event => {
    const first = !system;
    system = /** @type {import("./types.js").System} */ (JSON.parse(event.data));
    const responding = system.servers.filter(s => !s.outside && !s.silent);
    showState(true, `${plural(responding.length, "server")}, ${plural(responding.reduce((n, s) => n + s.clients, 0), "client")}`);
    await refresh();
    if (first) enterView();
  };
  source.onerror = () => {
    showState(false, "Disconnected");
    if (source.readyState === EventSource.CLOSED) setTimeout(listen, reconnectMillis);
  };
}

function showSearchText() {
  const { name, query } = currentAddress();
  searchField.value = name === "search" ? query.get("q") ?? "" : "";
}

byID("search").addEventListener("submit", event => {
  event.preventDefault();
  forgetAnswer(); // the same text is searched again
  location.hash = address("search", { q: searchField.value.trim() });
  refresh();
});
addEventListener("hashchange", ({ oldURL, newURL }) => {
  showSearchText();
  render();
  if (oldURL.split("?")[0] !== newURL.split("?")[0]) enterView();
  refresh();
});
document.addEventListener("input", ({ target }) => {
  if (!isField(target) || !target.closest("#filter")) return;
  if (!target.validity.valid) return;
  const isTime = target.type === "datetime-local" && target.value; // an address means the same in every time zone
  history.replaceState(null, "", withFilter(target.name, isTime ? new Date(target.value).toISOString() : target.value));
  render();
  refresh();
});
document.addEventListener("pointermove", event => moveCursor(event) && render());
document.addEventListener("visibilitychange", listen);
showSearchText();
render();
listen();
