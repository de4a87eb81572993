package livepage

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/internal/trace/watch"
	"github.com/midge-nats/midge/internal/ui/tracepage"
)

// maxSampleBytes limits the total size of the standing watches' results that are decoded for one view, which bounds the
// CPU time for decoding. The limit is doubled for failed messages, so that successful ones cannot crowd them out.
const maxSampleBytes = 64 << 10

// receiveSample queues the result of a standing watch. It is decoded when the next view is built. [D-26]
func (t *traceStore) receiveSample(result []byte) {
	limit := maxSampleBytes
	if bytes.Contains(result, []byte(`"failed":true`)) { // cannot match inside a JSON string, where quotes are escaped
		limit *= 2
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sampleBytes >= limit || len(result) > 2*maxSampleBytes || len(t.samples) == maxQueuedTraces {
		t.skipped++
		return
	}
	t.samples, t.sampleBytes = append(t.samples, bytes.Clone(result)), t.sampleBytes+len(result)
}

// addSamples decodes the queued results and adds them to the traced messages.
func (t *traceStore) addSamples() {
	for _, body := range t.samples {
		if m := decodeSample(body); m != nil {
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
	m := &tracedMessage{sample: root, response: r.Response, strayQuery: r.StrayQuery(), account: cmp.Or(r.AccountName, r.Account), traceparent: traceparentOf(root.Message)}
	for _, p := range parts {
		removeHeaders(p)
		m.bytes += p.Memory()
	}
	m.view = m.summarize()
	m.view.Source, m.view.Duration = "watch", float64(r.Duration)/float64(time.Millisecond)
	if !r.HasDuration() {
		m.view.Duration = 0
	}
	if r.Failed && !m.view.Lost { // some drops leave no event in a trace
		for _, reason := range r.Drops {
			m.view.Errors = append(m.view.Errors, tracepage.SanitizeText(reason))
			m.view.Text += " A copy was dropped: " + drops.Explain(reason) + "."
		}
	}
	if v := r.Response; v.HasFailed() && v.Outcome != watch.NoResponders {
		m.view.Errors = append(m.view.Errors, tracepage.SanitizeText("response "+string(v.Outcome)))
	}
	m.view.Lost = r.Failed
	return m
}

// isSupersededByFullTrace reports whether m is an opaque trace of a message whose full trace is also in the store. An opaque
// domain publishes the opaque trace to the account's trace destination, and may report the full path separately. An
// opaque trace is recognized by its empty server ID. [D-6] [D-11]
func (t *traceStore) isSupersededByFullTrace(m *tracedMessage) bool {
	return m.sample == nil && m.parts[""].Server.ID == "" && slices.ContainsFunc(t.messages, func(o *tracedMessage) bool {
		return o.sample != nil && o.traceparent == m.traceparent && o.view.Subject == m.view.Subject
	})
}
