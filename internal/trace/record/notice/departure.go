package notice

// This file remembers why clients have gone, or cannot come back, for those who miss a consumer's client. [I-10]

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
)

const (
	// An account remembers maxDepartures on each server, for departureMemory.
	maxDepartures   = 32
	departureMemory = 24 * time.Hour
	// maxConsumersToTell limits the consumers on other servers that are told of one departure.
	maxConsumersToTell = 16
)

// Departure is the end of a client's connection, or the refusal of one. It is immutable.
type Departure struct {
	Client    *core.ClientIdentity
	Why       drops.Closing
	At        time.Time
	IsRefusal bool

	certificate fingerprint // known only on the client's server
}

// clientFate is what the identities of one connection share. Through it, a consumer learns of the end of a client of
// its own server, however many others have left since.
type clientFate struct {
	mu          sync.Mutex
	departure   *Departure
	ackSubjects []string // of one delivery from each consumer on another server
}

func fateOf(id *core.ClientIdentity) *clientFate { return ensure[clientFate](id.Evidence()) }

// DepartureOf returns the end of the client's connection, or nil if it is open or was to another server. id may be nil.
func DepartureOf(id *core.ClientIdentity) *Departure {
	if id == nil || id.Evidence() == nil {
		return nil
	}
	f, _ := id.Evidence().Load().(*clientFate)
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.departure
}

// addConsumer notes that the consumer with the given names, on another server, has delivered to the client.
func (f *clientFate) addConsumer(names []byte, ackSubject string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	infix := "." + string(names) + "."
	if !slices.ContainsFunc(f.ackSubjects, func(s string) bool { return strings.Contains(s, infix) }) {
		f.ackSubjects = recent.Append(f.ackSubjects, ackSubject, maxConsumersToTell)
	}
}

// NoteDeparture implements core.Witness.
func (Witness) NoteDeparture(c *core.Conn) {
	noteSubscriber(c)
	acc := c.Account()
	if acc == nil || !c.Kind().IsClient() {
		return
	}
	subs := c.Subscriptions()
	if len(subs) == 0 && !c.IsIdentified() {
		return
	}
	d := &Departure{Client: c.Identify(), Why: classifyClosing(c), At: time.Now(), certificate: fingerprintOf(c)}
	if d.Why.IsByServer() {
		addDeparture(acc, d)
	}
	f := fateOf(d.Client)
	f.mu.Lock()
	ackSubjects := f.ackSubjects
	f.departure, f.ackSubjects = d, nil
	f.mu.Unlock()
	for _, subj := range ackSubjects {
		sendNotice(acc, &Notice{Kind: Departed, Subject: subj, Reason: string(d.Why), Client: d.Client, Server: d.Client.Server})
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

func classifyClosing(c *core.Conn) drops.Closing {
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
func RecordRefusal(a *core.Account, c *core.Conn, user string, why drops.Closing) {
	if c.Kind().IsClient() {
		id := &core.ClientIdentity{Name: redact.Truncate(c.Name()), User: redact.Truncate(user), Server: c.Broker().ServerName()}
		addDeparture(a, &Departure{Client: id, Why: why, At: time.Now(), IsRefusal: true})
	}
}

// NoteAdmission implements core.Witness.
func (Witness) NoteAdmission(c *core.Conn, isAdmitted bool) {
	a := c.Account()
	if !isAdmitted {
		RecordRefusal(a, c, c.DescribeForDrop().User, drops.ClosedAccountFull)
		return
	}
	n := stateOf(a)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.clientsByName = nil
	n.numAdmissions++
	n.departures = slices.DeleteFunc(n.departures, func(d *Departure) bool { return d.IsRefusal && d.Client.IsNamesake(c.Identify()) })
}

// addDeparture adds d in the place of its like, so that a client that keeps trying does not push out the others.
func addDeparture(a *core.Account, d *Departure) {
	n := stateOf(a)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.departures = slices.DeleteFunc(n.departures, func(old *Departure) bool {
		return old.IsRefusal == d.IsRefusal && old.Client.IsNamesake(d.Client)
	})
	n.departures = recent.Append(n.departures, d, maxDepartures)
}

// FindDeparture returns the latest departure or refusal of a client of this server that matches, or nil.
func FindDeparture(a *core.Account, matches func(*Departure) bool) *Departure {
	stateOf(a).mu.Lock()
	defer stateOf(a).mu.Unlock()
	for _, d := range slices.Backward(stateOf(a).departures) {
		if time.Since(d.At) < departureMemory && matches(d) {
			return d
		}
	}
	return nil
}

// FindRefusalAfter returns the latest refusal of a namesake of the client that has left with d, or nil.
func FindRefusalAfter(a *core.Account, d *Departure) *Departure {
	return FindDeparture(a, func(r *Departure) bool { return r.IsRefusal && r.At.After(d.At) && r.Client.IsNamesake(d.Client) })
}
