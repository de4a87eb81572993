package conf

import (
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
)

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
var traceFields = optionDecoders[Options]{
	"otlp": decodeOTLP,
	"domain": func(d *decoder, o *Options, f *field) {
		o.MsgTrace.Domain, _ = typedValue[string](d, f)
		d.failOnError(f.Pos, checkTraceDomain(o.MsgTrace.Domain))
	},
	"view": func(d *decoder, o *Options, f *field) {
		o.MsgTrace.View, o.MsgTrace.ViewPos = d.decodeTraceView(f), Pos(f.Pos)
	},
	"insiders": func(d *decoder, o *Options, f *field) {
		o.MsgTrace.Insiders, o.MsgTrace.InsidersPos = d.validatedStringList(f, checkInsider), Pos(f.Pos)
	},
	"flows": func(d *decoder, o *Options, f *field) {
		isOn := true
		boolOption(func(*Options) *bool { return &isOn })(d, o, f)
		o.MsgTrace.NoFlows = !isOn
	},
	"expected": decodeExpectedFindings,
	"redact":   decodeRedactedHeaders,
	"sample":   decodeTraceSamples,
	"history":  blockOption(&historyFields, func(o *Options) *HistoryOpts { return &o.MsgTrace.History }, unknownField),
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

// decodeRedactedHeaders decodes the redact option, and warns about entries that have no effect. [D-12]
func decodeRedactedHeaders(d *decoder, o *Options, f *field) {
	o.MsgTrace.Redact = d.validatedStringList(f, checkRedactedHeader)
	for _, pattern := range o.MsgTrace.Redact {
		if trace.IsNeverRedacted(strings.TrimSuffix(pattern, "*")) {
			d.warn(f.Pos, "%q is never redacted, because traces cannot be assembled without it: remove it from redact", pattern)
		}
	}
}

// decodeTraceView decodes the view option of the server or of an account, which sets how much detail traces reveal.
// [D-2]
func (d *decoder) decodeTraceView(f *field) trace.View {
	name, isText := f.Node.Value.(string)
	view, ok := trace.ParseView(strings.ToLower(name))
	switch {
	case !isText:
		d.fail(f.Pos, "view should be full, opaque or none, got %s", typeName(f.Node.Value))
	case !ok:
		d.fail(f.Pos, "view should be full, opaque or none, got %q", name)
		d.problems[len(d.problems)-1].Hint = nearestWord(name, []string{"full", "opaque", "none"})
	}
	return view
}

// decodeTraceSamples decodes trace.sample, the list of rules that select messages for continuous tracing. [D-26]
func decodeTraceSamples(d *decoder, o *Options, f *field) {
	for _, n := range d.decodeListOfMaps(f, "sample should", "sample entry") {
		s, before := TraceSample{Rate: watch.DefaultRate}, len(d.problems)
		decodeBlock(d, traceSampleFields, &s, n.Value.(*tree), unknownField)
		if len(d.problems) == before {
			if s.Rate == 0 {
				d.failOnError(n.ErrorPos(), errSampleRate)
			} else {
				d.failOnError(n.ErrorPos(), s.check())
			}
		}
		o.MsgTrace.Sample = append(o.MsgTrace.Sample, s)
	}
}

var traceSampleFields = optionDecoders[TraceSample]{
	"account": stringOption(func(s *TraceSample) *string { return &s.Account }),
	"subject": stringOption(func(s *TraceSample) *string { return &s.Subject }),
	"client":  stringOption(func(s *TraceSample) *string { return &s.Client }),
	"user":    stringOption(func(s *TraceSample) *string { return &s.User }),
	"rate":    intOption(func(s *TraceSample) *int { return &s.Rate }),
	"failed":  boolOption(func(s *TraceSample) *bool { return &s.Failed }),
	"slower":  durationOption(func(s *TraceSample) *time.Duration { return &s.Slower }),

	"response_timeout": durationOption(func(s *TraceSample) *time.Duration { return &s.ResponseTimeout }),
}

func decodeExpectedFindings(d *decoder, o *Options, f *field) {
	for _, n := range d.decodeListOfMaps(f, "expected should", "expected entry") {
		var e ExpectedFinding
		before := len(d.problems)
		decodeBlock(d, expectedFindingFields, &e, n.Value.(*tree), unknownField)
		if len(d.problems) == before {
			d.failOnError(n.ErrorPos(), e.check())
		}
		o.MsgTrace.Expected = append(o.MsgTrace.Expected, e)
	}
}

var expectedFindingFields = optionDecoders[ExpectedFinding]{
	"account":  stringOption(func(e *ExpectedFinding) *string { return &e.Account }),
	"kind":     stringOption(func(e *ExpectedFinding) *string { return &e.Kind }),
	"subject":  stringOption(func(e *ExpectedFinding) *string { return &e.Subject }),
	"stream":   stringOption(func(e *ExpectedFinding) *string { return &e.Stream }),
	"consumer": stringOption(func(e *ExpectedFinding) *string { return &e.Consumer }),
}

// checkDuplicateTraceBlocks reports an error if a duplicate key in t overrides a trace block that sets view or redact.
// The last value of a key wins, so without this check, adding "trace: true" for debugging would silently expose the
// servers and headers that the block hides.
func (d *decoder) checkDuplicateTraceBlocks(t *tree) {
	last := map[string]*field{}
	for _, f := range slices.Backward(t.Fields) {
		if !slices.Contains([]string{"trace", "msg_trace", "trace_dest"}, strings.ToLower(f.Key)) {
			continue
		}
		if last[f.Key] == nil {
			last[f.Key] = f
		}
		for _, option := range []string{"view", "redact"} {
			if hasOption(f, option) && !hasOption(last[f.Key], option) {
				d.fail(last[f.Key].Pos, "%q replaces the block at %s, whose %q would be ignored: write one block, and use the flag -V to log the protocol",
					f.Key, Pos(f.Pos), option)
			}
		}
	}
}

// hasOption reports whether the value of f is a block that has the given key.
func hasOption(f *field, key string) bool {
	t, ok := f.Node.Value.(*tree)
	return ok && slices.ContainsFunc(t.Fields, func(f *field) bool { return strings.EqualFold(f.Key, key) })
}
