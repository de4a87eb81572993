//go:build !race

package server_test

import (
	"io"
	"strings"
	"testing"
)

// From socket to socket nothing is allocated, for any kind of sender and receiver, whether messages go in a burst to
// one subject or rotate over several.
func TestLinkAllocs(t *testing.T) {
	_, all := startWithPeers(t)
	const hdr = "12 17|NATS/1.0||hello|"
	for who, messages := range map[string]map[string]string{
		"a": {
			"plain": "PUB x 5|hello|", "headers": "HPUB x " + hdr, "mixed": "PUB x 5|hello|PUB only.s 5|hello|",
			"groups": "PUB only.far 5|hello|PUB x.a 5|hello|PUB q 5|hello|", "one group": "PUB only.far 5|hello|",
		},
		"r": {
			"plain": "RMSG $G x 5|hello|", "headers": "HMSG $G x " + hdr, "mixed": "RMSG $G x 5|hello|RMSG $G x.b 5|hello|", "groups": "RMSG $G q | a 5|hello|",
		},
		"l": {"plain": "LMSG x 5|hello|", "headers": "HMSG x " + hdr, "mixed": "LMSG x 5|hello|LMSG only.bare 5|hello|"},
		"g": {"plain": "RMSG $G x 5|hello|", "headers": "HMSG $G x " + hdr, "mixed": "RMSG $G x 5|hello|RMSG $G only.s 5|hello|"},
	} {
		for name, text := range messages {
			t.Run(who+" "+name, func(t *testing.T) {
				text = strings.Repeat(text, 10)
				for _, s := range all {
					s.listen(t)
				}
				all[who].say(t, text)
				var hearers []*rawPeer
				var bytes []int // number of bytes that each receiver gets
				for _, s := range all {
					if heard := s.listen(t); heard != "" {
						hearers, bytes = append(hearers, s), append(bytes, len(crlf.Replace(heard)))
					}
				}
				if len(hearers) == 0 {
					t.Fatal("nobody hears anything")
				}
				batch, buf := []byte(crlf.Replace(text)), make([]byte, 1<<16)
				run := func() {
					if _, err := all[who].Write(batch); err != nil {
						t.Fatal(err)
					}
					for i, s := range hearers {
						if _, err := io.ReadFull(s.r, buf[:bytes[i]]); err != nil {
							t.Fatal(err)
						}
					}
				}
				for range 20 { // warm up the buffers and caches
					run()
				}
				n := testing.AllocsPerRun(200, run)
				for try := 1; try < 5 && n != 0; try++ { // the server also does other things, now and then
					n = testing.AllocsPerRun(200, run)
				}
				if n != 0 {
					t.Errorf("%v allocations for 10 messages to %d connections, want 0", n, len(hearers))
				}
			})
		}
	}
}
