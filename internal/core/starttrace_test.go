package core

import "testing"

// No sender, not even another server, may use a gateway reply subject as a trace destination. Such a message is
// dropped. [T-14] [T-15]
func TestReservedTraceDestinations(t *testing.T) {
	b := newBench(t)
	for _, kind := range []Kind{KindClient, KindRoute, KindGateway, KindLeafHub, KindLeafSpoke} {
		c := b.join(kind, "")
		for dest, want := range map[string]bool{"_GR_.abcdef.x": false, "_GR_.x": false, "$GR.x": false, "traces": true, "_R_.x": true} {
			p := c.Publisher()
			m := p.PushFrame()
			m.Account, m.Subject = c.Account(), []byte("a")
			m.SetContent([]byte("NATS/1.0\r\nNats-Trace-Dest: "+dest+"\r\n\r\n"), nil)
			if goes := c.StartTrace(m, TraceOptions{}); goes != want || (m.Trace != nil) != want {
				t.Errorf("%v, trace to %s: it goes on %v, want %v", kind, dest, goes, want)
			}
			p.PopFrame()
		}
	}
}
