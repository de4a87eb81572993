package jetstream

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// A stream that cannot be opened is offline. Its data is left untouched for the operator to inspect. API requests
// about the stream fail with the reason, and publishers to its subjects get an error rather than no response. [J-68]

// offlineReason returns why a stream is offline. It returns "" if the stream is served or does not exist.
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

// markStreamOffline records that a stream is not served.
func (acc *account) markStreamOffline(name string, why error) {
	acc.mu.Lock()
	old := acc.offline[name]
	// An error with the same text as the previous one is not logged again.
	known := old != nil && old.Error() == why.Error()
	acc.offline[name] = why
	acc.mu.Unlock()
	if !known {
		acc.engine.log.Errorf("JetStream stream '%s > %s' is offline: %v", acc.name, name, why)
	}
	if !known && errors.Is(why, errStreamConflict) {
		// The conflicting stream may be a newer one that supersedes this stream; the reconciler checks that.
		acc.reconcileLater(name)
	}
}

// clearOffline records that a stream is not offline any more, because it is served or has been removed.
func (acc *account) clearOffline(name string) {
	acc.mu.Lock()
	defer acc.mu.Unlock()
	delete(acc.offline, name)
}

// unopenedStream is a stream that could not be opened.
type unopenedStream struct {
	name, dir string
	err       error
}

// refusePublishesToOfflineStreams subscribes to the subjects of offline streams and replies to publishers with an
// error. It runs after the other streams have been opened, because the subjects of open streams take precedence.
func (acc *account) refusePublishesToOfflineStreams(list []unopenedStream) {
	for _, u := range list {
		name, why := u.name, acc.offlineReason(u.name)
		// An unopened directory may be a mere duplicate of an open stream's directory. That stream is not offline.
		if why == "" {
			continue
		}
		body := api.ErrStreamOfflineReason.With(why).AppendJSON([]byte(`{"error":`))
		body = fmt.Appendf(body, `,"stream":%s,"seq":0}`, api.QuoteJSON(name))
		// overlapsOtherStream, called below, skips the stream with the given name. But if this stream is offline because
		// of a conflict, its name may now belong to a different stream on another server. Clear the name, so that no
		// stream is skipped.
		if errors.Is(u.err, errStreamConflict) {
			name = ""
		}
		for _, subj := range layout.SalvageSubjects(acc.engine.opts.FS, u.dir) {
			own := &api.StreamConfig{Name: name, Subjects: []string{subj}}
			if acc.overlapsOtherStream(own) {
				// The subject was salvaged from damaged files, and the damage may have turned it into another
				// stream's subject.
				continue
			}
			sub, err := acc.core.AddHandler(subj, "", func(p *core.Publisher, sub *core.Subscription, m *core.Msg) bool {
				// Unsubscribe once this stream is back online, or another stream has taken the subject.
				if acc.offlineReason(u.name) == "" || acc.overlapsOtherStream(own) {
					acc.engine.broker.Go("jetstream offline", func() { acc.core.RemoveHandler(sub) })
					return false
				}
				if len(m.Reply) > 0 {
					p.PublishToUserSubject(acc.core, bytes.Clone(m.Reply), nil, nil, nil, body)
				}
				return true
			}, core.WithTraceOnly)
			if err != nil {
				acc.engine.log.Errorf("JetStream stream '%s > %s': refuse publishers of %q: %v", acc.name, name, subj, err)
				continue
			}
			acc.subs = append(acc.subs, sub)
		}
	}
}
