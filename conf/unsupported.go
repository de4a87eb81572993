package conf

import (
	"fmt"
	"strings"
)

// An option that midge does not apply gets one of three verdicts. [C-9]
//
//   - It is refused if it protects something, or if clients depend on it.
//   - It causes a warning, for which "midge check" fails, if the configuration asks for
//     something that it does not get, and nobody gains access by that.
//   - It gets a note if it only tunes something.
//
// This file has the decoders of options whose verdict follows from their own value. effective.go checks those
// that depend on other options.

// The remedies of refused options.
const (
	remedyTPM       = `streams would be stored unencrypted; use "key" instead, for example from an environment variable`
	remedyCertStore = `midge does not read the Windows certificate store; export the certificates, and use "cert_file", "key_file" and "ca_file"`
	remedyMigrate   = "leaders would stay on a server that has lost its hub; remove it, and move them with " +
		`"nats stream cluster step-down" when that happens`
)

// refused makes the decoder of an option that midge does not support and must not ignore. It
// accepts a value that asks for nothing.
func refused[T any](remedy string) decodeField[T] {
	return func(d *decoder, _ *T, f *field) {
		if !isOff(f.Node) {
			d.fail(f.Pos, "%q is not supported: %s", f.Key, remedy)
		}
	}
}

// isOff reports whether a value is false or empty.
func isOff(n *node) bool {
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

// ignored makes the decoder of a tuning option without meaning here: it adds a note.
func ignored[T any](why string) decodeField[T] {
	return func(d *decoder, _ *T, f *field) { d.unused(f, why) }
}

// withoutEffect adds a note to a decoder that the option has no effect.
func withoutEffect[T any](decode decodeField[T], why string) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		decode(d, to, f)
		d.unused(f, why)
	}
}

// unused adds a note that a tuning option has no effect.
func (d *decoder) unused(f *field, why string) {
	d.report.Notes = append(d.report.Notes, Problem{Pos: Pos(f.Pos), Text: fmt.Sprintf("%q has no effect: %s", f.Key, why)})
}

// decodeFeatureFlags decodes feature_flags. Only the form of acknowledgement subjects can be switched; the
// other flags change the protocol between servers.
func decodeFeatureFlags(d *decoder, o *Options, f *field) {
	o.FeatureFlags = d.flags(f)
	if t, ok := f.Node.Value.(*tree); ok {
		for _, e := range t.Last() {
			if e.Key != "js_ack_fc_v2" && !e.Used {
				d.unused(e, whyInternal)
			}
		}
	}
}

// decodeExtensionHint decodes extension_hint, whose value will_extend makes a leafnode share
// its hub's streams.
func decodeExtensionHint(d *decoder, _ *jetStreamEntry, f *field) {
	if hint, _ := f.Node.Value.(string); strings.EqualFold(hint, "will_extend") {
		refused[jetStreamEntry](`a leafnode never joins the JetStream cluster of its hub; give it its own "domain", `+
			"and reach the hub's streams by theirs")(d, nil, f)
		return
	}
	d.unused(f, "a leafnode never joins the JetStream cluster of its hub")
}
