package jetstream

import (
	"time"
)

const (
	maintenanceTick     = time.Second
	defaultSyncInterval = 2 * time.Minute
)

// runMaintenance calls maintain each second with the number of the tick, and sync at each syncInterval (two
// minutes if that is not set), until stop is closed. It also releases the memory that a burst has left.
func runMaintenance(stop <-chan struct{}, syncInterval time.Duration, maintain func(tick int), sync func()) {
	if syncInterval <= 0 {
		syncInterval = defaultSyncInterval
	}
	ticks, syncs := time.NewTicker(maintenanceTick), time.NewTicker(syncInterval)
	defer ticks.Stop()
	defer syncs.Stop()
	var collector garbageCollector
	for tick := 0; ; {
		select {
		case <-stop:
			return
		case <-ticks.C:
			tick++
			maintain(tick)
			collector.collect() // after the streams have dropped their buffers
		case <-syncs.C:
			sync()
		}
	}
}
