package spans

import (
	"strings"
	"time"

	"github.com/midge-nats/midge/trace"
)

// The attributes that say what a message waited for in a stream. [D-30]
const (
	turnWaitKey     = "messaging.nats.wait.turn_ns"
	diskWaitKey     = "messaging.nats.wait.disk_ns"
	majorityWaitKey = "messaging.nats.wait.majority_ns"
	replicasKey     = "messaging.nats.replicas"
)

// addStreamDetail adds attributes for the sequence number, wait times and replicas in d. Unset fields are skipped.
func (a *attributes) addStreamDetail(d *trace.StreamDetail) {
	if d.Seq != 0 {
		a.addInt(streamSeqKey, int64(d.Seq))
	}
	a.addWait(turnWaitKey, d.TurnWait)
	a.addWait(diskWaitKey, d.DiskWait)
	a.addWait(majorityWaitKey, d.MajorityWait)
	a.addString(replicasKey, strings.Join(d.Replicas.List(), ","))
}

func (a *attributes) addWait(key string, d time.Duration) {
	if d > 0 {
		a.addInt(key, d.Nanoseconds())
	}
}
