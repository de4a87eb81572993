package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/textfile"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/show/finder"
	"github.com/midge-nats/midge/internal/trace/show/livepage"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/internal/trace/show/tracer"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/trace"
)

// pageClient traces and finds messages for the live page, the server's web UI. It connects with the credentials that a
// user has typed into the page, so it has only that user's permissions.
type pageClient struct{ server *server.Server }

// pageTraceTimeout is how long the live page waits for the trace messages of all servers.
const pageTraceTimeout = 3 * time.Second

// errHasSideEffects is the error for a request that the server would execute even if it is sent as trace-only.
var errHasSideEffects = errors.New("subjects below $JS. and $SYS. are not traced here: the server might carry out the request")

// errNoTraceView is the error for a user whose trace view is "none", and who therefore gets no traces. [D-10]
var errNoTraceView = errors.New(`this user's trace view is "none": only the insiders in the server's trace block get a trace`)

// errNeedsCertificate is the error for a server that admits only clients with a TLS certificate.
var errNeedsCertificate = errors.New("this server requires a client certificate, which the page cannot present: " +
	"use midge trace or midge find with --tlscert and --tlskey")

// trace returns the path that a message would take, and the configuration rules that determine that path.
func (t pageClient) trace(ctx context.Context, user livepage.Login, subject string) (*tracepage.Report, error) {
	request, err := new(traceFlags).request([]string{subject})
	if err != nil {
		return nil, err
	}
	refusals := make(chan error, 1)
	nc, err := t.connect("live page", user, refusals)
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	if err := nc.FlushTimeout(pageTraceTimeout); err != nil { // waits for the INFO that has the user's payload limit
		return nil, err
	}
	id, err := nc.GetClientID()
	if err != nil {
		return nil, fmt.Errorf("id of the tracing connection: %w", err)
	}
	// Receive the traces directly from the server, because the user may lack permission to use an inbox. [T-14]
	var closeInbox func()
	var view trace.View
	tr, err := tracer.NewWithInbox(nc, request, refusals, func(inbox string, traces chan *nats.Msg) (err error) {
		view, closeInbox, err = t.server.OpenTraceInbox(id, inbox, func(dest string, body []byte, encoding string) {
			select {
			case traces <- &nats.Msg{Subject: dest, Data: body, Header: nats.Header{trace.ContentEncodingHeader: {encoding}}}:
			default: // the page shows this server's trace as missing
			}
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	defer closeInbox()
	if view == trace.ViewNone {
		return nil, errNoTraceView
	}
	why, err := t.explain(id, subject)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(append(why.Subjects, subject), func(s string) bool { r := tracer.Request{Subject: s}; return r.HasSideEffects() }) {
		return nil, errHasSideEffects
	}
	if view != trace.ViewFull {
		why = nil // the explanation would reveal mappings, accounts and receivers that this user may not see
	}
	ctx, cancel := context.WithTimeout(ctx, pageTraceTimeout)
	defer cancel()
	s, err := tr.Trace(ctx)
	if err != nil {
		return nil, err
	}
	return &tracepage.Report{
		Root: s.Collector.Root(), Subject: subject, Published: s.Published, ReturnTimes: s.RoundTrips,
		NumUnlinked: len(s.Collector.Unlinked()), Explanation: why, InIframe: true,
	}, nil
}

// find runs the search of midge find.
func (t pageClient) find(ctx context.Context, user livepage.Login, q finder.Query) (*finder.Result, error) {
	nc, err := t.connect("midge find", user, nil)
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	if err := nc.FlushTimeout(pageTraceTimeout); err != nil { // waits for the INFO that has the user's payload limit
		return nil, err
	}
	result := finder.New(&jsclient.FindAPI{Client: jsclient.New(nc, api.Prefix, defaultFindTimeout)}, q).Run(ctx)
	return result, checkSearched(result, new(jetStreamFlags))
}

// connect connects within the process. It uses only the credentials in q, never those of the server's environment.
func (t pageClient) connect(name string, q livepage.Login, refusals chan<- error) (*nats.Conn, error) {
	// An in-process connection skips TLS. Without this check, a visitor of the page could act as a client without the
	// certificate that the server requires. A reload can change that requirement, so it is checked for each request.
	varz, err := t.server.Varz(nil)
	if err != nil {
		return nil, err
	}
	if varz.TLSRequired && varz.TLSVerify {
		return nil, errNeedsCertificate
	}
	login := nats.UserInfo(q.User, q.Password)
	switch {
	case q.Credentials != "":
		login = nats.UserCredentialBytes(textfile.CleanKeyMaterial([]byte(q.Credentials)))
	case q.User == "":
		login = nats.Token(q.Password)
	}
	nc, err := nats.Connect("", login, nats.InProcessServer(t.server), nats.Name(name), nats.NoReconnect(), nats.Timeout(pageTraceTimeout),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
			select {
			case refusals <- err:
			default: // the first error is enough
			}
		}))
	if errors.Is(err, nats.ErrAuthorization) || errors.Is(err, nats.ErrAuthExpired) {
		return nil, livepage.ErrCredentials
	}
	return nc, err
}

// explain returns the rules that apply when the client with the given connection id publishes to subject. If the client
// has no user name or key, it returns the rules for the client's account.
func (t pageClient) explain(id uint64, subject string) (*explain.Answer, error) {
	z, err := t.server.Connz(&server.ConnzOptions{CID: id, Username: true})
	if err != nil || len(z.Conns) != 1 {
		return nil, errors.New("the tracing connection is closed")
	}
	c := z.Conns[0]
	account := cmp.Or(c.Account, conf.GlobalAccount)
	why, err := t.server.Explain(explain.Question{Subject: subject, User: c.AuthorizedUser, Account: account})
	if err != nil {
		why, err = t.server.Explain(explain.Question{Subject: subject, Account: account})
	}
	return why, err
}
