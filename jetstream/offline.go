package jetstream

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// A stream that cannot be opened is offline: its data stays as it is until the operator
// has looked at it, calls about it are answered with the reason, and publishers of a
// stream's subjects are refused rather than left without an answer. [J-68]

// offlineReason returns why a stream that exists is not served, "" if it is served or
// does not exist.
func (t *tenant) offlineReason(name string) string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.offline[name]
}

// takeOffline notes that a stream is not served.
func (t *tenant) takeOffline(name string, why error) {
	t.mu.Lock()
	known := t.offline[name] == why.Error()
	t.offline[name] = why.Error()
	t.mu.Unlock()
	if !known {
		t.engine.log.Errorf("JetStream stream '%s > %s' is offline: %v", t.name, name, why)
	}
	if sh := t.engine.shared.Load(); sh != nil && !known && errors.Is(why, errTaken) {
		sh.reconciler.Add(meta.Key{Account: t.name, Stream: name}) // it may have a successor
	}
}

// endOffline notes that a stream is served, or gone.
func (t *tenant) endOffline(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.offline, name)
}

// unserved is a stream that could not be opened.
type unserved struct {
	name, dir string
	why       error
}

// refusePublishers subscribes to the subjects of offline streams and replies with an error. It runs
// after the other streams are open, because their subjects take precedence.
func (t *tenant) refusePublishers(list []unserved) {
	for _, u := range list {
		name, why := u.name, t.offlineReason(u.name)
		if why == "" { // a copy
			continue
		}
		body := api.ErrStreamOfflineReason.With(why).AppendJSON([]byte(`{"error":`))
		body = fmt.Appendf(body, `,"stream":%s,"seq":0}`, api.QuoteJSON(name))
		if errors.Is(u.why, errTaken) { // the stream of that name is served elsewhere
			name = ""
		}
		for _, subj := range layout.SalvageSubjects(t.engine.opts.FS, u.dir) {
			own := &api.StreamConfig{Name: name, Subjects: []string{subj}}
			if t.overlaps(own) {
				continue // damage may have made it another stream's
			}
			sub, err := t.account.Handle(subj, "", func(p *core.Publisher, sub *core.Subscription, m *core.Msg) bool {
				if t.offlineReason(u.name) == "" || t.overlaps(own) { // a stream serves the subject by now
					t.engine.broker.Go("jetstream offline", func() { t.account.Unhandle(sub) })
					return false
				}
				if len(m.Reply) > 0 {
					p.PublishAs(t.account, bytes.Clone(m.Reply), nil, nil, nil, body)
				}
				return true
			})
			if err != nil {
				t.engine.log.Errorf("JetStream stream '%s > %s': refuse publishers of %q: %v", t.name, name, subj, err)
				continue
			}
			t.subs = append(t.subs, sub)
		}
	}
}
