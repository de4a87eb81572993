package process_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

const (
	requestTimeout = 4 * time.Second  // of one attempt; a server holds a request for two seconds while there is no leader
	retryTimeout   = 20 * time.Second // for which a request may be refused while it has a majority
)

// client is a connection to one server.
type client struct {
	jetstream.JetStream
	server *server
}

// errConnect marks a failure to connect, as to a server that does not know a new account yet.
var errConnect = errors.New("cannot connect")

// connect returns a client of the account on any server that is up.
func (w *world) connect(acc *account) (*client, error) {
	w.mu.Lock()
	up := filter(acc.domain.servers, func(srv *server) bool { return srv.url != "" })
	w.mu.Unlock()
	if len(up) == 0 {
		return nil, errConnect
	}
	return w.connectTo(up[w.choose(len(up))], acc)
}

func (w *world) connectTo(srv *server, acc *account) (*client, error) {
	w.mu.Lock()
	c, url := srv.clients[acc], srv.url
	w.mu.Unlock()
	if url == "" {
		return nil, errConnect
	}
	if c != nil && c.Conn().IsConnected() {
		return c, nil
	}
	options := []nats.Option{nats.NoReconnect(), nats.Timeout(requestTimeout), nats.UserInfo(acc.name, "secret")}
	if acc.credentials != "" {
		options[2] = nats.UserCredentials(acc.credentials)
	}
	if w.authority != nil {
		options = append(options, nats.Secure(w.authority.ClientTLSConfig()))
	}
	nc, err := harness.DialTo(url, options...)
	if err != nil {
		return nil, fmt.Errorf("%w to %s: %v", errConnect, srv.slot, err)
	}
	js, err := jetstream.New(nc)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil || srv.url != url {
		nc.Close()
		return nil, errConnect
	}
	if c := srv.clients[acc]; c != nil && c.Conn().IsConnected() { // the load was faster
		nc.Close()
		return c, nil
	}
	srv.clients[acc] = &client{js, srv}
	return srv.clients[acc], nil
}

// request sends a request to the JetStream API, and returns the error of the response.
func (c *client) request(ctx context.Context, subject string, body, response any) error {
	var data []byte
	if body != nil {
		data, _ = json.Marshal(body)
	}
	return c.exchange(ctx, "$JS.API."+subject, data, response)
}

func (c *client) exchange(ctx context.Context, subject string, data []byte, response any) error {
	m, err := c.Conn().RequestWithContext(ctx, subject, data)
	if err != nil || len(m.Data) == 0 {
		return err
	}
	var refusal struct{ Error *jetstream.APIError }
	if err := json.Unmarshal(m.Data, &refusal); err != nil {
		return err
	}
	if refusal.Error != nil {
		return refusal.Error
	}
	if response == nil {
		return nil
	}
	return json.Unmarshal(m.Data, response)
}

// fields is the body of a request.
type fields map[string]any

// code returns the JetStream error code of err, or 0.
func code(err error) int {
	var refusal *jetstream.APIError
	if errors.As(err, &refusal) {
		return int(refusal.ErrorCode)
	}
	return 0
}

// attempt is one try of a request.
type attempt struct {
	*client
	ctx      context.Context
	repeated bool // an earlier attempt may have taken effect
}

// ignoreIfAlreadyDone returns nil for the codes that say that an earlier attempt has taken effect.
func (a attempt) ignoreIfAlreadyDone(err error, codes ...int) error {
	if a.repeated && slices.Contains(codes, code(err)) {
		return nil
	}
	return err
}

// retryRequest repeats a request until it succeeds, and checks that each refusal is valid. s is the stream that the
// request needs, or nil. If the current trouble (a server that is away) explains a refusal, retryRequest ends the
// trouble. So every step eventually takes effect, and the model does not depend on timing.
func (w *world) retryRequest(acc *account, s *stream, what string, try func(attempt) error) {
	w.t.Helper()
	begin, last := time.Now(), ""
	for n, pace := 0, time.Tick(100*time.Millisecond); ; n, _ = n+1, <-pace {
		late := time.Since(begin) > retryTimeout
		c, err := w.connect(acc)
		if err == nil {
			ctx, cancel := context.WithTimeout(w.t.Context(), requestTimeout)
			err = try(attempt{c, ctx, n > 0})
			if err != nil {
				err = fmt.Errorf("%w (through %s)", err, c.server.slot)
			}
			cancel()
		}
		if err == nil {
			return
		}
		if text, _, _ := strings.Cut(err.Error(), " (through"); text != last {
			w.note("    %s: %v", what, err)
			last = text
		}
		w.checkProcesses()
		switch r := findRefusal(err); {
		case r == nil:
			w.fail("%s is refused for a reason that the docs do not name: %v", what, err)
		case w.trouble != nil && w.trouble.excuses(r, s):
			w.endTrouble()
			begin = time.Now()
		case r.needsCause && time.Since(w.lastDisturbance) > retryTimeout && (s == nil || s.peers != nil):
			w.fail("%s is refused although nothing has happened: %v", what, err)
		case late:
			w.fail("%s fails for %v while a majority is up: %v", what, retryTimeout, err)
		}
	}
}

// requestAPI repeats, until it succeeds, a single request about a stream. done are the codes for
// attempt.ignoreIfAlreadyDone.
func (w *world) requestAPI(s *stream, subject string, body, response any, done ...int) {
	w.t.Helper()
	w.retryRequest(s.account, s, subject, func(a attempt) error {
		return a.ignoreIfAlreadyDone(a.request(a.ctx, subject, body, response), done...)
	})
}

// requestSystem repeats, until it succeeds, a single request of the system account.
func (w *world) requestSystem(d *domain, subject string, body any, done ...int) {
	w.t.Helper()
	w.retryRequest(d.system, nil, subject, func(a attempt) error { return a.ignoreIfAlreadyDone(a.request(a.ctx, subject, body, nil), done...) })
}
