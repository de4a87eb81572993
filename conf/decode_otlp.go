package conf

import (
	"strings"
	"time"
)

// decodeOTLP decodes the otlp option, which configures the export of spans. The value is a boolean or a map of
// settings; a map also enables the export. [O-11]
func decodeOTLP(d *decoder, o *Options, f *field) {
	to := new(OTLP)
	switch v := f.Node.Value.(type) {
	case bool:
		to.Off = !v
	case *tree:
		before := len(d.problems)
		decodeBlock(d, otlpFields, to, v, unknownField)
		if len(d.problems) > before {
			return
		}
		if err := to.Check(); err != nil {
			d.fail(f.Pos, "otlp: %v", err)
		}
	default:
		d.fail(f.Pos, "field %q should be a boolean or a map, got %s", f.Key, typeName(v))
		return
	}
	o.OTLP = to
}

// otlpFields holds the decoders for the options in the otlp block. [otel.md 3]
var otlpFields = optionDecoders[OTLP]{
	"url":         stringOption(func(o *OTLP) *string { return &o.URL }),
	"headers":     func(d *decoder, o *OTLP, f *field) { o.Headers = d.stringMap(f) },
	"compression": stringOption(func(o *OTLP) *string { return &o.Compression }),
	"timeout":     decodeOTLPTimeout,
	"tls": func(d *decoder, o *OTLP, f *field) {
		if t, ok := typedValue[*tree](d, f); ok {
			decodeBlock(d, otlpTLSFields, o, t, unknownTLSKey)
		}
	},
	"service":    stringOption(func(o *OTLP) *string { return &o.Service }),
	"attributes": func(d *decoder, o *OTLP, f *field) { o.Attributes = d.stringMap(f) },
	"accounts":   stringListOption(func(o *OTLP) *[]string { return &o.Accounts }),
	"limit":      decodeOTLPLimit,
	"interval":   durationOption(func(o *OTLP) *time.Duration { return &o.Interval }),
	"queue":      intOption(func(o *OTLP) *int { return &o.Queue }),
	"batch":      intOption(func(o *OTLP) *int { return &o.Batch }),
	"redact":     decodeOTLPRedact,
	"adhoc":      boolOption(func(o *OTLP) *bool { return &o.Adhoc }),
	"collector":  boolOption(func(o *OTLP) *bool { return &o.Collector }),
}

var otlpTLSFields = optionDecoders[OTLP]{
	"ca_file":   stringOption(func(o *OTLP) *string { return &o.CAFile }),
	"cert_file": stringOption(func(o *OTLP) *string { return &o.CertFile }),
	"key_file":  stringOption(func(o *OTLP) *string { return &o.KeyFile }),
}

// decodeOTLPLimit decodes the limit option of the otlp block. In the file 0 means unlimited, but in OTLP.Limit 0
// selects the default, so a 0 is stored as -1.
func decodeOTLPLimit(d *decoder, o *OTLP, f *field) {
	intOption(func(o *OTLP) *int { return &o.Limit })(d, o, f)
	switch {
	case o.Limit < 0:
		d.fail(f.Pos, "%s value can not be negative", f.Key)
	case o.Limit == 0:
		o.Limit = -1
	}
}

// decodeOTLPTimeout decodes the timeout option of the otlp block, where 0 means no limit.
func decodeOTLPTimeout(d *decoder, o *OTLP, f *field) {
	durationOption(func(o *OTLP) *time.Duration { return &o.Timeout })(d, o, f)
	if o.Timeout == 0 {
		o.Timeout = OTLPNoTimeout
	}
}

func decodeOTLPRedact(d *decoder, o *OTLP, f *field) {
	for _, w := range d.stringsWithPos(f) {
		switch strings.ToLower(w.text) {
		case "subjects":
			o.RedactSubjects = true
		case "names":
			o.RedactNames = true
		default:
			d.fail(w.pos, "redact should be subjects, names or both, got %q", w.text)
		}
	}
}
