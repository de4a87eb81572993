package livepage

import (
	"sync/atomic"
	"time"
)

// renewInterval is how often the subscriptions to trace destinations are renewed. Renewing picks up the destinations
// that a reload or an updated account JWT has added or changed.
const renewInterval = 10 * time.Second

// traceDestSubscriptions holds the subscriptions to the accounts' trace destinations.
type traceDestSubscriptions struct {
	watch TraceWatcher
	into  *traceStore

	// Owned by the polling loop.
	stop    func()
	renewed time.Time

	generation atomic.Int64 // identifies the current subscriptions; traces from older ones are ignored
}

// renew subscribes to the current destinations, at most once per renewInterval. The old subscriptions end only after
// the new ones are in place, so that other servers keep forwarding traces.
func (d *traceDestSubscriptions) renew() error {
	if time.Since(d.renewed) < renewInterval {
		return nil
	}
	next := d.generation.Load() + 1
	stop, err := d.watch(func(account string, body []byte, encoding string) {
		if d.generation.Load() == next {
			d.into.receive(account, body, encoding)
		}
	})
	if err != nil {
		return err
	}
	d.generation.Store(next)
	if d.stop != nil {
		d.stop()
	}
	d.stop, d.renewed = stop, time.Now()
	return nil
}
