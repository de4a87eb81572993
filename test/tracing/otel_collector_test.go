package tracing_test

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/klauspost/compress/gzip"

	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

// span is one that a collector has got.
type span struct {
	*tracepb.Span
	id, parent string
	server     string // service.instance.id
	attributes map[string]string
}

// collector takes spans on a port of the loopback address.
type collector struct {
	*httptest.Server
	t testing.TB

	mu      sync.Mutex
	respond func(w http.ResponseWriter) // instead of taking them, nil to take
	byTrace map[string][]span
	refused int
}

func newCollector(t testing.TB) *collector {
	c := &collector{t: t, byTrace: make(map[string][]span)}
	c.Server = httptest.NewServer(c)
	t.Cleanup(c.Close)
	return c
}

// misbehave passes all further requests to respond. nil restores the usual behavior.
func (c *collector) misbehave(respond func(w http.ResponseWriter)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.respond = respond
}

// ServeHTTP takes spans.
func (c *collector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	respond := c.respond
	if respond != nil {
		c.refused++
	}
	c.mu.Unlock()
	if respond != nil {
		respond(w)
		return
	}
	z, err := gzip.NewReader(r.Body)
	if err != nil {
		c.t.Errorf("a request that is not compressed: %v", err)
		return
	}
	body, err := io.ReadAll(z)
	var got collectorpb.ExportTraceServiceRequest
	err = cmp.Or(err, proto.Unmarshal(body, &got))
	if err != nil || r.URL.Path != "/v1/traces" {
		c.t.Errorf("a request to %s: %v", r.URL.Path, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, rs := range got.ResourceSpans {
		server := texts(rs.Resource.Attributes)["service.instance.id"]
		for _, s := range rs.ScopeSpans[0].Spans {
			id := hex.EncodeToString(s.TraceId)
			c.byTrace[id] = append(c.byTrace[id], span{
				Span: s, id: hex.EncodeToString(s.SpanId), parent: hex.EncodeToString(s.ParentSpanId), server: server, attributes: texts(s.Attributes),
			})
		}
	}
}

func texts(list []*commonpb.KeyValue) map[string]string {
	m := make(map[string]string)
	for _, kv := range list {
		switch v := kv.Value.Value.(type) {
		case *commonpb.AnyValue_StringValue:
			m[kv.Key] = v.StringValue
		case *commonpb.AnyValue_IntValue:
			m[kv.Key] = fmt.Sprint(v.IntValue)
		case *commonpb.AnyValue_BoolValue:
			m[kv.Key] = fmt.Sprint(v.BoolValue)
		}
	}
	return m
}

// trace returns the spans of a trace that have come so far.
func (c *collector) trace(id string) []span {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.byTrace[id])
}

func (c *collector) traces() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.byTrace))
}

// count returns how many spans of a trace have a name.
func count(list []span, name string) (n int) {
	for _, s := range list {
		if s.Name == name {
			n++
		}
	}
	return n
}

// checkTree returns why spans are not one tree below the publisher's, in which each
// begins and ends within its parent on the same server, or "". Spans of a stored
// message may begin after the one that stored it has ended.
func checkTree(list []span, publisher string) string {
	var b bytes.Buffer
	byID := make(map[string]span)
	for _, s := range list {
		if _, twice := byID[s.id]; twice || s.id == publisher || strings.Trim(s.id, "0") == "" {
			fmt.Fprintf(&b, "%s has the id %s of another span, or none\n", s.Name, s.id)
		}
		byID[s.id] = s
	}
	for _, s := range list {
		parent, ok := byID[s.parent]
		if !ok && s.parent != publisher {
			fmt.Fprintf(&b, "%s hangs in the air below %q\n", s.Name, s.parent)
		}
		if ok && parent.server == s.server && !strings.HasPrefix(parent.Name, "store ") &&
			(s.StartTimeUnixNano < parent.StartTimeUnixNano || s.EndTimeUnixNano > parent.EndTimeUnixNano) {
			fmt.Fprintf(&b, "%s does not lie within %s\n", s.Name, parent.Name)
		}
		up := s
		for range list {
			up = byID[up.parent]
		}
		if up.id != "" {
			fmt.Fprintf(&b, "%s goes in a circle\n", s.Name)
		}
	}
	return b.String()
}
