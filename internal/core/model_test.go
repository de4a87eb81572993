package core

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// modelSub is a subscription in the reference model. The model keeps subscriptions in a list and matches them token by
// token.
type modelSub struct {
	conn             int
	pattern, q, sid  string
	delivered, limit int
}

// model is a reference implementation of Core NATS that finds subscriptions by linear search.
type model struct {
	accounts []string // of each connection
	subs     []*modelSub
}

func (m *model) find(conn int, sid string) *modelSub {
	for _, s := range m.subs {
		if s.conn == conn && s.sid == sid {
			return s
		}
	}
	return nil
}

func (m *model) remove(s *modelSub) {
	m.subs = slices.DeleteFunc(m.subs, func(o *modelSub) bool { return o == s })
}

// matching returns the account's plain subscriptions and queue groups that match subj.
func (m *model) matching(account, subj string) (plain []*modelSub, groups map[string][]*modelSub) {
	groups = make(map[string][]*modelSub)
	for _, s := range m.subs {
		switch {
		case m.accounts[s.conn] != account || !tokensMatch(strings.Split(subj, "."), strings.Split(s.pattern, ".")):
		case s.q == "":
			plain = append(plain, s)
		default:
			groups[s.q] = append(groups[s.q], s)
		}
	}
	return plain, groups
}

func tokensMatch(subj, pattern []string) bool {
	for i, p := range pattern {
		switch {
		case p == ">":
			return len(subj) > i
		case i >= len(subj) || (p != "*" && p != subj[i]):
			return false
		}
	}
	return len(subj) == len(pattern)
}

// count records a delivery to s.
func (m *model) count(s *modelSub) {
	s.delivered++
	if s.delivered == s.limit {
		m.remove(s)
	}
}

// modelRunner runs the same operations in a broker and in the model.
type modelRunner struct {
	t       *testing.T
	seed    uint64
	r       *rand.Rand
	model   *model
	members []*benchConn
	step    int
}

// randomSubject returns a random subject. If wild is true, the subject may contain wildcards.
func (w *modelRunner) randomSubject(wild bool) string {
	tokens := []string{"a", "b", "c"}
	if wild {
		tokens = append(tokens, "*", "*")
	}
	n := 1 + w.r.IntN(3)
	list := make([]string, n)
	for i := range list {
		list[i] = tokens[w.r.IntN(len(tokens))]
	}
	if wild && w.r.IntN(4) == 0 {
		list[n-1] = ">"
	}
	return strings.Join(list, ".")
}

func (w *modelRunner) fatalf(format string, v ...any) {
	w.t.Helper()
	w.t.Fatalf("seed %d, step %d: %s", w.seed, w.step, fmt.Sprintf(format, v...))
}

func (w *modelRunner) subscribe(conn int) {
	s := &modelSub{conn: conn, pattern: w.randomSubject(true), sid: fmt.Sprint(w.r.IntN(12))}
	words := s.pattern + " " + s.sid
	if w.r.IntN(2) == 0 {
		s.q = []string{"q", "r"}[w.r.IntN(2)]
		words = s.pattern + " " + s.q + " " + s.sid
	}
	w.members[conn].sub(words)
	if w.model.find(conn, s.sid) == nil {
		w.model.subs = append(w.model.subs, s)
	}
}

func (w *modelRunner) unsubscribe(conn int) {
	sid, max := fmt.Sprint(w.r.IntN(12)), w.r.IntN(6)
	w.members[conn].UnsubscribeSID([]byte(sid), uint64(max))
	if s := w.model.find(conn, sid); s != nil {
		s.limit = max
		if s.delivered >= max {
			w.model.remove(s)
		}
	}
}

// publish publishes a message and checks who received it: each matching plain subscription once, and exactly one member
// of each queue group.
func (w *modelRunner) publish(conn int) {
	subj := w.randomSubject(false)
	plain, groups := w.model.matching(w.model.accounts[conn], subj)
	delivered := w.members[conn].pub(subj, fmt.Sprint(w.step))
	if delivered != (len(plain)+len(groups) > 0) {
		w.fatalf("publish %s: delivered %v to %d plain and %d groups", subj, delivered, len(plain), len(groups))
	}
	var got []*modelSub
	for i, m := range w.members {
		for _, line := range m.takeReceived() {
			f := strings.Fields(line)
			s := w.model.find(i, f[0])
			if s == nil || f[1] != subj || f[2] != fmt.Sprint(w.step) {
				w.fatalf("publish %s: connection %d got %q", subj, i, line)
			}
			got = append(got, s)
		}
	}
	for _, s := range plain {
		if i := slices.Index(got, s); i >= 0 {
			got = slices.Delete(got, i, i+1)
		} else {
			w.fatalf("publish %s: %+v did not get it", subj, *s)
		}
		w.model.count(s)
	}
	if len(got) != len(groups) {
		w.fatalf("publish %s: %d queue members got it, there are %d groups", subj, len(got), len(groups))
	}
	for _, s := range got {
		if !slices.Contains(groups[s.q], s) {
			w.fatalf("publish %s: %+v got it", subj, *s)
		}
		delete(groups, s.q)
		w.model.count(s)
	}
}

// replaceConn closes a connection and replaces it with a new one in a random account.
func (w *modelRunner) replaceConn(b *bench, conn int) {
	w.members[conn].AbortHandshake(0)
	w.model.subs = slices.DeleteFunc(w.model.subs, func(s *modelSub) bool { return s.conn == conn })
	w.model.accounts[conn] = []string{"ONE", "TWO"}[w.r.IntN(2)]
	w.members[conn] = b.join(KindClient, w.model.accounts[conn])
}

// The broker behaves like the reference model for a random sequence of SUB, UNSUB, PUB, connects and disconnects, in
// two accounts and with wildcards and queue groups. [P-14] [P-17]
func TestModel(t *testing.T) {
	steps := 4000
	if testing.Short() {
		steps = 500
	}
	b := newBench(t)
	seed := testutil.Seed(t)
	w := &modelRunner{t: t, seed: seed, r: rand.New(rand.NewPCG(seed, 0)), model: &model{}}
	for i := range 6 {
		acc := []string{"ONE", "TWO"}[i%2]
		w.model.accounts = append(w.model.accounts, acc)
		w.members = append(w.members, b.join(KindClient, acc))
	}
	for w.step = range steps {
		conn := w.r.IntN(len(w.members))
		switch op := w.r.IntN(100); {
		case op < 25:
			w.subscribe(conn)
		case op < 45:
			w.unsubscribe(conn)
		case op < 99:
			w.publish(conn)
		default:
			w.replaceConn(b, conn)
		}
		if n := b.broker.Totals().Subscriptions; n != int64(len(w.model.subs)) {
			w.fatalf("%d subscriptions, want %d", n, len(w.model.subs))
		}
	}
}

// Random SUB, UNSUB and PUB operations from many goroutines at once produce well-formed output, and no subscription is
// left after the connections close.
func TestModelConcurrently(t *testing.T) {
	b := newBench(t)
	seed := testutil.Seed(t)
	members := make([]*benchConn, 6)
	for i := range members {
		members[i] = b.join(KindClient, []string{"ONE", "TWO"}[i%2])
	}
	for i, m := range members {
		b.group.Go("client", func() {
			w := &modelRunner{t: t, seed: seed, r: rand.New(rand.NewPCG(seed, uint64(i)))}
			for range 500 {
				switch w.r.IntN(6) {
				case 0, 1:
					if err := m.trySub(w.randomSubject(true) + " " + fmt.Sprint(w.r.IntN(9))); err != nil {
						t.Errorf("seed %d: %v", seed, err)
					}
				case 2:
					m.UnsubscribeSID([]byte(fmt.Sprint(w.r.IntN(9))), uint64(w.r.IntN(4)))
				default:
					m.pub(w.randomSubject(false), "x")
				}
			}
		})
	}
	b.awaitWrites()
	for _, m := range members {
		parseMessages(t, m.sock.take()) // fails the test if a message is malformed
		m.AbortHandshake(0)
	}
	if n := b.broker.Totals().Subscriptions; n != 0 {
		t.Errorf("seed %d: %d subscriptions are left", seed, n)
	}
}
