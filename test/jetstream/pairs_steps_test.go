package jetstream_test

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

// The features' timers, and the steps between them, count from the first message. No two kinds of timers are due at
// about the same time, and no step is near a timer, so that small delays change no outcome.
const (
	pinTime    = 350 * time.Millisecond
	earlyFault = 1800 * time.Millisecond
	backoff    = 4 * time.Second
	cronDelay  = 5 * time.Second
	everyDelay = 6 * time.Second
	atDelay    = 7 * time.Second
	changeTime = 8300 * time.Millisecond // the second fault follows
	messageTTL = 13 * time.Second
	maxAge     = 15 * time.Second
	pauseTime  = 17 * time.Second // from the consumer's creation, over a second before the first message
	laterTime  = 17500 * time.Millisecond
	lateFault  = 31500 * time.Millisecond // all timers have run out
	quietTime  = 36 * time.Second

	firedTTL  = 9 * time.Second  // from when a schedule fires
	markerTTL = 8 * time.Second  // from when a message expires
	longDelay = 40 * time.Second // outlasts the run

	// scheduleGap separates the @at schedules of two subjects. nats-server fires closer ones at once.
	scheduleGap = 300 * time.Millisecond
	// gap is the pause in which mirrors, sources and push consumers get a message before the next one replaces it.
	gap = 20 * time.Millisecond
	// settleTime is the pause before an inspection.
	settleTime = 300 * time.Millisecond
)

// fault interrupts the service at a moment when no client waits for a response. It must change no outcome.
type fault string

const (
	noFault    fault = "none"
	restart    fault = "restart" // of all servers
	kill       fault = "kill"    // of all servers
	stepDown   fault = "stepdown"
	killLeader fault = "killleader"
)

// setting is how the pairs are run.
type setting struct {
	replicas int // and servers
	storage  string
	// isTogether sends the messages of a burst in one write, so that a stream takes them in one turn.
	isTogether bool
	faults     [3]fault // before the first timers, after the features' changes, and after the last timers
	// transferAhead is how long before some of the timers the leaders step down, so that those come due during the
	// transfer. With 0 they do not.
	transferAhead time.Duration
}

var baseline = setting{replicas: 1, storage: "file", faults: [3]fault{noFault, noFault, noFault}}

func (s setting) String() string {
	pace := "apart"
	if s.isTogether {
		pace = "together"
	}
	name := fmt.Sprintf("R%d,%s,%s,%s,%s,%s", s.replicas, s.storage, pace, s.faults[0], s.faults[1], s.faults[2])
	if s.transferAhead > 0 {
		name += fmt.Sprint(",transfer", s.transferAhead.Microseconds())
	}
	return name
}

// pairSystem is the servers on which pairs run. Each pair has an account of its own.
type pairSystem interface {
	connect(account int) *nats.Conn
	// interrupt returns once the servers accept clients again.
	interrupt(f fault, clients []*pairClient)
}

// formatAccounts returns the configuration of n accounts.
func formatAccounts(n int) string {
	config := "accounts {\n"
	for i := range n {
		config += fmt.Sprintf("A%d { jetstream: enabled, users: [{user: u%d, password: p}] }\n", i, i)
	}
	return config + "}\n"
}

func logInTo(account int) nats.Option { return nats.UserInfo(fmt.Sprint("u", account), "p") }

// play takes the pairs through all steps side by side, and returns what the client of each has seen.
func play(sys pairSystem, s setting, pairs []pair) (seen []*outcome) {
	var clients []*pairClient
	for i, p := range pairs {
		c := newClient(p, s, i)
		c.attach(sys.connect(i))
		defer func() { c.nc.Close() }()
		clients = append(clients, c)
		seen = append(seen, c.seen)
	}
	inParallel(clients, (*pairClient).createAll)
	clients = slices.DeleteFunc(clients, func(c *pairClient) bool { return len(c.streams) == 0 })

	began := time.Now().Truncate(time.Second).Add(2 * time.Second) // cron schedules fire at whole seconds
	waitUntil := func(d time.Duration) { time.Sleep(time.Until(began.Add(d))) }
	transferAt := func(timers ...time.Duration) {
		if s.transferAhead == 0 {
			return
		}
		for _, due := range timers {
			waitUntil(due - s.transferAhead)
			inject(sys, stepDown, clients)
		}
	}
	waitUntil(0)
	inParallel(clients, func(c *pairClient) {
		c.publishRound("first", began)
		c.inspect("first")
		c.consume("first", "+ACK", "", "+TERM", "")
	})
	waitUntil(earlyFault)
	inject(sys, s.faults[0], clients)
	transferAt(cronDelay, atDelay)
	waitUntil(changeTime)
	inParallel(clients, (*pairClient).applyChanges)
	inject(sys, s.faults[1], clients)
	transferAt(maxAge, atDelay+firedTTL)
	waitUntil(laterTime - settleTime)
	inParallel(clients, func(c *pairClient) {
		c.inspect("later")
		c.consume("later", "+ACK", "", "+ACK", "+ACK", "")
	})
	waitUntil(lateFault)
	inject(sys, s.faults[2], clients)
	waitUntil(quietTime)
	inParallel(clients, func(c *pairClient) {
		c.inspect("quiet")
		c.publishRound("end", time.Now())
		time.Sleep(settleTime)
		c.consume("end", slices.Repeat([]string{"+ACK"}, maxMessages)...)
		c.inspect("end")
		c.countEvents()
	})
	return seen
}

// inject causes a fault, and connects the clients again if it stops their server.
func inject(sys pairSystem, f fault, clients []*pairClient) {
	if f == noFault {
		return
	}
	sys.interrupt(f, clients)
	if f != restart && f != kill {
		return
	}
	for _, c := range clients {
		c.nc.Close()
		c.attach(sys.connect(c.account))
	}
}

func inParallel(clients []*pairClient, step func(*pairClient)) {
	var running sync.WaitGroup
	for _, c := range clients {
		running.Go(func() { step(c) })
	}
	running.Wait()
}
