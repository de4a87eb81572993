package simulation

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	rounds        = 2                // of a seed
	roundDuration = 20 * time.Second // in which the operations and faults of a round begin
)

// plan is all that a seed decides. It is drawn before the servers start, so nothing that they do can change it.
type plan struct {
	seed    uint64
	servers int
	delays  [][]time.Duration // of the healthy links, by sender and receiver
	configs map[string]string // the servers' configurations by name, or nil for one cluster with the accounts APP and SYS
	rounds  []roundPlan

	hasSlowClients bool // some wait for seconds before they reconnect
}

// roundPlan is what happens to one set of streams. All times count from the start of the round.
type roundPlan struct {
	replicas [streamKinds]int
	inMemory [streamKinds]bool
	steps    []step
	moves    []move
	faults   []fault
	clocks   []clockStep
	locks    []lock
}

// streamKind is what a stream is used for. Each round has one stream of each kind.
type streamKind int

const (
	shortLived   streamKind = iota // deleted and created again and again, with its messages and its consumer
	withConsumer                   // stays, while its consumer is deleted and created
	messageLog                     // takes publishes with and without ids
	bucket
	streamKinds
)

var allStreams = []streamKind{shortLived, withConsumer, messageLog, bucket}

// action is what a client does.
type action string

const (
	createStream   action = "create stream"
	deleteStream   action = "delete stream"
	streamInfo     action = "stream info"
	createConsumer action = "create consumer"
	deleteConsumer action = "delete consumer"
	consumerInfo   action = "consumer info"
	publish        action = "publish"
	publishWithID  action = "publish with id"
	readAll        action = "read all messages"
	putKey         action = "put"
	updateKey      action = "update"
	deleteKey      action = "delete key"
	getKey         action = "get"
	getKeyDirectly action = "direct get"
	// skipSequences is no client's action. A stream with one replica may do it after a power failure. [J-67]
	skipSequences action = "may skip sequences"
	// endHistory is no client's action either. See newLifeModel.
	endHistory action = "end of the history"
)

// actions lists what clients do with each kind of stream. An action that is listed twice is chosen twice as often.
var actions = [streamKinds][]action{
	shortLived: {
		createStream, createStream, createStream, deleteStream, streamInfo, streamInfo, publish, publish,
		createConsumer, deleteConsumer, consumerInfo,
	},
	withConsumer: {createConsumer, createConsumer, deleteConsumer, consumerInfo, consumerInfo},
	messageLog:   {publish, publish, publishWithID, publishWithID, streamInfo},
	bucket:       {putKey, updateKey, updateKey, deleteKey, getKey, getKey, getKeyDirectly},
}

// step is one request of a client. It is sent at its time, whether or not earlier requests have been answered.
type step struct {
	at      time.Duration
	server  int // that the client is connected to
	stream  streamKind
	action  action
	token   string // identifies the message, stream or consumer that the step makes; only message ids repeat
	key     string
	padding int // bytes that are added to a message
}

// move asks leaders to step down in favor of one server.
type move struct {
	at         time.Duration
	via, to    int
	streams    []streamKind
	metaLeader bool
}

// faultKind is a way in which a link or a server fails.
type faultKind string

const (
	stallOneWay   faultKind = "stall one way"
	stallBothWays faultKind = "stall both ways"
	thinLink      faultKind = "thin link"
	slowLink      faultKind = "slow link"
	resetLink     faultKind = "reset link"
	freeze        faultKind = "freeze"
	kill          faultKind = "kill"
	powerFailure  faultKind = "power failure"
)

// faultKinds lists the faults. One that is listed twice is chosen twice as often.
var faultKinds = []faultKind{
	stallOneWay, stallOneWay, stallBothWays, stallBothWays, thinLink, slowLink, resetLink, freeze, kill, kill, powerFailure,
}

// fault hits a server, or its link to a peer. Faults may overlap, even so that no majority is left.
type fault struct {
	at, lasts      time.Duration
	kind           faultKind
	server, peer   int
	delay          time.Duration // of a slow link
	bytesPerSecond int           // of a thin link
	diskOps        []int         // the server dies at the first of these; any other hits it while it starts again
	diskSeed       uint64        // decides which unsynced writes survive a power failure
}

func newPlan(seed uint64) *plan {
	r := rand.New(rand.NewPCG(seed, 0))
	p := &plan{seed: seed, servers: pick(r, 3, 3, 4, 5)}
	for range p.servers {
		var delays []time.Duration
		for range p.servers {
			delays = append(delays, between(r, 50*time.Microsecond, maxHealthyDelay))
		}
		p.delays = append(p.delays, delays)
	}
	for range rounds {
		round := roundPlan{steps: p.drawSteps(r), moves: p.drawMoves(r), faults: p.drawFaults(r)}
		for _, f := range round.faults {
			if (f.kind == stallOneWay || f.kind == stallBothWays) && r.IntN(2) == 0 {
				round.moves = append(round.moves, p.drawMovesAround(r, f)...)
			}
		}
		for kind := range streamKinds {
			round.replicas[kind] = pick(r, 1, 2, 3, 3, 3, 3, 3, p.servers)
		}
		p.rounds = append(p.rounds, round)
	}
	return p
}

// maxHealthyDelay is the longest time that a link without a fault takes, one way.
const maxHealthyDelay = time.Millisecond

func (p *plan) drawSteps(r *rand.Rand) (steps []step) {
	var ids []string
	for at := time.Duration(0); at < roundDuration; at += between(r, 200*time.Microsecond, 400*time.Millisecond) {
		s := step{at: at, server: r.IntN(p.servers), stream: pick(r, shortLived, shortLived, withConsumer, messageLog, messageLog, bucket, bucket)}
		s.action = pick(r, actions[s.stream]...)
		s.token = fmt.Sprint("t", len(steps))
		s.padding = pick(r, 0, 0, 0, between(r, 100, 30_000))
		if s.stream == bucket {
			s.key = pick(r, bucketKeys...)
		}
		if s.action == publishWithID {
			if len(ids) > 0 && r.IntN(2) == 0 {
				s.token = pick(r, ids[max(len(ids)-8, 0):]...)
			}
			ids = append(ids, s.token)
		}
		steps = append(steps, s)
	}
	return steps
}

func (p *plan) drawMoves(r *rand.Rand) (moves []move) {
	for range 4 + r.IntN(10) {
		m := move{at: anyTime(r), via: r.IntN(p.servers), to: r.IntN(p.servers)}
		movesAll := r.IntN(2) == 0
		for kind := range streamKinds {
			if movesAll || r.IntN(3) == 0 {
				m.streams = append(m.streams, kind)
			}
		}
		m.metaLeader = movesAll || r.IntN(3) == 0
		moves = append(moves, m)
	}
	return moves
}

// drawMovesAround moves all leaders before a stall, early in it and late in it. What the link delivers afterwards then
// meets other leaders than it was meant for, which moves at random times seldom achieve.
func (p *plan) drawMovesAround(r *rand.Rand, f fault) (moves []move) {
	third := pick(r, slices.DeleteFunc(r.Perm(p.servers), func(i int) bool { return i == f.server || i == f.peer })...)
	for i, at := range []time.Duration{max(f.at-200*time.Millisecond, 0), f.at + f.lasts/10, f.at + f.lasts*3/4} {
		m := move{at: at, via: third, to: f.peer, streams: allStreams, metaLeader: true}
		if i == 1 {
			m.to = third
		}
		moves = append(moves, m)
	}
	return moves
}

func (p *plan) drawFaults(r *rand.Rand) (faults []fault) {
	for range 3 + r.IntN(5) {
		pair := r.Perm(p.servers)
		f := fault{at: anyTime(r), lasts: between(r, 300*time.Millisecond, 10*time.Second), kind: pick(r, faultKinds...), server: pair[0], peer: pair[1]}
		switch f.kind {
		case slowLink:
			f.delay = between(r, 10*time.Millisecond, 500*time.Millisecond)
		case thinLink:
			f.bytesPerSecond = between(r, 10_000, 1_000_000)
		case kill, powerFailure:
			for range pick(r, 1, 1, 2) {
				f.diskOps = append(f.diskOps, between(r, 1, 200))
			}
			f.diskSeed = r.Uint64()
		}
		faults = append(faults, f)
	}
	return faults
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func anyTime(r *rand.Rand) time.Duration { return time.Duration(r.Int64N(int64(roundDuration))) }

// between returns a number from low to high, such that each order of magnitude is equally likely.
func between[T int | time.Duration](r *rand.Rand, low, high T) T {
	return T(float64(low) * math.Pow(float64(high)/float64(low), r.Float64()))
}
