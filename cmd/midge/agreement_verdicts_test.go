package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/jetstream/api"
)

// minVerdictShare is the share of healthy work that midge find has to call done.
const minVerdictShare = 0.97

// A shop's orders cause jobs and events, mostly with the order's trace id, while its servers restart in turn. Long
// afterwards, midge find gives no false verdict, and calls nearly all healthy work done. [I-20] [I-21]
func TestHealthyWorkGetsAVerdict(t *testing.T) {
	var count verdictCount
	forEachWorld(t, 4, func(w *agreementWorld) {
		s := &shop{toolCheck: &toolCheck{agreementWorld: w}}
		s.createStreams()
		s.takeOrders(10)
		for _, n := range w.nodes {
			w.note("%s restarts", n.name)
			n.stop()
			w.start(n)
			w.awaitHealth()
			s.takeOrders(5)
		}
		time.Sleep(5 * time.Minute) // beyond the duplicate window
		s.takeOrders(5)
		s.countVerdicts(&count)
	})
	t.Logf("%d of %d searches for healthy work say done; %d of %d verdicts are false", count.done, count.healthy, count.wrong, count.all)
	if float64(count.done) < minVerdictShare*float64(count.healthy) {
		t.Errorf("only %d of %d searches for healthy work say done", count.done, count.healthy)
	}
}

type verdictCount struct{ all, wrong, healthy, done int }

type shop struct {
	*toolCheck
	searches []shopSearch
}

// shopSearch is a command line of midge find, with the true verdict.
type shopSearch struct {
	args  []string
	truth outcome.Status
}

func (s *shop) createStreams() {
	for _, config := range []jsonObject{{"name": orders}, {"name": "JOBS", "retention": "workqueue"}, {"name": "EVENTS", "retention": "interest"}} {
		name := config["name"].(string)
		config["num_replicas"] = pickOne(s.agreementWorld, 1, len(s.nodes), len(s.nodes))
		s.callAPI("STREAM.CREATE."+name, config, nil)
		s.streams = append(s.streams, name)
		s.note("stream %v", config)
	}
	for _, c := range [][2]string{{orders, "billing"}, {orders, "packing"}, {"JOBS", "worker"}, {"EVENTS", "audit"}} {
		config := jsonObject{"durable_name": c[1], "ack_policy": "explicit", "max_deliver": 2}
		s.callAPI("CONSUMER.CREATE."+c[0]+"."+c[1], jsonObject{"stream_name": c[0], "config": config}, nil)
	}
}

func (s *shop) store(stream, id, traceparent string) {
	m := &nats.Msg{Subject: stream, Header: nats.Header{nats.MsgIdHdr: {id}}}
	if traceparent != "" {
		m.Header.Set("traceparent", traceparent)
	}
	testutil.Must(s.connect("publisher").RequestMsg(m, time.Second))
}

// handle takes a consumer's next message until it is acknowledged or has failed, and reports whether it has.
func (s *shop) handle(stream, consumer string) (hasFailed bool) {
	answers := []string{"+ACK"}
	switch s.IntN(30) {
	case 0:
		answers = []string{"-NAK", "-NAK"}
	case 1:
		answers = []string{"+TERM"}
	case 2, 3, 4:
		answers = []string{"-NAK", "+ACK"}
	}
	nc := s.connect(pickOne(s.agreementWorld, "worker1", "worker2"))
	for _, body := range answers {
		m := testutil.Must(nc.Request(api.Prefix+"CONSUMER.MSG.NEXT."+stream+"."+consumer, nil, time.Second))
		testutil.Must(nc.Request(m.Reply, []byte(body), time.Second))
	}
	s.note("%s > %s answers %v", stream, consumer, answers)
	return answers[len(answers)-1] != "+ACK"
}

func (s *shop) takeOrders(n int) {
	verdict := map[bool]outcome.Status{false: outcome.Done, true: outcome.Failed}
	// A restart may have taken it, so it is declared again.
	s.callAPI("STREAM.CREATE.CACHE", jsonObject{"name": "CACHE", "storage": "memory", "max_msgs_per_subject": 1, "num_replicas": len(s.nodes)}, nil)
	for range n {
		id := fmt.Sprint("o", len(s.searches))
		traceID, traceparent := fmt.Sprintf("%016x%016x", s.Uint64(), s.Uint64()), ""
		if s.IntN(4) > 0 {
			traceparent = fmt.Sprintf("00-%s-%016x-00", traceID, s.Uint64())
		}
		s.note("order %s with the traceparent %q", id, traceparent)
		s.store(orders, id, traceparent)
		s.store("CACHE", "cache-"+id, "")
		s.store("JOBS", "job-"+id, traceparent)
		s.store("EVENTS", "event-"+id, traceparent)
		hasBillingFailed, hasPackingFailed := s.handle(orders, "billing"), s.handle(orders, "packing")
		hasJobFailed, hasEventFailed := s.handle("JOBS", "worker"), s.handle("EVENTS", "audit")
		hasOrderFailed := hasBillingFailed || hasPackingFailed
		hasAnyFailed := hasOrderFailed || hasJobFailed || hasEventFailed
		if traceparent != "" {
			hasOrderFailed, hasJobFailed = hasAnyFailed, hasAnyFailed
			s.searches = append(s.searches, shopSearch{[]string{"--trace-id", traceID}, verdict[hasAnyFailed]})
		}
		s.searches = append(s.searches, shopSearch{[]string{id}, verdict[hasOrderFailed]})
		s.searches = append(s.searches, shopSearch{[]string{"job-" + id}, verdict[hasJobFailed]})
		time.Sleep(100 * time.Millisecond)
	}
}

func (s *shop) countVerdicts(count *verdictCount) {
	for _, search := range s.searches {
		var found struct {
			Verdict  outcome.Status
			Messages []struct{}
			Drops    []struct{}
		}
		_, output := s.ask(&found, append([]string{"find"}, search.args...)...)
		count.all++
		if search.truth == outcome.Done {
			count.healthy++
		}
		switch isFound := len(found.Messages)+len(found.Drops) > 0; {
		case !isFound || found.Verdict == outcome.Unknown:
			s.t.Logf("find %v has no verdict, where the truth is %s: %s", search.args, search.truth, output)
		case found.Verdict != search.truth:
			count.wrong++
			s.fail("find %v says %s, but the truth is %s: %s", search.args, found.Verdict, search.truth, output)
		case found.Verdict == outcome.Done:
			count.done++
		}
	}
}
