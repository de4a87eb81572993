package livepage

// This file gathers what midge find says about a drop, and what midge explain says about the present. [I-34]

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/show/finder"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/jetstream/api"
)

const explainTimeout = 4 * time.Second // a server waits three seconds for other servers and streams

// DropDetail explains one drop.
type DropDetail struct {
	FoundDrop
	IsGone bool `json:"gone"` // no server has found the record; the other fields are then zero

	// Then is the text of midge find for the record, so it stays true whatever has changed since.
	Then string `json:"then"`
	// Now is the text of midge explain for the subject and the consumer, as far as it bears on the drop.
	Now string `json:"now"`

	IDSearch    *Link  `json:"idSearch,omitempty"`
	TraceSearch *Link  `json:"traceSearch,omitempty"`
	Stream      *Link  `json:"stream,omitempty"` // without an address if the page does not list the stream
	Consumer    *Link  `json:"consumer,omitempty"`
	Find        string `json:"find,omitempty"`    // the query for /ui/find that selects the message
	Explain     string `json:"explain,omitempty"` // the address of the Explain view for such a message
}

// lookUpDrop serves /ui/drop?key=KEY.
func (h *viewBroadcaster) lookUpDrop(ctx context.Context, query url.Values) (*DropDetail, error) {
	now := h.latestSnapshot()
	x, err := h.findRecord(ctx, now, query.Get("key"), false)
	if err != nil {
		return nil, err
	}
	if x == nil {
		return &DropDetail{IsGone: true}, nil
	}
	absence, err := h.askForAbsence(ctx, now, x)
	if err != nil {
		return nil, err
	}
	d := describeRecord(now, x, absence, readBrowserTime(query))
	d.Now = h.explainSubject(ctx, now, x)
	if n, _ := x.concernedConsumer(); n.consumer != "" {
		c, err := h.explainConsumer(ctx, now, now.locate(n, &x.server))
		if err != nil {
			return nil, err
		}
		d.Now += c.Verdict + "\n"
	}
	return d, nil
}

// askForAbsence returns who had subscribed to a message that nobody got. [I-56]
func (h *viewBroadcaster) askForAbsence(ctx context.Context, now *snapshot, x *record) (a drops.Absence, err error) {
	if !x.is(drops.NoInterest) || !x.hasExactSubject() {
		return a, nil
	}
	request := struct {
		Account string `json:"acc"`
		drops.Query
	}{x.Account, drops.NewAbsenceQuery(x.Subject, x.Time)}
	_, err = h.ask(ctx, inquiry{"DROPZ", []any{request}, askTimeout, now.respondingServers("DROPZ")}, func(e *envelope) {
		if f, err := e.decodeFound(); err == nil && f.Subscriber != nil {
			f.Subscriber.Server = serverName(e.Server.Name)
			a.Subscriber = drops.ChooseLater(a.Subscriber, f.Subscriber)
		}
	})
	return a, err
}

// describeRecord returns the explanation of a drop, without the present.
func describeRecord(now *snapshot, x *record, absence drops.Absence, browserTime time.Time) *DropDetail {
	d := &DropDetail{
		FoundDrop: now.viewFoundDrop(x), Then: finder.FormatDrop(x.Entry, absence, browserTime),
		IDSearch: searchLink(x.ID), TraceSearch: searchLink(x.TraceID),
	}
	n, seq := x.concernedConsumer()
	n = now.locate(n, &x.server)
	if n.stream != "" {
		d.Stream = &Link{Text: tracepage.SanitizeText(n.stream)}
		if s := now.findStream(n); s != nil {
			d.Stream.Address = addressOf("streams/" + s.Key)
		}
	}
	if n.consumer != "" {
		d.Consumer = &Link{tracepage.SanitizeText(n.consumer), n.address()}
	}
	switch {
	case x.ID != "" && drops.ShortID(x.ID) == x.ID: // a shortened id finds no stored message
		d.Find = url.Values{"q": {x.ID}}.Encode()
	case seq != 0:
		d.Find = url.Values{"stream": {n.stream}, "seq": {fmt.Sprint(seq)}}.Encode()
	case x.TraceID != "":
		d.Find = url.Values{"q": {x.TraceID}}.Encode()
	}
	isOrdinary := !strings.HasPrefix(x.Subject, "$") && !x.LooksLikeResponse()
	if x.isFromOwnClient() && x.hasExactSubject() && isOrdinary {
		d.Explain = "explain?" + url.Values{"subject": {d.Subject}, "user": {d.User}}.Encode()
	}
	return d
}

// explainSubject returns what the drop's server would do with such a message now, if a rule has dropped it.
func (h *viewBroadcaster) explainSubject(ctx context.Context, now *snapshot, x *record) string {
	q := explain.Question{Subject: x.Subject, Account: x.Account, Mapped: !x.is(drops.Mapping)}
	isAtStream := x.is(drops.StreamLimits, drops.StreamRefused)
	switch isAtSender := x.is(drops.PublishDenied) && x.To == nil; {
	case !x.hasExactSubject(), x.Account == "", x.Consumer != "", x.StoredSubject != "":
		return ""
	case isAtSender && (!x.isFromOwnClient() || x.From.User == ""), x.is(drops.NoInterest) && x.LooksLikeResponse():
		return ""
	case isAtSender:
		q.User = x.From.User
	case !isAtStream && !x.is(drops.PublishDenied, drops.SubscriptionDenied, drops.JetStreamDomain, drops.NoInterest, drops.Mapping,
		drops.ImportChain, drops.StreamNoLeader):
		return ""
	}
	a, err := h.askToExplain(ctx, now, &x.server, q)
	if err != nil {
		return tracepage.SanitizeProse("Unknown: "+err.Error()) + "\n"
	}
	if isAtStream && a.Verdict == explain.Delivered {
		return "" // that a stream takes an empty message without headers says nothing about the dropped one
	}
	hideDirectories(a)
	var text strings.Builder
	_, _ = a.WriteTo(&text) // a strings.Builder does not fail
	return text.String()
}

// hideDirectories leaves only the names of the files in the positions of rules, because the page has no login.
func hideDirectories(a *explain.Answer) {
	hide := func(at *string) { *at = (*at)[strings.LastIndexAny(*at, `/\`)+1:] }
	for _, steps := range [][]explain.Step{a.Steps, a.Notes, a.Unknown} {
		for i := range steps {
			hide(&steps[i].At)
		}
	}
	for _, step := range []*explain.Step{a.Because, a.LikelyCause} {
		if step != nil {
			hide(&step.At)
		}
	}
	for i := range a.Receivers {
		hide(&a.Receivers[i].At)
	}
}

// askToExplain asks one server. It is identified by its name, because a restart changes its ID.
func (h *viewBroadcaster) askToExplain(ctx context.Context, now *snapshot, s *serverIdentity, q explain.Question) (answer *explain.Answer, failure error) {
	failure = fmt.Errorf("server %s does not respond", serverName(s.Name))
	isMeant := func(o *serverIdentity) bool { return o.Name == s.Name && o.Cluster == s.Cluster }
	awaited := slices.DeleteFunc(now.respondingServers("EXPLAIN"), func(o knownServer) bool { return !isMeant(&o.serverIdentity) })
	if len(awaited) == 0 && slices.ContainsFunc(now.servers, func(o knownServer) bool { return o.ID == s.ID }) {
		return nil, failure
	}
	request := struct {
		explain.Question
		Server  string `json:"server_name"`
		Cluster string `json:"cluster,omitempty"`
		Exact   bool   `json:"exact_match"`
	}{q, s.Name, s.Cluster, true}
	_, err := h.ask(ctx, inquiry{"EXPLAIN", []any{request}, explainTimeout, awaited}, func(e *envelope) {
		if !isMeant(&e.Server) {
			return
		}
		if e.Error != nil {
			failure = errors.New(e.Error.Description)
			return
		}
		answer = new(explain.Answer)
		failure = json.Unmarshal(e.Data, answer)
	})
	if err != nil {
		return nil, err
	}
	return answer, failure
}

func (now *snapshot) viewFoundDrop(x *record) FoundDrop {
	return FoundDrop{
		exampleView(x), now.accountName(x.Account), tracepage.SanitizeText(x.Reason), x.Explain(),
		outcome.IsLoss(&x.Entry),
	}
}

func (x *record) is(reasons ...drops.Reason) bool {
	return slices.ContainsFunc(reasons, func(r drops.Reason) bool { return x.Reason == r.String() })
}

func (x *record) hasExactSubject() bool { return subject.ValidLiteral(x.Subject) && !x.mayBeTruncated }

// isFromOwnClient reports whether the sender is a client of the record's account, so that no import or link lies
// between them.
func (x *record) isFromOwnClient() bool {
	return x.From != nil && x.From.Kind == "Client" && x.From.Account == ""
}

// concernedConsumer returns the stream, the consumer and the sequence that the drop concerns. Each may be zero.
func (x *record) concernedConsumer() (n consumerName, seq uint64) {
	n, seq = parseConsumerSubject(x.Subject)
	if x.Stream != "" && (x.Consumer != "" || x.Stream != n.stream) {
		n, seq = consumerName{stream: x.Stream, consumer: x.Consumer}, x.Seq
	}
	n.account = x.Account
	return n, seq
}

// parseConsumerSubject returns the consumer that an acknowledgement or a pull request is for, and the sequence that is
// acknowledged. The results are zero for other subjects. [J-110]
func parseConsumerSubject(subj string) (n consumerName, seq uint64) {
	if _, names, isPull := strings.Cut(subj, ".API."+api.PullPrefix); isPull && strings.HasPrefix(subj, "$JS.") && strings.Count(names, ".") == 1 {
		n.stream, n.consumer, _ = strings.Cut(names, ".")
		return n, 0
	}
	numbers, isAck := acksubject.Parse([]byte(subj))
	if !isAck {
		return n, 0
	}
	stream, consumer := acksubject.Names([]byte(subj))
	return consumerName{stream: string(stream), consumer: string(consumer)}, numbers.StreamSeq
}
