package jetstream

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// A stream that cannot be opened is offline: its data stays as it is until the operator has looked at it,
// requests about it fail with the reason, and publishers to its subjects get an error rather than no response.
// [J-68]

// offlineReason returns why a stream that exists is not served, "" if it is served or
// does not exist.
func (acc *account) offlineReason(name string) string {
	if err := acc.offlineError(name); err != nil {
		return err.Error()
	}
	return ""
}

// offlineError returns the error that took a stream offline, or nil.
func (acc *account) offlineError(name string) error {
	acc.mu.RLock()
	defer acc.mu.RUnlock()
	return acc.offline[name]
}

// takeOffline records that a stream is not served.
func (acc *account) takeOffline(name string, why error) {
	acc.mu.Lock()
	old := acc.offline[name]
	known := old != nil && old.Error() == why.Error() // the same text is logged once
	acc.offline[name] = why
	acc.mu.Unlock()
	if !known {
		acc.engine.log.Errorf("JetStream stream '%s > %s' is offline: %v", acc.name, name, why)
	}
	if !known && errors.Is(why, errTaken) {
		acc.reconcileLater(name) // it may have a successor
	}
}

// endOffline records that a stream is served, or removed.
func (acc *account) endOffline(name string) {
	acc.mu.Lock()
	defer acc.mu.Unlock()
	delete(acc.offline, name)
}

// unserved is a stream that could not be opened.
type unserved struct {
	name, dir string
	why       error
}

// refusePublishers subscribes to the subjects of offline streams and replies with an error. It runs
// after the other streams are open, because their subjects take precedence.
func (acc *account) refusePublishers(list []unserved) {
	for _, u := range list {
		name, why := u.name, acc.offlineReason(u.name)
		if why == "" { // a duplicate of another stream's directory
			continue
		}
		body := api.ErrStreamOfflineReason.With(why).AppendJSON([]byte(`{"error":`))
		body = fmt.Appendf(body, `,"stream":%s,"seq":0}`, api.QuoteJSON(name))
		if errors.Is(u.why, errTaken) { // the stream of that name is served elsewhere
			name = ""
		}
		for _, subj := range layout.SalvageSubjects(acc.engine.opts.FS, u.dir) {
			own := &api.StreamConfig{Name: name, Subjects: []string{subj}}
			if acc.overlaps(own) {
				continue // damage may have made it another stream's
			}
			sub, err := acc.core.Handle(subj, "", func(p *core.Publisher, sub *core.Subscription, m *core.Msg) bool {
				if acc.offlineReason(u.name) == "" || acc.overlaps(own) { // a stream serves the subject by now
					acc.engine.broker.Go("jetstream offline", func() { acc.core.Unhandle(sub) })
					return false
				}
				if len(m.Reply) > 0 {
					p.PublishAs(acc.core, bytes.Clone(m.Reply), nil, nil, nil, body)
				}
				return true
			})
			if err != nil {
				acc.engine.log.Errorf("JetStream stream '%s > %s': refuse publishers of %q: %v", acc.name, name, subj, err)
				continue
			}
			acc.subs = append(acc.subs, sub)
		}
	}
}
