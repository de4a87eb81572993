package drops

import (
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// [I-35]
func TestPurgeOvertakesRecordsOfDeletedStream(t *testing.T) {
	h := NewHistory()
	l := NewLedger("A", h)
	purged := time.Now().Add(-time.Minute)
	h.End("A", purged)
	l.Keep(Removed, Record{Time: purged.Add(-time.Millisecond), ID: "former tenant", RemovedBy: api.RemovedWithStream})
	l.Keep(Removed, Record{Time: purged.Add(time.Millisecond), ID: "next tenant", RemovedBy: api.RemovedWithStream})
	var ids []string
	for _, x := range search(t, h, "A", Query{}) {
		ids = append(ids, x.ID)
	}
	if len(ids) != 1 || ids[0] != "next tenant" {
		t.Errorf("the history has %q", ids)
	}
}
