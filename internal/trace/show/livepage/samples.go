package livepage

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

// maxSampleBytes limits the total size of the standing watches' results that are decoded for one view, which bounds the
// CPU time for decoding. The results of delivered messages may fill only half, so that they cannot crowd out failures.
const (
	maxSampleBytes          = 128 << 10
	maxDeliveredSampleBytes = maxSampleBytes / 2
)

// isFailedResult reports whether an encoded watch.Result has Failed set, without the cost of decoding it. The pattern
// cannot match inside a JSON string, where quotes are escaped.
func isFailedResult(result []byte) bool { return bytes.Contains(result, []byte(`"failed":true`)) }

// receiveSample queues the result of a standing watch, or a lifecycle event of its message. It is decoded when the next
// view is built. [D-26]
func (t *traceStore) receiveSample(result []byte) {
	limit := maxDeliveredSampleBytes
	if isFailedResult(result) {
		limit = maxSampleBytes
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if isLifeEvent(result) {
		t.followed.receive(result)
		return
	}
	if t.sampleBytes >= limit || len(result) > maxSampleBytes || len(t.samples) == maxQueuedTraces {
		t.skipped++
		return
	}
	t.samples, t.sampleBytes = append(t.samples, rawBody{bytes.Clone(result), time.Now()}), t.sampleBytes+len(result)
}

// addSamples decodes the queued results and adds them to the traced messages.
func (t *traceStore) addSamples() {
	for _, raw := range t.samples {
		if m := decodeSample(raw.body); m != nil {
			m.arrival = raw.arrival
			t.addMessage(m)
		} else {
			t.skipped++
		}
	}
	t.samples, t.sampleBytes = nil, 0
}

// decodeSample returns the message of a watch's result, or nil if the result has no valid trace.
func decodeSample(body []byte) *tracedMessage {
	var r watch.Result
	if json.Unmarshal(body, &r) != nil {
		return nil
	}
	root, parts := r.Tree()
	if root == nil {
		return nil
	}
	r.Response.AddCause(root)
	m := &tracedMessage{
		sample: root, response: r.Response, strayQuery: r.StrayQuery(), account: cmp.Or(r.AccountName, r.Account), traceparent: traceparentOf(root.Message),
	}
	if ids := root.Message.Request.Header[drops.IDHeader]; len(ids) > 0 {
		m.msgID = ids[0]
	}
	m.rawResult, m.bytes = body, len(body)
	for _, p := range parts {
		removeHeaders(p)
		m.bytes += p.Memory()
	}
	r.Traces = nil
	m.result, m.followID = &r, r.FollowID
	m.view = m.summarize(nil)
	return m
}

// addResult adds what only the result of a watch tells.
func (v *TraceView) addResult(r *watch.Result) {
	v.Source, v.Duration = "watch", float64(r.Duration)/float64(time.Millisecond)
	if !r.HasDuration() {
		v.Duration = 0
	}
	if f := outcome.JudgeWatchedWay(r); f.Code != 0 && !v.Lost { // some drops leave no event in a trace
		v.Status = outcome.Worse(v.Status, f.Status())
		for _, reason := range outcome.ListFailureReasons(r) {
			v.Errors = append(v.Errors, tracepage.SanitizeText(reason))
			v.Text += " A copy was dropped: " + drops.Explain(reason) + "."
		}
	}
	if code := outcome.JudgeResponse(r.Response); code == outcome.ServiceError {
		v.Errors = append(v.Errors, code.Label())
	} else if code == outcome.NoResponse && r.Response.Outcome != watch.NoResponders {
		v.Errors = append(v.Errors, tracepage.SanitizeText("response "+string(r.Response.Outcome)))
	}
	v.Lost = r.Failed || v.Status == outcome.Failed
}

// isSupersededByFullTrace reports whether m is an opaque trace of a message whose full trace is also in the store. An
// opaque domain publishes the opaque trace to the account's trace destination, and may report the full path separately.
// An opaque trace is recognized by its empty server ID. [D-6] [D-11]
func (t *traceStore) isSupersededByFullTrace(m *tracedMessage) bool {
	return m.sample == nil && m.parts[""].Server.ID == "" && slices.ContainsFunc(t.messages, func(o *tracedMessage) bool {
		return o.sample != nil && o.traceparent == m.traceparent && o.view.Subject == m.view.Subject
	})
}
