// Reads and writes addresses, which have the form #/VIEW/ITEM?FILTERS. They are fragments, so that the page works under
// any path of a reverse proxy.

/** @param {string} path @param {URLSearchParams | Record<string, string>} [filters] */
export function address(path, filters) {
  const query = new URLSearchParams([...new URLSearchParams(filters)].filter(([, value]) => value)).toString();
  return "#/" + path.split("/").map(encodeURIComponent).join("/") + (query && "?" + query);
}

export function currentAddress() {
  let [, path = "", query = ""] = /^#\/?([^?]*)\??(.*)/.exec(location.hash) ?? [];
  try {
    path = decodeURIComponent(path);
  } catch {
    // A mistyped escape stays as it is, and the page says that it has no such item.
  }
  const [name, ...item] = path.split("/");
  return { path, name: name || "overview", item: item.join("/"), query: new URLSearchParams(query) };
}

/**
 * Returns the current address with one filter changed.
 * @param {string} name @param {string} value
 */
export function withFilter(name, value) {
  const { path, query } = currentAddress();
  query.set(name, value);
  return address(path, query);
}
