package otlp

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/klauspost/compress/gzip"
	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	resourcepb "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/midge-nats/midge/conf"
)

// Limits of what is read of a response, in bytes. [O-31]
const (
	maxResponse        = 4 << 20
	maxResponseHeaders = 64 << 10
)

// target is where spans are posted, and how. A new configuration makes a new one. Only
// the goroutine that sends uses it.
type target struct {
	settings  *Settings
	agent     string
	transport http.RoundTripper
	secrets   secrets
	zip       *gzip.Writer // kept: it is far larger than what it packs
}

// newTransport makes a transport with a single connection. [O-30] [O-31]
func newTransport(c *tls.Config) *http.Transport {
	return &http.Transport{
		Proxy:                  http.ProxyFromEnvironment,
		TLSClientConfig:        c,
		TLSHandshakeTimeout:    10 * time.Second,
		MaxConnsPerHost:        1,
		IdleConnTimeout:        30 * time.Second, // less than collectors keep one
		MaxResponseHeaderBytes: maxResponseHeaders,
		DisableCompression:     true,
	}
}

// response is a collector's response to a batch.
type response struct {
	status     int // 0 if there was none
	err        error
	retryAfter string
	rejected   int    // spans, of a partial success
	words      string // the collector's own, for people
	html       bool   // a page for people: this is no collector
}

// post sends a batch once and waits for the answer.
func (t *target) post(ctx context.Context, batch []entry) response {
	ctx, cancel := context.WithTimeout(ctx, t.settings.Timeout)
	defer cancel()
	body, err := proto.Marshal(newRequest(batch))
	if err != nil {
		return response{status: http.StatusBadRequest, words: err.Error()} // no collector would take it
	}
	if t.settings.Compression == conf.OTLPGzip {
		body = t.compress(body)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, t.settings.Endpoint.String(), bytes.NewReader(body))
	if err != nil {
		return response{status: http.StatusBadRequest, words: err.Error()}
	}
	t.setHeaders(req)
	res, err := t.transport.RoundTrip(req)
	if err != nil {
		return response{err: err}
	}
	defer res.Body.Close()
	return readResponse(res)
}

// setHeaders sets the headers of a request.
func (t *target) setHeaders(req *http.Request) {
	if u := t.settings.Endpoint.User; u != nil {
		password, _ := u.Password()
		req.SetBasicAuth(u.Username(), password)
	}
	for name, value := range t.settings.Headers {
		req.Header.Set(name, value)
	}
	req.Header.Set("Content-Type", "application/x-protobuf")
	req.Header.Set("User-Agent", "midge-otlp-go/"+t.agent)
	if t.settings.Compression == conf.OTLPGzip {
		req.Header.Set("Content-Encoding", "gzip")
	}
}

// compress packs a request. Writing to a buffer does not fail.
func (t *target) compress(body []byte) []byte {
	out := bytes.NewBuffer(make([]byte, 0, len(body)/4+64))
	if t.zip == nil {
		t.zip = gzip.NewWriter(out)
	} else {
		t.zip.Reset(out)
	}
	if _, err := t.zip.Write(body); err != nil {
		return nil
	}
	if err := t.zip.Close(); err != nil {
		return nil
	}
	return out.Bytes()
}

// newRequest makes a request from spans, with one ResourceSpans for each resource. [O-29]
func newRequest(batch []entry) *collectorpb.ExportTraceServiceRequest {
	r := new(collectorpb.ExportTraceServiceRequest)
	of := make(map[*resourcepb.Resource]*tracepb.ScopeSpans)
	for i := range batch {
		e := &batch[i]
		scope := of[e.of.Resource]
		if scope == nil {
			scope = &tracepb.ScopeSpans{Scope: e.scope.Scope, SchemaUrl: e.scope.SchemaUrl}
			of[e.of.Resource] = scope
			r.ResourceSpans = append(r.ResourceSpans, &tracepb.ResourceSpans{
				Resource: e.of.Resource, SchemaUrl: e.of.SchemaUrl, ScopeSpans: []*tracepb.ScopeSpans{scope},
			})
		}
		scope.Spans = append(scope.Spans, e.span)
	}
	return r
}

// readResponse reads a response, which is not trusted.
func readResponse(res *http.Response) response {
	a := response{status: res.StatusCode, retryAfter: res.Header.Get("Retry-After")}
	body, err := io.ReadAll(io.LimitReader(res.Body, maxResponse+1))
	switch {
	case len(body) > maxResponse:
		a.status = http.StatusBadRequest // a refusal, whatever it says
		a.words = fmt.Sprintf("a response of more than %d MiB", maxResponse>>20)
		return a
	case err != nil:
		return response{err: err}
	}
	a.html = bytes.HasPrefix([]byte(res.Header.Get("Content-Type")), []byte("text/html"))
	if a.status/100 != 2 {
		a.words = statusText(body)
		return a
	}
	var done collectorpb.ExportTraceServiceResponse
	if proto.Unmarshal(body, &done) == nil {
		a.rejected = int(max(0, done.GetPartialSuccess().GetRejectedSpans()))
		a.words = done.GetPartialSuccess().GetErrorMessage()
	}
	return a
}
