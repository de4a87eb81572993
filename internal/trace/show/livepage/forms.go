package livepage

// This file serves the forms that act as a user: one traces a message, and one finds it.

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"html"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/show/finder"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

// Login holds the credentials that a user has entered into a form.
type Login struct {
	User, Password string // if User is empty, Password is used as a token
	Credentials    string // contents of a credentials file; replaces User and Password
}

// Tracer traces a message on the subject as the user, without delivering it.
type Tracer func(ctx context.Context, user Login, subject string) (*tracepage.Report, error)

// Finder runs the search of midge find as the user.
type Finder func(ctx context.Context, user Login, q finder.Query) (*finder.Result, error)

// ErrCredentials is returned by a Tracer or a Finder if the server rejects the user's credentials.
var ErrCredentials = errors.New("the server refuses this user or password")

var errPlainHTTP = remedy.With(errors.New("credentials are not accepted over plain HTTP"),
	"set https_port, use a proxy with TLS, or open the page on localhost, as through an SSH tunnel")

// Limits on the forms. They make it hard to use them for guessing passwords.
const (
	maxConcurrentForms = 4 // further requests are rejected
	maxFormBytes       = 64 << 10
	formTimeout        = 5 * time.Second // time limit for reading the form
	answerTimeout      = 10 * time.Second
	failedLoginDelay   = time.Second // delay of the response after a failed login
	maxFoundMessages   = 20          // the result of a search is held in the server's memory
)

// formHandler responds to a form with a page, which the live page shows in an iframe.
type formHandler struct {
	slots  chan struct{} // a semaphore that all forms share
	answer func(ctx context.Context, page *bytes.Buffer, user Login, form url.Values) error
	policy string // the content security policy of its pages
}

func (f *formHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var page bytes.Buffer
	select {
	case f.slots <- struct{}{}:
	default:
		writeIframePage(w, &page, f.policy, errTooManyLookups)
		return
	}
	release := func() { <-f.slots }
	defer func() { release() }()
	err := f.writeAnswer(&page, w, r)
	if errors.Is(err, ErrCredentials) {
		// After a failed login, the request keeps counting against maxConcurrentForms for failedLoginDelay. A timer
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
	writeIframePage(w, &page, f.policy, err)
}

// textPage begins a page for an iframe that has the live page's style, and textPolicy is its content security policy.
const (
	textPage   = `<!doctype html><html lang="en" class="framed"><title>midge</title><link rel="stylesheet" href="page.css">`
	textPolicy = "default-src 'none'; style-src 'self'"
)

// writeIframePage sends page as the content of the live page's iframe. If err is not nil, it sends an error page
// instead.
func writeIframePage(w http.ResponseWriter, page *bytes.Buffer, policy string, err error) {
	if err != nil {
		page.Reset()
		policy = textPolicy
		fmt.Fprintf(page, textPage+`<p class="verdict bad">%s`, html.EscapeString(tracepage.SanitizeProse(err.Error())))
		if e, ok := errors.AsType[*remedy.Error](err); ok {
			fmt.Fprintf(page, "<small>Remedy: %s</small>", html.EscapeString(tracepage.SanitizeProse(e.Advice)))
		}
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", policy+"; base-uri 'none'; form-action 'none'; frame-ancestors 'self'")
	w.Write(page.Bytes()) //nolint:errcheck // the requester has gone
}

// writeAnswer parses the form, and renders its answer into page.
func (f *formHandler) writeAnswer(page *bytes.Buffer, w http.ResponseWriter, r *http.Request) error {
	// Not every kind of connection supports deadlines. If setting one fails, the HTTP server's own timeout still
	// applies.
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(formTimeout))
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	if err := r.ParseForm(); err != nil {
		return fmt.Errorf("the form cannot be read: %w", err)
	}
	user := Login{r.PostForm.Get("user"), r.PostForm.Get("password"), r.PostForm.Get("credentials")}
	if user.Password+user.Credentials != "" && !isSecureContext(r) {
		return errPlainHTTP
	}
	ctx, cancel := context.WithTimeout(r.Context(), answerTimeout)
	defer cancel()
	return f.answer(ctx, page, user, r.Form)
}

// isSecureContext reports whether the sender of r has used TLS or a loopback address. That is judged by the URL that it
// has opened, as browsers do, because the peer may be a proxy or the bridge of a container. A sender that lies about
// it exposes only its own credentials.
func isSecureContext(r *http.Request) bool {
	u, err := url.Parse(cmp.Or(r.Header.Get("Origin"), "http://"+r.Host))
	if err != nil {
		return false
	}
	ip, err := netip.ParseAddr(u.Hostname())
	isLoopback := (err == nil && ip.IsLoopback()) || strings.HasSuffix("."+u.Hostname(), ".localhost")
	return isLoopback || u.Scheme == "https" || (r.TLS != nil && r.Header.Get("Origin") == "")
}

// writeTrace answers /ui/where.
func (s *System) writeTrace(ctx context.Context, page *bytes.Buffer, user Login, form url.Values) error {
	report, err := s.Trace(ctx, user, form.Get("subject"))
	if err != nil {
		return err
	}
	return tracepage.HTML(page, report)
}

// writeFound answers /ui/find with the text of midge find. It tries each thing that the search text can be, until one
// is found. If none is, the answer is that for the likeliest. [I-34]
func (s *System) writeFound(ctx context.Context, page *bytes.Buffer, user Login, form url.Values) error {
	queries, err := parseFind(form)
	if err != nil {
		return err
	}
	var result *finder.Result
	var query finder.Query
	for _, q := range queries {
		q.Limit = maxFoundMessages
		r, err := s.Find(ctx, user, q)
		if err != nil {
			return err
		}
		isFinal := !r.IsEmpty() || r.HasFailed()
		if result == nil || isFinal {
			result, query = r, q
		}
		if isFinal {
			break
		}
	}
	text := finder.FormatResult(result, &query, finder.ConnectFlags{}, readBrowserTime(form))
	fmt.Fprintf(page, textPage+`<div class="answer %s"><pre>%s</pre></div>`, result.Status, html.EscapeString(text))
	return nil
}

// parseFind returns the queries for a search text, or for a stream and a sequence.
func parseFind(form url.Values) (queries []finder.Query, err error) {
	if stream := form.Get("stream"); stream != "" {
		seq, err := strconv.ParseUint(form.Get("seq"), 10, 64)
		if err != nil || seq == 0 || !subject.ValidLiteral(stream) || strings.Contains(stream, ".") {
			return nil, errors.New("this is not the address of a stored message")
		}
		return []finder.Query{{Stream: stream, Seq: seq}}, nil
	}
	list, err := parseSearch(strings.TrimSpace(form.Get("q")))
	for _, q := range list {
		queries = append(queries, finder.Query{ID: q.ID, TraceID: q.TraceID, Subject: q.Subject})
	}
	return queries, err
}

// readBrowserTime returns the present in the browser's time zone, which the parameter "zone" gives in minutes east of
// UTC. Without that, it is the server's zone.
func readBrowserTime(form url.Values) time.Time {
	minutes, err := strconv.ParseInt(form.Get("zone"), 10, 12)
	if err != nil {
		return time.Now()
	}
	return time.Now().In(time.FixedZone("", int(minutes)*60))
}
