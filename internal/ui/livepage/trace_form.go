package livepage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"html"
	"net/http"
	"time"

	"github.com/midge-nats/midge/internal/ui/tracepage"
)

// TraceRequest is the input of the page's trace form: a subject, and the credentials of the user who would publish to
// it.
type TraceRequest struct {
	Subject        string
	User, Password string // if User is empty, Password is used as a token
	Credentials    string // contents of a credentials file; replaces User and Password
}

// Tracer traces a message without delivering it, using the subject and credentials in q.
type Tracer func(ctx context.Context, q TraceRequest) (*tracepage.Report, error)

// ErrCredentials is returned by a Tracer if the server rejects the user's credentials.
var ErrCredentials = errors.New("the server refuses this user or password")

// Limits on requests from the trace form. They make it hard to use the form for guessing passwords.
const (
	maxConcurrentTraces = 4 // further requests are rejected
	maxFormBytes        = 64 << 10
	formTimeout         = 5 * time.Second // time limit for reading the form
	traceTimeout        = 10 * time.Second
	failedLoginDelay    = time.Second // delay of the response after a failed login
)

// traceFormHandler is the HTTP handler for the form that traces a message as a given user.
type traceFormHandler struct {
	trace Tracer
	slots chan struct{} // semaphore that limits the number of concurrent traces
}

func newTraceFormHandler(trace Tracer) *traceFormHandler {
	return &traceFormHandler{trace, make(chan struct{}, maxConcurrentTraces)}
}

// ServeHTTP traces the message described by the form and responds with its trace page, which the live page shows in
// an iframe.
func (f *traceFormHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var page bytes.Buffer
	select {
	case f.slots <- struct{}{}:
	default:
		writeIframePage(w, &page, errTooManyLookups)
		return
	}
	release := func() { <-f.slots }
	defer func() { release() }()
	err := f.writeTrace(&page, w, r)
	if errors.Is(err, ErrCredentials) {
		// After a failed login, the request keeps counting against maxConcurrentTraces for failedLoginDelay. A timer
		// frees its slot, so that a client cannot guess passwords faster by disconnecting early.
		release = func() {}
		over := make(chan struct{})
		time.AfterFunc(failedLoginDelay, func() { <-f.slots; close(over) })
		select {
		case <-over:
		case <-r.Context().Done():
			// Send no response. Otherwise a client could half-close its connection and read the result without waiting
			// for the delay.
			return
		}
	}
	writeIframePage(w, &page, err)
}

// writeIframePage sends page as the content of the live page's iframe. If err is not nil, it sends an error page
// instead.
func writeIframePage(w http.ResponseWriter, page *bytes.Buffer, err error) {
	const framed = "; base-uri 'none'; form-action 'none'; frame-ancestors 'self'"
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	if err == nil {
		w.Header().Set("Content-Security-Policy", tracepage.ContentSecurityPolicy()+framed)
		w.Write(page.Bytes()) //nolint:errcheck // the requester has gone
		return
	}
	w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'self'"+framed)
	fmt.Fprintf(w, `<!doctype html><html lang="en" class="framed"><title>No trace</title><link rel="stylesheet" href="page.css"><p class="verdict bad">%s</p>`,
		html.EscapeString(tracepage.SanitizeText(err.Error())))
}

// writeTrace parses the form, traces the message, and renders the trace page into page.
func (f *traceFormHandler) writeTrace(page *bytes.Buffer, w http.ResponseWriter, r *http.Request) error {
	// Not every kind of connection supports deadlines. If setting one fails, the HTTP server's own timeout still
	// applies.
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(formTimeout))
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	if err := r.ParseForm(); err != nil {
		return fmt.Errorf("the form cannot be read: %w", err)
	}
	ctx, cancel := context.WithTimeout(r.Context(), traceTimeout)
	defer cancel()
	field := r.PostForm.Get
	report, err := f.trace(ctx, TraceRequest{field("subject"), field("user"), field("password"), field("credentials")})
	if err != nil {
		return err
	}
	return tracepage.HTML(page, report)
}
