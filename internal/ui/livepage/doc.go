// Package livepage serves the page that shows a running system: its servers, the links between
// them, its streams and the messages that got lost.
//
// It requests the monitoring pages of all servers over the system account, so it shows any NATS server. It
// does so only while a page is open, and once for all open pages. The responses become a [View], which
// browsers receive as server-sent events.
//
// Like monitoring, the page has no login: it only reads, and guard protects it from other web
// pages. Names and subjects are untrusted text. They are cleaned here, and the page's script
// shows them as plain text only.
package livepage
