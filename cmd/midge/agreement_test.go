package main

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/midge-nats/midge/internal/testkit/harness/simserver"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/test"
	"github.com/midge-nats/midge/trace"
)

const (
	// Messages are published and worked on for busyTime. The tools go on until endTime, when all is at rest.
	busyTime = 16 * time.Second
	endTime  = 40 * time.Second
)

// A tool may say that it does not know, but nothing that the test's own record denies. So no two tools differ. Without
// a fault they also have to know. [D-44] [I-1]
func TestToolsAgreeWithTheRecord(t *testing.T) {
	forEachWorld(t, 6, func(w *agreementWorld) {
		w.createStreams()
		(&toolCheck{agreementWorld: w}).run()
	})
}

// forEachWorld runs a scenario on new servers for each seed.
func forEachWorld(t *testing.T, numSeeds int, scenario func(*agreementWorld)) {
	// The commands ask for signals. The goroutine that passes them on must not begin in a bubble.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	signal.Stop(signals)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // a second thread would mostly look for work
	from, to := testutil.SeedRange(numSeeds)
	for seed := from; seed < to; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			collector := newSpanCollector(t)
			test.Synctest(t, func(t *testing.T) { scenario(startAgreementWorld(t, seed, collector)) })
		})
	}
}

// toolCheck runs the tools in a world, and compares what they say with its record.
type toolCheck struct {
	*agreementWorld
	end     time.Time
	running sync.WaitGroup
	traces  map[*recordedMessage]*toolRun
}

// toolRun is a command line. Its output and status are valid once it has ended.
type toolRun struct {
	*testProgram
	status int
	node   *agreementNode
	run    string // of the node's server at the start
}

// hasLostServer reports whether the command may have ended with an error.
func (r *toolRun) hasLostServer() bool { return r.node.nameRun() != r.run }

func (k *toolCheck) newToolRun(user string, args ...string) (r *toolRun, execute func()) {
	n := pickOne(k.agreementWorld, k.nodes...)
	r = &toolRun{testProgram: newTestProgram(nil), node: n, run: n.nameRun()}
	return r, func() {
		r.status = r.program.run(append(args, "--no-context", "--server", n.ip+":4222", "--user", user, "--password", "x"))
	}
}

func (k *toolCheck) startTool(user string, args ...string) *toolRun {
	r, execute := k.newToolRun(user, args...)
	k.running.Go(execute)
	return r
}

// ask runs a command with --json, and returns its exit status and its output.
func (k *toolCheck) ask(into any, args ...string) (status int, output string) {
	r, execute := k.newToolRun("app", append(args, "--json")...)
	execute()
	var text bytes.Buffer
	if json.Compact(&text, r.out.Bytes()) != nil || json.Unmarshal(text.Bytes(), into) != nil {
		k.t.Fatalf("%s: status %d: %s%s", args, r.status, &r.out, &r.errs)
	}
	return r.status, text.String()
}

func (k *toolCheck) fail(format string, v ...any) {
	k.t.Helper()
	k.t.Errorf("at %v: %s", time.Since(k.began).Round(time.Millisecond), fmt.Sprintf(format, v...))
}

func (k *toolCheck) run() {
	start := time.Now()
	k.end, k.traces = start.Add(endTime), make(map[*recordedMessage]*toolRun)
	watch := []string{"trace", "watch", "s.>", "--account", "APP", "--rate", "100", "--for", endTime.String(), "--json"}
	all := k.startTool("admin", append(slices.Clone(watch), "--otlp", k.collector.URL+"/watch")...)
	failed := k.startTool("admin", append(watch, "--failed")...)
	page := k.openPage()
	time.Sleep(time.Second)
	for maxFaults := pickOne(k.agreementWorld, 0, 0, 1, 2); time.Since(start) < busyTime; time.Sleep(pickOne(k.agreementWorld, 0, time.Second/4, time.Second)) {
		switch step := k.IntN(20); {
		case step < 5:
			k.publish(k.send)
		case step < 16:
			k.work(pickOne(k.agreementWorld, k.consumers...))
		case step == 16:
			k.remove()
		case step == 17 && len(k.messages) > 0:
			k.checkFind(pickOne(k.agreementWorld, k.messages...))
			k.checkDiagnosis()
		case step > 17 && k.numFaults < maxFaults && len(k.messages) > 1:
			k.injectFault()
			k.checkDiagnosis()
		}
		k.readStreams()
	}
	time.Sleep(time.Until(k.end) - time.Second)
	k.readStreams()
	k.checkPage(page)
	k.running.Wait()
	for _, m := range k.messages {
		k.checkFind(m)
		k.checkTrace(m)
	}
	k.checkDiagnosis()
	k.checkWatches(all, failed)
	k.checkDropCounts()
	if k.numFaults > 0 || k.IntN(2) == 0 { // without a fault, all spans have to arrive
		k.checkLastEnds()
	}
	k.stop() // which exports the last spans
	k.checkSpans()
}

// checkLastEnds ends the remaining work by request, and checks that no fault makes find forget that. The tools that
// follow messages have ended by now.
func (k *toolCheck) checkLastEnds() {
	k.leave()
	if k.IntN(2) == 0 {
		k.remove()
	}
	k.injectFault()
	for _, m := range k.messages {
		k.checkFind(m)
	}
}

// send publishes a message with midge trace, with a sampled trace context, or plainly.
func (k *toolCheck) send(m *recordedMessage) {
	header := nats.Header{nats.MsgIdHdr: {m.id}}
	switch k.IntN(3) {
	case 0:
		k.traces[m] = k.startTool("app", "trace", m.subject, "job", "--deliver", "--follow", time.Until(k.end).String(), "--json", "-H", nats.MsgIdHdr+":"+m.id)
		return
	case 1:
		header.Set("traceparent", fmt.Sprintf("00-%016x%016x-%016x-01", k.Uint64(), k.Uint64(), k.Uint64()))
		order := nats.Header{nats.MsgIdHdr: {"order-" + m.id}, "traceparent": {strings.TrimSuffix(header.Get("traceparent"), "1") + "0"}}
		testutil.Must(k.connect("publisher").RequestMsg(&nats.Msg{Subject: "order", Header: order}, time.Second))
		m.hasOrder = true
	}
	testutil.Must(k.connect("publisher").RequestMsg(&nats.Msg{Subject: m.subject, Header: header, Data: []byte("job")}, time.Second))
}

// checkVerdict checks the verdict of a tool that follows a message from its publish. Such a tool need not look beyond
// the consumers of the first stream, but it must not call a message done whose copies are not.
func (k *toolCheck) checkVerdict(tool string, m *recordedMessage, s outcome.Status) {
	k.t.Helper()
	whole, first := k.findTruth(m, origin, mirror, sourcing), k.findTruth(m, origin)
	isAlone := len(k.streams) == 1 && first == truth{mayBeDone: true}
	if !whole.allows(s) && (s == outcome.Done || !k.findTruth(m, k.streams...).allows(s)) {
		k.fail("%s calls %s %s, but the record has %+v", tool, m.id, s, whole)
	} else if k.numFaults == 0 && ((first.hasFailed && !first.mayBeAckedLate && s != outcome.Failed) || (isAlone && s != outcome.Done)) {
		k.fail("%s calls %s %s, although it could know: %+v", tool, m.id, s, first)
	}
}

// claim is something that a tool says a consumer has done with a message. Members that it leaves open are zero.
type claim struct {
	consumer string
	what     trace.LifeType
	delivery uint64
	client   string
}

// checkClaim ignores the consumers of mirrors and sources.
func (k *toolCheck) checkClaim(tool string, m *recordedMessage, said claim) {
	k.t.Helper()
	c := k.findConsumer(said.consumer)
	if c == nil {
		return
	}
	isTrue := slices.ContainsFunc(m.attempts[said.consumer], func(a recordedAttempt) bool {
		return (said.what == a.answer || said.what == trace.LifeDeliver) && (said.delivery == 0 || said.delivery == a.number) &&
			(said.client == "" || said.client == a.client)
	})
	if said.what == trace.LifeMaxDeliveries {
		isTrue = c.hasUsedUp(m)
	}
	if !isTrue {
		k.fail("%s says %+v of %s, but the record has %v after %v", tool, said, m.id, c.findFate(m), m.attempts[said.consumer])
	}
}

func (k *toolCheck) findConsumer(name string) *recordedConsumer {
	for _, c := range k.consumers {
		if c.config.Durable == name {
			return c
		}
	}
	return nil
}

var exitStatuses = map[outcome.Status]int{outcome.Done: 0, outcome.Failed: 1, outcome.UnderWay: 3, outcome.Unknown: 3}

func (k *toolCheck) checkFind(m *recordedMessage) {
	k.readStreams()
	var found struct {
		Verdict  outcome.Status
		Messages []api.FoundMessage
		Drops    []struct{ Reason, Consumer string }
	}
	status, output := k.ask(&found, "find", m.id)
	t := k.findTruth(m, k.streams...)
	isListed := len(found.Messages)+len(found.Drops) > 0
	t.mayBeDone = t.mayBeDone && !m.isLeft
	mustFail := k.numFaults == 0 && t.hasFailed
	for _, c := range k.consumers { // these ends are kept whatever happens
		mustFail = mustFail || c.findFate(m) == terminated || c.findFate(m) == givenUp || c.findFate(m) == removedFirst
	}
	if m.hasOrder {
		var order struct{ Verdict outcome.Status }
		_, output := k.ask(&order, "find", "order-"+m.id)
		if !t.allows(order.Verdict) || (mustFail && order.Verdict != outcome.Failed) {
			k.fail("find calls the order of %s %s, but the record has %+v: %s", m.id, order.Verdict, t, output)
		}
	}
	if stored := m.copies[origin]; stored != nil {
		var bySeq struct{ Verdict outcome.Status }
		_, output := k.ask(&bySeq, "find", "--stream", origin, "--seq", fmt.Sprint(stored.seq))
		if !t.allows(bySeq.Verdict) {
			k.fail("find calls the sequence of %s %s, but the record has %+v: %s", m.id, bySeq.Verdict, t, output)
		}
	}
	switch {
	case !isListed && (mustFail || (!m.isRefused && !m.copies[origin].isGone)):
		k.fail("find does not find %s: %+v: %s", m.id, t, output)
	case !isListed:
	case !t.allows(found.Verdict) || status != exitStatuses[found.Verdict]:
		k.fail("find calls %s %s with status %d, but the record has %+v: %s", m.id, found.Verdict, status, t, output)
	case mustFail && found.Verdict != outcome.Failed, k.numFaults == 0 && t.isOpen && found.Verdict == outcome.Unknown:
		k.fail("find calls %s %s, although it could know: %+v: %s", m.id, found.Verdict, t, output)
	}
	for _, f := range found.Messages {
		stored := m.copies[f.Stream]
		if f.Subject == "other" || f.Stream == orders || (m.isTaken && f.Stream == sourcing && f.CopyOf == nil) {
			continue
		}
		if stored == nil || stored.seq != f.Seq || stored.isGone != (f.State == api.MessageRemoved) {
			k.fail("find has %s as %s %d, %s, but the record has %+v", m.id, f.Stream, f.Seq, f.State, stored)
			continue
		}
		for _, state := range f.Consumers {
			k.checkFoundState(m, &state)
		}
	}
	for _, d := range found.Drops {
		if what, isEnd := dropEnds[d.Reason]; isEnd {
			k.checkClaim("a drop", m, claim{consumer: d.Consumer, what: what})
		}
	}
}

var dropEnds = map[string]trace.LifeType{"terminated": trace.LifeTerm, "max_deliveries": trace.LifeMaxDeliveries}

// foundFates has the fates for which each state is true, unless the message was missed.
var foundFates = map[api.DeliveryState][]fate{
	api.StateFiltered: {notMeant}, api.StateWaiting: {undelivered}, api.StateUnacknowledged: {unsettled, overdue},
	api.StateAcknowledged: {acknowledged}, api.StateTerminated: {terminated}, api.StateMaxDeliveries: {givenUp, overdue},
	api.StateSettled: {notMeant, overdue, acknowledged, terminated, givenUp, removedFirst, passedOver},
}

var attemptEnds = map[api.AttemptEnd]trace.LifeType{
	api.AttemptAcknowledged: trace.LifeAck, api.AttemptRefused: trace.LifeNak, api.AttemptTimedOut: trace.LifeTimeout, api.AttemptTerminated: trace.LifeTerm,
}

func (k *toolCheck) checkFoundState(m *recordedMessage, s *api.ConsumerMessageState) {
	c := k.findConsumer(s.Name)
	if c == nil {
		return
	}
	f := c.findFate(m)
	isTrue := slices.Contains(foundFates[s.State], f)
	switch {
	case s.Missed:
		isTrue = f == removedFirst || (s.Uncertain && f == notMeant) || (f == passedOver && m.copies[c.stream].isGone)
	case s.Implied:
		isTrue = f == acknowledged || f == passedOver
	case s.State == api.StateMaxDeliveries: // its last ack wait may have ended before it was removed or passed over
		isTrue = isTrue || (c.hasUsedUp(m) && (f == removedFirst || f == passedOver))
	}
	if !isTrue {
		k.fail("find has %s for %s, but the record has %v", testutil.Must(json.Marshal(s)), m.id, f)
	}
	for _, a := range s.Attempts {
		said := claim{consumer: s.Name, what: trace.LifeDeliver, delivery: a.Delivery}
		if what, hasEnded := attemptEnds[a.End]; hasEnded && !a.Implied {
			said.what = what
		}
		if a.Client != nil {
			said.client = a.Client.Name
		}
		k.checkClaim("find", m, said)
	}
}

func (k *toolCheck) checkTrace(m *recordedMessage) {
	r := k.traces[m]
	if r == nil {
		return
	}
	s := map[int]outcome.Status{0: outcome.Done, 1: outcome.Failed, 3: outcome.Unknown}[r.status]
	if s == outcome.Done || !r.hasLostServer() {
		k.checkVerdict("trace --follow", m, s)
	}
	numAnswers := 0
	for line := range bytes.Lines(r.out.Bytes()) {
		e, _ := trace.ParseLife(line)
		said := claim{e.Consumer, e.Type, e.Deliveries, e.Client.Name}
		switch {
		case e.Implied && e.Client.Name != "":
			k.fail("an implied event of %s has a client: %s", m.id, line)
		case e.Implied:
		case e.Type == trace.LifeDeliver, e.Type == trace.LifeRedeliver, e.Type == trace.LifeClient:
			said.what = trace.LifeDeliver
			k.checkClaim("an event", m, said)
		case e.Type == trace.LifeAck, e.Type == trace.LifeNak, e.Type == trace.LifeTerm, e.Type == trace.LifeTimeout, e.Type == trace.LifeMaxDeliveries:
			k.checkClaim("an event", m, said)
			numAnswers++
		case e.Type == trace.LifeRemove && !m.copies[e.Stream].isGone, e.Type == trace.LifeCopy && e.To != "" && m.copies[e.To] == nil,
			e.Type == trace.LifeDiscard && !m.isTaken:
			k.fail("the record denies an event of %s: %s", m.id, line)
		}
	}
	if k.numFaults == 0 && numAnswers == 0 && k.consumers[0].findFate(m) == acknowledged {
		k.fail("the trace of %s lacks its acknowledgement: %s%s", m.id, &r.out, &r.errs)
	}
}

func (k *toolCheck) checkWatches(all, failed *toolRun) {
	for _, r := range []*toolRun{all, failed} {
		isShown := make(map[*recordedMessage]bool)
		for line := range bytes.Lines(r.out.Bytes()) {
			var result struct {
				Subject string
				Failed  bool
				Loss    struct {
					Stream string
					Seq    uint64
				}
			}
			testutil.Check(k.t, json.Unmarshal(line, &result))
			m := k.findMessage(result.Subject)
			for _, other := range k.messages { // a purge may not know the subjects
				if c := other.copies[result.Loss.Stream]; result.Subject == "s.>" && c != nil && c.seq == result.Loss.Seq {
					m = other
				}
			}
			if m == nil && result.Failed {
				k.fail("a watch shows a message that was not published: %s", line)
				continue
			}
			isShown[m] = true
			if (result.Failed || r == failed) && !k.findTruth(m, k.streams...).mayHaveFailed {
				k.fail("a watch calls %s failed: %s", m.id, line)
			}
		}
		for _, m := range k.messages {
			hasBadEnd := slices.ContainsFunc(k.consumers, func(c *recordedConsumer) bool { return c.stream == origin && c.findFate(m) == givenUp })
			if k.numFaults == 0 && !isShown[m] && (r == all || m.isRefused || hasBadEnd) {
				k.fail("a watch (--failed: %t) does not show %s: %s", r == failed, m.id, &r.errs)
			}
		}
	}
}

// openPage is the live page in a browser. It implements http.ResponseWriter.
type openPage struct {
	*httptest.ResponseRecorder
	node  *agreementNode
	run   string
	close func()
}

// Write keeps the latest view.
func (p *openPage) Write(b []byte) (int, error) {
	p.Body.Reset()
	return p.Body.Write(b)
}

func (*openPage) SetWriteDeadline(time.Time) error { return nil }

func (k *toolCheck) openPage() *openPage {
	n := pickOne(k.agreementWorld, k.nodes...)
	ctx, cancel := context.WithCancel(k.t.Context())
	var serving sync.WaitGroup
	p := &openPage{httptest.NewRecorder(), n, n.nameRun(), func() { cancel(); serving.Wait() }}
	handler := n.server.MonitorHandler()
	serving.Go(func() {
		handler.ServeHTTP(p, httptest.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/ui/events", nil))
	})
	return p
}

func (k *toolCheck) checkPage(p *openPage) {
	p.close()
	var view struct {
		Traces []struct {
			Subject string
			Status  outcome.Status
			Text    string
		}
	}
	testutil.Check(k.t, json.Unmarshal(bytes.TrimPrefix(p.Body.Bytes(), []byte("data: ")), &view))
	for _, row := range view.Traces {
		if row.Status != outcome.UnderWay || p.node.nameRun() == p.run { // the page of a stopped server stands still
			k.checkVerdict("the live page ("+row.Text+")", k.findMessage(row.Subject), row.Status)
		}
	}
	if k.numFaults == 0 && len(view.Traces) != len(k.messages) {
		k.fail("the live page lists %d of %d messages", len(view.Traces), len(k.messages))
	}
}

// count returns how often a consumer has one of the fates.
func (k *toolCheck) count(c *recordedConsumer, fates ...fate) (n int) {
	for _, m := range k.messages {
		if slices.Contains(fates, c.findFate(m)) {
			n++
		}
	}
	return n
}

func (k *toolCheck) countIf(holds func(*recordedMessage) bool) int {
	return len(k.messages) - len(slices.DeleteFunc(slices.Clone(k.messages), holds))
}

func (k *toolCheck) checkDiagnosis() {
	k.readStreams()
	var list struct {
		Consumers []api.ConsumerSummary
		Streams   []struct{ Notes []api.Note }
	}
	status, output := k.ask(&list, "explain", "--all-streams")
	for _, s := range list.Consumers {
		c := k.findConsumer(s.Consumer)
		if c == nil {
			continue
		}
		isCauseTrue := s.Cause == api.CauseHealthy || (s.Cause == api.CauseUnknown && k.numFaults > 0) ||
			(s.Cause == api.CauseRedelivering && k.countIf(func(m *recordedMessage) bool { return len(m.attempts[s.Consumer]) > 1 }) > 0)
		areCountsTrue := int(s.NumPending) == k.count(c, undelivered) &&
			s.NumAckPending >= k.count(c, unsettled) && s.NumAckPending <= k.count(c, unsettled, overdue)
		if !isCauseTrue || !areCountsTrue || (status == 0 && !s.IsWell()) {
			k.fail("explain has status %d and %+v, but the record has %d undelivered and %d unsettled",
				status, s, k.count(c, undelivered), k.count(c, unsettled))
		}
		hasUsedUp := k.countIf(c.hasUsedUp) > 0
		for kind, n := range map[api.NoteKind]struct{ isAllowed, isNeeded bool }{
			api.NoteTerminated: {k.count(c, terminated) > 0, k.count(c, terminated) > 0},
			api.NoteGivenUp:    {hasUsedUp, k.count(c, givenUp) > 0},
			api.NoteRemoved:    {k.count(c, removedFirst, passedOver, notMeant) > 0, k.count(c, removedFirst) > 0 && !hasUsedUp},
			api.NoteStranded:   {},
		} {
			has := slices.ContainsFunc(s.Notes, func(n api.Note) bool { return n.Kind == kind })
			if (has && !n.isAllowed) || (!has && n.isNeeded && k.numFaults == 0) {
				k.fail("the note %s is there: %t, but the record says otherwise: %+v", kind, has, s)
			}
		}
	}
	numRefused := k.countIf(func(m *recordedMessage) bool { return m.isRefused })
	if has := strings.Contains(output, `"kind":"refused"`); has != (numRefused > 0) && (has || k.numFaults == 0) {
		k.fail("%d messages were refused, but explain has %s", numRefused, output)
	}
}

// A restart loses a server's counts, so only the upper bounds hold after a fault.
func (k *toolCheck) checkDropCounts() {
	got := make(map[string]int)
	for _, n := range k.nodes {
		var page struct {
			Accounts []struct{ Dropped map[string]int }
		}
		testutil.Check(k.t, json.Unmarshal(simserver.GetPage(n.server, "/dropz?acc=APP").Body.Bytes(), &page))
		for _, a := range page.Accounts {
			for reason, count := range a.Dropped {
				got[strings.Replace(reason, "expired", "stream_limits", 1)] += count
			}
		}
	}
	least, most := make(map[string]int), make(map[string]int)
	for _, c := range k.consumers {
		least["terminated"] += k.count(c, terminated)
		least["max_deliveries"] += k.count(c, givenUp, overdue)
		most["max_deliveries"] += k.countIf(c.hasUsedUp)
	}
	most["terminated"] = least["terminated"]
	least["stream_limits"] = k.countIf(func(m *recordedMessage) bool { return m.isRefused })
	most["stream_limits"] = least["stream_limits"] + (len(k.consumers)+len(k.streams))*k.countIf(func(m *recordedMessage) bool {
		return !m.isRefused && m.copies[origin].isGone && k.findTruth(m, k.streams...).mayHaveFailed
	})
	least["duplicate"] = k.countIf(func(m *recordedMessage) bool { return m.isTaken && !m.isRefused })
	most["duplicate"] = least["duplicate"] * (1 + k.numFaults) // a source starts again after its last stored message
	for reason, n := range most {
		if got[reason] > n || (k.numFaults == 0 && got[reason] < least[reason]) {
			k.fail("%d drops are counted as %s, want %d to %d", got[reason], reason, least[reason], n)
		}
	}
}

// spanCollector takes spans on a loopback port. The first element of a request's path names its sender.
type spanCollector struct {
	*httptest.Server

	mu      sync.Mutex
	ignored []string
	spans   []map[string]string // the attributes, and the "sender"
}

func newSpanCollector(t *testing.T) *spanCollector {
	c := new(spanCollector)
	c.Server = httptest.NewServer(c)
	c.Config.SetKeepAlivesEnabled(false) // the clock of a bubble stands still while one of its goroutines reads a socket
	t.Cleanup(c.Close)
	return c
}

// ignore drops the later spans of a killed server, whose goroutines go on for a while.
func (c *spanCollector) ignore(sender string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ignored = append(c.ignored, sender)
}

func (c *spanCollector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request collectorpb.ExportTraceServiceRequest
	var body io.Reader = r.Body
	if r.Header.Get("Content-Encoding") == "gzip" {
		body = testutil.Must(gzip.NewReader(body))
	}
	if err := proto.Unmarshal(testutil.Must(io.ReadAll(body)), &request); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	sender := strings.Split(r.URL.Path, "/")[1]
	if slices.Contains(c.ignored, sender) {
		return
	}
	for _, resource := range request.GetResourceSpans() {
		for _, s := range resource.GetScopeSpans()[0].GetSpans() {
			attributes := map[string]string{"sender": sender}
			for _, a := range s.GetAttributes() {
				attributes[strings.TrimPrefix(a.GetKey(), "messaging.")] = cmp.Or(a.GetValue().GetStringValue(), fmt.Sprint(a.GetValue().GetIntValue()))
			}
			c.spans = append(c.spans, attributes)
		}
	}
}

func (k *toolCheck) checkSpans() {
	k.collector.mu.Lock()
	defer k.collector.mu.Unlock()
	type key struct {
		isOfWatch bool
		id        string
		claim
	}
	counts := make(map[key]int)
	for _, s := range k.collector.spans {
		m, c := k.findMessage(s["destination.name"]), k.findConsumer(s["nats.consumer"])
		if m == nil || c == nil {
			continue
		}
		said := claim{consumer: s["nats.consumer"], what: trace.LifeType(s["nats.settled"]), client: s["nats.client.name"]}
		said.delivery, _ = strconv.ParseUint(s["nats.deliveries"], 10, 64) // 0 is unknown
		switch {
		case s["operation.name"] == "max_deliveries":
			said.what = trace.LifeMaxDeliveries
		case said.what == "undelivered":
			if !m.copies[c.stream].isGone || len(m.attempts[said.consumer]) > 0 {
				k.fail("the record denies the span %v", s)
			}
			continue
		case said.what == "" || said.what == "unknown":
			continue
		}
		k.checkClaim("a span of "+s["sender"], m, said)
		said.client = ""
		counts[key{s["sender"] == "watch", m.id, said}]++
	}
	for said := range counts {
		if counts[said] > 1 {
			k.fail("the span %+v is sent %d times", said, counts[said])
		}
	}
	for _, m := range k.messages {
		name := k.consumers[0].config.Durable
		for _, a := range m.attempts[name] {
			said := claim{consumer: name, what: a.answer, delivery: a.number}
			if k.numFaults == 0 && a.answer != trace.LifeTimeout && counts[key{false, m.id, said}] == 0 {
				k.fail("the servers send no span for %+v of %s", said, m.id)
			}
		}
	}
}
