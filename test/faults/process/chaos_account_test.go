package process_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// operator signs accounts, and serves their tokens to URL resolvers.
type operator struct {
	key    nkeys.KeyPair
	id     string
	token  string
	url    string
	tokens sync.Map // by the accounts' public keys
}

func (op *operator) ServeHTTP(res http.ResponseWriter, req *http.Request) {
	id := strings.TrimPrefix(req.URL.Path, "/")
	if token, ok := op.tokens.Load(id); ok {
		fmt.Fprint(res, token)
	} else if id != "" { // a server probes the resolver with an empty account
		http.NotFound(res, req)
	}
}

func (w *world) newKey(create func() (nkeys.KeyPair, error)) (key nkeys.KeyPair, public string) {
	key = testutil.MustIn[nkeys.KeyPair](w.t)(create())
	return key, testutil.MustIn[string](w.t)(key.PublicKey())
}

func (w *world) startOperator() {
	op := new(operator)
	w.operator = op
	op.key, op.id = w.newKey(nkeys.CreateOperator)
	w.sign(w.hub.system)
	w.sign(w.accounts[0])
	w.signDevices()
	claims := jwt.NewOperatorClaims(op.id)
	claims.SystemAccount = w.hub.system.id
	op.token = testutil.MustIn[string](w.t)(claims.Encode(op.key))
	web := httptest.NewServer(op)
	w.t.Cleanup(web.Close)
	op.url = web.URL
}

// sign gives an account a token with its present limits, and the first time a key and a user.
func (w *world) sign(acc *account) {
	if w.operator == nil {
		return
	}
	if acc.key == nil {
		acc.key, acc.id = w.newKey(nkeys.CreateAccount)
		user, public := w.newKey(nkeys.CreateUser)
		token := testutil.MustIn[string](w.t)(jwt.NewUserClaims(public).Encode(acc.key))
		acc.credentials = filepath.Join(w.dir, acc.name+".creds")
		if err := os.WriteFile(acc.credentials, testutil.MustIn[[]byte](w.t)(jwt.FormatUserConfig(token, testutil.MustIn[[]byte](w.t)(user.Seed()))),
			0o600); err != nil {
			w.t.Fatal(err)
		}
	} else {
		// Tokens are ordered by their time of issue, which counts seconds.
		issued := testutil.MustIn[*jwt.AccountClaims](w.t)(jwt.DecodeAccountClaims(acc.token)).IssuedAt
		<-time.After(time.Until(time.Unix(issued+1, 0)))
	}
	claims := jwt.NewAccountClaims(acc.id)
	claims.Name = acc.name
	limits := jwt.JetStreamLimits{MemoryStorage: -1, DiskStorage: -1, Streams: -1, Consumer: -1}
	if acc.maxStreams > 0 {
		limits = jwt.JetStreamLimits{MemoryStorage: acc.maxBytes, DiskStorage: acc.maxBytes, Streams: int64(acc.maxStreams), Consumer: -1}
	}
	for _, n := range acc.tiers {
		claims.Limits.JetStreamTieredLimits[fmt.Sprint("R", n)] = limits
	}
	if acc.tiers == nil && acc != w.hub.system {
		claims.Limits.JetStreamLimits = limits
	}
	acc.token = testutil.MustIn[string](w.t)(claims.Encode(w.operator.key))
	w.operator.tokens.Store(acc.id, acc.token)
}

// reloadsAccounts reports whether the accounts are in the configuration file.
func (w *world) reloadsAccounts() bool {
	return w.setup.accounts == configured || w.setup.accounts == memoryResolver
}

// pushAccount sends an account's token to the servers, where they take tokens that way.
func (w *world) pushAccount(acc *account) {
	if w.reloadsAccounts() {
		return
	}
	if w.setup.accounts == cacheResolver { // a cache asks the full resolvers, and one of them may be about to go
		w.await(time.Now().Add(settleTime), "the full resolvers get "+acc.name, func() error {
			for _, srv := range filter(w.servers[:2], func(srv *server) bool { return srv.url != "" }) {
				if err := w.pushTo(srv, acc); err != nil {
					return err
				}
			}
			return nil
		})
		return
	}
	w.retryRequest(w.hub.system, nil, "push "+acc.name, func(a attempt) error { return w.pushTo(a.server, acc) })
}

func (w *world) pushTo(srv *server, acc *account) error {
	c, err := w.connectTo(srv, w.hub.system)
	if err == nil {
		_, err = c.Conn().Request("$SYS.REQ.CLAIMS.UPDATE", []byte(acc.token), requestTimeout)
	}
	return err
}

// distribute tells all servers of a new or changed account.
func (w *world) distribute(acc *account) {
	w.pushAccount(acc)
	w.reloadAccounts()
}

func (w *world) reloadAccounts() {
	if w.reloadsAccounts() {
		for _, srv := range w.hub.servers {
			w.reload(srv)
		}
	}
}

// newAccount adds an account of the hub to the model.
func (w *world) newAccount() *account {
	acc := &account{name: w.newName("A"), domain: w.hub, maxBytes: accountBytes, maxStreams: pick(w.rng, 0, 4, 6)}
	acc.id = acc.name
	if acc.maxStreams > 0 && w.setup.accounts != configured {
		acc.tiers = pick(w.rng, nil, []int{3}, []int{1, 2, 3, 5})
	}
	if len(acc.tiers) > 1 {
		acc.maxStreams += maxStreams // a stream that has lost one of two replicas must fit into R1
	}
	w.accounts = append(w.accounts, acc)
	return acc
}

// drawAddAccount adds an account with a stream. With a rolling reload the stream is first requested when
// only one server knows the account.
func (w *world) drawAddAccount() step {
	if len(w.accounts) >= 4 {
		return step{}
	}
	acc := w.newAccount()
	s := &stream{name: w.newName("S"), kind: plain, account: acc, replicas: 3, placement: placement{cluster: "east"}}
	w.addStream(s)
	return step{fmt.Sprintf("add account %s (%s) with %v", acc.name, acc.describeLimits(), s), func() {
		w.sign(acc)
		if w.reloadsAccounts() {
			w.createEarly(s)
		}
		w.distribute(acc)
		w.create(s)
		if w.reloadsAccounts() {
			s.minReplicas = 2 // the replica of the server that learned of the account last may have no vote yet
		}
	}}
}

// createEarly requests a stream from the meta leader when no other server knows the account. The response does not
// matter.
func (w *world) createEarly(s *stream) {
	for _, srv := range filter(w.hub.servers, func(srv *server) bool { return srv.url != "" }) {
		if page, err := srv.readJsz(); err != nil || page.Meta.Leader != srv.name {
			continue
		}
		w.reload(srv)
		w.await(time.Now().Add(settleTime), srv.name+" learns of "+s.account.name, func() error {
			c, err := w.connectTo(srv, s.account)
			if err == nil {
				ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
				defer cancel()
				w.note("    early request through %s: %v", srv.slot, w.requestStream(ctx, c, s))
			}
			return err
		})
		return
	}
}

func (w *world) drawChangeAccount() step {
	acc := pick(w.rng, w.accountsOf(w.hub)...)
	acc.maxStreams = max(acc.maxStreams, len(filter(w.streams, func(s *stream) bool { return s.account == acc }))) + 1
	return step{fmt.Sprintf("change account %s to %s", acc.name, acc.describeLimits()), func() { w.changeAccount(acc) }}
}

// changeAccount gives the servers an account's present limits, and waits until account info shows them through each
// server that is up. The meta leader responds to that, so the others may still have the former limits.
func (w *world) changeAccount(acc *account) {
	w.sign(acc)
	w.distribute(acc)
	w.await(time.Now().Add(settleTime), "account info shows the limits", func() error {
		for _, srv := range filter(w.hub.servers, func(srv *server) bool { return srv.url != "" }) {
			if _, err := w.readAccount(srv, acc); err != nil {
				return err
			}
		}
		return nil
	})
}

func (w *world) drawProbeLimit() step {
	s := w.pickStream(func(s *stream) bool { return isPlain(s) && s.account.maxStreams > 0 && s.account.tiers == nil })
	if s == nil {
		return step{}
	}
	return step{fmt.Sprint("probe the limit of storage with ", s), func() { w.probeLimit(s) }}
}

// probeLimit sets the limit of storage of a stream's account to a little above its usage for a moment. A small message
// has to fit, and a large one must not. Account info does not show this: it asks the servers, while limits are enforced
// with what they have reported.
//
// Nor does it show whether the stream's leader has a new limit yet, and under the usual one any message fits. So the
// limit first leaves no room at all, and is raised once the leader has refused a message.
func (w *world) probeLimit(s *stream) {
	const (
		spareBytes = 1500
		smallBytes = 128 // at least what a replica counts for a small message
	)
	acc := s.account
	w.settle()
	var usage map[int]jetstream.Tier
	w.retryRequest(acc, nil, "account info", func(a attempt) (err error) { usage, err = w.readAccount(a.server, acc); return err })
	usedBytes := int64(usage[0].Store)
	if s.memory {
		usedBytes = int64(usage[0].Memory)
	}
	var numStored int64 // includes the attempts whose outcome is unknown
	publish := func(size int) (err error) {
		w.retryRequest(acc, s, "publish to "+s.name, func(a attempt) error {
			err = w.publish(a.ctx, a.client, s.name, s.ledger, newPayload(size))
			if code(err) == 10002 {
				return nil
			}
			numStored++
			return err
		})
		return err
	}
	awaitRefusal := func(size int) {
		w.await(time.Now().Add(settleTime), "a message beyond the limit is refused", func() error {
			if publish(size) == nil {
				return errors.New("it is stored")
			}
			return nil
		})
	}

	acc.maxBytes = 1
	w.changeAccount(acc)
	awaitRefusal(0)
	for _, holder := range filter(w.streams, func(o *stream) bool { return o == s || o.origin == s }) {
		usedBytes += numStored * smallBytes * int64(holder.replicas)
	}

	acc.maxBytes = usedBytes + spareBytes
	w.changeAccount(acc)
	w.await(time.Now().Add(settleTime), "a message within the limit is stored", func() error { return publish(0) })
	awaitRefusal(spareBytes)

	acc.maxBytes = accountBytes
	w.changeAccount(acc)
	w.startLoad()
}

// drawExceedLimit expects the refusal of one stream too many.
func (w *world) drawExceedLimit() step {
	acc := pick(w.rng, filter(w.accounts, func(acc *account) bool { return acc.maxStreams > 0 && len(w.streamsOf(acc, 3)) == acc.maxStreams })...)
	if acc == nil {
		return step{}
	}
	s := &stream{name: w.newName("S"), kind: plain, account: acc, replicas: 3, placement: placement{cluster: "east"}}
	return step{"exceed max_streams of " + acc.name, func() {
		for _, o := range filter(w.streams, func(o *stream) bool { return o.account == acc && o.wiped }) {
			w.prepare(o) // losing its memory deletes an interest stream, which frees a slot
		}
		w.retryRequest(acc, s, "create "+s.name, func(a attempt) error {
			err := w.requestStream(a.ctx, a.client, s)
			if err == nil {
				w.fail("%s has more streams than its limit", acc.name)
			}
			if code(err) == 10027 {
				return nil
			}
			return err
		})
	}}
}

// drawDeleteAccount deletes an account and purges its streams, in either order, and may restart a server between
// the two. The first account stays: the leaf cluster is bound to it.
func (w *world) drawDeleteAccount() step {
	acc := pick(w.rng, w.accountsOf(w.hub)[1:]...)
	if acc == nil {
		return step{}
	}
	streams := filter(w.streams, func(s *stream) bool { return s.account == acc })
	w.dropStreams(func(s *stream) bool { return s.account == acc })
	w.accounts = slices.DeleteFunc(w.accounts, func(o *account) bool { return o == acc })
	purgeFirst, restarted := w.rng.IntN(3) == 0, pick(w.rng, nil, pick(w.rng, w.hub.servers...))
	text := fmt.Sprintf("delete account %s (purged first %t)", acc.name, purgeFirst)
	if restarted != nil {
		text += ", restarting " + restarted.slot
	}
	return step{text, func() {
		for _, s := range streams {
			w.setLoad(s, false)
		}
		first, second := func() { w.deleteAccount(acc) }, func() { w.requestSystem(w.hub, "ACCOUNT.PURGE."+acc.id, nil) }
		if purgeFirst {
			first, second = second, first
		}
		first()
		if restarted != nil {
			w.restart(restarted, false, "")
		}
		second()
	}}
}

func (w *world) deleteAccount(acc *account) {
	w.reloadAccounts()
	if w.operator != nil {
		w.operator.tokens.Delete(acc.id)
	}
	if w.setup.accounts == fullResolver || w.setup.accounts == cacheResolver {
		order := jwt.NewGenericClaims(w.operator.id)
		order.Data["accounts"] = []string{acc.id}
		token := testutil.MustIn[string](w.t)(order.Encode(w.operator.key))
		w.retryRequest(w.hub.system, nil, "delete "+acc.name, func(a attempt) error {
			_, err := a.Conn().RequestWithContext(a.ctx, "$SYS.REQ.CLAIMS.DELETE", []byte(token))
			return err
		})
	}
}
