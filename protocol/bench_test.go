package protocol

import (
	"strings"
	"testing"
)

func benchmarkNext(b *testing.B, p *Parser, input string) {
	buf := []byte(input)
	b.SetBytes(int64(len(buf)))
	b.ReportAllocs()
	for b.Loop() {
		if _, n, err := p.Next(buf); err != nil || n != len(buf) {
			b.Fatal(n, err)
		}
	}
}

func BenchmarkNext(b *testing.B) {
	body := strings.Repeat("x", 128) + "\r\n"
	header := "NATS/1.0\r\n\r\n" + strings.Repeat("x", 116) + "\r\n"
	b.Run("PUB", func(b *testing.B) { benchmarkNext(b, clientParser(), "PUB perf.s0 128\r\n"+body) })
	b.Run("PUB-reply", func(b *testing.B) {
		benchmarkNext(b, clientParser(), "PUB perf.s0 _INBOX.zsWm1QyCmRlDpDwF3VVkOP.1 128\r\n"+body)
	})
	b.Run("PUB-tab", func(b *testing.B) { benchmarkNext(b, clientParser(), "PUB perf.s0\t128\r\n"+body) })
	b.Run("HPUB", func(b *testing.B) { benchmarkNext(b, clientParser(), "HPUB perf.s0 12 128\r\n"+header) })
	b.Run("PING", func(b *testing.B) { benchmarkNext(b, clientParser(), "PING\r\n") })
	b.Run("SUB", func(b *testing.B) { benchmarkNext(b, clientParser(), "SUB perf.* workers 17\r\n") })
	b.Run("RMSG", func(b *testing.B) { benchmarkNext(b, linkParser(Route), "RMSG $G perf.s0 128\r\n"+body) })
	b.Run("RMSG-queues", func(b *testing.B) { benchmarkNext(b, linkParser(Route), "RMSG $G perf.s0 | q1 q2 128\r\n"+body) })
	b.Run("LMSG", func(b *testing.B) { benchmarkNext(b, linkParser(Leaf), "LMSG perf.s0 128\r\n"+body) })
}

func BenchmarkAppendMsg(b *testing.B) {
	dst := make([]byte, 0, 128)
	subject := []byte("perf.s0")
	sid := []byte("17")
	size := []byte("128")
	b.ReportAllocs()
	for b.Loop() {
		dst = AppendMsg(dst[:0], subject, sid, nil, size)
	}
}

// BenchmarkRepeat measures Parser.Repeat, the fast path for a message that has the same subject as the previous
// message.
func BenchmarkRepeat(b *testing.B) {
	input := []byte("PUB orders.new 128\r\n" + strings.Repeat("x", 128) + "\r\n")
	p := clientParser()
	if _, _, err := p.Next(input); err != nil {
		b.Fatal(err)
	}
	lead := p.Lead()
	for b.Loop() {
		p.Repeat(input, lead, false)
	}
}

// BenchmarkWellFormed measures LinkMsg.WellFormed, which checks each request that is sent to another server.
func BenchmarkWellFormed(b *testing.B) {
	m := &LinkMsg{Account: []byte("$G"), Subject: []byte("orders.new"), Reply: []byte("_INBOX.4Gf7Yq0lmNcRt2VwXzAb9K.k3Jd82Lq")}
	for b.Loop() {
		m.WellFormed()
	}
}
