package spans

import (
	"strings"
	"time"

	"github.com/midge-nats/midge/trace"
)

// The attribute keys that show where a stream spent time while it stored a message. [D-30]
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
	a.addDuration(turnWaitKey, d.TurnWait)
	a.addDuration(diskWaitKey, d.DiskWait)
	a.addDuration(majorityWaitKey, d.MajorityWait)
	a.addString(replicasKey, strings.Join(d.Replicas.List(), ","))
}

func (a *attributes) addDuration(key string, d time.Duration) {
	if d > 0 {
		a.addInt(key, d.Nanoseconds())
	}
}
