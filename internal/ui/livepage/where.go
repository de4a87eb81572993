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

// Question asks where a message of a user would go.
type Question struct {
	Subject        string
	User, Password string // a password without a user is a token
	Credentials    string // the text of a credentials file, in place of both
}

// Tracer traces a message as the user of the question, without delivering it.
type Tracer func(ctx context.Context, q Question) (*tracepage.Report, error)

// ErrCredentials is a tracer's error for a user who may not connect.
var ErrCredentials = errors.New("the server refuses this user or password")

// Limits of the form, against guessing passwords.
const (
	maxTraces    = 4 // at a time
	maxFormBytes = 64 << 10
	formTimeout  = 5 * time.Second
	traceTimeout = 10 * time.Second
	refusalDelay = time.Second
)

// where handles the form.
type where struct {
	trace Tracer
	slots chan struct{}
}

func newWhere(trace Tracer) *where { return &where{trace, make(chan struct{}, maxTraces)} }

// ServeHTTP serves the page of the trace, for the frame of the live page.
func (f *where) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var page bytes.Buffer
	select {
	case f.slots <- struct{}{}:
	default:
		writeFramed(w, &page, errors.New("too many requests at the same time: try again in a moment"))
		return
	}
	release := func() { <-f.slots }
	defer func() { release() }()
	err := f.writeTrace(&page, w, r)
	if errors.Is(err, ErrCredentials) {
		// The timer frees the slot, not the request: hanging up must not buy another guess sooner.
		release = func() {}
		over := make(chan struct{})
		time.AfterFunc(refusalDelay, func() { <-f.slots; close(over) })
		select {
		case <-over:
		case <-r.Context().Done():
			return // without the response, which a half-closed connection could still read
		}
	}
	writeFramed(w, &page, err)
}

// writeFramed writes a page for the frame of the live page, or why there is none.
func writeFramed(w http.ResponseWriter, page *bytes.Buffer, err error) {
	const framed = "; base-uri 'none'; form-action 'none'; frame-ancestors 'self'"
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	if err == nil {
		w.Header().Set("Content-Security-Policy", tracepage.Policy()+framed)
		w.Write(page.Bytes()) //nolint:errcheck // the requester has gone
		return
	}
	w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'self'"+framed)
	fmt.Fprintf(w, `<!doctype html><html lang="en"><title>No answer</title><link rel="stylesheet" href="page.css"><p class="verdict bad">%s</p>`,
		html.EscapeString(tracepage.Clean(err.Error())))
}

// writeTrace writes the page of the trace.
func (f *where) writeTrace(page *bytes.Buffer, w http.ResponseWriter, r *http.Request) error {
	// Not every kind of connection has a deadline; the server's own one is left then.
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(formTimeout))
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	if err := r.ParseForm(); err != nil {
		return fmt.Errorf("the form cannot be read: %w", err)
	}
	ctx, cancel := context.WithTimeout(r.Context(), traceTimeout)
	defer cancel()
	field := r.PostForm.Get
	report, err := f.trace(ctx, Question{field("subject"), field("user"), field("password"), field("credentials")})
	if err != nil {
		return err
	}
	return tracepage.HTML(page, report)
}
