package flows

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// FactKind says what a Fact is about.
type FactKind string

// The kinds of facts. They are sent to other servers.
const (
	FactGivenUp         FactKind = "given_up" // and neither repaired nor dismissed
	FactRemoved         FactKind = "removed"  // Detail is the limit, and Consumer is empty if several have lost messages
	FactReusedID        FactKind = "reused_id"
	FactRefusedMessage  FactKind = "refused_message" // by a limit of Stream
	FactRefusedRequest  FactKind = "refused_request" // for a stream or consumer, by a limit; Detail is the error
	FactRefusedClient   FactKind = "refused_client"  // by a limit on connections; Detail may name it
	FactDeniedPublish   FactKind = "denied_publish"  // Detail is DetailResponse, or empty
	FactDeniedSubscribe FactKind = "denied_subscribe"
	FactMaxSubscribe    FactKind = "max_subscriptions"
	FactMaxPayload      FactKind = "max_payload"
	FactLinkLimit       FactKind = "link_limit"
	FactSlowConsumer    FactKind = "slow_consumer"
	FactFailedLogin     FactKind = "failed_login"
	FactTakeover        FactKind = "takeover"
	FactMissingConsumer FactKind = "missing_consumer"
	FactMissingServer   FactKind = "missing_server"
	FactReturnedServer  FactKind = "returned_server"  // it was missing from First on, and is back
	FactDeletedConsumer FactKind = "deleted_consumer" // by Client, at First
	FactNoLeader        FactKind = "no_leader"        // Detail is DetailMissingServers, or empty
	FactCopy            FactKind = "copy"             // a mirror or source of Stream does not store
	FactBacklog         FactKind = "backlog"
)

// The fixed values of FactKey.Detail.
const (
	DetailResponse       = "response"
	DetailMissingServers = "missing servers"
	DetailLeafnodes      = "max_leafnodes"
	DetailRateLimit      = "connection_rate_limit"
	DetailCertificate    = "certificate"
)

const (
	// FactAge is how long a server remembers a fact, and so how long lost work stays a finding.
	FactAge = time.Hour

	maxFacts       = 2000 // of a server or a report
	maxFactsOfKind = 32   // in one account of a server
	// replacementPause keeps more facts than there is room for from replacing each other with every message.
	replacementPause = 10 * time.Millisecond
)

// FactKey names a Fact. A field that does not apply is empty, and so is Account if a server has no account to blame.
type FactKey struct {
	Kind     FactKind `json:"kind"`
	Account  string   `json:"account,omitempty"`
	Client   string   `json:"client,omitempty"` // the name of a connection, not folded
	User     string   `json:"user,omitempty"`
	Subject  string   `json:"subject,omitempty"` // folded
	Stream   string   `json:"stream,omitempty"`
	Consumer string   `json:"consumer,omitempty"`
	Detail   string   `json:"detail,omitempty"`
}

// Fact is something that a server has refused or ended, or a state that it knows of. Flows have the symptoms, and facts
// the causes.
type Fact struct {
	FactKey
	Server string `json:"server,omitempty"`
	Domain string `json:"domain,omitempty"` // the JetStream domain of Stream

	// It has happened Count times from First to Last. First is zero if it is not known when a state began.
	Count uint64    `json:"count,omitempty"`
	First time.Time `json:"first,omitzero"`
	Last  time.Time `json:"last,omitzero"`
	// IsAtLeast is set if Count may be too low.
	IsAtLeast bool `json:"at_least,omitempty"`

	// Text and Remedy may have subjects and clients, so not everybody gets them.
	Text    string   `json:"text,omitempty"`
	Remedy  string   `json:"remedy,omitempty"`
	Backlog *Backlog `json:"backlog,omitempty"`
}

// Backlog is the state of a consumer that has work to do, or that its leader knows to be stuck.
type Backlog struct {
	Cause string `json:"cause"` // an api.Cause
	// IsCertain is set if the cause is more than a silence that may be usual.
	IsCertain bool `json:"certain,omitempty"`

	Messages uint64        `json:"messages"`
	Waited   time.Duration `json:"waited"`            // by the oldest that no worker has
	Silence  time.Duration `json:"silence"`           // since a worker last answered
	Allowed  time.Duration `json:"allowed,omitempty"` // the silence that the configuration allows for
}

// IsLoss reports whether a stream had accepted work that is now lost.
func (k FactKind) IsLoss() bool { return k == FactGivenUp || k == FactRemoved || k == FactReusedID }

// IsOfOthers reports whether k stands for the losses of its kind and account that a FactTable has no room for.
func (k *FactKey) IsOfOthers() bool { return k.Kind.IsLoss() && k.Stream == "" }

// Cause returns the key under which facts are added up. A limit is one cause, whichever consumers it affects.
func (k FactKey) Cause() FactKey {
	if k.Kind == FactRemoved {
		k.Consumer = ""
	}
	return k
}

// IsIn reports whether f is known to have happened in the period of a normalized query.
func (f *Fact) IsIn(q *Query) bool {
	isWithin := func(t time.Time) bool { return !t.Before(q.Since) && t.Before(q.Until) }
	if f.Kind.IsLoss() { // it may have paused for long
		return q.IsOpen || isWithin(f.First) || isWithin(f.Last)
	}
	return f.First.Before(q.Until) && !f.Last.Before(q.Since)
}

// FactTable counts the recent facts of one server. It is safe for concurrent use, and its lock is a leaf. The zero
// value is empty.
type FactTable struct {
	mu       sync.Mutex
	numFacts int
	sweptAt  time.Time
	byKind   map[FactKey]*factsOfKind // the key has only the kind and the account
}

type factsOfKind struct {
	facts      map[FactKey]*Fact
	replacedAt time.Time
}

// Add counts x.Count occurrences at this moment. A text in x replaces that of the earlier ones.
func (t *FactTable) Add(x Fact) {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if x.Count == 0 && x.IsAtLeast { // what only may have happened is no fact of its own
		if own := t.byKind[FactKey{Kind: x.Kind, Account: x.Account}]; own != nil && own.facts[x.Cause()] != nil {
			own.facts[x.Cause()].IsAtLeast = true
		}
		return
	}
	f := t.ensureLocked(x.Cause(), now)
	if f == nil {
		return
	}
	if pause := now.Sub(f.Last); pause > FactAge || (pause > time.Minute && !x.Kind.IsLoss()) {
		f.Count, f.First = 0, now
		f.IsAtLeast = false
	}
	switch {
	case f.IsOfOthers():
	case f.Count == 0:
		f.Consumer = x.Consumer
	case f.Consumer != x.Consumer:
		f.Consumer = ""
	}
	f.Count += x.Count
	f.Last, f.IsAtLeast = now, f.IsAtLeast || x.IsAtLeast
	if x.Text != "" {
		f.Text, f.Remedy = x.Text, x.Remedy
	}
}

// ensureLocked returns nil if there is no room. A new fact replaces only one of its kind and account, so that a flood
// hides no other trouble. A loss replaces none, because the counts would be wrong: see FactKey.IsOfOthers.
func (t *FactTable) ensureLocked(key FactKey, now time.Time) *Fact {
	kind := FactKey{Kind: key.Kind, Account: key.Account}
	own := t.byKind[kind]
	switch {
	case own == nil:
		own = t.addKindLocked(kind, now)
	case own.facts[key] != nil:
		return own.facts[key]
	case len(own.facts) < maxFactsOfKind && t.numFacts < maxFacts:
	case key.Kind.IsLoss() && own.facts[kind] != nil:
		return own.facts[kind]
	case key.Kind.IsLoss():
		key = kind
	case now.Sub(own.replacedAt) < replacementPause:
		return nil
	default:
		least := slices.MinFunc(slices.Collect(maps.Values(own.facts)), func(a, b *Fact) int { return a.worth(now) - b.worth(now) })
		delete(own.facts, least.FactKey)
		own.replacedAt = now
		t.numFacts--
	}
	if own == nil {
		return nil
	}
	f := &Fact{FactKey: key}
	own.facts[key] = f
	t.numFacts++
	return f
}

// addKindLocked returns nil if there is no room.
func (t *FactTable) addKindLocked(kind FactKey, now time.Time) *factsOfKind {
	if t.numFacts >= maxFacts && now.Sub(t.sweptAt) >= time.Second {
		t.sweptAt = now
		t.removeLocked(func(f *Fact) bool { return now.Sub(f.Last) > time.Minute && !f.Kind.IsLoss() })
	}
	if t.numFacts >= maxFacts {
		return nil
	}
	if t.byKind == nil {
		t.byKind = make(map[FactKey]*factsOfKind)
	}
	t.byKind[kind] = &factsOfKind{facts: make(map[FactKey]*Fact)}
	return t.byKind[kind]
}

// worth is highest for what is recent and has been repeated.
func (f *Fact) worth(now time.Time) int {
	return int(min(f.Count, 60)) - int(now.Sub(f.Last).Seconds())
}

func (t *FactTable) removeLocked(isOld func(*Fact) bool) {
	t.numFacts = 0
	maps.DeleteFunc(t.byKind, func(_ FactKey, own *factsOfKind) bool {
		maps.DeleteFunc(own.facts, func(_ FactKey, f *Fact) bool { return isOld(f) })
		t.numFacts += len(own.facts)
		return len(own.facts) == 0
	})
}

// List returns the facts. It first forgets the old ones, and those that have ended before their account's history.
func (t *FactTable) List(beginOf func(account string) time.Time) (list []Fact) {
	t.mu.Lock()
	for _, own := range t.byKind {
		for _, f := range own.facts {
			list = append(list, *f)
		}
	}
	t.mu.Unlock()
	forgotten := make(map[FactKey]bool)
	for _, f := range list {
		forgotten[f.FactKey] = time.Since(f.Last) > FactAge || f.Last.Before(beginOf(f.Account))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.removeLocked(func(f *Fact) bool { return forgotten[f.FactKey] })
	return slices.DeleteFunc(list, func(f Fact) bool { return forgotten[f.FactKey] })
}
