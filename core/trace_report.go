package core

import (
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/tracereport"
	"github.com/midge-nats/midge/internal/pubsub/watch"
	"github.com/midge-nats/midge/trace"
)

// An opaque tracing domain and a watch both describe a message's path across several servers in a single message. The
// entry server, which is the first to trace the message, assembles that description from reports that the other
// servers send to it in the system account. [D-5] [D-23]

// reportPrefix, followed by Broker.reportInbox, is the subject on which a server receives reports.
const reportPrefix = "$SYS.TRACE.REPORT."

// traceReporter holds this server's report about one message, and the address of the entry server that collects the
// reports.
type traceReporter struct {
	tracereport.Report
	inbox string     // the entry server's reportInbox; empty on the entry server itself
	set   *reportSet // the collected reports; set only on the entry server, once it has forwarded the message
}

func (r *traceReporter) isEntryServer() bool { return r.inbox == "" }

// reportInbox returns the inbox to which the next servers on the message's path must report. It returns false if
// this is the entry server and the table t cannot take another message.
func (r *traceReporter) reportInbox(b *Broker, t *reportTable, rec *trace.Recorder) (inbox string, ok bool) {
	if !r.isEntryServer() {
		return r.inbox, true
	}
	if r.set == nil {
		if r.set = t.addReportSet(b, rec.Memory()); r.set == nil {
			return "", false
		}
		r.ID = r.set.id
	}
	return b.reportInbox, true
}

// reportAssembler combines the reports about one message, and publishes the outcome. reports[0] is the entry server's
// own report, and missing is the number of servers that have not reported.
type reportAssembler func(p *Publisher, reports []*tracereport.Report, missing int)

// awaitReports calls assemble on the entry server when all reports have arrived, or at the table's timeout.
func (r *traceReporter) awaitReports(p *Publisher, t *reportTable, assemble reportAssembler) {
	if r.set == nil {
		assemble(p, []*tracereport.Report{&r.Report}, 0)
		return
	}
	t.update(p, r.ID, func(s *reportSet) {
		s.reports[0], s.assemble = &r.Report, assemble
		s.expectReportsFrom(r.Forwarded)
	})
}

// sendReport publishes the report to the entry server.
func (r *traceReporter) sendReport(p *Publisher) {
	acc := p.broker.systemAccount.Load()
	if acc == nil {
		return
	}
	dest := []byte(reportPrefix + r.inbox)
	body, err := r.Encode(p.maxTraceBytes(acc, dest))
	if err != nil {
		p.broker.log.Errorf("Encode a trace report: %v", err)
		return
	}
	p.PublishInternalWithIntent(IntentServer, acc, dest, nil, nil, body)
}

// initReports prepares a new broker to collect reports. The name of the inbox is random, so that it does not Identify
// the server.
func (b *Broker) initReports() {
	b.reportInbox = strconv.FormatUint(rand.Uint64(), markBase)
	b.domainReports.timeout, b.domainReports.maxBytes = domainReportTimeout, maxDomainReportBytes
	b.watchReports.timeout, b.watchReports.maxBytes = watch.ReportTimeout, maxWatchReportBytes
	b.watchReports.maxTimeout = watch.MaxReportTimeout
	b.hiddenTraceWatch = newWatch(b, WatchConfig{Spec: watch.Spec{Rate: watch.DefaultRate}, Dest: watch.SampleSubject})
}

// SubscribeToTraceReports subscribes to the reports of other servers, in the system account acc. A server without links
// does not need to call it.
func (b *Broker) SubscribeToTraceReports(acc *Account) (*Subscription, error) {
	return acc.AddHandler(reportPrefix+b.reportInbox, "", func(p *Publisher, _ *Subscription, m *Msg) bool {
		if r, err := tracereport.Decode(m.Payload()); err == nil {
			b.domainReports.add(p, r, m.Size())
			b.watchReports.add(p, r, m.Size())
			b.requests.addReport(p, r)
		}
		return true
	})
}

// reportTable holds the messages for which an entry server awaits reports.
type reportTable struct {
	// Immutable after construction.
	timeout time.Duration
	// maxTimeout is the limit to which the timeout is extended while reports arrive late. Zero means no extension.
	maxTimeout time.Duration
	// maxBytes is the memory at which the table refuses new messages. It refuses reports at twice that.
	maxBytes int

	// Guarded by mu, as are the sets.
	mu             sync.Mutex
	sets           map[uint64]*reportSet
	bytes          int
	lastLateReport time.Time // when a report last arrived that had taken more than a third of the timeout
}

// reportSet collects the reports about one message. They arrive in any order, even before the entry server's own.
type reportSet struct {
	id          uint64
	reports     []*tracereport.Report
	arrived     map[string]bool // by hop id; false for a report that is expected
	outstanding int             // number of false values in arrived
	assemble    reportAssembler // nil until the entry server has finished with the message
	timer       *time.Timer
	opened      time.Time
	expired     bool
	overflowed  bool // a report arrived, but the table had no space for it
	bytes       int
}

// addReportSet adds a reportSet for a message whose trace occupies size bytes. It returns nil if the table is full, if
// there is no system account in which reports could arrive, or if the server is shutting down.
func (t *reportTable) addReportSet(b *Broker, size int) *reportSet {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.bytes+size > t.maxBytes || b.systemAccount.Load() == nil || b.closeAllReason.Load() != 0 {
		return nil
	}
	if t.sets == nil {
		t.sets = make(map[uint64]*reportSet)
	}
	s := &reportSet{id: rand.Uint64(), reports: make([]*tracereport.Report, 1, 2), arrived: make(map[string]bool), opened: time.Now(), bytes: size}
	s.timer = time.AfterFunc(t.timeout, func() {
		p := b.NewPublisher(KindSystem)
		t.update(p, s.id, t.expireOrExtendLocked)
		p.EndBatch()
	})
	t.sets[s.id] = s
	t.bytes += size
	return s
}

// forgetAll forgets all sets without assembling them, and stops their timers.
func (t *reportTable) forgetAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.sets {
		s.timer.Stop()
	}
	t.sets, t.bytes = nil, 0
}

// expireOrExtendLocked handles the timeout of s. If late reports are still arriving, the servers are working through a
// backlog that probably includes the reports of s, so s gets more time.
func (t *reportTable) expireOrExtendLocked(s *reportSet) {
	if time.Since(t.lastLateReport) < t.timeout && time.Since(s.opened) < t.maxTimeout {
		s.timer.Reset(t.timeout)
		return
	}
	s.expired = true
}

// add adds another server's report of the given size to its set, if the table has that set.
func (t *reportTable) add(p *Publisher, r *tracereport.Report, size int) {
	t.update(p, r.ID, func(s *reportSet) {
		if t.bytes+size > t.maxBytes {
			// The table is full. Discard the large trace message, but keep the rest of the report, which has the
			// outcome.
			size, r.TraceMessage = size-len(r.TraceMessage), nil
		}
		if s.arrived[r.Hop] {
			return
		}
		if t.bytes+size > 2*t.maxBytes {
			s.overflowed = true
			return
		}
		if time.Since(s.opened) > t.timeout/3 {
			t.lastLateReport = time.Now()
		}
		s.addReport(r)
		s.bytes += size
		t.bytes += size
	})
}

// update calls change for the set with the given id, if it exists. If that completes the set, it is assembled.
func (t *reportTable) update(p *Publisher, id uint64, change func(*reportSet)) {
	t.mu.Lock()
	s := t.sets[id]
	if s != nil {
		change(s)
	}
	complete := s != nil && s.assemble != nil && (s.outstanding == 0 || s.expired)
	if complete {
		s.timer.Stop()
		delete(t.sets, id)
		t.bytes -= s.bytes
	}
	t.mu.Unlock()
	if complete {
		if p.publishState == nil {
			p.initPublishState()
		}
		s.assemble(p, s.reports, s.outstanding)
	}
}

// addReport adds the first report for its hop id.
func (s *reportSet) addReport(r *tracereport.Report) {
	if _, expected := s.arrived[r.Hop]; expected {
		s.outstanding--
	}
	s.arrived[r.Hop] = true
	s.expectReportsFrom(r.Forwarded)
	s.reports = append(s.reports, r)
}

// expectReportsFrom records that the servers with the given hop ids will report.
func (s *reportSet) expectReportsFrom(hops []string) {
	for _, hop := range hops {
		if _, known := s.arrived[hop]; !known {
			s.arrived[hop] = false
			s.outstanding++
		}
	}
}
