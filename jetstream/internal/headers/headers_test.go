package headers

import "testing"

// A header without a value counts as absent, as on nats-server. The exception is an empty time zone, which is kept so
// that it can be reported as an error. [J-22] [J-100]
func TestEmptyHeaders(t *testing.T) {
	var h Publish
	h.Parse(
		[]byte("NATS/1.0\r\nNats-Msg-Id: \r\nNats-Expected-Stream:\r\nNats-Rollup:  \r\nNats-Expected-Last-Sequence:  3\r\nNats-Schedule-Time-Zone:\r\n\r\n"))
	if h.MsgID != nil || h.ExpectedStream != nil || h.Rollup != nil {
		t.Errorf("empty headers count: %q %q %q", h.MsgID, h.ExpectedStream, h.Rollup)
	}
	if string(h.ExpectedLastSeq) != "3" || h.ScheduleZone == nil {
		t.Errorf("last sequence %q, time zone %q", h.ExpectedLastSeq, h.ScheduleZone)
	}
}
