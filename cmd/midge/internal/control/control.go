// Package control serves the HTTP API with which tests control the servers of midge dev. The file openapi.json
// describes the API. An ordinary server never serves it.
package control

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/base/textfile"
	"github.com/midge-nats/midge/internal/sandbox"
)

// maxBodyBytes limits the body of a request.
const maxBodyBytes = 64 << 10

// Route is one endpoint of the control API.
type Route struct {
	Pattern string   // method and path, as for http.ServeMux
	Query   []string // names of the query parameters
	HasBody bool

	// handle returns the value to send as JSON. If it returns an error, httpStatusOf chooses the HTTP status.
	handle func(*API, *request) (any, error)
}

// request is an HTTP request whose body has been read.
type request struct {
	*http.Request
	query url.Values
	body  []byte
}

// ErrorResponse is the body of a response whose status is not 200.
type ErrorResponse struct {
	Error string `json:"error"`
}

// Handler returns the HTTP handler of the API. Besides the host names that are always safe, it accepts ownName in the
// Host header.
func (a *API) Handler(ownName string) http.Handler {
	mux := http.NewServeMux()
	for _, route := range Routes() {
		mux.HandleFunc(route.Pattern, func(w http.ResponseWriter, r *http.Request) {
			result, err := a.validateAndHandle(route, r)
			if err != nil {
				writeJSON(w, httpStatusOf(err), ErrorResponse{err.Error()})
				return
			}
			writeJSON(w, http.StatusOK, result)
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, http.StatusBadRequest, ErrorResponse{fmt.Sprintf("unknown call %s %s; GET /openapi.json describes the calls", r.Method, r.URL.Path)})
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := rejectBrowserRequest(r, ownName); err != nil {
			writeJSON(w, http.StatusForbidden, ErrorResponse{err.Error()})
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// rejectBrowserRequest refuses requests that web pages make through a browser. The API has no page of its own, so any
// Origin header is foreign. Browsers send that header with each POST and DELETE. A page can send a GET without it, but
// can read the response only through DNS rebinding, which the check of the Host header prevents.
func rejectBrowserRequest(r *http.Request, ownName string) error {
	if site := r.Header.Get("Sec-Fetch-Site"); r.Header.Get("Origin") != "" || (site != "" && site != "none") {
		return errors.New("web pages may not use the control API")
	}
	// Containers reach their host by names such as host.docker.internal. The domain is reserved for private use.
	isPrivate := strings.HasSuffix((&url.URL{Host: r.Host}).Hostname(), ".internal")
	if !isPrivate && !netx.IsRebindingSafeHost(r.Host, ownName) {
		return fmt.Errorf("host %q is not accepted: use an IP address or localhost, or pass the name to --advertise", r.Host)
	}
	return nil
}

// validateAndHandle checks a request's parameters and runs its handler. Unknown parameters are errors, because ignoring
// the one in DELETE /faults?id=1, for example, would remove all faults. Content-Type is ignored, because curl -d and
// Python's urllib label JSON as a form.
func (a *API) validateAndHandle(route Route, r *http.Request) (any, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, fmt.Errorf("query: %w", err)
	}
	for name, values := range query {
		if !slices.Contains(route.Query, name) {
			return nil, fmt.Errorf("%s has no query parameter %q", route.Pattern, name)
		}
		if len(values) > 1 {
			return nil, fmt.Errorf("query parameter %q is given more than once", name)
		}
	}
	raw, err := io.ReadAll(io.LimitReader(r.Body, maxBodyBytes+1))
	if err != nil {
		return nil, fmt.Errorf("body: %w", err)
	}
	if len(raw) > maxBodyBytes {
		return nil, fmt.Errorf("the body is larger than %d bytes", maxBodyBytes)
	}
	text, err := textfile.Decode(raw)
	if err != nil {
		return nil, fmt.Errorf("body: %w", err)
	}
	req := &request{r, query, []byte(strings.TrimSpace(text))}
	if !route.HasBody && req.decode(new(struct{})) != nil {
		return nil, fmt.Errorf("%s takes no body", route.Pattern)
	}
	return route.handle(a, req)
}

// decode parses the body into v, and refuses unknown fields. An empty body leaves v unchanged.
func (r *request) decode(v any) error {
	if len(r.body) == 0 {
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(r.body))
	d.DisallowUnknownFields()
	err := d.Decode(v)
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		if mismatch.Field == "" {
			return errors.New("the body must be a JSON object")
		}
		key := mismatch.Field[strings.LastIndex(mismatch.Field, ".")+1:] // without the names of embedded structs
		return fmt.Errorf("body: unexpected %s for %q", mismatch.Value, key)
	}
	if err != nil {
		return fmt.Errorf("body: %w", err)
	}
	if d.InputOffset() < int64(len(r.body)) {
		return errors.New("body: text follows the JSON object")
	}
	return nil
}

// httpStatusOf returns the HTTP status for the error of a call.
func httpStatusOf(err error) int {
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) || errors.Is(err, sandbox.ErrSlowWorker) {
		return http.StatusServiceUnavailable
	}
	return http.StatusBadRequest
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false) // keeps the wildcard > readable
	_ = e.Encode(v)        // fails only if the caller has gone
}
