package livepage

import (
	"sync/atomic"
	"time"
)

// renewInterval is how soon the page follows a trace destination that a reload or an account's JWT has added or changed.
const renewInterval = 10 * time.Second

// destinations holds the subscriptions to the accounts' trace destinations.
type destinations struct {
	watch Watcher
	into  *traceStore

	// Owned by the polling loop.
	stop    func()
	renewed time.Time

	generation atomic.Int64 // identifies the subscriptions whose traces count
}

// renew subscribes to the current destinations, unless it has done so lately. The old subscriptions end only after the new
// ones are in place, so that other servers see no gap in the interest.
func (d *destinations) renew() error {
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
