package file

import (
	"errors"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
)

// A scan leaves each subject its newest messages, also if a subject exceeds the limit only after the scan has passed
// its oldest message.
func TestTrimScanKeepsNewestMessages(t *testing.T) {
	const maxMsgs, late, added = 2, 5, 160
	s := openGrownStore(t, Options{})
	s.remove(late + 2*grownSubjects)
	s.remove(late + 3*grownSubjects)
	scan := s.PlanTrimScan(maxMsgs)
	if scan == nil || s.ContinueTrimScan(scan, 100, time.Time{}) || s.State().Messages != grownMessages-102 {
		t.Fatalf("the first step of %+v has left %d messages", scan, s.State().Messages)
	}
	s.must(s.Commit(1))
	s.put(added)
	for !s.ContinueTrimScan(scan, 4096, time.Time{}) {
		s.must(s.Commit(1))
	}
	if left := s.State().Messages; left > maxMsgs*grownSubjects+added {
		t.Errorf("the scan has left %d messages", left)
	}
	for from, more := uint32(0), true; more; {
		from, more = s.TrimSubjects(maxMsgs, from, 4096)
	}
	s.must(s.Commit(1))
	s.reopen()
	var m store.Record
	for seq := uint64(1); seq <= grownMessages+added; seq++ {
		isKept := seq > 2*grownSubjects+added
		if seq%grownSubjects == late {
			isKept = seq == late+grownSubjects || seq == late+grownMessages
		}
		if err := s.Load(seq, &m); (err == nil) != isKept {
			t.Fatalf("message %d: %v, want it kept: %v", seq, err, isKept)
		}
	}
}

// A lowered limit does not search the indexes for each of many messages, and does not scan the stream for a few.
func TestLoweredSubjectLimitScansOnlyForManyMessages(t *testing.T) {
	s := openGrownStore(t, Options{CacheBytes: 1})
	s.put(160)
	if scan := s.PlanTrimScan(4); scan != nil {
		t.Errorf("160 messages are removed by the scan %+v", scan)
	}
	_, calls := s.countIndexReads(func() { s.must(errors.Join(s.SetLimits(store.Limits{MaxMsgsPerSubject: 2}), s.Commit(1))) })
	if left := s.State().Messages; left != 2*grownSubjects || calls > grownSubjects/10 {
		t.Errorf("%d messages are left after %d reads of indexes", left, calls)
	}
}
