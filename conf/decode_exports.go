package conf

import (
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// exportEntry holds the state of an export that is being decoded.
type exportEntry struct {
	Export
	responsePos, thresholdPos, latencyPos, tracePos position // positions of the keys that are valid only for service exports
}

var exportFields optionDecoders[exportEntry]

func init() {
	type E = exportEntry
	exportFields = optionDecoders[E]{
		"stream": func(d *decoder, e *E, f *field) {
			if e.Service != "" {
				d.fail(f.Pos, "Detected stream %q but already saw a service", f.Node.Value)
				return
			}
			d.decodeExportSubject(f, &e.Stream)
		},
		"service": func(d *decoder, e *E, f *field) {
			if e.Stream != "" {
				d.fail(f.Pos, "Detected service %q but already saw a stream", f.Node.Value)
				return
			}
			d.decodeExportSubject(f, &e.Service)
		},
		"accounts":               func(d *decoder, e *E, f *field) { e.Accounts = exportAccounts(d, f) },
		"account_token_position": intOption(func(e *E) *int { return &e.TokenPosition }),
		"response_type":          func(d *decoder, e *E, f *field) { e.responsePos = f.Pos; d.decodeResponseType(&e.Export, f) },
		"response_threshold": func(d *decoder, e *E, f *field) {
			e.thresholdPos = f.Pos
			e.ResponseThreshold = d.decodeResponseThreshold(f)
		},
		"latency": func(d *decoder, e *E, f *field) { e.latencyPos = f.Pos; e.Latency = d.decodeLatency(f) },
		"allow_trace": func(d *decoder, e *E, f *field) {
			e.tracePos = f.Pos
			boolOption(func(e *E) *bool { return &e.AllowTrace })(d, e, f)
		},
	}
	exportFields.addAliases("response_type", "response")
	exportFields.addAliases("response_threshold", "threshold", "response_max_time", "response_time")
}

func (d *decoder) decodeExportSubject(f *field, to *string) {
	v, ok := typedValue[string](d, f)
	if ok && !isValidOnceExpanded(v) {
		d.fail(f.Pos, "subject %q is not a valid subject", v)
	}
	*to = v
}

// responseTypes maps each accepted spelling of response_type to the value that is stored in Export.ResponseType.
var responseTypes = map[string]string{"single": "", "singleton": "", "stream": "stream", "chunk": "chunked", "chunked": "chunked"}

func (d *decoder) decodeResponseType(e *Export, f *field) {
	v, ok := f.Node.Value.(string)
	if !ok {
		d.fail(f.Pos, "Expected response type to be string, got %s", typeName(f.Node.Value))
		return
	}
	typ, known := responseTypes[strings.ToLower(v)]
	if !known {
		d.fail(f.Pos, "Unknown response type: %q", v)
	}
	e.ResponseType = typ
}

// decodeResponseThreshold decodes response_threshold, the time that a service has to respond to a request.
func (d *decoder) decodeResponseThreshold(f *field) time.Duration {
	v, ok := f.Node.Value.(string)
	if !ok {
		d.fail(f.Pos, "Expected response threshold to be a parseable time duration, got %s", typeName(f.Node.Value))
		return 0
	}
	t, err := time.ParseDuration(v)
	if err != nil {
		d.fail(f.Pos, "Expected response threshold to be a parseable time duration, got %q", v)
	}
	return t
}

// decodeLatency decodes the latency option of a service export, which configures latency tracking.
func (d *decoder) decodeLatency(f *field) *Latency {
	l := &Latency{Sampling: 100}
	switch v := f.Node.Value.(type) {
	case string:
		l.Subject = v
	case *tree:
		decodeBlock(d, optionDecoders[Latency]{
			"subject":  stringOption(func(l *Latency) *string { return &l.Subject }),
			"sampling": func(d *decoder, l *Latency, f *field) { l.Sampling = d.decodeLatencySampling(f) },
		}, l, v, unknownField)
	default:
		d.fail(f.Pos, "Expected latency entry to be a map/struct or string, got %s", typeName(v))
		return nil
	}
	if l.Subject == "" {
		d.fail(f.Pos, "Latency subject required, but missing")
	}
	return l
}

func (d *decoder) decodeLatencySampling(f *field) int {
	var n int64
	switch v := f.Node.Value.(type) {
	case int64:
		n = v
	case string:
		if v == "headers" || v == "header" {
			return 0
		}
		p, err := parsePercent(v)
		if err != nil {
			d.fail(f.Pos, "Failed to parse latency sample: %v", err)
			return 0
		}
		n = int64(p)
	default:
		d.fail(f.Pos, "Expected latency sample to be a string or map/struct, got %s", typeName(v))
		return 0
	}
	if n < 1 || n > 100 {
		d.fail(f.Pos, "bad sampling percentage, should be 1-100")
		return 0
	}
	return int(n)
}

// decodeExports decodes an account's list of exports.
func (d *decoder) decodeExports(f *field) []*Export {
	var list []*Export
	for _, n := range d.decodeListOfMaps(f, "Exports should", "export entry") {
		e := &exportEntry{Export: Export{Pos: Pos(n.Pos)}}
		before := len(d.problems)
		decodeBlock(d, exportFields, e, n.Value.(*tree), unknownField)
		d.checkExport(e)
		if len(d.problems) == before && (e.Stream != "" || e.Service != "") {
			list = append(list, &e.Export)
		}
	}
	return list
}

// checkExport reports an error if a stream export uses keys that are valid only for services, or if a service export
// has invalid latency tracking settings.
func (d *decoder) checkExport(e *exportEntry) {
	if e.Stream != "" {
		for _, only := range []struct {
			at   position
			what string
		}{{e.responsePos, "response"}, {e.thresholdPos, "response"}, {e.latencyPos, "latency"}, {e.tracePos, "allow_trace"}} {
			if only.at.Line > 0 {
				d.fail(only.at, "Detected %s directive on non-service", only.what)
			}
		}
	}
	if e.Service == "" || e.Latency == nil {
		return
	}
	var why string
	switch {
	case e.ResponseType != "":
		why = "bad service response type"
	case e.Latency.Subject != "" && !subject.ValidLiteral(e.Latency.Subject):
		why = "invalid publish subject"
	default:
		return
	}
	d.fail(d.accountsPos, "Error adding service latency sampling for %q on subject %q: %s", e.Service, e.Latency.Subject, why)
}

// exportAccounts decodes the accounts that may import an export. An empty list leaves the export public.
func exportAccounts(d *decoder, f *field) []string {
	if names := d.stringList(f); len(names) > 0 {
		return names
	}
	return nil
}
