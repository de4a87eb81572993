package core

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/protocol"
)

// A payload is charged once for all its receivers, and for as long as one has it queued, however the others end.
func TestPayloadIsHeldOnceUntilLastReceiverEnds(t *testing.T) {
	endings := map[string]func(m *benchConn){
		"reads":         func(m *benchConn) { m.sock.release() },
		"write error":   func(m *benchConn) { m.sock.failWrites(errors.New("broken pipe")) },
		"read error":    func(m *benchConn) { m.Close(protocol.ReadError) },
		"slow consumer": func(m *benchConn) { m.closeSlowConsumer(protocol.SlowConsumerPendingBytes) },
		"shutdown":      func(m *benchConn) { m.Close(protocol.ServerShutdown) },
		"deadline":      func(*benchConn) {},
	}
	for name, end := range endings {
		t.Run(name, func(t *testing.T) {
			limitMemory(t)
			synctest.Test(t, func(t *testing.T) {
				b := newBench(t)
				var others []*benchConn
				for range 20 {
					m := b.joinStalled("a")
					m.SetLimits(defaultMaxPending, time.Second, 0)
					others = append(others, m)
				}
				last, publisher := b.joinStalled("a"), b.join(KindClient, "")
				first, second := string(randomData[:1_000_000]), string(randomData[1:1_000_001])
				publisher.pub("a", first)
				publisher.pub("a", second)
				synctest.Wait()
				if used := outboundBudget.Used(); used < 2_000_000 || used > 4_000_000 {
					t.Errorf("%d bytes are charged for 2 MB", used)
				}
				// From here on, each writer is charged for a chunk whose size depends on when it runs.
				for i, m := range others {
					m.sock.blockWritesAfter(i * 70_001)
				}
				synctest.Wait()
				for _, m := range others {
					end(m)
				}
				advanceClock(time.Minute)
				overwritePooled(len(first))
				last.sock.release()
				if got := last.takeReceived(); len(got) != 2 || got[0] != "1 a "+first || got[1] != "1 a "+second {
					t.Errorf("the last receiver has got %d messages, or other bytes", len(got))
				}
				if counts := dropCounts(last.Account()); name == "reads" && len(counts) > 0 {
					t.Errorf("drops: %v", counts)
				}
			})
		})
	}
}

// overwritePooled changes the payloads that have been recycled.
func overwritePooled(size int) {
	for range 8 {
		clear(bufpool.Get(size))
	}
}

// The deliveries of a stored message are separate messages, with different headers.
func TestEqualDeliveriesShareTheirPayload(t *testing.T) {
	limitMemory(t)
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		p, payload := b.broker.NewPublisher(KindJetStream), randomData[:900_000]
		header := func(i int) string { return fmt.Sprintf("NATS/1.0\r\nN: %d\r\n\r\n", i) }
		var watchers []*benchConn
		for i := range 30 {
			m := b.joinStalled(fmt.Sprint(i))
			m.SetDeliveryOptions(i%2 == 0, true)
			watchers = append(watchers, m)
			p.PublishToUserSubject(m.Account(), fmt.Append(nil, i), nil, []byte("key"), []byte(header(i)), payload)
			p.EndBatch()
		}
		synctest.Wait()
		if used := outboundBudget.Used(); used > 3_000_000 {
			t.Errorf("%d bytes are charged", used)
		}
		if kept := cap(p.frames[0].wire) + cap(p.frames[0].Wire); kept > 0 {
			t.Errorf("the publisher keeps %d bytes", kept)
		}
		for _, m := range watchers {
			m.sock.release()
		}
		for i, m := range watchers {
			want := string(payload)
			if i%2 == 0 {
				want = header(i) + want
			}
			if got := m.takeReceived(); len(got) != 1 || got[0] != "1 key "+want {
				t.Errorf("watcher %d has got %d messages, or other bytes", i, len(got))
			}
		}
	})
}

func TestSimilarPayloadsStayApart(t *testing.T) {
	limitMemory(t)
	a := randomData[:bufpool.MinInterned]
	b := bytes.Clone(a)
	b[len(b)/2]++
	c := bytes.Clone(b)
	for i, x := range []byte{0x41, 0x06, 0x71, 0xdb, 0x01} { // the CRC's polynomial
		c[1000+i] ^= x
	}
	if crc32.ChecksumIEEE(b) != crc32.ChecksumIEEE(c) {
		t.Fatal("the checksums differ")
	}
	var found []*sharedPayload
	for i, want := range [][]byte{a, b, c, a, b} {
		s := findOrCopyPayload(want)
		defer s.release()
		if !bytes.Equal(s.bytes, want) {
			t.Errorf("payload %d has been replaced by another", i)
		}
		found = append(found, s)
	}
	if found[0] != found[3] || found[1] != found[4] {
		t.Error("equal payloads are not shared")
	}
}

// A handler's panic skips PopFrame. The next message must not be sent with the payload of the abandoned one.
func TestPanicEndsSharing(t *testing.T) {
	limitMemory(t)
	b := newBench(t)
	m, publisher := b.join(KindClient, ""), b.join(KindClient, "")
	m.sub("a 1")
	p := publisher.Publisher()
	_ = p.RunWithRecovery("a test", "", func() {
		msg := p.PushFrame()
		msg.SetContent(nil, randomData[:blockBytes])
		p.share(msg)
		panic("planted")
	})
	publisher.pub("a", "small")
	m.expectReceived("1 a small")
}

// A real socket takes the pieces of a block in parts, first without blocking and then from the writer goroutine.
func TestSharedPayloadsOverSocket(t *testing.T) {
	limitMemory(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	b := newBench(t)
	var peers []net.Conn
	for range 3 {
		peer, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer peer.Close()
		socket, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		socket.(*net.TCPConn).SetWriteBuffer(100_000)
		m := b.join(KindClient, "")
		m.SetTransport(socket)
		m.sub("a 1")
		peers = append(peers, peer)
	}
	publisher := b.join(KindClient, "")
	var want strings.Builder
	for i, size := range []int{5, 4094, 4095, 4096, 700_000, 0, 5000, 5000, blockBytes, 7, 1_000_000, 20_000} {
		payload := randomData[i : i+size]
		publisher.pubInBatch("a", "", string(payload))
		fmt.Fprintf(&want, "MSG a 1 %d\r\n%s\r\n", size, payload)
	}
	publisher.Publisher().EndBatch()
	peers[0].Close()
	for _, peer := range peers[1:] {
		got := make([]byte, want.Len())
		if _, err := io.ReadFull(peer, got); err != nil || string(got) != want.String() {
			t.Errorf("other bytes than were published, or error %v", err)
		}
	}
	b.awaitWrites()
}

func TestReadBufferShrinksAfterLargeMessage(t *testing.T) {
	var r readSizer
	grow := func(total int) (size, steps int) {
		for size = minReadBuffer; size < total; steps++ {
			size = r.nextSize(size, size, size, total-size)
		}
		return size, steps
	}
	for _, total := range []int{50_000, 1_000_000} {
		size, _ := grow(total)
		if got := r.nextSize(size, 0, 1000, 0); got > bufpool.Medium {
			t.Errorf("after a message of %d bytes, the buffer has %d", total, got)
		}
	}
	if _, steps := grow(1_000_000); steps != 1 {
		t.Errorf("a second large message takes %d steps", steps)
	}
}
