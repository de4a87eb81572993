// Reads and writes the addresses of views, which have the form #/VIEW/ITEM?FILTERS. An address is a URL fragment, so
// that the page works under any path of a reverse proxy.

/** @param {string} path @param {URLSearchParams | Record<string, string>} [filters] */
export function address(path, filters) {
  const query = new URLSearchParams([...new URLSearchParams(filters)].filter(([, value]) => value)).toString();
  return "#/" + path.split("/").map(encodeURIComponent).join("/") + (query && "?" + query);
}

/**
 * Returns the URL of an address that the server has made, which is percent-encoded already.
 * @param {string} encoded
 */
export const served = encoded => "#/" + encoded;

export function currentAddress() {
  let [, path = "", query = ""] = /^#\/?([^?]*)\??(.*)/.exec(location.hash) ?? [];
  try {
    path = decodeURIComponent(path);
  } catch {
    // An invalid percent-encoding is left undecoded. The page then reports that the item does not exist.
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
