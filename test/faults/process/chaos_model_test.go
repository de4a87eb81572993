package process_test

import (
	"fmt"
	"slices"
	"sync"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"
)

// accountBytes is the usual limit of storage. No run stores as much.
const accountBytes = 256 << 20

// maxStreams bounds the streams of a run, and so the cost of judging it.
const maxStreams = 9

// account is an account in one domain.
type account struct {
	name       string
	domain     *domain
	maxStreams int   // of the account or of each tier; 0 for no limits at all
	maxBytes   int64 // of each kind of storage, if it has limits
	tiers      []int // the numbers of replicas that it may use; nil without tiers

	id          string // its name, or in operator mode its public key
	key         nkeys.KeyPair
	token       string
	used        bool   // a stream was created in it
	credentials string // the file of its user
}

func (acc *account) describeLimits() string {
	if acc.maxStreams == 0 {
		return "no limits"
	}
	return fmt.Sprintf("max_streams %d, tiers %v", acc.maxStreams, acc.tiers)
}

func (w *world) accountsOf(d *domain) []*account {
	return filter(w.accounts, func(acc *account) bool { return acc.domain == d })
}

// The kinds of streams.
const (
	plain   = "stream"
	bucket  = "bucket"
	objects = "object store"
	mirror  = "mirror"
)

// placement is where a stream's replicas may be.
type placement struct{ cluster, tag string }

// stream is what the operator wants of a stream, and what the servers have promised about it.
type stream struct {
	// Drawn from the seed.
	name, kind string
	account    *account
	retention  jetstream.RetentionPolicy
	memory     bool
	replicas   int
	placement
	revision  int // of the settings that an update changes
	origin    *stream
	consumers []string

	// Seen while running.
	config        jetstream.StreamConfig // the last one that the servers accepted
	peers         []*server              // at the last judgment; nil if they may have changed since
	minReplicas   int                    // lowest number of replicas since the last check against the model
	mayLoseQuorum bool                   // the present trouble may cost it its majority
	lostCopy      bool                   // a server with a replica has ended since the last check against the model
	wiped         bool                   // it may have been only in the memory of a server that ended

	// Guarded by world.mu.
	ledger      *ledger
	isUnderLoad bool
	publishing  sync.WaitGroup
}

// ledger is what the servers have acknowledged about the contents of a stream.
type ledger struct {
	stored   map[uint64]string          // payloads by sequence
	removed  map[uint64]bool            // erased, or consumed from a work queue or interest stream
	floor    uint64                     // all sequences below it were purged
	consumed map[string]map[uint64]bool // by consumer, the confirmed acknowledgements
	values   map[string]value           // of a bucket or object store, by key
	reused   string                     // says which sequence was acknowledged for two messages
}

// value is the last acknowledged write to a key.
type value struct {
	data     string // empty if the key was deleted
	revision uint64
	repeated bool // a write to the key was sent twice, and the first may still arrive
}

func newLedger() *ledger {
	return &ledger{stored: map[uint64]string{}, removed: map[uint64]bool{}, consumed: map[string]map[uint64]bool{}, values: map[string]value{}}
}

// isGone reports whether the removal of a message was acknowledged.
func (l *ledger) isGone(seq uint64) bool { return seq < l.floor || l.removed[seq] }

// present returns the sequences that the stream must have, in order.
func (l *ledger) present() (seqs []uint64) {
	for seq := range l.stored {
		if !l.isGone(seq) {
			seqs = append(seqs, seq)
		}
	}
	slices.Sort(seqs)
	return seqs
}

func (s *stream) String() string {
	storage := "file"
	if s.memory {
		storage = "memory"
	}
	return fmt.Sprintf("%s %s/%s (R%d %s %v %v)", s.kind, s.account.name, s.name, s.replicas, storage, s.retention, s.placement)
}

func (s *stream) mayBeOn(srv *server) bool {
	return s.account.domain == srv.domain && (s.peers == nil || slices.Contains(s.peers, srv))
}

// configure writes the model's settings into a configuration.
func (s *stream) configure(c *jetstream.StreamConfig) {
	c.Replicas, c.Placement = s.replicas, s.placementConfig()
	c.Description = fmt.Sprint("revision ", s.revision)
	if s.kind == plain {
		c.AllowDirect, c.MaxMsgSize = s.revision%2 == 1, int32(100_000+s.revision)
	}
}

func (s *stream) placementConfig() *jetstream.Placement {
	switch {
	case s.tag != "":
		return &jetstream.Placement{Cluster: s.cluster, Tags: []string{s.tag}}
	case len(s.account.domain.clusters) > 1:
		return &jetstream.Placement{Cluster: s.cluster}
	}
	return nil
}

// candidates returns the servers that a placement allows.
func (d *domain) candidates(p placement) []*server {
	return filter(d.servers, func(srv *server) bool {
		return srv.cluster == p.cluster && (p.tag == "" || slices.Contains(srv.tags, p.tag))
	})
}

// streamsOf returns the streams that count against the same limits as a stream of acc with the given number of
// replicas.
func (w *world) streamsOf(acc *account, replicas int) []*stream {
	return filter(w.streams, func(s *stream) bool { return s.account == acc && (acc.tiers == nil || s.replicas == replicas) })
}

// drawReplicas returns a number of replicas, other than the present one, that the stream's placement and
// account allow; 0 if there is none.
func (w *world) drawReplicas(s *stream) int {
	acc := s.account
	return pick(w.rng, filter([]int{1, 1, 2, 3, 3, 3, 3, 5}, func(n int) bool {
		others := filter(w.streamsOf(acc, n), func(o *stream) bool { return o != s })
		return n != s.replicas && n <= len(acc.domain.candidates(s.placement)) &&
			(acc.tiers == nil || slices.Contains(acc.tiers, n)) && (acc.maxStreams == 0 || len(others) < acc.maxStreams)
	})...)
}

// pickStream returns one of the streams for which ok holds, or nil.
func (w *world) pickStream(ok func(*stream) bool) *stream {
	return pick(w.rng, filter(w.streams, ok)...)
}

func anyStream(*stream) bool { return true }

func isPlain(s *stream) bool { return s.kind == plain }

func (w *world) hasNoMirror(s *stream) bool {
	return !slices.ContainsFunc(w.streams, func(o *stream) bool { return o.origin == s })
}

func (w *world) addStream(s *stream) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.streams = append(w.streams, s)
}

func (w *world) dropStreams(drop func(*stream) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.streams = slices.DeleteFunc(w.streams, drop)
}
