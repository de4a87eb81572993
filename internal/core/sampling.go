package core

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/trace"
)

// HeaderField is the name and value of one header of a request.
type HeaderField struct{ Name, Value string }

// samplingHeaders are the headers by which tracing systems mark a request as sampled, in the order in which they are
// checked. [ADR-3]
var samplingHeaders = []struct {
	name      string
	isSampled func(value string) bool // reports whether the header's value means "sampled"
	group     string                  // name prefix of the related headers, which the latency report includes
}{
	{"Uber-Trace-Id", sampledByJaeger, "Uber-Trace-Id"},
	{"X-B3-Sampled", func(v string) bool { return v == "1" }, "X-B3-"},
	{"B3", sampledByB3, "B3"},
	{"Traceparent", func(v string) bool { return trace.SampledTraceparent([]byte(v)) }, "Trace"},
}

// FindSamplingHeaders returns the tracing headers in hdr that mark a request as sampled for latency measurement, or nil
// if the request is not sampled. Header names are compared case-insensitively, because clients in different languages
// capitalize them differently.
func FindSamplingHeaders(hdr []byte) []HeaderField {
	fields := headerFields(hdr)
	for _, s := range samplingHeaders {
		value, found := findHeader(fields, s.name)
		if !found && s.name == "X-B3-Sampled" {
			// If X-B3-Sampled is absent, a request with a B3 trace id counts as sampled.
			_, found = findHeader(fields, "X-B3-TraceId")
			value = "1"
		}
		if !found || !s.isSampled(value) {
			continue
		}
		var shown []HeaderField
		for _, f := range fields {
			if len(f.Name) >= len(s.group) && strings.EqualFold(f.Name[:len(s.group)], s.group) {
				shown = append(shown, f)
			}
		}
		return shown
	}
	return nil
}

// maxSamplingFields is the maximum number of headers that FindSamplingHeaders examines.
const maxSamplingFields = 64

// headerFields parses a header block and returns copies of its first maxSamplingFields headers.
func headerFields(hdr []byte) (list []HeaderField) {
	_, rest, _ := bytes.Cut(hdr, []byte("\r\n"))
	for len(list) < maxSamplingFields {
		line, behind, ended := bytes.Cut(rest, []byte("\r\n"))
		if !ended || len(line) == 0 {
			break
		}
		if name, value, ok := bytes.Cut(line, []byte(":")); ok {
			list = append(list, HeaderField{string(name), string(bytes.TrimSpace(value))})
		}
		rest = behind
	}
	return list
}

func findHeader(fields []HeaderField, name string) (value string, found bool) {
	for _, f := range fields {
		if strings.EqualFold(f.Name, name) {
			return f.Value, true
		}
	}
	return "", false
}

// sampledByJaeger reports whether a Jaeger header value, "trace:span:parent:flags", marks a request as sampled. It
// does if the lowest bit of the hexadecimal flags is set.
func sampledByJaeger(v string) bool {
	parts := strings.Split(v, ":")
	if len(parts) != 4 {
		return false
	}
	flags, err := strconv.ParseUint(parts[3], 16, 8)
	return err == nil && flags&1 == 1
}

// sampledByB3 reports whether a B3 header value marks a request as sampled. The value is either
// "trace-span-state-parent", where the last two parts are optional, or a state alone. The request is sampled unless
// the state is 0.
func sampledByB3(v string) bool {
	parts := strings.Split(v, "-")
	if len(parts) < 3 {
		return v != "0"
	}
	return parts[2] != "0"
}
