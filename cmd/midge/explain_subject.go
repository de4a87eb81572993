package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/monitor/broadcast"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/trace/link"
)

// explain runs midge explain for a subject or topic.
func (p *program) explain(f *explainFlags) error {
	ask := f.explainFromServer
	if f.config != "" {
		ask = f.explainFromConfig
	}
	a, err := ask()
	if err != nil {
		return err
	}
	if f.json {
		e := json.NewEncoder(p.stdout)
		e.SetIndent("", "  ")
		err = e.Encode(a)
	} else {
		_, err = a.WriteTo(p.stdout)
	}
	if err != nil {
		return fmt.Errorf("write the result: %w", err)
	}
	switch a.Verdict {
	case explain.NotDelivered:
		return silentExitError(exitUnhealthy)
	case explain.Unknown:
		return silentExitError(exitNoAnswer)
	}
	return nil
}

// explainFromConfig computes the explanation from a configuration file, without contacting a server.
func (f *explainFlags) explainFromConfig() (*explain.Answer, error) {
	o, _, err := conf.Load(f.config)
	if err != nil {
		return nil, remedy.With(fmt.Errorf("configuration %q: %w", f.config, err), "midge check -c %s explains the mistakes", f.config)
	}
	o.SetDefaults()
	return explain.New(o, nil, nil).Ask(f.question)
}

var errNotSystemUser = errors.New("--explain: the URL names no user of a midge server's system account")

// explainFromServer connects to a server and requests the explanation from it.
func (f *explainFlags) explainFromServer() (*explain.Answer, error) {
	nc, err := f.connect.connect(explain.ClientName, f.timeout)
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	// For midge trace, do not send the request from outside the system account: with no responder, it would count as a
	// dropped message in the account being traced. midge explain does send it, because the account may import the
	// service.
	if f.forTrace && !nc.IsSystemAccount() {
		return nil, remedy.With(errNotSystemUser,
			"use --explain nats://USER:PASSWORD@HOST:PORT with such a user, or --explain FILE with the server's configuration\n%s",
			addSystemUserAdvice(nc))
	}
	// The server must give up on a stalled one in time to name it.
	request, err := json.Marshal(explain.Request{Question: f.question, MaxWait: f.timeout - f.timeout/4})
	if err != nil {
		return nil, fmt.Errorf("encode the request: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), f.timeout)
	defer cancel()
	m, err := nc.RequestWithContext(ctx, "$SYS.REQ.SERVER."+nc.ConnectedServerId()+".EXPLAIN", request)
	switch {
	case errors.Is(err, nats.ErrNoResponders), errors.Is(err, context.DeadlineExceeded):
		return nil, f.errNoResponse(nc, err)
	case err != nil:
		return nil, fmt.Errorf("ask the server: %w", err)
	}
	answer, err := parseExplanation(m.Data)
	isUnknownHere := err != nil && nc.Opts.UserJWT != nil && nkeys.IsValidPublicKey(cmp.Or(f.question.User, f.question.Account))
	if isUnknownHere || (err == nil && !answer.UserLeft.IsZero()) {
		if best := f.explainFromAnyServer(nc, request, answer); best != nil {
			return best, nil
		}
	}
	return answer, err
}

// connectedUserWait is how long a server to which the user is connected has to answer, once another one has answered
// from a connection that has ended.
const connectedUserWait = time.Second

// explainFromAnyServer sends the request to all servers. In operator mode, only the servers to which a user is or was
// connected know that user and its account. It returns the first explanation from a server that the user is connected
// to, or else the one from the connection that has ended last, or nil. best is the explanation at hand, or nil.
func (f *explainFlags) explainFromAnyServer(nc *nats.Conn, request []byte, best *explain.Answer) *explain.Answer {
	deadline := time.Now().Add(f.timeout)
	wait := func(bool) time.Duration {
		if best != nil {
			return min(time.Until(deadline), connectedUserWait)
		}
		return time.Until(deadline)
	}
	r := broadcast.Request{Subject: "$SYS.REQ.SERVER.PING.EXPLAIN", Body: request, Wait: wait}
	for data, err := range r.Gather(nc) {
		if err != nil {
			break
		}
		answer, err := parseExplanation(data)
		if err != nil {
			continue
		}
		if answer.UserLeft.IsZero() {
			return answer
		}
		if best == nil || answer.UserLeft.After(best.UserLeft) {
			best = answer
		}
	}
	return best
}

// parseExplanation parses a server's response to an EXPLAIN request.
func parseExplanation(data []byte) (*explain.Answer, error) {
	var response struct {
		Data  *explain.Answer `json:"data"`
		Error *struct {
			Description string `json:"description"`
		} `json:"error"`
	}
	if err := json.Unmarshal(data, &response); err != nil {
		return nil, fmt.Errorf("response from the server: %w", err)
	}
	switch {
	case response.Error != nil:
		return nil, errors.New(response.Error.Description)
	case response.Data == nil:
		return nil, errors.New("the server's response is empty")
	}
	return response.Data, nil
}

// errNoResponse returns the error for an EXPLAIN request on nc that has failed with cause.
func (f *explainFlags) errNoResponse(nc *nats.Conn, cause error) error {
	flag := "-c"
	if f.forTrace {
		flag = "--explain"
	}
	if !nc.IsSystemAccount() {
		err := fmt.Errorf("server %q offers no explanations to this user", link.ShortName(nc.ConnectedServerName()))
		return remedy.With(err, "%s\nOr use %s FILE to read a configuration instead.", systemUserAdvice(nc), flag)
	}
	if denied := nc.LastError(); errors.Is(denied, nats.ErrPermissionViolation) {
		return remedy.With(denied, "the user must be allowed to publish to $SYS.REQ.SERVER.*.EXPLAIN, and to subscribe to its inbox")
	}
	if errors.Is(cause, context.DeadlineExceeded) {
		return remedy.With(fmt.Errorf("no explanation has arrived within %v", f.timeout),
			"raise --timeout. If the server is not midge, use %s FILE to read a configuration instead", flag)
	}
	return remedy.With(errors.New("the server does not respond"), "is it midge? If not, use %s FILE to read a configuration instead", flag)
}
