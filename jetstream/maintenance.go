package jetstream

import (
	"time"
)

const (
	maintenanceTick     = time.Second
	defaultSyncInterval = 2 * time.Minute
)

// syncPeriod returns the time between two periodic syncs.
func (o *Options) syncPeriod() time.Duration {
	if o.SyncInterval <= 0 {
		return defaultSyncInterval
	}
	return o.SyncInterval
}

// runMaintenance runs periodic work until the stop channel is closed. It calls maintain(tick) every second, and sync()
// every syncInterval. It also returns memory to the operating system after a burst of allocations.
func runMaintenance(stop <-chan struct{}, syncInterval time.Duration, maintain func(tick int), sync func()) {
	ticks, syncs := time.NewTicker(maintenanceTick), time.NewTicker(syncInterval)
	defer ticks.Stop()
	defer syncs.Stop()
	var collector memoryReleaser
	for tick := 0; ; {
		select {
		case <-stop:
			return
		case <-ticks.C:
			tick++
			maintain(tick)
			// Release memory after the call of maintain, because that call makes the streams drop their idle buffers.
			collector.releaseIfDue()
		case <-syncs.C:
			sync()
		}
	}
}
