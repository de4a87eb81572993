package conf

import "strings"

// These texts describe the effect of a negative size or duration, for the warnings of warnIfNegative. There is no text
// for an option that treats a negative value as the default or as unlimited, such as max_control_line.
const (
	negativeMaxPayload       = "most clients refuse to publish any message"
	negativeMaxPending       = "every client is closed as a slow consumer"
	negativePingMax          = "connections are closed as stale at their first ping"
	negativePingInterval     = "the server sends no pings, and does not notice dead connections"
	negativeTLSTimeout       = "TLS handshakes time out at once"
	negativeHandshakeTimeout = "WebSocket handshakes time out at once"
	negativeHubTimeout       = "attempts to connect to a hub time out at once"
	negativeWriteDeadline    = "writes to clients never time out, and leafnode handshakes may fail"
	negativeAuthTimeout      = "clients never time out, and leafnodes, gateways and auth callouts may time out at once"
	negativeSyncInterval     = "messages are acknowledged before they are synced, which happens every two minutes"
	negativeBatchTimeout     = "batches are abandoned at once"
)

// warnIfNegative returns a decoder that calls decode and, if the value is negative, adds a warning that describes the
// given effect. A negative value is not an error, because released versions accept it.
func warnIfNegative[T any](effect string, decode decodeField[T]) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		before := len(d.problems)
		decode(d, to, f)
		if len(d.problems) == before && isNegative(f.Node.Value) {
			d.warn(f.Pos, "%s is negative, so %s: write a positive value, or remove the option", f.Key, effect)
		}
	}
}

// isNegative reports whether a valid number or duration is less than zero.
func isNegative(value any) bool {
	switch v := value.(type) {
	case int64:
		return v < 0
	case float64:
		return v < 0
	case string:
		return strings.HasPrefix(v, "-") && strings.ContainsAny(v, "123456789")
	}
	return false
}
