package otel

import "time"

// quietPeriod is how long the exporter must go without dropping a message before it logs that the drops have ended.
const quietPeriod = 10 * time.Second

// dropPeriod tracks a period in which messages are dropped from the export, because they exceed the rate limit or the
// queue is full. The period is logged once when it starts and once when it ends. [O-34]
type dropPeriod struct {
	nextCheck   <-chan time.Time  // fires at the next check; nil outside a period of drops
	startCounts [numResults]int64 // message counts at the start of the period
	lastCounts  [numResults]int64 // counts at the last check
}

func (x *Exporter) loadMessageCounts() (list [numResults]int64) {
	for i := range list {
		list[i] = x.messageCounts[i].Load()
	}
	return list
}

// begin starts a period of drops and logs a warning, unless a period is already under way.
func (t *dropPeriod) begin(x *Exporter) {
	if t.nextCheck != nil {
		return
	}
	now := x.loadMessageCounts()
	if now[overRateLimit] > t.lastCounts[overRateLimit] {
		x.log.Warnf(`Some traced messages are not exported: an account has more of them in a second than "limit" in "otlp" allows`)
	} else {
		x.log.Warnf("Some traced messages are not exported: too many spans wait for the collector")
	}
	t.startCounts, t.lastCounts = t.lastCounts, now
	t.nextCheck = time.After(quietPeriod)
}

// endIfQuiet ends the period of drops if no message was dropped since the last check. Otherwise it schedules another
// check.
func (t *dropPeriod) endIfQuiet(x *Exporter) {
	now := x.loadMessageCounts()
	quiet := now[overRateLimit] == t.lastCounts[overRateLimit] && now[queueFull] == t.lastCounts[queueFull]
	t.lastCounts = now
	if !quiet {
		t.nextCheck = time.After(quietPeriod)
		return
	}
	t.nextCheck = nil
	x.log.Noticef("All traced messages are exported again; left out: %d over the limit, %d because the queue was full",
		now[overRateLimit]-t.startCounts[overRateLimit], now[queueFull]-t.startCounts[queueFull])
}
