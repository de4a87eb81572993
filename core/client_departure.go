package core

// This file remembers why clients have gone, or cannot come back, for those who miss a consumer's client or a subscriber. [I-10]

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

const (
	// An account remembers maxDepartures on each server, for departureMemory.
	maxDepartures   = 32
	departureMemory = 24 * time.Hour
	// A departure has up to maxDepartedSubjects of the client's subscriptions, of up to maxDepartedSubjectBytes.
	maxDepartedSubjects     = 16
	maxDepartedSubjectBytes = 256
	// maxConsumersToTell limits the consumers on other servers that are told of one departure.
	maxConsumersToTell = 16
)

// Departure is the end of a client's connection, or the refusal of one. It is immutable.
type Departure struct {
	Client    *ClientIdentity
	Why       drops.Closing
	At        time.Time
	IsRefusal bool

	subjects []string // sorted
}

// clientFate is what the identities of one connection share. Through it, a consumer learns of the end of a client of its own
// server, however many others have left since.
type clientFate struct {
	mu          sync.Mutex
	departure   *Departure
	ackSubjects []string // of one delivery from each consumer on another server
}

// Departure returns the end of the client's connection, or nil if it is open or was to another server. id may be nil.
func (id *ClientIdentity) Departure() *Departure {
	if id == nil || id.fate == nil {
		return nil
	}
	id.fate.mu.Lock()
	defer id.fate.mu.Unlock()
	return id.fate.departure
}

// IsNamesake reports whether the two have the same name and user, as the connections of one application do.
func (id *ClientIdentity) IsNamesake(other *ClientIdentity) bool {
	return id.Name == other.Name && id.User == other.User
}

// addConsumer notes that the consumer with the given names, on another server, has delivered to the client.
func (f *clientFate) addConsumer(names []byte, ackSubject string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	infix := "." + string(names) + "."
	if !slices.ContainsFunc(f.ackSubjects, func(s string) bool { return strings.Contains(s, infix) }) {
		f.ackSubjects = append(slices.Delete(f.ackSubjects, 0, max(len(f.ackSubjects)+1-maxConsumersToTell, 0)), ackSubject)
	}
}

// recordDeparture is called when c has closed, and still has its subscriptions.
func (c *Conn) recordDeparture() {
	acc := c.Account()
	if acc == nil || !c.Kind().IsClient() {
		return
	}
	subs := c.Subscriptions()
	if len(subs) == 0 && c.identity.Load() == nil {
		return
	}
	d := &Departure{Client: c.identify(), Why: c.classifyClosing(), At: time.Now()}
	for _, s := range subs {
		// Inboxes and the subjects of the server are of no interest, and a leading wildcard is no sign that a subject was meant.
		if len(d.subjects) < maxDepartedSubjects && len(s.subject) <= maxDepartedSubjectBytes && !s.closed.Load() &&
			!strings.HasPrefix(s.subject, "_INBOX.") && strings.IndexAny(s.subject, "$*>") != 0 {
			d.subjects = append(d.subjects, s.subject)
		}
	}
	if slices.Sort(d.subjects); len(d.subjects) > 0 || d.Why.IsByServer() {
		acc.addDeparture(d)
	}
	f := d.Client.fate
	f.mu.Lock()
	ackSubjects := f.ackSubjects
	f.departure, f.ackSubjects = d, nil
	f.mu.Unlock()
	for _, subj := range ackSubjects {
		acc.sendNotice(&ConsumerNotice{Kind: NoticeDeparted, Subject: subj, Reason: string(d.Why), Client: d.Client, Server: d.Client.Server})
	}
}

var closings = map[protocol.CloseReason]drops.Closing{
	protocol.ClientClosed:                  drops.ClosedByClient,
	protocol.ReadError:                     drops.ClosedBroken,
	protocol.WriteError:                    drops.ClosedBroken,
	protocol.CredentialsRevoked:            drops.ClosedRevoked,
	protocol.AuthenticationFailure:         drops.ClosedUnauthorized,
	protocol.MaxAccountConnectionsExceeded: drops.ClosedAccountFull,
	protocol.SlowConsumerPendingBytes:      drops.ClosedSlow,
	protocol.SlowConsumerWriteDeadline:     drops.ClosedSlow,
	protocol.StaleConnection:               drops.ClosedStale,
	protocol.MaxPayloadExceeded:            drops.ClosedMaxPayload,
	protocol.MaxSubscriptionsExceeded:      drops.ClosedMaxSubscriptions,
	protocol.ProtocolViolation:             drops.ClosedProtocol,
	protocol.MaxControlLineExceeded:        drops.ClosedProtocol,
	protocol.MessageHeaderViolation:        drops.ClosedProtocol,
	protocol.Kicked:                        drops.ClosedKicked,
	protocol.ServerShutdown:                drops.ClosedShutdown,
	protocol.AuthenticationExpired:         drops.ClosedUserExpired,
}

func (c *Conn) classifyClosing() drops.Closing {
	reason, _ := c.Closed()
	if reason == protocol.AuthenticationExpired {
		if expires := c.Grant().Expires; expires.IsZero() || time.Now().Before(expires) {
			return drops.ClosedAccountExpired
		}
	}
	return cmp.Or(closings[reason], drops.ClosedOther)
}

// RecordRefusal remembers that the client c was not let in. It must have proved that it is the named user of a, so that
// strangers cannot put text into the account's explanations. [I-3]
func (a *Account) RecordRefusal(c *Conn, user string, why drops.Closing) {
	if c.Kind().IsClient() {
		id := &ClientIdentity{Name: redact.Truncate(c.Name()), User: redact.Truncate(user), Server: c.broker.serverName()}
		a.addDeparture(&Departure{Client: id, Why: why, At: time.Now(), IsRefusal: true})
	}
}

// forgetRefusal is called when c has been let in.
func (a *Account) forgetRefusal(c *Conn) {
	n := &a.notices
	n.mu.Lock()
	defer n.mu.Unlock()
	n.departures = slices.DeleteFunc(n.departures, func(d *Departure) bool { return d.IsRefusal && d.Client.IsNamesake(c.identify()) })
}

// addDeparture adds d in the place of its like, so that a client that keeps trying does not push out the others.
func (a *Account) addDeparture(d *Departure) {
	n := &a.notices
	n.mu.Lock()
	defer n.mu.Unlock()
	n.departures = slices.DeleteFunc(n.departures, func(old *Departure) bool {
		return old.IsRefusal == d.IsRefusal && old.Client.IsNamesake(d.Client) && slices.Equal(old.subjects, d.subjects)
	})
	n.departures = append(slices.Delete(n.departures, 0, max(len(n.departures)+1-maxDepartures, 0)), d)
}

// FindDeparture returns the latest departure or refusal of a client of this server that matches, or nil.
func (a *Account) FindDeparture(matches func(*Departure) bool) *Departure {
	a.notices.mu.Lock()
	defer a.notices.mu.Unlock()
	for _, d := range slices.Backward(a.notices.departures) {
		if time.Since(d.At) < departureMemory && matches(d) {
			return d
		}
	}
	return nil
}

// FindRefusalAfter returns the latest refusal of a namesake of the client that has left with d, or nil.
func (a *Account) FindRefusalAfter(d *Departure) *Departure {
	return a.FindDeparture(func(r *Departure) bool { return r.IsRefusal && r.At.After(d.At) && r.Client.IsNamesake(d.Client) })
}

// HadSubscribed reports whether the client is known to have had a subscription that matches subj.
func (d *Departure) HadSubscribed(subj string) bool {
	return slices.ContainsFunc(d.subjects, func(s string) bool { return subject.Matches(subj, s) })
}
