package main

// Workloads of core NATS that measure how long each message takes.

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"time"
)

// requestReplyWorkload measures request-reply latency, with one responder and a fixed number of outstanding requests.
func requestReplyWorkload(outstanding int) workloadFunc {
	const inbox = "_INBOX.perf."
	return func(e *benchEnv, n int) (metricValues, error) {
		responder, err := e.dial(e.exitServer, "perf.svc")
		if err != nil {
			return nil, err
		}
		requester, err := e.dial(e.entryServer, inbox+"*")
		if err != nil {
			return nil, err
		}
		if err := errors.Join(e.awaitInterest(e.entryServer, e.exitServer), e.awaitInterest(e.exitServer, e.entryServer)); err != nil {
			return nil, err
		}
		go respond(responder)
		sent, latencies := make([]time.Time, 0, n), make([]time.Duration, 0, n)
		f, err := e.measureTasks(n, func() error {
			for len(latencies) < n {
				for len(sent) < min(n, len(latencies)+outstanding) {
					fmt.Fprintf(&requester.queued, "PUB perf.svc %s%d %d\r\n%s\r\n", inbox, len(sent), len(payload), payload)
					sent = append(sent, time.Now())
				}
				m, err := requester.next()
				if err != nil {
					return err
				}
				i, err := strconv.Atoi(string(bytes.TrimPrefix(m.subject, []byte(inbox))))
				if err != nil || i < 0 || i >= len(sent) || !bytes.Equal(m.data, payload) {
					return fmt.Errorf("unexpected response %q on %s", m.data, m.subject)
				}
				latencies = append(latencies, time.Since(sent[i]))
			}
			return nil
		})
		if err == nil {
			f.addLatencies(latencies)
		}
		return f, err
	}
}

// respond echoes requests until the connection ends.
func respond(c *conn) {
	for m, err := c.next(); err == nil; m, err = c.next() {
		fmt.Fprintf(&c.queued, "PUB %s %d\r\n%s\r\n", m.reply, len(m.data), m.data)
	}
}

// schedule gives the send time of each message of a steady load. Latencies count from the scheduled time, not the
// actual one, to avoid coordinated omission.
type schedule struct {
	first    time.Time
	interval time.Duration
}

func newSchedule(perSecond int) schedule {
	const headStart = 5 * time.Millisecond // time for the goroutines to start
	return schedule{time.Now().Add(headStart), time.Second / time.Duration(perSecond)}
}

func (s schedule) due(i int) time.Time { return s.first.Add(time.Duration(i) * s.interval) }

// await returns when message i is due.
func (s schedule) await(i int) {
	for wait := time.Until(s.due(i)); wait > 0; wait = time.Until(s.due(i)) {
		sleepPrecisely(wait)
	}
}

// fixedRateWorkload publishes to one subscriber on a schedule.
func fixedRateWorkload(perSecond int) workloadFunc {
	return func(e *benchEnv, n int) (metricValues, error) {
		sub, err := e.dial(e.exitServer, "perf.rate")
		if err != nil {
			return nil, err
		}
		pub, err := e.dial(e.entryServer)
		if err != nil {
			return nil, err
		}
		return e.measureFixedRate(pub, sub, pubLine("perf.rate", len(payload)), perSecond, n)
	}
}

// measureFixedRate writes an operation to pub n times on a schedule, and measures when each message reaches sub.
func (e *benchEnv) measureFixedRate(pub, sub *conn, operation string, perSecond, n int) (metricValues, error) {
	latencies := make([]time.Duration, n)
	plan := newSchedule(perSecond)
	send := func(i int) error {
		plan.await(i)
		pub.queued.WriteString(operation)
		// Overdue messages share a write, as in a client library. Otherwise the publisher's own backlog would be
		// measured.
		if i+1 < n && time.Until(plan.due(i+1)) <= 0 {
			return nil
		}
		return pub.write(pub.queued.Next(pub.queued.Len()))
	}
	receive := func(i int) error {
		_, err := sub.next()
		latencies[i] = time.Since(plan.due(i))
		return err
	}
	f, err := e.measureTasks(n, func() error { return repeat(n, send) }, func() error { return repeat(n, receive) })
	if err == nil {
		f.addLatencies(latencies)
		delete(f, rate)
	}
	return f, err
}
