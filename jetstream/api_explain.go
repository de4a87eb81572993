package jetstream

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis/nearest"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/notice"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/search"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// The limits of the requests that explain consumers. [I-3]
const (
	maxExplainedPending = 20  // unacknowledged messages in one response, and failed ones
	maxExplainedText    = 256 // bytes of a message's subject or id
	maxExplainBytes     = 512 << 10
	// explainHeadBytes is set aside for the members of a page other than its entries.
	explainHeadBytes   = 400
	maxExplainPageTime = time.Second

	// The nearest subjects are chosen from so many, for one consumer and for a page. On a page, only some consumers get
	// them.
	maxSubjectsForConsumer = 20_000
	maxSubjectsForPage     = 2000
	maxFiltersForPage      = 20
	// For a filter that has stopped matching, they are chosen from the newest messages, within these limits.
	maxNewestMessages = 256
	maxNewestBytes    = 8 << 20
)

// The cursor of a page is one of these prefixes, followed by the number of sources and offline consumers that earlier
// pages have had, or by the name of the last consumer.
const (
	headCursor     = "h:"
	consumerCursor = "c:"
)

// receiveNotice passes a notice to its consumer. [I-12]
func (e *Engine) receiveNotice(account string, n *notice.Notice) {
	streamName, consumerName := n.Names()
	if acc := e.account(account); acc != nil {
		if s := acc.stream(streamName); s != nil {
			s.EnqueueNotice(consumerName, n)
		}
	}
}

// findStreamToExplain is findStream for the requests of this file. A leader that has lost its majority may not have
// noticed yet.
func (r *request) findStreamToExplain() (*stream.Stream, *api.Error) {
	r.skipAudit = true // the advisory would repeat the response to users without a permit
	s, err := r.findStream(r.endpoint.streamToken)
	if err != nil {
		return nil, err
	}
	if l := r.account.describeLeaderless(s.Name); l.Servers == s.Config().Replicas && lacksMajority(l.Servers, len(l.Missing)) && !r.account.isRescued(s.Name) {
		return nil, api.ErrStreamOffline
	}
	return s, nil
}

// toExplainError returns the API's error for one of a stream.
func toExplainError(err error) *api.Error {
	if errors.Is(err, stream.ErrStreamGone) {
		return api.ErrStreamNotFound
	}
	return errNotExecuted
}

// explainConsumer handles STREAM.EXPLAIN.<stream>.<consumer>. The subject is under STREAM because accounts import all
// of that, but only the known subjects under CONSUMER; see api.Imported. [I-10]
func explainConsumer(r *request, resp *api.ConsumerExplainResponse) *api.Error {
	if err := r.decodeOptional(new(struct{})); err != nil {
		return err
	}
	s, err := r.findStreamToExplain()
	if err != nil {
		return err
	}
	x, err := buildExplanation(s, r.tokens[3], r.identifyAsker())
	if err != nil {
		return err
	}
	for len(x.Pending) > 0 && measureJSON(x) > r.engine.explainBudget() {
		x.Pending = x.Pending[:len(x.Pending)-1]
	}
	x.Notes = trimNotes(x.Notes, r.engine.explainBudget()-measureJSON(x)+measureJSON(x.Notes))
	resp.ConsumerExplanation = x
	return nil
}

// trimNotes returns as many notes as have room in so many bytes, the problems first.
func trimNotes(notes []api.Note, room int) []api.Note {
	slices.SortStableFunc(notes, func(a, b api.Note) int {
		if a.Problem == b.Problem {
			return 0
		} else if a.Problem {
			return -1
		}
		return 1
	})
	for len(notes) > 0 && measureJSON(notes) > room {
		notes = notes[:len(notes)-1]
	}
	return notes
}

// explainBudget returns how many bytes the entries of a response may have.
func (e *Engine) explainBudget() int {
	if limit := e.opts.MaxPayload; limit > 0 && limit < maxExplainBytes {
		return int(limit) - explainHeadBytes
	}
	return maxExplainBytes - explainHeadBytes
}

func measureJSON(v any) int { return search.JSONSize(v) + len(",") }

// buildExplanation explains one consumer.
func buildExplanation(s *stream.Stream, name string, asker disclosure.Asker) (*api.ConsumerExplanation, *api.Error) {
	x := new(api.ConsumerExplanation)
	var facts *diagnosis.Facts
	var streamFacts *diagnosis.StreamFacts
	var sourceFacts []diagnosis.SourceFacts
	var err *api.Error
	if failed := s.Inspect(func() {
		switch c := s.Consumer(name); {
		case !s.IsLeader():
			err = errNotExecuted
		case c != nil:
			facts, x.Pending = s.ConsumerFacts(c, asker), c.OldestPending(maxExplainedPending, asker)
			x.OldestFailed = c.ListFailed(0, maxExplainedPending)
			streamFacts, sourceFacts = s.Facts(asker), s.SourceFacts()
			if facts.IsFilterIdle() {
				facts.Unmatched = c.CountUnmatched()
			}
		case s.ConsumerOfflineReason(name) != "":
			err = api.ErrConsumerOfflineReason.With(s.ConsumerOfflineReason(name))
		default:
			err = explainMissingConsumer(s, name, asker)
		}
	}); failed != nil {
		return nil, toExplainError(failed)
	}
	if err != nil {
		return nil, err
	}
	if asker.SeesContent() {
		for i := range x.Pending {
			p := &x.Pending[i]
			p.Subject, p.ID = readSubjectAndID(s, p.Seq)
		}
		addMessageFacts(s, facts)
	}
	var rec store.Record
	defer rec.Release()
	for i := range x.OldestFailed {
		if m := &x.OldestFailed[i]; s.Messages.Load(m.Seq, &rec) == nil {
			describeFailed(m, &rec, asker.SeesContent(), 2*maxExplainedText)
		}
	}
	x.ConsumerSummary, x.Time = diagnosis.Diagnose(facts), facts.Now
	x.Notes = slices.Concat(x.Notes, diagnosis.NoteSources(diagnoseSources(s, sourceFacts, asker)), diagnosis.NoteStream(streamFacts, asker.SeesContent()))
	// Clients ask for a permit only if something is left out.
	hasMessages := len(x.Pending)+len(x.OldestFailed) > 0
	x.Redacted = !asker.SeesContent() && (hasMessages || x.Diagnosis.Redacted || facts.NamesMessages(x.Cause) || api.HasRedaction(x.Notes))
	return x, nil
}

// explainMissingConsumer returns ErrConsumerNotFound, with when and why the consumer was deleted if the leader
// remembers that. Call it on the stream's goroutine.
func explainMissingConsumer(s *stream.Stream, name string, asker disclosure.Asker) *api.Error {
	deletion := s.DescribeDeletion(name, asker)
	if deletion == "" {
		return api.ErrConsumerNotFound
	}
	err := *api.ErrConsumerNotFound
	err.Description += ": " + deletion
	err.Deletion = deletion
	return &err
}

// addMessageFacts adds the facts that only an asker with a permit may learn. [I-3]
func addMessageFacts(s *stream.Stream, f *diagnosis.Facts) {
	for _, m := range []*diagnosis.Message{&f.MostRepeated, &f.Refusal.Message} {
		m.Subject, m.ID = readSubjectAndID(s, m.Seq)
	}
	switch {
	case f.MatchesNothing:
		f.NearestSubjects = nearest.Subjects(f.Config.Filters(), s.ListSomeSubjects(maxSubjectsForConsumer))
	case f.Unmatched > 0:
		f.NearestSubjects = nearest.Subjects(f.Config.Filters(), s.ListNewestSubjects(f.StreamLastSeq, min(f.Unmatched, maxNewestMessages), maxNewestBytes))
	}
}

// readSubjectAndID returns empty strings if seq is 0, or if the message has been removed meanwhile or cannot be read.
func readSubjectAndID(s *stream.Stream, seq uint64) (subject, id string) {
	clip := func(text []byte) string {
		if len(text) > maxExplainedText {
			return strings.ToValidUTF8(string(text[:maxExplainedText]), "") + "…"
		}
		return string(text)
	}
	var m store.Record
	if seq == 0 || s.Messages.Load(seq, &m) != nil {
		return "", ""
	}
	return clip(m.Subject), clip(protocol.HeaderValue(m.Header, "Nats-Msg-Id"))
}

// explainPage fills in one page of STREAM.EXPLAIN.
type explainPage struct {
	stream            *stream.Stream
	asker             disclosure.Asker
	resp              *api.StreamExplainResponse
	budget, bytesLeft int
	deadline          time.Time

	subjects   []string // candidates for the nearest subjects; nil until they are needed
	numFilters int      // for which the nearest subjects were searched
}

// explainStream handles STREAM.EXPLAIN.<stream>. [I-11]
func explainStream(r *request, resp *api.StreamExplainResponse) *api.Error {
	var q api.StreamExplainRequest
	if err := r.decodeOptional(&q); err != nil {
		return err
	}
	after, isPastHead := strings.CutPrefix(q.After, consumerCursor)
	skip := 0
	if q.After != "" && !isPastHead {
		number, ok := strings.CutPrefix(q.After, headCursor)
		n, err := strconv.Atoi(number)
		if !ok || err != nil || n < 0 {
			return api.ErrBadRequest
		}
		skip, after = n, ""
	}
	s, err := r.findStreamToExplain()
	if err != nil {
		return err
	}
	asker := r.identifyAsker()
	resp.Redacted = !asker.SeesContent()
	p := &explainPage{
		stream: s, asker: asker, resp: resp, budget: r.engine.explainBudget(), bytesLeft: r.engine.explainBudget(),
		deadline: time.Now().Add(maxExplainPageTime),
	}
	if !isPastHead && !p.addHead(skip, q.After == "") {
		return nil
	}
	if failed := s.EachConsumerFacts(after, asker, func(f *diagnosis.Facts) bool {
		if !p.addConsumer(f) {
			resp.Next = consumerCursor + after
			return false
		}
		after = f.Consumer
		return true
	}); failed != nil {
		return toExplainError(failed)
	}
	return nil
}

// claim reports whether the page has room for an entry. An empty page always has.
func (p *explainPage) claim(entry any) bool {
	p.bytesLeft -= measureJSON(entry)
	return len(p.resp.Notes)+len(p.resp.Sources)+len(p.resp.Consumers) == 0 || (p.bytesLeft >= 0 && time.Now().Before(p.deadline))
}

// addHead adds the sources and the offline consumers, except for the first few, and reports whether all had room. The
// first page also gets the notes about the stream.
func (p *explainPage) addHead(skip int, isFirst bool) bool {
	s := p.stream
	var facts *diagnosis.StreamFacts
	var sourceFacts []diagnosis.SourceFacts
	if s.Inspect(func() { facts, sourceFacts = s.Facts(p.asker), s.SourceFacts() }) != nil {
		return true // the consumers' turn reports the error
	}
	if isFirst {
		p.resp.Notes = trimNotes(diagnosis.NoteStream(facts, !p.resp.Redacted), p.bytesLeft)
		p.bytesLeft -= measureJSON(p.resp.Notes)
	}
	sources, offline := diagnoseSources(s, sourceFacts, p.asker), s.OfflineConsumers()
	for i := skip; i < len(sources)+len(offline); i++ {
		p.resp.Next = headCursor + strconv.Itoa(i)
		if i < len(sources) {
			if !p.claim(&sources[i]) {
				return false
			}
			p.resp.Sources = append(p.resp.Sources, sources[i])
			continue
		}
		c := summarizeOffline(s.Name, offline[i-len(sources)])
		if !p.claim(&c) {
			return false
		}
		p.resp.Consumers = append(p.resp.Consumers, c)
	}
	p.resp.Next = ""
	return true
}

func summarizeOffline(streamName, consumerName string) api.ConsumerSummary {
	d := diagnosis.Leaderless{OfflineReason: "the consumer could not be recovered"}.Diagnose()
	return api.ConsumerSummary{Stream: streamName, Consumer: consumerName, Diagnosis: d}
}

func (p *explainPage) addConsumer(f *diagnosis.Facts) bool {
	if f.MatchesNothing && !p.resp.Redacted && p.numFilters < maxFiltersForPage {
		p.numFilters++
		if p.subjects == nil {
			p.subjects = p.stream.ListSomeSubjects(maxSubjectsForPage)
		}
		f.NearestSubjects = nearest.Subjects(f.Config.Filters(), p.subjects)
	}
	c := diagnosis.Diagnose(f)
	if len(c.Notes) > 0 {
		c.Notes = trimNotes(c.Notes, p.budget-measureJSON(&c)+measureJSON(c.Notes))
	}
	if !p.claim(&c) {
		return false
	}
	p.resp.Consumers = append(p.resp.Consumers, c)
	return true
}

func lacksMajority(servers, missing int) bool { return missing > 0 && 2*(servers-missing) <= servers }

// describeLeaderless returns which servers of a stream are missing. The result is zero if the meta group does not have
// the stream.
func (acc *account) describeLeaderless(name string) (l diagnosis.Leaderless) {
	ce, a := acc.engine.cluster.Load(), acc.assignment(name)
	if ce == nil || !a.IsLive() {
		return l
	}
	return diagnosis.Leaderless{Servers: len(a.Members), Missing: ce.listMissing(a.Members)}
}

// isRescued reports whether this server leads a stream whose Raft group has fewer members than its assignment, which
// keeps the lost servers until they are removed.
func (acc *account) isRescued(name string) bool {
	ce, a := acc.engine.cluster.Load(), acc.assignment(name)
	if ce == nil || !a.IsLive() {
		return false
	}
	rep := ce.replicas.FindByGroup(a.Group)
	return rep != nil && rep.Leadership().Leads && len(rep.Progress())+1 < len(a.Members)
}

// listMissing returns those of the servers that this one does not hear from, sorted by name.
func (ce *clusterEngine) listMissing(servers []string) []string {
	st := ce.node.State()
	missing := slices.DeleteFunc(slices.Clone(servers), func(s string) bool { return s == ce.engine.opts.ServerName || st.IsPresent(s) })
	slices.Sort(missing)
	return missing
}

// explainsStream reports whether the lack of a leader is an answer to the request, rather than its failure.
func (r *request) explainsStream() bool {
	return r.endpoint.typ == "consumer_explain" || r.endpoint.typ == "stream_explain"
}

// explainLeaderless returns the response to a request for an explanation that has failed with err, or nil if the
// failure is not due to a missing leader. Any server can give that response.
func (r *request) explainLeaderless(err *api.Error) response {
	switch {
	case err == nil || r.account == nil:
		return nil
	case r.endpoint.typ == "stream_names":
		return r.listStaleNames(err)
	case !r.explainsStream():
		return nil
	}
	l := r.account.describeLeaderless(r.streamName())
	switch {
	case errors.Is(err, api.ErrStreamOfflineReason), errors.Is(err, api.ErrConsumerOfflineReason):
		l.OfflineReason = err.Description
	case l.Servers == 0, !errors.Is(err, api.ErrStreamOffline) && !errors.Is(err, api.ErrClusterNotAvail):
		return nil
	}
	r.skipAudit, l.HidesNames = true, !r.identifyAsker().SeesClients()
	d := l.Diagnose()
	if r.endpoint.typ == "stream_explain" {
		return &api.StreamExplainResponse{NoLeader: &d}
	}
	return &api.ConsumerExplainResponse{ConsumerExplanation: &api.ConsumerExplanation{
		ConsumerSummary: api.ConsumerSummary{Stream: r.streamName(), Consumer: r.tokens[3], Diagnosis: d},
		Pending:         []api.PendingMessage{}, Time: time.Now().UTC(),
	}}
}

// listStaleNames is explainLeaderless for STREAM.NAMES, if the client has asked for that.
func (r *request) listStaleNames(err *api.Error) response {
	resp := &api.StreamNamesResponse{Stale: true}
	if !errors.Is(err, api.ErrClusterNotAvail) || protocol.HeaderValue(r.header, api.AllowStaleHeader) == nil || streamNames(r, resp) != nil {
		return nil
	}
	return resp
}

// addOfflineNames adds the offline streams to the sorted names of STREAM.NAMES, if the client has asked for all that is
// known.
func (r *request) addOfflineNames(names []string) []string {
	if protocol.HeaderValue(r.header, api.AllowStaleHeader) == nil {
		return names
	}
	names = slices.Concat(names, r.account.listOfflineStreams())
	slices.Sort(names)
	return slices.Compact(names)
}

// listOfflineStreams returns the sorted names of the streams that a single server cannot open. In a cluster it returns
// nil, because the meta group knows the streams, and other servers may serve them.
func (acc *account) listOfflineStreams() (names []string) {
	if acc.engine.cluster.Load() != nil {
		return nil
	}
	for name := range acc.catalog.OfflineStreams() {
		if api.ValidName(name) && acc.catalog.OfflineError(name) != nil { // not a further directory of a stream that is served
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
