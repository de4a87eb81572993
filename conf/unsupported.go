package conf

import (
	"fmt"
	"strings"
)

// A nats-server option that midge does not apply is handled in one of three ways. [C-9]
//
//   - It is an error if the option protects something, or if clients depend on it.
//   - It is a warning if the option requests behavior that the server will not provide, and ignoring it gives
//     nobody additional access. A warning makes "midge check" fail.
//   - It is a note if the option only tunes something.
//
// This file contains the decoders for options whose own value decides which of the three applies. Where that depends on
// other options too, the check is in effective.go.

// Advice that is included in the error messages for unsupported options.
const (
	remedyTPM       = `streams would be stored unencrypted; use "key" instead, for example from an environment variable`
	remedyCertStore = `midge does not read the Windows certificate store; export the certificates, and use "cert_file", "key_file" and "ca_file"`
	remedyMigrate   = "leaders would stay on a server that has lost its hub; remove it, and move them with " +
		`"nats stream cluster step-down" when that happens`
)

// unsupportedOption returns a decoder for an option that midge does not support and must not silently ignore. The
// decoder reports an error with the advice in remedy, unless the value is false or empty.
func unsupportedOption[T any](remedy string) decodeField[T] {
	return func(d *decoder, _ *T, f *field) {
		if !isFalseOrEmpty(f.Node) {
			d.fail(f.Pos, "%q is not supported: %s", f.Key, remedy)
		}
	}
}

// isFalseOrEmpty reports whether a value is false or empty.
func isFalseOrEmpty(n *node) bool {
	switch v := n.Value.(type) {
	case bool:
		return !v
	case string:
		return v == ""
	case []*node:
		return len(v) == 0
	case *tree:
		return len(v.Fields) == 0
	}
	return false
}

// ignoredOption returns a decoder for a tuning option that does not apply to midge. The decoder discards the value and
// adds a note to the report.
func ignoredOption[T any](why string) decodeField[T] {
	return func(d *decoder, _ *T, f *field) { d.reportOptionHasNoEffect(f, why) }
}

// withNoEffectNote wraps decode so that it also adds a note to the report, saying that the option has no effect.
func withNoEffectNote[T any](decode decodeField[T], why string) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		decode(d, to, f)
		d.reportOptionHasNoEffect(f, why)
	}
}

// reportOptionHasNoEffect adds a note to the report, saying that the option f has no effect and why.
func (d *decoder) reportOptionHasNoEffect(f *field, why string) {
	d.report.Notes = append(d.report.Notes, Problem{Pos: Pos(f.Pos), Text: fmt.Sprintf("%q has no effect: %s", f.Key, why)})
}

// decodeFeatureFlags decodes feature_flags. The only flag that midge applies is js_ack_fc_v2, which selects the format
// of acknowledgement subjects. The other flags change nats-server's protocol between servers, so each gets a note that
// it has no effect.
func decodeFeatureFlags(d *decoder, o *Options, f *field) {
	o.FeatureFlags = d.boolMap(f)
	if t, ok := f.Node.Value.(*tree); ok {
		for _, e := range t.EffectiveFields() {
			if e.Key != "js_ack_fc_v2" && !e.UsedAsVariable {
				d.reportOptionHasNoEffect(e, whyNotApplicable)
			}
		}
	}
}

// decodeExtensionHint decodes extension_hint. The value will_extend, which asks a leafnode to join the JetStream
// cluster of its hub, is not supported and is an error. Any other value gets a note that it has no effect.
func decodeExtensionHint(d *decoder, _ *jetStreamEntry, f *field) {
	if hint, _ := f.Node.Value.(string); strings.EqualFold(hint, "will_extend") {
		unsupportedOption[jetStreamEntry](`a leafnode never joins the JetStream cluster of its hub; give it its own "domain", `+
			"and reach the hub's streams by theirs")(d, nil, f)
		return
	}
	d.reportOptionHasNoEffect(f, "a leafnode never joins the JetStream cluster of its hub")
}
