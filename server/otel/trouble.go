package otel

import "time"

// calm is the time without a refused message after which a trouble is over.
const calm = 10 * time.Second

// trouble is a period in which messages are not exported, because they exceed the rate limit or the queue is
// full. It is logged once when it starts and once when it ends. [O-34]
type trouble struct {
	check  <-chan time.Time // when to check again, nil without trouble
	before [results]int64   // counts when it began
	last   [results]int64   // counts at the last check
}

func (x *Exporter) counts() (list [results]int64) {
	for i := range list {
		list[i] = x.messages[i].Load()
	}
	return list
}

func (t *trouble) begin(x *Exporter) {
	if t.check != nil {
		return
	}
	now := x.counts()
	if now[overLimit] > t.last[overLimit] {
		x.log.Warnf(`Some traced messages are not exported: an account has more of them in a second than "limit" in "otlp" allows`)
	} else {
		x.log.Warnf("Some traced messages are not exported: too many spans wait for the collector")
	}
	t.before, t.last = t.last, now
	t.check = time.After(calm)
}

// endIfQuiet ends the trouble if nothing was refused for a while.
func (t *trouble) endIfQuiet(x *Exporter) {
	now := x.counts()
	quiet := now[overLimit] == t.last[overLimit] && now[queueFull] == t.last[queueFull]
	t.last = now
	if !quiet {
		t.check = time.After(calm)
		return
	}
	t.check = nil
	x.log.Noticef("All traced messages are exported again; left out: %d over the limit, %d because the queue was full",
		now[overLimit]-t.before[overLimit], now[queueFull]-t.before[queueFull])
}
