package main

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/show/tracer"
)

// fetchExplanation returns the configuration rules that determine whether the message is delivered. It gets them from
// the configuration file or server that --explain names, and returns nil if neither that flag nor --explain-creds is
// set. s is nil if the message could not be traced.
func (f *traceFlags) fetchExplanation(r tracer.Request, s *tracer.Message) (*explain.Answer, error) {
	if f.explain == "" && f.explainCreds == "" {
		return nil, nil
	}
	size := (&nats.Msg{Header: r.Header, Data: r.Payload}).Size()
	ask := &explainFlags{
		forTrace: true, timeout: f.timeout, question: explain.Question{Subject: r.Subject, Reply: r.Reply, User: f.connect.userName(), Size: int64(size)},
	}
	if subject, err := explain.TopicSubject(f.topic); err == nil && subject == r.Subject { // r.Subject may be the trace inbox
		ask.question.Topic = f.topic
	}
	fetch, account := ask.explainFromConfig, f.connect.jwtAccount
	if s != nil {
		account = cmp.Or(s.Collector.Root().Message.Ingress().Account, account)
	}
	if f.explain == "" || strings.Contains(f.explain, "://") {
		fetch, ask.connect = ask.explainFromServer, f.connect.forURL(cmp.Or(f.explain, withoutPassword(f.connect.server)))
		ask.connect.creds = f.explainCreds
	} else {
		ask.config = f.explain
		if o, _, err := conf.Load(f.explain); err == nil && f.connect.token == "" && f.connect.tlsCert == "" { // fetch reports the error
			ask.question.User = cmp.Or(ask.question.User, o.NoAuthUser)
		}
	}
	if ask.question.User == "" || f.connect.jwtUser != "" {
		ask.question.Account = cmp.Or(account, conf.GlobalAccount)
	}
	why, err := fetch()
	asksAsSystemUser := f.explainCreds != "" && ask.config == ""
	switch {
	case err != nil && f.connect.jwtUser != "" && !asksAsSystemUser:
		return nil, replaceAdvice(err, "replace --explain with --explain-creds FILE, the credentials of a user of the system account")
	case f.explainCreds != "" && (errors.Is(err, nats.ErrAuthorization) || errors.Is(err, errNotSystemUser)):
		return nil, fmt.Errorf("--explain-creds: the server does not accept %q as a user of its system account", f.explainCreds)
	case errors.Is(err, nats.ErrAuthorization):
		return nil, replaceAdvice(err, "put a user of the system account into the URL: --explain nats://USER:PASSWORD@HOST:PORT")
	case errors.Is(err, nats.ErrNoServers):
		return nil, replaceAdvice(err, "is a server running there? Check the URL given with --explain")
	case err == nil && s != nil:
		why.AgreeWith(s.Collector.Root())
	}
	return why, err
}

// replaceAdvice returns an error with the text of err, and the given advice in place of any that err has.
func replaceAdvice(err error, advice string) error {
	return remedy.With(errors.New(err.Error()), "%s", advice)
}

// explainWithoutTrace prints the output of --explain after the trace itself has failed, and returns the trace's error.
// If the trace failed because the user may not publish to its inbox, the returned error also names the line of the
// configuration that has this permission.
func (p *program) explainWithoutTrace(f *traceFlags, r tracer.Request, failure error) error {
	inbox, isInboxDenied := errors.AsType[*tracer.InboxError](failure)
	if isInboxDenied && inbox.IsReply {
		r.Reply = inbox.Dest
	}
	why, err := f.fetchExplanation(r, nil)
	if err != nil {
		return remedy.With(failure, "--explain failed too: %v", redact.Text(err.Error()))
	}
	if why == nil {
		return failure
	}
	out := p.stdout
	if f.json || f.mermaid {
		out = p.stderr
	}
	if _, err := why.WriteTo(out); err != nil {
		return fmt.Errorf("write the result: %w", err)
	}
	fmt.Fprintln(out)
	if isInboxDenied && !inbox.IsReply {
		denial, err := f.fetchExplanation(tracer.Request{Subject: inbox.Dest}, nil)
		isByPermission := err == nil && denial.Rule == explain.ByPermission
		if isByPermission && denial.Because != nil && denial.Because.At != "" {
			return remedy.With(failure, "%s: %s", denial.Because.At, denial.Because.Text)
		}
	}
	return failure
}

// userName returns the name or public key by which a server knows the user. It returns "" for a user who connects with
// a token or no credentials.
func (c *connectFlags) userName() string {
	if c.jwtUser != "" {
		return c.jwtUser
	}
	// Credentials in the URL override the flags. A name without a password is a token, not a user name.
	if u := firstURL(c.server).User; u != nil {
		if _, ok := u.Password(); ok {
			return u.Username()
		}
	}
	return cmp.Or(c.publicKey, c.user)
}

// forURL returns the settings for a second connection, to a URL that includes its own credentials. The TLS settings are
// copied from c if the URL has the scheme tls or names the same server as c.
func (c *connectFlags) forURL(server string) connectFlags {
	if u := firstURL(server); u.Scheme != "tls" && u.Host != firstURL(c.server).Host {
		return connectFlags{server: server}
	}
	return connectFlags{server: server, tls: c.tls, tlsFirst: c.tlsFirst, tlsCA: c.tlsCA, tlsCert: c.tlsCert, tlsKey: c.tlsKey}
}

// firstURL parses the first of a comma-separated list of servers. It returns an empty URL if parsing fails.
func firstURL(servers string) *url.URL {
	first, _, _ := strings.Cut(cmp.Or(servers, nats.DefaultURL), ",")
	if !strings.Contains(first, "://") {
		first = "nats://" + first
	}
	if u, err := url.Parse(strings.TrimSpace(first)); err == nil {
		return u
	}
	return new(url.URL)
}
