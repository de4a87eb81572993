package core

import (
	"bytes"
	"time"
)

// TimedAnswer is the time that a client of this server took to respond to a request that another server
// measures.
type TimedAnswer struct {
	Account   *Account
	Request   string // its reply subject
	Measurer  string // the name of the measuring server, a token of Request
	Responder *Conn
	Start     time.Time // when the responder was sent the request
	Total     time.Duration
}

// noteRequestTime records when the client is sent a request that another server
// measures.
func (c *Conn) noteRequestTime(reply []byte) {
	t := c.requestTimes.Load()
	if t == nil {
		c.requestTimes.CompareAndSwap(nil, new(requestTimes))
		t = c.requestTimes.Load()
	}
	t.Begin(reply)
}

// reportResponseTime reports how long the client took, if m is the response to a timed request.
func (c *Conn) reportResponseTime(t *requestTimes, m *Msg) {
	if !isLatencyReply(m.Subject) {
		return
	}
	began, found := t.End(m.Subject)
	if !found || c.broker.latencies == nil {
		return
	}
	tokens := bytes.Split(m.Subject, []byte("."))
	c.broker.latencies.Timed(&TimedAnswer{
		Account: m.Account, Request: string(m.Subject), Measurer: string(tokens[len(tokens)-2]), Responder: c,
		Start: began, Total: time.Since(began),
	})
}
