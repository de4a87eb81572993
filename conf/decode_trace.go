package conf

// decodeTrace decodes the trace option. A boolean enables or disables protocol logging, whereas a map configures
// message tracing.
func decodeTrace(d *decoder, o *Options, f *field) {
	m, ok := f.Node.Value.(*tree)
	if !ok {
		boolOption(func(o *Options) *bool { return &o.Trace })(d, o, f)
		return
	}
	decodeBlock(d, traceFields, o, m, unknownField)
}

// traceFields holds the decoders for the options in the trace block.
var traceFields = block[Options]{
	"otlp": decodeOTLP,
	"jetstream": func(d *decoder, o *Options, f *field) {
		switch v := f.Node.Value.(type) {
		case string:
			switch v {
			case "lifecycle":
				o.JetStreamLifecycle = true
				return
			case "stored":
				o.JetStreamLifecycle = false
				return
			}
		}
		d.fail(f.Pos, "Expected 'lifecycle' or 'stored' for how messages in streams are traced")
	},
}
