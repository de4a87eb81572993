package drops

import "testing"

// The details are those of version 0.6.0.
func TestReadOldDetail(t *testing.T) {
	for _, c := range []struct {
		reason Reason
		want   Record
	}{
		{Duplicate, Record{Detail: "it has the subject and payload of the original", Comparison: DuplicateSame}},
		{Duplicate, Record{Detail: "its payload differs from the original's", Comparison: DuplicateOtherPayload}},
		{Expired, Record{Seq: 1, Detail: "max_age", RemovedBy: "max_age"}},
		{Expired, Record{Seq: 1, Detail: "its acknowledgement came after that, so it is not lost", IsLateAck: true}},
		{LinkDown, Record{Detail: "the link carried only the system account", IsOnSystemLink: true}},
		{StreamLimits, Record{
			Detail: "message size exceeds maximum allowed: max_msg_size is 5, and it has 9 bytes with its headers", ErrorKind: maxMsgSize, MaxMsgSize: 5,
		}},
		{StreamLimits, Record{Detail: "maximum messages exceeded", ErrorKind: "max_msgs"}},
		{StreamLimits, Record{Detail: "insufficient resources: the server's disk is full", ErrorKind: DiskFull}},
		{StreamRefused, Record{Detail: "wrong last msg ID: a: its Nats-Expected-Last-Msg-Id is another", ErrorKind: wrongLast, LastID: "a"}},
	} {
		e := Entry{Reason: c.reason.String(), Record: Record{Seq: c.want.Seq, Detail: c.want.Detail}}
		e.ReadOldDetail()
		if e.Record != c.want {
			t.Errorf("got %+v, want %+v", e.Record, c.want)
		}
	}
}
