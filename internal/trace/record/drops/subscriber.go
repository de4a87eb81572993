package drops

// This file has the subscribers that have gone, which are the answer to "nobody subscribes". [I-56]

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
)

// Subscriber is a client whose subscriptions have ended, or a link that has closed with subscriptions behind it.
type Subscriber struct {
	Party
	// Time is when that happened, and Why is how.
	Time time.Time `json:"time"`
	Why  Closing   `json:"why"`
	// SessionEnd is set for an MQTT client whose session outlasts the connection. It is when the session expires.
	SessionEnd time.Time `json:"session_end,omitzero"`
	// Server is the one that had the connection. Only the result of a search has it.
	Server string `json:"server,omitempty"`
	// IsLinkUp is set in the result of a search if the link is up again.
	IsLinkUp bool `json:"link_up,omitempty"`
}

// IsLink reports whether s stands for the subscribers behind a route or leafnode connection.
func (s *Subscriber) IsLink() bool { return s.Kind != "Client" }

// isOfflineSessionAt reports whether s had an MQTT session at the given time.
func (s *Subscriber) isOfflineSessionAt(t time.Time) bool { return t.Before(s.SessionEnd) }

// Describe returns a clause that says who had subscribed to a message, and what became of them. The message was
// published at the given time, and when is s.Time in words, such as "5s ago". Names are quoted.
func (s *Subscriber) Describe(published time.Time, when string) string {
	if s.IsLink() {
		return s.describeLink(when)
	}
	who := fmt.Sprintf("client %q", s.Name)
	if s.Name == "" {
		who = "a client without a name"
	}
	if s.User != "" {
		who += fmt.Sprintf(" of user %q", s.User)
	}
	text := who + " subscribed to it, and " + s.Why.Describe(false, when)
	if s.isOfflineSessionAt(published) {
		text += ". Its MQTT session was offline, and keeps only messages of QoS 1 or 2 for subscriptions of QoS 1 or 2"
	}
	return text
}

func (s *Subscriber) describeLink(when string) string {
	link, end := "route", "ended"
	if s.Kind == "Leafnode" {
		link = "leafnode connection"
	}
	switch s.Why {
	case ClosedReplaced:
		end = "was replaced by a connection with the same server name"
	case ClosedSlow:
		end = "was cut off as a slow consumer"
	}
	text := fmt.Sprintf("a subscriber was behind the %s to server %q, which %s %s", link, s.Name, end, when)
	if s.IsLinkUp {
		text += ". That link is up again"
	}
	return text
}

// Remedy returns what to do so that s gets a message like one that was published at the given time.
func (s *Subscriber) Remedy(published time.Time) string {
	switch {
	case s.Kind == "Leafnode" && s.Why == ClosedReplaced:
		return "If that happens again and again, two leafnodes have the same name: give each its own server_name, and restart those that change."
	case s.IsLinkUp:
		return "Check that the subscriber on that server runs."
	case s.IsLink():
		return "Start that server if it has stopped, or see in its log why it does not connect."
	case s.isOfflineSessionAt(published):
		return "Publish and subscribe with QoS 1, so that the session keeps the message. A NATS client publishes under $MQTT.pub for that."
	case s.Why == Unsubscribed:
		return "Let that client subscribe again, or start it again if it has ended."
	}
	return cmp.Or(s.Why.Remedy(), "Start that client again.")
}

// ChooseLater returns the subscriber that has gone later. Either may be nil.
func ChooseLater(a, b *Subscriber) *Subscriber {
	if a == nil || (b != nil && b.Time.After(a.Time)) {
		return b
	}
	return a
}

// IsMeant reports whether a subscription to pattern is a sign that the messages which match it are meant for the
// subscriber. Inboxes, and the subjects of the servers, are not. Nor is a subscription to everything, unless that has
// been too much for its client.
func IsMeant(pattern string, why Closing) bool {
	if hasInboxPrefix([]byte(pattern)) { // the most common case by far
		return false
	}
	if strings.Trim(pattern, "*>.") == "" {
		return why == ClosedSlow
	}
	return pattern[0] != '$' && groupOf(pattern) != inboxes
}

// DescribeSimilar returns the remedy for a subject that is nearly one to which somebody subscribes.
func DescribeSimilar(similar string) string {
	return fmt.Sprintf("Check the spelling of the subject: somebody subscribes to %.200q.", similar)
}

// Absence is what the servers know about a subject on which a message has found no subscriber.
type Absence struct {
	// Subscriber is the last one to have gone before the message, or nil.
	Subscriber *Subscriber `json:"subscriber,omitempty"`
	// Similar is a subject with a subscriber that differs only as by a typo, or "".
	Similar string `json:"similar,omitempty"`
	// SubscribedOn lists the servers that know a subscriber of the subject now.
	SubscribedOn []string `json:"subscribed_on,omitempty"`
}

// NewAbsenceQuery returns the query for the Absence of a message that was published on subj at the given time.
func NewAbsenceQuery(subj string, published time.Time) Query {
	return Query{Absence: true, Subject: subj, Since: published, Until: published, Limit: 1}
}

// AbsenceTime returns the time by which the subscriber of a query with Absence has gone. It is a little after the
// message, because the clocks of two servers differ.
func (q *Query) AbsenceTime() time.Time {
	if q.Until.IsZero() {
		return time.Now()
	}
	return q.Until.Add(time.Second / 4)
}

// IsZero reports whether nothing is known.
func (a *Absence) IsZero() bool {
	return a.Subscriber == nil && a.Similar == "" && len(a.SubscribedOn) == 0
}

// Add adds what another server knows.
func (a *Absence) Add(other *Absence) {
	a.Subscriber, a.Similar = ChooseLater(a.Subscriber, other.Subscriber), cmp.Or(a.Similar, other.Similar)
	a.SubscribedOn = append(a.SubscribedOn, other.SubscribedOn...)
}

// Describe returns the sentence about the subscriber that has gone before a message of the given time, or "" if none is
// known. formatTime returns words such as "at 12:00:00".
func (a *Absence) Describe(published time.Time, formatTime func(time.Time) string) string {
	s := a.Subscriber
	if s == nil {
		return ""
	}
	text := s.Describe(published, formatTime(s.Time)) + "."
	if s.Server == "" {
		return wording.Capitalize(text)
	}
	return fmt.Sprintf("On server %.64q, %s", s.Server, text)
}

// Remedy returns what to do about a message of the given time, or "" if a says nothing about it.
func (a *Absence) Remedy(published time.Time) string {
	switch {
	case a.Subscriber != nil:
		return a.Subscriber.Remedy(published)
	case a.Similar != "":
		return DescribeSimilar(a.Similar)
	}
	return ""
}
