package conf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// negativeRule describes what a negative size or duration does to an option. The value is an error if the server cannot
// work with it. Otherwise it is a warning, so that a configuration that has worked keeps starting.
type negativeRule struct {
	effect string
	breaks func(*Options) bool // reports whether the value is an error in these options; nil means never
}

// negativeValue is a negative value in the file. It is judged after all options have been decoded.
type negativeValue struct {
	field *field
	rule  negativeRule
}

// An option that treats a negative value as the default or as unlimited, such as max_control_line, needs no rule.
var (
	// The server enforces no limit, but clients take the number in INFO literally. A client that ignores it works, so
	// -1, the usual way to write "unlimited", may be in use.
	negativeMaxPayload = negativeRule{"most clients refuse to publish any message", func(o *Options) bool { return o.MaxPayload < -1 }}
	negativeMaxPending = negativeRule{"every client is closed as a slow consumer", func(o *Options) bool { return o.MaxPending < 0 }}
	negativePingMax    = negativeRule{"connections are closed as stale at their first ping", func(o *Options) bool {
		return o.MaxPingsOut < 0 && o.PingInterval >= 0 || o.Cluster.Port != 0 && o.Cluster.MaxPingsOut < 0
	}}
	negativeTLSTimeout = negativeRule{"TLS handshakes time out at once", func(o *Options) bool {
		return o.TLSTimeout < 0 && !o.AllowNonTLS || o.Cluster.Port != 0 && o.Cluster.TLSTimeout < 0 ||
			o.Gateway.Port != 0 && o.Gateway.TLSTimeout < 0 || o.LeafNode.Port != 0 && o.LeafNode.TLSTimeout < 0 ||
			o.Websocket.Port != 0 && !o.Websocket.NoTLS && o.Websocket.TLSTimeout < 0
	}}
	negativeHandshakeTimeout = negativeRule{"WebSocket handshakes time out at once", func(o *Options) bool { return o.Websocket.Port != 0 }}
	negativeHubTimeout       = negativeRule{"attempts to connect to a hub time out at once", func(o *Options) bool {
		return slices.ContainsFunc(o.LeafNode.Remotes, func(r *RemoteLeafOpts) bool {
			return !r.Disabled && (cmp.Or(r.DialTimeout, o.LeafNode.DialTimeout) < 0 || r.FirstInfoTimeout < 0 || r.Proxy != nil && r.Proxy.Timeout < 0)
		})
	}}

	negativePingInterval  = negativeRule{effect: "the server sends no pings, and does not notice dead connections"}
	negativeWriteDeadline = negativeRule{effect: "writes to clients never time out, and leafnode handshakes may fail"}
	negativeAuthTimeout   = negativeRule{effect: "clients never time out, and leafnodes, gateways and auth callouts may time out at once"}
	negativeSyncInterval  = negativeRule{effect: "messages are acknowledged before they are synced, which happens every two minutes"}
	negativeBatchTimeout  = negativeRule{effect: "batches are abandoned at once"}
)

// notNegative returns a decoder that calls decode, and records the value for reportNegativeValues if it is negative.
func notNegative[T any](rule negativeRule, decode decodeField[T]) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		before := len(d.problems)
		decode(d, to, f)
		if len(d.problems) == before && isNegative(f.Node.Value) {
			d.negativeValues = append(d.negativeValues, negativeValue{f, rule})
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

func (d *decoder) reportNegativeValues() {
	for _, v := range d.negativeValues {
		text := fmt.Sprintf("%s is negative, so %s: write a positive value, or remove the option", v.field.Key, v.rule.effect)
		if v.rule.breaks != nil && v.rule.breaks(d.o) {
			d.fail(v.field.Pos, "%s", text)
		} else {
			d.warn(v.field.Pos, "%s", text)
		}
	}
}
