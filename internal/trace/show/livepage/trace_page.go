package livepage

// This file serves the trace page of one message, which the live page shows in an iframe.

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

var errTraceEvicted = errors.New("this trace is no longer available: newer ones have replaced it")

// serveTrace returns the handler for trace pages. The parameter "id" selects a message of the list, and "kept" one in a
// server's history.
func (h *viewBroadcaster) serveTrace(slots lookupSlots) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var page bytes.Buffer
		err, query := errTraceEvicted, r.URL.Query()
		if query.Has("kept") {
			err = slots.run(r, func() error { return h.writeKeptTrace(r.Context(), &page, query.Get("kept")) })
		} else if kept := h.collected.Load(); kept != nil {
			m, report := kept.traces.findMessage(query.Get("id"))
			if m != nil && m.strayQuery != nil {
				err = slots.run(r, func() error { return h.writeSample(r.Context(), &page, m, report) })
			} else if m != nil {
				err = tracepage.HTML(&page, report)
			}
		}
		writeIframePage(w, &page, tracepage.ContentSecurityPolicy(), err)
	}
}

// findMessage returns the listed message with the given ID and the data of its page, or nil.
func (t *traceStore) findMessage(id string) (*tracedMessage, *tracepage.Report) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.removeErased() // no view is built while no page is open
	i := slices.IndexFunc(t.messages, func(m *tracedMessage) bool { return strconv.FormatInt(m.id, 10) == id })
	if i < 0 || t.messages[i].view == nil {
		return nil, nil
	}
	m := t.messages[i]
	report := m.report()
	report.Timeline, _ = t.buildTimeline(m, time.Now())
	return m, report
}

// writeKeptTrace renders the trace page for the result of a standing watch that a server's history has under the given
// key.
func (h *viewBroadcaster) writeKeptTrace(ctx context.Context, page *bytes.Buffer, key string) error {
	x, err := h.findRecord(ctx, h.latestSnapshot(), key, true)
	if err != nil {
		return err
	}
	if x != nil {
		if m := decodeSample(x.Result); m != nil {
			return h.writeSample(ctx, page, m, m.report())
		}
	}
	return errTraceEvicted
}

// writeSample renders the trace page for the result of a watch. For an unanswered request, it looks for a
// response that has gone elsewhere, as midge trace watch does. [I-1] [I-41]
func (h *viewBroadcaster) writeSample(ctx context.Context, page *bytes.Buffer, m *tracedMessage, report *tracepage.Report) error {
	if m.strayQuery != nil {
		now, response := h.latestSnapshot(), *m.response
		err := h.searchHistories(ctx, now, historyRequest{Query: *m.strayQuery}, func(x *record) {
			response.Stray = &drops.Item{Account: now.accountName(x.Account), Entry: x.Entry}
			response.Stray.Server = x.server.Name
		})
		if err != nil {
			return err
		}
		report.Response = &response
	}
	return tracepage.HTML(page, report)
}
