package report

import (
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/trace"
)

// Reporter holds this server's report about one message, and the address of the entry server that collects the reports.
type Reporter struct {
	Report
	Inbox string // the entry server's Exchange.Inbox; empty on the entry server itself

	set *tableSet // the collected reports; set only on the entry server, once it has forwarded the message
}

// IsEntryServer reports whether this server collects the reports.
func (r *Reporter) IsEntryServer() bool { return r.Inbox == "" }

// NextInbox returns the inbox to which the next servers on the message's path must report. It returns false if this is
// the entry server and the table t cannot take another message. rec is this server's trace of the message.
func (r *Reporter) NextInbox(t *Table, rec *trace.Recorder) (inbox string, ok bool) {
	if !r.IsEntryServer() {
		return r.Inbox, true
	}
	if r.set == nil {
		r.set = t.addSet(rec.Memory())
		if r.set == nil {
			return "", false
		}
		r.ID = r.set.id
	}
	return t.exchange.Inbox, true
}

// Assembler combines the reports about one message, and publishes the outcome. reports[0] is the entry server's own
// report, and missing is the number of servers that have not reported.
type Assembler func(p *core.Publisher, reports []*Report, missing int)

// Await calls assemble on the entry server when all reports have arrived, or at the table's timeout.
func (r *Reporter) Await(p *core.Publisher, t *Table, assemble Assembler) {
	if r.set == nil {
		assemble(p, []*Report{&r.Report}, 0)
		return
	}
	t.update(p, r.ID, func(s *tableSet) {
		s.Reports[0], s.assemble = &r.Report, assemble
		s.Expect(r.Forwarded...)
	})
}

// HasOverflowed reports whether the table had no space for a report that has arrived. Only an Assembler may call it.
func (r *Reporter) HasOverflowed() bool { return r.set != nil && r.set.overflowed }
