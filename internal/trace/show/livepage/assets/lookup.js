// Asks the servers the question of the current view, and keeps the answer until the question changes.

/** @typedef {import("./types.js").Answer} Answer */
/** @typedef {import("./types.js").Lookup} Lookup */

const retryMillis = 5000;

/** @param {string} url */
const unasked = url => ({ url, askedAt: 0, isUnderWay: false, answer: /** @type {Answer} */ ({}) });

let current = unasked("");

export function forgetAnswer() {
  current = unasked("");
}

/** @param {Lookup | undefined} lookup */
export function answerTo(lookup) {
  const url = lookup?.url ?? "";
  if (current.url !== url) {
    const isNarrowed = lookup?.keepsAnswer && current.url.split("?")[0] === url.split("?")[0];
    current = { ...unasked(url), ...isNarrowed && { answer: { data: current.answer.data, isStale: true } } };
  }
  return current.answer;
}

/**
 * Fetches the answer, unless it is under way or still fresh.
 * @param {Lookup} lookup
 */
export async function fetchAnswer(lookup) {
  const maxAge = answerTo(lookup).error ? retryMillis : lookup.maxAgeMillis ?? Infinity, into = current;
  if (into.isUnderWay || into.askedAt > 0 && Date.now() - into.askedAt < maxAge) return;
  into.isUnderWay = true;
  into.askedAt = Date.now();
  try {
    const response = await fetch(lookup.url + (lookup.hint?.(into.answer) ?? "")), data = await response.json();
    into.answer = response.ok ? { data } : { error: `This cannot be looked up: ${data.error}.` };
  } catch {
    into.answer = { error: "The server does not respond." };
  }
  into.isUnderWay = false;
}
