package core

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// fakeLatencies records the measurements and timed responses that the broker reports.
type fakeLatencies struct {
	mu    sync.Mutex
	list  []*LatencyMeasurement
	timed []*TimedResponse
}

func (f *fakeLatencies) RequestMeasured(m *LatencyMeasurement) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list = append(f.list, m)
}

func (f *fakeLatencies) ResponseTimed(a *TimedResponse) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.timed = append(f.timed, a)
}

// take returns what was measured since the last call.
func (f *fakeLatencies) take() []*LatencyMeasurement {
	f.mu.Lock()
	defer f.mu.Unlock()
	taken := f.list
	f.list = nil
	return taken
}

// recordMeasurements installs a fakeLatencies in the broker, and returns a function that yields the measurements made
// since its last call.
func (b *bench) recordMeasurements() func() []*LatencyMeasurement {
	f := new(fakeLatencies)
	b.broker.SetLatencyObserver(f, "servers8")
	return f.take
}

// A measurement records when the request was sent, how long the response took, and which client responded.
func TestLatencyOfResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		measured := b.recordMeasurements()
		b.importService("svc", "", &Export{Latency: &LatencyConfig{Subject: "lat", Sampling: 100}})
		svc, asker := b.join(KindClient, "EXP"), b.join(KindClient, "IMP")
		svc.sub("svc 1")
		asker.sub("inbox 2")
		asker.rtt.Store(int64(3 * time.Second))
		asked := time.Now()
		inbox, _ := asker.sendRequest(svc, "svc", "inbox")
		advanceClock(time.Second)
		if early := measured(); early != nil {
			t.Errorf("reported before the response: %+v", early[0])
		}
		svc.pub(inbox, "response")
		list := measured()
		if len(list) != 1 {
			t.Fatalf("%d measurements", len(list))
		}
		m := list[0]
		if m.Status != LatencyOK || m.Responder != svc.Conn || m.ExportingAccount != svc.Account() || m.Requester != `{"acc":"IMP","rtt":3000000000}` {
			t.Errorf("measured %+v", m)
		}
		if m.ServiceTime != time.Second || m.Total != 4*time.Second || !m.Start.Equal(asked.Add(-3*time.Second)) {
			t.Errorf("service %v, total %v, start %v", m.ServiceTime, m.Total, m.Start)
		}
	})
}

// Only the configured percentage of requests is measured.
func TestLatencyOfSomeRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		measured := b.recordMeasurements()
		b.importService("svc", "", &Export{Latency: &LatencyConfig{Subject: "lat", Sampling: 40}})
		svc, asker := b.join(KindClient, "EXP"), b.join(KindClient, "IMP")
		svc.sub("svc 1")
		asker.sub("inbox 2")
		for range 1000 {
			inbox, _ := asker.sendRequest(svc, "svc", "inbox")
			svc.pub(inbox, "response")
		}
		if n := len(measured()); n < 300 || n > 500 {
			t.Errorf("%d of 1000 are measured, want 400 or so", n)
		}
	})
}

// Requests that get no response are reported with the reason.
func TestLatencyWithoutResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		measured := b.recordMeasurements()
		b.importService("svc", "", &Export{ResponseThreshold: time.Second, Latency: &LatencyConfig{Subject: "lat", Sampling: 100}})
		svc, asker := b.join(KindClient, "EXP"), b.join(KindClient, "IMP")
		expect := func(what string, want ...LatencyStatus) {
			t.Helper()
			var got []LatencyStatus
			for _, m := range measured() {
				got = append(got, m.Status)
				if m.Responder != nil || m.Total != 0 || m.ServiceTime != 0 {
					t.Errorf("%s: figures without a response: %+v", what, m)
				}
			}
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("%s: %v, want %v", what, got, want)
			}
		}
		asker.sub("inbox 2")
		asker.pubInBatch("svc", "inbox", "ask")
		expect("nobody there", LatencyNoResponders)
		svc.sub("svc 1")
		asker.pubInBatch("svc", "", "ask")
		expect("no reply subject", LatencyNoReply)
		inbox, _ := asker.sendRequest(svc, "svc", "inbox")
		advanceClock(1500 * time.Millisecond)
		expect("too late", LatencyServiceTimeout)
		svc.pub(inbox, "late")
		expect("after it was too late")
		inbox, _ = asker.sendRequest(svc, "svc", "inbox")
		asker.sub("inbo* 3") // a * within a token is not a wildcard
		asker.sub("> 4")
		asker.UnsubscribeSID([]byte("3"), 0)
		asker.UnsubscribeSID([]byte("2"), 0)
		synctest.Wait()
		expect("somebody still waits")
		asker.UnsubscribeSID([]byte("4"), 0)
		synctest.Wait()
		expect("requester gone", LatencyRequesterGone)
		svc.pub(inbox, "response")
		expect("after the requester had gone")
		inbox, _ = asker.sendRequest(svc, "svc", "nobody")
		svc.pub(inbox, "response")
		if list := measured(); len(list) != 1 || list[0].Status != LatencyOK {
			t.Errorf("a response that nobody ever waited for: %v", list)
		}
	})
}

// When a client responds to a request that another server measures, this server times the response and reports it for
// the server named in the reply subject. Responses to other requests are not timed.
func TestLatencyForAnotherServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		f := new(fakeLatencies)
		b.broker.SetLatencyObserver(f, "servers8")
		far, svc := b.join(KindRoute, "EXP"), b.join(KindClient, "EXP")
		svc.sub("svc 1")
		const measured, plain = "_R_.abcdef.ghijkl.SERVER12.T", "_R_.abcdef.mnopqr"
		for _, reply := range []string{measured, plain, "", "orders.T"} {
			far.pubInBatch("svc", reply, "ask")
		}
		advanceClock(time.Second)
		for _, subject := range []string{plain, "_R_.abcdef.unknwn.SERVER12.T", "orders.T", measured, measured} {
			svc.pub(subject, "response")
		}
		if len(f.timed) != 1 {
			t.Fatalf("%d responses were timed", len(f.timed))
		}
		if a := f.timed[0]; a.ReplySubject != measured || a.MeasuringServer != "SERVER12" || a.Responder != svc.Conn ||
			a.Total != time.Second || a.Account != svc.Account() {
			t.Errorf("timed %+v", a)
		}
	})
}

// Requests are measured only for exports with latency tracking, and only at the configured percentage.
func TestLatencySampling(t *testing.T) {
	for percent, bounds := range map[int][2]int{1: {1, 60}, 50: {400, 600}, 100: {1000, 1000}} {
		b := newBench(t)
		measured := b.recordMeasurements()
		b.importService("svc", "", &Export{Latency: &LatencyConfig{Subject: "lat", Sampling: percent}})
		b.importInto("OTHER", "EXP", "plain", "", new(Export))
		asker, other := b.join(KindClient, "IMP"), b.join(KindClient, "OTHER")
		seed := testutil.Seed(t)
		asker.pubInBatch("svc", "", "") // makes the publisher allocate its random number generator
		measured()
		asker.Publisher().random.Seed(seed, seed)
		for range 1000 {
			asker.pubInBatch("svc", "", "ask")
			other.pubInBatch("plain", "", "ask")
		}
		if n := len(measured()); n < bounds[0] || n > bounds[1] {
			t.Errorf("%d of 1000 at %d %%, seed %d", n, percent, seed)
		}
	}
}
