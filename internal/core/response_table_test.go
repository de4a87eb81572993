package core

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// newServiceRoundTrip returns a function that performs one round trip through a service import. It sends a request with
// the header block hdr to one internal handler, and the response to another.
func newServiceRoundTrip(t testing.TB, hdr string) (round func()) {
	b := newBench(t)
	b.importService("svc.*", "my.*", new(Export))
	svc, asker := b.join(KindClient, "EXP"), b.join(KindClient, "IMP")
	var reply []byte
	responses := 0
	for subject, h := range map[string]MsgHandler{
		"svc.*": func(_ *Publisher, _ *Subscription, m *Msg) bool {
			reply = append(reply[:0], m.Reply...)
			return true
		},
		"inbox": func(*Publisher, *Subscription, *Msg) bool {
			responses++
			return true
		},
	} {
		for _, m := range []*benchConn{svc, asker} {
			if _, err := m.Account().AddHandler(subject, "", h); err != nil {
				t.Fatal(err)
			}
		}
	}
	payload := strings.Repeat("m", 128) + crlf
	ask := []byte(hdr + payload)
	response := []byte(payload)
	subject := []byte("my.a")
	inbox := []byte("inbox")
	size := []byte("128")
	send := func(m *benchConn, subject, reply, wire []byte, header int) {
		p := m.Publisher()
		msg := p.PushFrame()
		msg.Account = m.Account()
		msg.Subject = subject
		msg.Reply = reply
		msg.Wire = wire
		msg.HdrLen = header
		msg.SizeText = size
		p.Publish(msg)
		p.PopFrame()
		p.EndBatch()
	}
	return func() {
		before := responses
		send(asker, subject, inbox, ask, len(hdr))
		send(svc, reply, nil, response, 0)
		if responses != before+1 {
			t.Fatalf("%d responses came", responses-before)
		}
	}
}

// A request to another account's service and its response allocate nothing, whether
// the request has headers or not.
func TestServiceRequestAllocs(t *testing.T) {
	for _, hdr := range []string{"", "NATS/1.0\r\nA: b\r\n\r\n"} {
		round := newServiceRoundTrip(t, hdr)
		if n := testing.AllocsPerRun(1000, round); n != 0 {
			t.Errorf("header %q: %v allocations", hdr, n)
		}
	}
}

func BenchmarkServiceRequest(b *testing.B) {
	round := newServiceRoundTrip(b, "")
	b.ReportAllocs()
	for b.Loop() {
		round()
	}
}

// Each response finds its own request exactly once, regardless of the table's size, the number of pending requests and
// the order of the responses.
func TestManyRequestsAreOpen(t *testing.T) {
	b := newBench(t)
	b.importService("svc", "", new(Export))
	svc, asker := b.join(KindClient, "EXP"), b.join(KindClient, "IMP")
	svc.sub("svc 1")
	seed := testutil.Seed(t)
	random := rand.New(rand.NewPCG(seed, 0))
	table := svc.Account().responseTable()
	im := asker.Account().ServiceImports()[0]
	open := make(map[string]token.Token) // by the requester's reply subject
	p := asker.Publisher()
	if p.PushFrame() == nil { // makes the publisher allocate its publishState
		t.Fatal("no frame")
	}
	p.PopFrame()
	response := &Msg{Wire: []byte("response" + crlf)}
	for i := range 5_000 {
		name := strings.Repeat("long.", random.IntN(40)) + string(token.New(i%64, 64).Append(nil))
		open[name] = table.addEntry(p, im, nil, []byte(name), nil)
		for random.IntN(3) == 0 && len(open) > 0 {
			for name, id := range open {
				if _, reply, _ := table.lookup(p, id, response, nil); string(reply) != name {
					t.Fatalf("seed %d: the response to %q goes to %q", seed, name, reply)
				}
				if im, _, _ := table.lookup(p, id, response, nil); im != nil {
					t.Fatalf("seed %d: a second response is taken", seed)
				}
				delete(open, name)
				break
			}
		}
	}
	if n := svc.Account().PendingResponses(); n != len(open) {
		t.Errorf("seed %d: %d are open, want %d", seed, n, len(open))
	}
}

// An importer at its limit is refused until a response or the expiry makes space. Other importers are not affected.
func TestPendingResponsesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		export := &Export{ResponseThreshold: time.Minute}
		b.importService("svc", "", export)
		svc := b.join(KindClient, "EXP")
		asker := b.join(KindClient, "IMP")
		other := b.join(KindClient, "OTHER")
		im, err := NewServiceImport(svc.Account(), "svc", "", false, export)
		if err == nil {
			err = other.Account().SetServiceImports([]*ServiceImport{im})
		}
		if err != nil {
			t.Fatal(err)
		}
		svc.sub("svc 1")
		asker.sub("inbox 2")
		const limit = 10
		svc.Account().responseTable().maxWeight = limit
		expectAccepted := func(from *benchConn, reply string, want int) {
			t.Helper()
			accepted := 0
			for range 2 * limit {
				if from.pubInBatch("svc", reply, "ask") {
					accepted++
				}
				from.Publisher().EndBatch()
			}
			if received := len(svc.takeReceived()); accepted != want || received != want {
				t.Fatalf("%d requests are accepted and %d received, want %d", accepted, received, want)
			}
		}
		first, _ := asker.sendRequest(svc, "svc", "inbox")
		expectAccepted(asker, "inbox", limit-1)
		dropped := make(map[string]int64)
		asker.Account().Drops().AddCountsTo(dropped)
		if got := fmt.Sprint(dropped); got != "map[too_many_requests:11]" {
			t.Errorf("the drops are %s", got)
		}
		expectAccepted(asker, "", 2*limit)
		expectAccepted(other, strings.Repeat("x", 4*responseEntryBytes), limit/5)

		svc.pub(first, "response")
		asker.expectReceived("2 inbox response")
		expectAccepted(asker, "inbox", 1)
		advanceClock(2 * time.Minute)
		expectAccepted(asker, "inbox", limit)
		expectAccepted(other, "inbox", limit)
		svc.Account().responseTable().stop()
	})
}

// When the last pending request has expired, the response table frees its slots.
func TestResponseTableIsFreedAfterExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		b.importService("svc", "", &Export{ResponseThreshold: time.Minute})
		svc, asker := b.join(KindClient, "EXP"), b.join(KindClient, "IMP")
		svc.sub("svc 1")
		for range 100 {
			asker.pubInBatch("svc", "inbox", "ask")
			asker.Publisher().EndBatch()
			advanceClock(time.Second)
		}
		if n := svc.Account().PendingResponses(); n < 59 || n > 61 {
			t.Errorf("%d are open after 100 seconds of one each", n)
		}
		advanceClock(time.Minute)
		table := svc.Account().responseTable()
		table.mu.Lock()
		defer table.mu.Unlock()
		if table.pendingCount != 0 || table.slots != nil {
			t.Errorf("%d are open in %d places", table.pendingCount, len(table.slots))
		}
	})
}

// A service response also reaches any matching subscription in the exporting account. The subscription may cover all
// responses, or only one, as those of some servers behind leafnodes do. [leafnode.md 7.1]
func TestResponsesReachOtherSubscribers(t *testing.T) {
	b := newBench(t)
	b.importService("svc", "", new(Export))
	svc := b.join(KindClient, "EXP")
	asker := b.join(KindClient, "IMP")
	spy := b.join(KindClient, "EXP")
	svc.sub("svc 1")
	asker.sub("inbox 2")
	for i, pattern := range []string{">", "_R_.>", "*.*.*", "exact", "*.*.exact", "_R_.*.exact", "other", "*.*"} {
		inbox, _ := asker.sendRequest(svc, "svc", "inbox")
		exact := inbox[strings.LastIndexByte(inbox, '.')+1:]
		subject := strings.Replace(pattern, "exact", exact, 1)
		switch pattern {
		case "exact":
			subject = inbox
		case "other":
			subject = inbox[:len(inbox)-1] + "-"
		}
		sid := string('a' + rune(i))
		spy.sub(subject + " " + sid)
		svc.pub(inbox, "response")
		asker.expectReceived("2 inbox response")
		want := pattern != "other" && pattern != "*.*"
		if got := spy.takeReceived(); (len(got) == 1) != want {
			t.Errorf("%s: overheard %q", pattern, got)
		}
		spy.UnsubscribeSID([]byte(sid), 0)
	}
	if n := svc.Account().singleResponseSubs.Load(); n != 0 {
		t.Errorf("%d subscriptions to single responses are left", n)
	}
}
