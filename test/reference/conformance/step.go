package conformance

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// rawGraceMillis is how long raw connections are watched for unexpected lines after the last step. They cannot be
// flushed with a PING. On a busy host the wait may miss such a line, but it never fails a correct server.
const rawGraceMillis = 50

// beginStep notes that step i starts now, and returns it.
func (r *scenarioRun) beginStep(i int) step {
	steps := r.scenario.Steps
	r.activity = fmt.Sprintf("step %d (%s)", i+1, steps[i].title())
	r.nextStepStart = time.Time{}
	if i+1 < len(steps) && steps[i+1].AfterMillis > 0 {
		r.nextStepStart = time.Now().Add(duration(steps[i+1].AfterMillis))
	}
	return steps[i]
}

// runStep runs a step, and returns its outcome as soon as the expected events have arrived.
//
// To detect unexpected events, it then flushes the links with a probe message, and each connection with a PING. An
// event that arrives even later fails the next step.
func (r *scenarioRun) runStep(st step, want expectation) outcome {
	var direct outcome
	if st.onlyReads() && !st.Ignore {
		direct = r.repeatReadUntilExpected(st, want)
	} else {
		direct = r.retryStepWhileLeaderless(st, want)
	}
	r.awaitStepProcessed(st)
	r.inbox.await(want.minEventCount(), waitTimeout+duration(st.RecordMillis))
	return r.collectOutcome(st, direct, want.minEventCount())
}

// retryStepWhileLeaderless runs a step, and retries while JetStream refuses it for lack of a leader. A cluster on a
// busy host may hold an election at any time.
func (r *scenarioRun) retryStepWhileLeaderless(st step, want expectation) (direct outcome) {
	poll(waitTimeout, func() bool {
		direct = r.performAction(st)
		result := direct["result"]
		return !equal(asObject(result)["error.err_code"], errCodeUnavailable) || want.allowsResult(result)
	})
	return direct
}

// repeatReadUntilExpected repeats a read-only step until it has the expected outcome. Counters, mirrors and followers
// may lag behind the responses that a client has received.
func (r *scenarioRun) repeatReadUntilExpected(st step, want expectation) (direct outcome) {
	poll(waitTimeout, func() bool {
		if direct != nil && st.Request != nil {
			r.forgetLastRequest()
		}
		direct = r.performAction(st)
		if st.Request == nil {
			return want.allowsResult(direct["result"])
		}
		return !r.inbox.await(want.minEventCount(), waitTimeout) || want.diff(r.buildOutcome(direct, r.inbox.peek())) == ""
	})
	return direct
}

// awaitStepProcessed waits until the servers have processed a step's input, and until the step's own wait conditions
// hold.
func (r *scenarioRun) awaitStepProcessed(st step) {
	r.flushAll()
	r.awaitLinks(st.Ready)
	r.awaitInterest(st.Interest)
	if !st.onlyReads() {
		r.probeInterest()
	}
	sleepMillis(st.WaitMillis)
}

// collectOutcome waits for the expected number of events, and takes all events since the previous step.
func (r *scenarioRun) collectOutcome(st step, direct outcome, expected int) outcome {
	sleepMillis(st.QuietMillis)
	r.flushAll()
	if st.Log != nil {
		r.server(st.Log.Server).advanceLogOffset()
	}
	events := r.inbox.popEvents(expected, r.nextStepStart)
	if st.Ignore {
		return outcome{"step": st.title(), "ignored": true}
	}
	return r.buildOutcome(direct, events)
}

// lateEvents returns what arrives after the last step.
func (r *scenarioRun) lateEvents() outcome {
	if slices.ContainsFunc(slices.Collect(maps.Values(r.conns)), func(c *client) bool { return c.spec.Raw && !isClosed(c.ended) }) {
		sleepMillis(rawGraceMillis)
	}
	r.probeInterest()
	r.flushAll()
	return r.buildOutcome(outcome{}, r.inbox.peek())
}

// performAction performs a step's action and returns its direct result, without asynchronous events.
func (r *scenarioRun) performAction(st step) outcome {
	direct := outcome{"step": st.title()}
	switch {
	case st.Connect != nil:
		if err := r.connect(*st.Connect); err != nil {
			direct["refused"] = r.refusalReason(err)
		}
	case st.Close != "":
		r.check(r.conn(st.Close).close())
		delete(r.conns, st.Close)
	case len(st.Sub) > 0:
		for _, spec := range st.Sub {
			r.subscribe(spec)
		}
	case st.Unsub != nil:
		r.unsubscribe(*st.Unsub)
	case st.Pub != nil:
		r.publish(*st.Pub)
	case st.Request != nil:
		r.request(*st.Request)
	case st.Raw != nil:
		r.sendRaw(*st.Raw)
	case st.Pause != "":
		r.conn(st.Pause).stopReading()
	case st.WaitJS != "":
		r.awaitJetStream(r.conn(st.WaitJS))
	case st.Leader != nil:
		r.awaitLeader(*st.Leader)
	case len(st.Up) > 0:
		r.start(st.Up)
	case st.Reload != nil:
		r.reload(*st.Reload)
	default:
		if result := r.performQuery(st); result != nil {
			direct["result"] = result
		}
	}
	return direct
}

// performQuery performs a step that yields a value, such as an API request, and returns the value for the outcome.
func (r *scenarioRun) performQuery(st step) any {
	switch {
	case st.JS != nil:
		return r.requestJetStream(*st.JS, st.Until, st.onlyReads())
	case st.Monitor != nil:
		return r.queryMonitor(*st.Monitor, st.Until)
	case st.HTTP != nil:
		return r.awaitCondition(st.Until, func() (any, error) { return r.requestHTTP(*st.HTTP), nil })
	case st.Log != nil:
		return r.readNewLogLines(*st.Log)
	case st.File != nil:
		return r.matchingFiles(*st.File, 0)
	case st.Signal != nil:
		return r.signal(*st.Signal)
	case st.CLI != nil:
		return r.runCommand(*st.CLI)
	}
	return nil
}
