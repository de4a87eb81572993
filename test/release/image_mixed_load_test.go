package release_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// loads each ask for about as much memory as the container has, or leave records behind. They go on after refusals.
var loads = map[string]func(*scene){
	"stalled readers":    stallReaders,
	"stalled publishers": stallPublishers,
	"large publishers":   publishLargeMessages,
	"idle after a burst": idleAfterBurst,
	"open batches":       openBatches,
	"message ids":        publishWithIDs,
	"waiting pulls":      leavePulls,
	"subscriptions":      subscribeMany,
	"retries":            refuseJobs,
	"API requests":       sendLargeRequests,
	"memory stream":      fillMemoryStream,
	"many streams":       loadManyStreams,
	"long subjects":      publishOnLongSubjects,
}

// The server survives any mix of loads, and serves as before once they have ended.
func TestMixedLoadsInSmallContainers(t *testing.T) {
	eachSeed(t, func(t *testing.T, mib int, mixes [][]string) {
		server := startLimited(t, mib, mixConfig)
		for _, mix := range mixes {
			runMix(t, server, mib, mix)
		}
	})
}

const mixConfig = `jetstream { sync_interval: "2m" }, write_deadline: "10m", http: 8222`

// eachSeed runs a subtest for each seed and size of a container. The mixes have each load once.
func eachSeed(t *testing.T, test func(t *testing.T, mib int, mixes [][]string)) {
	const loadsAtOnce = 3
	from, to := testutil.SeedRange(1)
	for seed := from; seed < to; seed++ {
		for _, mib := range []int{256, 512} {
			t.Run(fmt.Sprintf("seed %d, %d MiB", seed, mib), func(t *testing.T) {
				names := slices.Sorted(maps.Keys(loads))
				rand.New(rand.NewPCG(seed, uint64(mib))).Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
				test(t, mib, slices.Collect(slices.Chunk(names, loadsAtOnce)))
			})
		}
	}
}

// Connections are refused before they fill the container, and leave room for the messages of those that it has.
func TestManyConnectionsInSmallContainer(t *testing.T) {
	server := startSmall(t, "")
	s := newScene(t, server, 256)
	createStream(t, s.js, jetstream.StreamConfig{Name: "F"})
	n := 0
	for isAccepted := true; isAccepted; n++ {
		p := s.dial()
		p.send("PING\r\n")
		r := bufio.NewReader(p)
		_, _ = r.ReadString('\n') // INFO
		line, _ := r.ReadString('\n')
		isAccepted = line == "PONG\r\n"
	}
	server.assertRuns(t)
	t.Logf("%d connections", n)
	if err := fill(s.js, 10_000, 1000, always("F")); err != nil || n < 8000 {
		t.Errorf("a file stream beside %d connections: %v", n, err)
	}
	s.end()
	s.awaitRecovery(server)
}

func newScene(t *testing.T, server *container, mib int) *scene {
	js := server.patientStreams(t)
	// Docker's proxy for published ports would buffer what the server is meant to hold.
	ip := docker(t, "inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", server.id)
	return &scene{t: t, js: js, addr: net.JoinHostPort(ip, "4222"), bytes: mib << 20}
}

func runMix(t *testing.T, server *container, mib int, mix []string) {
	t.Logf("loads: %s", strings.Join(mix, ", "))
	s := newScene(t, server, mib)
	s.run(mix)
	server.assertRuns(t)
	if s.isUnreachable.Load() {
		t.Error("the server has not accepted a connection")
	}
	s.end()
	for name := range s.js.StreamNames(t.Context()).Name() {
		testutil.Check(t, s.js.DeleteStream(t.Context(), name))
	}
	s.awaitRecovery(server)
}

func (s *scene) run(mix []string) {
	inParallel(len(mix), func(i int) { loads[mix[i]](s) })
}

func (s *scene) awaitRecovery(server *container) {
	harness.WaitUpTo(s.t, waitTimeout, "the server has recovered", func() bool {
		server.assertRuns(s.t)
		return passLargeMessage(s.t.Context(), s.addr) == nil
	})
}

// passLargeMessage takes a message through a new connection, stream and consumer.
func passLargeMessage(ctx context.Context, addr string) error {
	nc, err := nats.Connect(addr, nats.NoReconnect())
	if err != nil {
		return err
	}
	defer nc.Close()
	js := testutil.Must(jetstream.New(nc))
	s, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "PROBE", Storage: jetstream.MemoryStorage})
	if err != nil {
		return err
	}
	if _, err := js.Publish(ctx, "PROBE", []byte(megabyte)); err != nil {
		return err
	}
	c, err := s.CreateConsumer(ctx, jetstream.ConsumerConfig{})
	if err == nil {
		_, err = c.Next()
	}
	return err
}

var megabyte = strings.Repeat("x", 1_000_000)

// scene is what the loads of one mix share. Their connections stay open until it ends.
type scene struct {
	t     *testing.T
	js    jetstream.JetStream
	addr  string
	bytes int // what each load asks for; by default the container's limit

	numRefusals   atomic.Int64 // the errors that the clients have got
	isUnreachable atomic.Bool

	writers sync.WaitGroup
	mu      sync.Mutex
	conns   []*net.TCPConn
}

func (s *scene) end() {
	for _, c := range s.conns {
		_ = c.SetLinger(0) // so that the server does not get what is still unsent
		_ = c.Close()
	}
	s.writers.Wait()
}

// peer is a client that speaks the protocol itself. Once the server has closed it, its methods do nothing.
type peer struct {
	net.Conn
	pongs chan struct{}
}

// dial returns a peer that does not read.
func (s *scene) dial() *peer {
	c, err := net.Conn(nil), net.ErrClosed
	if !s.isUnreachable.Load() { // each attempt to reach a container that has ended takes seconds
		c, err = net.Dial("tcp", s.addr)
	}
	if err != nil {
		s.isUnreachable.Store(true)
		c, _ = net.Pipe()
		_ = c.Close()
		return &peer{Conn: c}
	}
	_ = c.SetDeadline(time.Now().Add(waitTimeout))
	s.mu.Lock()
	s.conns = append(s.conns, c.(*net.TCPConn))
	s.mu.Unlock()
	p := &peer{Conn: c}
	p.send("CONNECT {\"verbose\":false,\"headers\":true}\r\n")
	return p
}

// refusal matches the first line of an error of the protocol, of a status or of a JetStream response.
var refusal = regexp.MustCompile(`^(-ERR|NATS/1.0 [45]|\{.*"error")`)

// isRefused counts err, and reports whether it is not nil.
func (s *scene) isRefused(err error) bool {
	if err != nil {
		s.numRefusals.Add(1)
	}
	return err != nil
}

// dialReader returns a peer that reads all that it gets.
func (s *scene) dialReader() *peer {
	p := s.dial()
	p.pongs = make(chan struct{}, 1)
	go func() {
		defer close(p.pongs)
		for r := bufio.NewReader(p); ; {
			line, err := r.ReadSlice('\n')
			if string(line) == "PONG\r\n" {
				p.pongs <- struct{}{}
			} else if refusal.Match(line[:min(len(line), 200)]) {
				s.numRefusals.Add(1)
			} else if err != nil && err != bufio.ErrBufferFull {
				return
			}
		}
	}()
	return p
}

func (p *peer) send(texts ...string) {
	for _, text := range texts {
		_, _ = io.WriteString(p, text)
	}
}

// sendEach sends n texts, and waits until the server has processed them.
func (p *peer) sendEach(n int, text func(i int) string) {
	w := bufio.NewWriterSize(p, 64<<10)
	for i := range n {
		if _, err := w.WriteString(text(i)); err != nil {
			return
		}
	}
	_ = w.Flush()
	p.flush()
}

func (p *peer) flush() {
	p.send("PING\r\n")
	<-p.pongs
}

func pub(subject, payload string) string {
	return fmt.Sprintf("PUB %s %d\r\n%s\r\n", subject, len(payload), payload)
}

func hpub(subject, headers, payload string) string {
	headers = "NATS/1.0\r\n" + headers + "\r\n\r\n"
	return fmt.Sprintf("HPUB %s %d %d\r\n%s%s\r\n", subject, len(headers), len(headers)+len(payload), headers, payload)
}

// addStream returns nil if the server refuses the stream.
func (s *scene) addStream(c jetstream.StreamConfig) jetstream.Stream {
	stream, err := s.js.CreateStream(s.t.Context(), c)
	s.isRefused(err)
	return stream
}

// inParallel calls f on n goroutines, and waits for them.
func inParallel(n int, f func(i int)) {
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() { f(i) })
	}
	running.Wait()
}

func stallReaders(s *scene) {
	for range s.bytes / (160 << 10) {
		p := s.dial()
		if c, ok := p.Conn.(*net.TCPConn); ok {
			_ = c.SetReadBuffer(4096)
		}
		p.send("SUB feed 1\r\n")
	}
	s.dialReader().sendEach(50, func(int) string { return pub("feed", megabyte[:20_000]) })
}

func stallPublishers(s *scene) {
	for range s.bytes / len(megabyte) {
		p := s.dial()
		s.writers.Go(func() { p.send("PUB nobody 1000000\r\n", megabyte[:900_000]) })
	}
}

func publishLargeMessages(s *scene) {
	inParallel(s.bytes/len(megabyte), func(int) {
		p := s.dialReader()
		p.send("PUB nobody 1000000\r\n", megabyte, "\r\n")
		p.flush()
	})
}

func idleAfterBurst(s *scene) {
	burst := strings.Repeat(pub("nobody", megabyte[:2000]), 100)
	for range s.bytes / (128 << 10) {
		p := s.dialReader()
		p.send(burst)
		p.flush()
	}
}

func openBatches(s *scene) {
	const streams, size = 8, 50_000
	inParallel(streams, func(i int) {
		name := fmt.Sprint("BATCHES", i)
		s.addStream(jetstream.StreamConfig{Name: name, AllowAtomicPublish: true})
		p := s.dialReader()
		p.send("SUB staged.", name, " 1\r\n")
		p.sendEach(s.bytes/streams/size, func(n int) string {
			return hpub(name+" staged."+name, fmt.Sprintf("Nats-Batch-Id: b%d\r\nNats-Batch-Sequence: %d", n/100, n%100+1), megabyte[:size])
		})
	})
}

func publishWithIDs(s *scene) {
	s.addStream(jetstream.StreamConfig{Name: "IDS", MaxMsgs: 1000, Duplicates: time.Hour})
	p := s.dialReader()
	for round := range s.bytes / 2000 / 10_000 {
		p.sendEach(10_000, func(i int) string {
			return hpub("IDS", fmt.Sprintf("Nats-Msg-Id: %d-%d-%s", round, i, megabyte[:1000]), "")
		})
	}
}

func publishOnLongSubjects(s *scene) {
	const subjectBytes = 1000
	s.addStream(jetstream.StreamConfig{Name: "SUBJECTS", Subjects: []string{"long.*"}})
	s.isRefused(fill(s.js, s.bytes/subjectBytes, 1, func(i int) string { return fmt.Sprint("long.", i, megabyte[:subjectBytes]) }))
}

func leavePulls(s *scene) {
	const inboxBytes = 3000
	stream := s.addStream(jetstream.StreamConfig{Name: "PULLS"})
	if stream == nil {
		return
	}
	_, err := stream.CreateConsumer(s.t.Context(), jetstream.ConsumerConfig{Durable: "C", MaxWaiting: 1_000_000})
	s.isRefused(err)
	s.dialReader().sendEach(s.bytes/inboxBytes/2, func(i int) string {
		request := pub(fmt.Sprintf("$JS.API.CONSUMER.MSG.NEXT.PULLS.C pull.%d.%d%s", i/250, i, megabyte[:inboxBytes]), "1")
		if i%250 == 0 {
			return fmt.Sprintf("SUB pull.%d.* %d\r\n%s", i/250, i, request)
		}
		return request
	})
}

func subscribeMany(s *scene) {
	const subjectBytes = 3000
	s.dialReader().sendEach(s.bytes/subjectBytes, func(i int) string { return fmt.Sprintf("SUB many.%d%s %d\r\n", i, megabyte[:subjectBytes], i) })
}

func refuseJobs(s *scene) {
	const consumers, jobs, attempts = 16, 500, 5
	stream := s.addStream(jetstream.StreamConfig{Name: "JOBS"})
	if stream == nil || s.isRefused(fill(s.js, jobs, 10, always("JOBS"))) {
		return
	}
	inParallel(consumers, func(int) {
		c, err := stream.CreateConsumer(s.t.Context(), jetstream.ConsumerConfig{MemoryStorage: true})
		for attempt := 0; attempt < attempts && err == nil; attempt++ {
			var batch jetstream.MessageBatch
			batch, err = c.FetchNoWait(jobs)
			if err == nil {
				for m := range batch.Messages() {
					_ = m.Nak()
				}
			}
		}
		s.isRefused(err)
	})
}

func sendLargeRequests(s *scene) {
	const size = 100_000
	request := pub("$JS.API.STREAM.NAMES answers", `{"offset":0`+strings.Repeat(" ", size)+`}`)
	p := s.dialReader()
	p.send("SUB answers 1\r\n")
	p.sendEach(s.bytes/size, func(int) string { return request })
}

func fillMemoryStream(s *scene) {
	s.addStream(jetstream.StreamConfig{Name: "MEMORY", Storage: jetstream.MemoryStorage})
	s.isRefused(fill(s.js, s.bytes/4000, 4000, always("MEMORY")))
}

func loadManyStreams(s *scene) {
	const size = 20_000
	inParallel(s.bytes/(4<<20), func(i int) {
		name := fmt.Sprint("BUSY", i)
		s.addStream(jetstream.StreamConfig{Name: name, MaxMsgs: 10})
		message := pub(name, megabyte[:size])
		s.dialReader().sendEach((4<<20)/size, func(int) string { return message })
	})
}
