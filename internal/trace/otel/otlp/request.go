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

// Limits on the size of a response's body and headers, in bytes. [O-31]
const (
	maxResponseBytes       = 4 << 20
	maxResponseHeaderBytes = 64 << 10
)

// collectorClient holds the collector's address and everything else needed to post spans to it. Each new configuration
// creates a new collectorClient. Only the sender's goroutine uses it.
type collectorClient struct {
	settings   *Settings
	version    string // midge's version, for the User-Agent header
	transport  http.RoundTripper
	secrets    secretRedactor
	ctx        context.Context    // context of all requests that this client sends
	cancel     context.CancelFunc // may be called from any goroutine
	gzipWriter *gzip.Writer       // reused, because a gzip.Writer is far larger than a request
}

// newTransport makes a transport with a single connection. [O-30] [O-31]
func newTransport(c *tls.Config) *http.Transport {
	return &http.Transport{
		Proxy:                  http.ProxyFromEnvironment,
		TLSClientConfig:        c,
		TLSHandshakeTimeout:    10 * time.Second,
		MaxConnsPerHost:        1,
		IdleConnTimeout:        30 * time.Second, // shorter than the idle timeout of collectors
		MaxResponseHeaderBytes: maxResponseHeaderBytes,
		DisableCompression:     true,
	}
}

// response is a collector's response to a batch.
type response struct {
	status        int // HTTP status; 0 if no response arrived
	err           error
	retryAfter    string
	rejectedSpans int    // number of spans rejected in a partial success
	errorText     string // human-readable error text, usually from the collector
	isHTML        bool   // the body is HTML, so the server is not a collector
}

// post sends a batch once and waits for the response.
func (t *collectorClient) post(batch []queuedSpan) response {
	ctx, cancel := context.WithTimeout(t.ctx, t.settings.Timeout)
	defer cancel()
	body, err := proto.Marshal(newRequest(batch))
	if err != nil {
		// Retrying cannot help, so report a permanent error.
		return response{status: http.StatusBadRequest, errorText: err.Error()}
	}
	if t.settings.Compression == conf.OTLPGzip {
		body = t.compress(body)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, t.settings.Endpoint.String(), bytes.NewReader(body))
	if err != nil {
		return response{status: http.StatusBadRequest, errorText: err.Error()}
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
func (t *collectorClient) setHeaders(req *http.Request) {
	if u := t.settings.Endpoint.User; u != nil {
		password, _ := u.Password()
		req.SetBasicAuth(u.Username(), password)
	}
	for name, value := range t.settings.Headers {
		req.Header.Set(name, value)
	}
	req.Header.Set("Content-Type", "application/x-protobuf")
	req.Header.Set("User-Agent", userAgent(t.version))
	if t.settings.Compression == conf.OTLPGzip {
		req.Header.Set("Content-Encoding", "gzip")
	}
}

// compress returns body compressed with gzip. Writing to a bytes.Buffer cannot fail, so compress returns no error.
func (t *collectorClient) compress(body []byte) []byte {
	out := bytes.NewBuffer(make([]byte, 0, len(body)/4+64))
	if t.gzipWriter == nil {
		t.gzipWriter = gzip.NewWriter(out)
	} else {
		t.gzipWriter.Reset(out)
	}
	_, _ = t.gzipWriter.Write(body)
	_ = t.gzipWriter.Close()
	return out.Bytes()
}

// newRequest makes a request from spans, with one ResourceSpans for each resource. [O-29]
func newRequest(batch []queuedSpan) *collectorpb.ExportTraceServiceRequest {
	r := new(collectorpb.ExportTraceServiceRequest)
	of := make(map[*resourcepb.Resource]*tracepb.ScopeSpans)
	for i := range batch {
		e := &batch[i]
		scope := of[e.resourceSpans.Resource]
		if scope == nil {
			scope = &tracepb.ScopeSpans{Scope: e.scope.Scope, SchemaUrl: e.scope.SchemaUrl}
			of[e.resourceSpans.Resource] = scope
			r.ResourceSpans = append(r.ResourceSpans, &tracepb.ResourceSpans{
				Resource: e.resourceSpans.Resource, SchemaUrl: e.resourceSpans.SchemaUrl, ScopeSpans: []*tracepb.ScopeSpans{scope},
			})
		}
		scope.Spans = append(scope.Spans, e.span)
	}
	return r
}

// readResponse reads the collector's response. The collector is not trusted, so the size of the body is limited.
func readResponse(res *http.Response) response {
	a := response{status: res.StatusCode, retryAfter: res.Header.Get("Retry-After")}
	body, err := io.ReadAll(io.LimitReader(res.Body, maxResponseBytes+1))
	switch {
	case len(body) > maxResponseBytes:
		// Treat an oversized response as a refusal, regardless of its status.
		a.status = http.StatusBadRequest
		a.errorText = fmt.Sprintf("a response of more than %d MiB", maxResponseBytes>>20)
		return a
	case err != nil:
		return response{err: err}
	}
	a.isHTML = bytes.HasPrefix([]byte(res.Header.Get("Content-Type")), []byte("text/html"))
	if a.status/100 != 2 {
		a.errorText = decodeRPCStatusMessage(body)
		return a
	}
	var done collectorpb.ExportTraceServiceResponse
	if proto.Unmarshal(body, &done) == nil {
		a.rejectedSpans = int(max(0, done.GetPartialSuccess().GetRejectedSpans()))
		a.errorText = done.GetPartialSuccess().GetErrorMessage()
	}
	return a
}

// userAgent returns the User-Agent header for a version of midge. A binary that was built without version information
// calls itself "devel", as Go's own tools do. [O-30]
func userAgent(version string) string {
	if version == "" || version == "unknown" {
		version = "devel"
	}
	return "midge-otlp-go/" + version
}
