package events

import (
	"encoding/json"
	"time"

	"github.com/nats-io/nuid"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/trace"
)

// Destination is where the events of a followed message go.
type Destination struct {
	Subject string
	IsWatch bool // the subject is in the system account, and not in that of the stream
}

// Feed numbers the events that a stream's leader sends to one destination. [D-43]
type Feed struct {
	Destination
	NumMessages int   // how many followed messages use the feed
	SentAt      int64 // when it has last sent an event, on the stream's timeline Real

	id      string
	lastSeq uint64
}

// NewFeed returns a feed that has sent nothing yet.
func NewFeed(dest Destination) *Feed { return &Feed{Destination: dest, id: nuid.Next()} }

// accountOf returns the account of a destination, or nil if there is none.
func (r *LifecyclePublisher) accountOf(dest Destination) *core.Account {
	if dest.IsWatch {
		return r.Broker.SystemAccount()
	}
	return r.Account
}

// HasReader reports whether somebody subscribes to dest.
func (r *LifecyclePublisher) HasReader(dest Destination) bool {
	acc := r.accountOf(dest)
	return acc != nil && acc.HasInterest([]byte(dest.Subject))
}

// PublishToFeed sends l as the next event of f.
func (r *LifecyclePublisher) PublishToFeed(f *Feed, l trace.Life) {
	f.lastSeq++
	l.Account, l.Stream = r.Account.Name(), r.Stream
	l.Feed, l.FeedSeq = f.id, f.lastSeq
	r.publish(f.Destination, l)
}

// publish sends l to dest. An event that exceeds max_payload lists fewer consumers, or else is left out.
func (r *LifecyclePublisher) publish(dest Destination, l trace.Life) {
	acc, server := r.accountOf(dest), r.Broker.TraceServerInfo()
	if acc == nil || server == nil {
		return
	}
	var seq uint64 // a watch must leave no gaps in the numbers that publishers see
	var readers disclosure.Readers
	if !dest.IsWatch {
		seq = r.Broker.NextEventSeq()
		disclosure.ShowLifeToPublisher(&l)
		readers = r.selectReaders(dest.Subject)
	}
	l.Time = l.Time.UTC()
	subj := []byte(dest.Subject)
	limit := r.Publisher.MaxTraceBytes(acc, subj)
	body := encodeEvent(server, seq, l.Time, &l)
	for len(body) > limit && l.Matches != nil && len(l.Matches.Consumers) > 0 {
		all := l.Matches.Consumers
		kept := all[:len(all)/2]
		l.Matches = &trace.LifeMatches{Consumers: kept, Omitted: l.Matches.Omitted + len(all) - len(kept), IsWorkQueue: l.Matches.IsWorkQueue}
		body = encodeEvent(server, seq, l.Time, &l)
	}
	if len(body) > 0 && len(body) <= limit {
		r.Publisher.PublishToReaders(readers, acc, subj, body)
	}
}

// selectReaders returns who may get the events on a subject of the account. The operator has chosen the destination of
// sampled messages, and with it those who read it.
func (r *LifecyclePublisher) selectReaders(subj string) disclosure.Readers {
	if t := r.Account.Tracing(); t != nil && t.Dest == subj {
		return ""
	}
	return disclosure.NewReaders(r.Domain, r.Stream)
}

// encodeEvent returns the message for l, or nil if its time is beyond the year 9999.
func encodeEvent(server *trace.Server, seq uint64, now time.Time, l *trace.Life) []byte {
	text, err := json.Marshal(l)
	if err != nil {
		return nil
	}
	body := server.AppendJSON([]byte(`{"server":`), seq, now)
	return append(append(append(body, `,"js":`...), text...), '}')
}
