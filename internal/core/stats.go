package core

import (
	"sync/atomic"

	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// Traffic counts messages and their total size in bytes, including headers.
type Traffic struct{ Msgs, Bytes int64 }

func (t *Traffic) add(bytes int) {
	t.Msgs++
	t.Bytes += int64(bytes)
}

// addMany adds several messages and their total size.
func (t *Traffic) addMany(msgs, bytes int) {
	t.Msgs += int64(msgs)
	t.Bytes += int64(bytes)
}

// atomicTraffic is like Traffic, but is safe for concurrent use.
type atomicTraffic struct{ msgs, bytes atomic.Int64 }

func (t *atomicTraffic) add(d Traffic) {
	t.msgs.Add(d.Msgs)
	t.bytes.Add(d.Bytes)
}

func (t *atomicTraffic) load() Traffic { return Traffic{t.msgs.Load(), t.bytes.Load()} }

// inOutTraffic counts the traffic that this server has received (in) and sent (out).
type inOutTraffic struct{ in, out atomicTraffic }

// batchStats accumulates one publisher's traffic in one account during a batch, so that the shared counters need a
// few atomic operations per batch rather than per message.
type batchStats struct {
	in     Traffic                 // received by this publisher
	out    Traffic                 // delivered to all kinds of receiver
	client Traffic                 // delivered to clients; also counted in the out field
	links  [linkGroupCount]Traffic // sent to other servers; also counted in the out field

	noInterest int64 // messages that nobody was interested in
}

// commitStats adds the batch's statistics for this account to the shared counters, and resets the batch's statistics.
func (l *publisherAccountState) commitStats(p *Publisher) {
	st := &l.stats
	if st.in.Msgs != 0 {
		p.broker.traffic.in.add(st.in)
		if p.conn != nil {
			p.conn.receivedTraffic.add(st.in)
			p.conn.recordActivity()
			if p.conn.Kind().IsClient() {
				p.broker.clientTraffic.in.add(st.in)
			}
		}
		l.acc.traffic.in.add(st.in)
		if p.conn != nil && p.conn.Kind().IsLink() {
			l.acc.linkTraffic[p.conn.Kind().linkStatsIndex()].in.add(st.in)
		}
	}
	if st.out.Msgs != 0 {
		p.broker.traffic.out.add(st.out)
		p.broker.clientTraffic.out.add(st.client)
		l.acc.traffic.out.add(st.out)
		for i, sent := range st.links {
			if sent.Msgs != 0 {
				l.acc.linkTraffic[i].out.add(sent)
			}
		}
	}
	if st.noInterest != 0 {
		l.acc.ensureDropLedger().Add(drops.NoInterest, st.noInterest)
	}
	*st = batchStats{}
}

// CountReceived adds a received message to the statistics of the publisher's connection and of acc.
func (p *Publisher) CountReceived(acc *Account, size int) { p.accountStateFor(acc).stats.in.add(size) }
