package finder

// This file says who had subscribed to the subject of a message that nobody got. [I-56]

import (
	"context"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace/link"
)

// maxAbsenceQueries limits the subjects that a search asks about, because each query goes to all servers.
const maxAbsenceQueries = 8

// mqttStoredPrefix comes before the subject of a message that is stored for MQTT sessions.
const mqttStoredPrefix = "$MQTT.msgs."

// Absence is what the servers know about the subject of the newest drop on it that nobody subscribed to, or about the
// query's if nothing was found.
type Absence struct {
	Subject string `json:"subject"`
	drops.Absence
}

// lacksSubscriber reports whether d is the drop of a published message that a subscriber should have got.
func lacksSubscriber(d *drops.Entry) bool {
	return d.Reason == drops.NoInterest.String() && d.Consumer == "" && d.StoredSubject == "" &&
		subject.ValidLiteral(d.Subject) && len(d.Subject) < drops.MaxSubjectBytes && drops.IsMeant(d.Subject, "")
}

// findAbsences needs the drops to have the newest first.
func (s *Search) findAbsences(ctx context.Context) {
	var queries []drops.Query
	for _, d := range s.result.Drops {
		isAsked := slices.ContainsFunc(queries, func(q drops.Query) bool { return q.Subject == d.Subject })
		if lacksSubscriber(&d) && !isAsked && len(queries) < maxAbsenceQueries {
			queries = append(queries, drops.NewAbsenceQuery(d.Subject, d.Time))
		}
	}
	// What was queued for a slow consumer has no record with a subject.
	if q := &s.query; s.result.IsEmpty() && subject.ValidLiteral(q.Subject) && drops.IsMeant(q.Subject, "") {
		queries = append(queries, drops.NewAbsenceQuery(q.Subject, q.Until))
	}
	found := make([]*Absence, len(queries))
	group.ForEach("find", queries, maxAbsenceQueries, func(q drops.Query) {
		if answer, err := s.api.FindDrops(ctx, q); err == nil && !answer.Absence.IsZero() {
			found[slices.Index(queries, q)] = &Absence{q.Subject, answer.Absence}
		}
	})
	s.result.Absences = slices.DeleteFunc(found, func(a *Absence) bool { return a == nil })
}

// writeAbsence writes, below the newest drop on a subject, who had subscribed to it. It returns the remedy for d, which
// is "" if that has happened.
func (t *resultText) writeAbsence(d *drops.Entry) (remedy string) {
	facts := outcome.Drop{Entry: d, HasLeader: t.result.hasSearched(d.Stream)}
	if !lacksSubscriber(d) {
		return facts.Remedy()
	}
	facts.Streams = t.result.findSubjectHint(d.Subject)
	if i := slices.IndexFunc(t.result.Absences, func(a *Absence) bool { return a.Subject == d.Subject }); i >= 0 {
		if !t.claimFirstMention("absence " + d.Subject) {
			return ""
		}
		facts.Absence = t.result.Absences[i].Absence
		t.writeSubscriber(facts.Absence, d.Time)
	}
	if slices.Contains(facts.Absence.SubscribedOn, d.Server) {
		t.writeIndented(outcome.NewSubscriber.String())
		return ""
	}
	return wording.Escape(facts.Remedy())
}

// writeCutOffSubscriber writes who may have missed messages on the query's subject without a record of them.
func (t *resultText) writeCutOffSubscriber() {
	for _, a := range t.result.Absences {
		s := a.Subscriber
		isCutOff := s != nil && (s.Why == drops.ClosedSlow || s.SessionEnd.After(t.now))
		if !isCutOff || s.Time.Before(t.query.Since) {
			continue
		}
		t.writeSubscriber(a.Absence, t.now)
		if s.SessionEnd.After(t.now) { // no drop was found, so nothing shows that a QoS was too low
			t.writeIndented(outcome.StoredForSession.String())
			t.writeIndented("  midge find --subject " + shell.Quote(mqttStoredPrefix+a.Subject) + t.connect.SameUser)
		} else if len(a.SubscribedOn) == 0 {
			t.writeRemedy(2, wording.Escape(a.Remedy(t.now)))
		}
	}
}

// writeSubscriber writes who had subscribed to a message of the given time, if that is known.
func (t *resultText) writeSubscriber(a drops.Absence, published time.Time) {
	if a.Subscriber == nil {
		return
	}
	s := *a.Subscriber
	s.Server, a.Subscriber = link.ShortName(s.Server), &s
	t.writeIndented(wording.Escape(a.Describe(published, func(at time.Time) string { return "at " + t.clock(at) })))
}
