// Package livepage serves the web page that shows a running system: its flows, its servers and their links, its
// streams and its dropped messages.
//
// It polls the monitoring endpoints of all servers through the system account, so it works with any NATS server. It
// polls only while the page is open in a browser, and one poll serves all browsers. The responses are combined into a
// [View], which browsers receive as server-sent events. The map and the charts, which the servers keep the figures
// for, are looked up on demand, as are a search, the reason for a drop and one consumer's state; see lookup.go.
// The directory assets holds what runs in the browser; page.js is its entry point.
//
// Like the monitoring endpoints, the page has no login; only its forms act as a user (forms.go). It is read-only, and
// requestGuard protects it against cross-site requests. Names and subjects are untrusted text: this package sanitizes
// them, and the page's script shows them only as plain text.
package livepage
