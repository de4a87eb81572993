package server_test

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// transcripts are protocol exchanges between a server and its peers:
//
//   - "a" is a client.
//   - "r", "s" and "old" are routes; "old" supports neither headers nor origin clusters.
//   - "g" is a gateway.
//   - "l" and "bare" are leafnodes; "bare" does not support headers.
//
// A line "x>" is what peer x sends, and a line "x<" is all that x has received since the previous such line. "|" stands
// for CRLF, unless it has a space on both sides.
var transcripts = map[string]string{
	"the first and the last are told of, and each change of a group [R-22] [R-23] [R-24]": `
		a> SUB x 1|SUB x 2|UNSUB 1|
		r< RS+ $G x|
		a> UNSUB 2|SUB x q 3|SUB x q 4|UNSUB 3|UNSUB 4|
		r< RS- $G x|RS+ $G x q 1|RS+ $G x q 2|RS+ $G x q 1|RS- $G x q|`,
	"what one server wants is not told to the next [R-26]": `
		r> RS+ $G x|
		s<`,
	"a repeated interest ends at once [R-27]": `
		r> RS+ $G x|RS+ $G x|
		a> PUB x 1|1|
		r< RMSG $G x 1|1|
		r> RS- $G x|
		a> PUB x 1|1|
		r<`,
	"an unknown account is no reason to part [R-29]": `
		r> RS+ NOBODY x|RMSG NOBODY x 1|1|RS- NOBODY x|RS- $G never|RS+ $G x|
		a> PUB x 1|1|
		r< RMSG $G x 1|1|`,
	"one message for all that a server wants, with its groups [R-32] [R-35]": `
		r> RS+ $G x|RS+ $G *|RS+ $G x q 1|
		a> PUB x 1|1|PUB x back 1|2|
		r< RMSG $G x | q 1|1|RMSG $G x + back q 1|2|`,
	"messages of a route go no further, and to named groups only [R-33] [R-34] [R-37] [R-40]": `
		a> SUB * 1|SUB * q 2|SUB * p 3|
		s> RS+ $G x|
		r> RMSG $G x 1|1|RMSG $G x Some.Reply 0||RMSG $G x | q 1|3|
		a< MSG x 1 1|1|MSG x 1 Some.Reply 0||MSG x 1 1|3|MSG x 2 1|3|
		s< RS+ $G *|RS+ $G * q 1|RS+ $G * p 1|`,
	"a group whose last member here has gone is served by another server [R-33]": `
		s> RS+ $G x q 1|RS+ $G y|RS+ $G y q 1|
		r> RS+ $G x q 1|RMSG $G x | p q 1|1|RMSG $G x + back q 1|2|RMSG $G x 1|3|RMSG $G y | q 1|4|
		s< RMSG $G x | q 1|1|RMSG $G x + back q 1|2|
		r<`,
	"headers are for those who know them [R-36] [L-28]": `
		old> RS+ $G x|
		bare> LS+ x|
		r> RS+ $G x|
		a> HPUB x 12 13|NATS/1.0||1|
		old< RS+ $G x|RMSG $G x 1|1|
		bare< LS+ x|LMSG x 1|1|
		r< LS+ BARE $G x|HMSG $G x 12 13|NATS/1.0||1|`,
	"a leafnode's cluster is told with what it wants and sends [L-12] [L-13] [R-30]": `
		r> RS+ $G y|
		old> RS+ $G y|
		l> LS+ x|LS+ x q 2|LMSG y 1|1|HMSG y back 12 13|NATS/1.0||2|LS- x|LS- x q|
		r< LS+ LEAF $G x|LS+ LEAF $G x q 2|LMSG LEAF $G y 0 1|1|LMSG LEAF $G y back 12 13|NATS/1.0||2|LS- LEAF $G x|LS- LEAF $G x q|
		old< RS+ $G x|RS+ $G x q 2|RMSG $G y 1|1|RMSG $G y back 1|2|RS- $G x|RS- $G x q|`,
	"nothing comes back to a leafnode's own cluster [R-38] [L-10]": `
		l> LS+ x|
		r> LMSG LEAF $G x 0 1|1|LMSG ANOTHER $G x 0 1|2|RMSG $G x 1|3|
		l< LMSG x 1|2|LMSG x 1|3|`,
	"leafnodes hear of the first, the last, and each change of a group [L-6] [L-7]": `
		a> SUB x 1|SUB x 2|UNSUB 1|UNSUB 2|SUB x q 3|SUB x q 4|UNSUB 3|UNSUB 4|
		l< LS+ x|LS- x|LS+ x q 1|LS+ x q 2|LS+ x q 1|LS- x q|`,
	"no trace goes to a replicated group, whatever a message comes by [T-15]": `
		a> SUB y 1|
		r> HMSG $G y 37 38|NATS/1.0|Nats-Trace-Dest: $NRG.x||1|RMSG $G y 1|2|
		g> HMSG $G y 37 38|NATS/1.0|Nats-Trace-Dest: $NRG.x||1|RMSG $G y 1|3|
		l> HMSG y 37 38|NATS/1.0|Nats-Trace-Dest: $NRG.x||1|LMSG y 1|4|
		a< MSG y 1 1|2|MSG y 1 1|3|MSG y 1 1|4|`,
	"an error that a leafnode reports does not part [L-27]": `
		l> -ERR 'something'|LS+ x|
		a> PUB x 1|1|
		l< LMSG x 1|1|`,
	"another cluster hears of this one as a whole [G-16] [G-17] [G-18]": `
		r> RS+ $G x|RS+ $G x q 5|
		a> SUB x 1|SUB x q 2|UNSUB 1|UNSUB 2|
		r> RS- $G x|RS- $G x q|
		g< RS+ $G x|RS+ $G x q 1|RS- $G x|RS- $G x q|`,
	"an account that is not here is told once [G-19]": `
		g> RMSG NOBODY x 1|1|RMSG NOBODY x 1|2|
		g< A- NOBODY|`,
	"messages of another cluster reach all of this one, and groups that are named [G-21] [G-22]": `
		a> SUB x 1|SUB x q 2|
		r> RS+ $G x|
		g> RMSG $G x 1|1|RMSG $G x | q 1|2|
		a< MSG x 1 1|1|MSG x 1 1|2|MSG x 2 1|2|
		r< RS+ $G x|RS+ $G x q 1|RMSG $G x 1|1|RMSG $G x 1|2|`,
	"responses for another cluster than this are dropped [G-29]": `
		a> SUB > 1|
		g> RMSG $G _GR_.AAAAAA.BBBBBB.x 1|1|
		a<`,
	"clients have no part in replies between clusters [G-33]": `
		a> SUB > 1|PUB _GR_.a.b.c 1|1|PUB x _GR_.a.b.c 1|1|
		a< -ERR 'Permissions Violation for Publish to "_GR_.a.b.c"'|-ERR 'Permissions Violation for Publish with Reply of "_GR_.a.b.c"'|`,
}

// greetings are each party's handshake and the port that it connects to.
var greetings = map[string]struct{ port, says string }{
	"a": {"client", `CONNECT {"verbose":false,"headers":true}|`},
	"r": {
		"route",
		`CONNECT {"name":"R","cluster":"C","lnoc":true}|INFO {"server_id":"R","server_name":"R","cluster":"C","headers":true,"lnoc":true,"lnocu":true} |`,
	},
	"s": {
		"route",
		`CONNECT {"name":"S","cluster":"C","lnoc":true}|INFO {"server_id":"S","server_name":"S","cluster":"C","headers":true,"lnoc":true,"lnocu":true}|`,
	},
	"old":  {"route", `CONNECT {"name":"O","cluster":"C"}|INFO {"server_id":"O","server_name":"O","cluster":"C"}|`},
	"g":    {"gateway", `CONNECT {"name":"G","gateway":"OTHER"}|INFO {"server_id":"G","server_name":"G","gateway":"OTHER","gateway_iom":true,"headers":true}|`},
	"l":    {"leafnode", `CONNECT {"name":"L","cluster":"LEAF","headers":true}|`},
	"bare": {"leafnode", `CONNECT {"name":"B","cluster":"BARE"}|`},
}

func TestTranscripts(t *testing.T) {
	for name, text := range transcripts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			srv := harness.StartWithOptions(t, &server.Options{
				ServerName: "M", Host: "127.0.0.1", Port: -1, Accounts: []*conf.Account{{Name: "SYS"}}, SystemAccount: "SYS",
				Cluster:  conf.ClusterOpts{Name: "C", Host: "127.0.0.1", Port: -1, PoolSize: -1},
				Gateway:  conf.GatewayOpts{Name: "C", Host: "127.0.0.1", Port: -1},
				LeafNode: conf.LeafNodeOpts{Host: "127.0.0.1", Port: -1},
			})
			ports := portsOf(srv)
			all := make(map[string]*rawPeer)
			for who, g := range greetings {
				if strings.Contains(text, "\t"+who+">") || strings.Contains(text, "\t"+who+"<") {
					all[who] = greet(t, ports[g.port], g.says)
				}
			}
			for _, s := range all {
				s.heard = s.heard[:0] // of each other
				s.listen(t)
				s.heard = s.heard[:0]
			}
			for line := range strings.Lines(strings.TrimSpace(text)) {
				who, said, says := strings.Cut(strings.TrimSpace(line), "> ")
				if says && all[who] != nil {
					all[who].say(t, said)
					continue
				}
				who, want, _ := strings.Cut(strings.TrimSpace(line), "<")
				if got := all[who].listen(t); got != strings.TrimSpace(want) {
					t.Errorf("%s hears %q, want %q", who, got, strings.TrimSpace(want))
				}
			}
		})
	}
}

// rawPeer is one end of a conversation.
type rawPeer struct {
	net.Conn
	r     *bufio.Reader
	heard []byte
}

func greet(t *testing.T, addr, says string) *rawPeer {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	if err := nc.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	s := &rawPeer{Conn: nc, r: bufio.NewReader(nc)}
	s.say(t, says)
	return s
}

var crlf = strings.NewReplacer(" | ", " | ", "|", "\r\n")

// say speaks and waits until the server has dealt with it.
func (s *rawPeer) say(t *testing.T, text string) {
	t.Helper()
	if _, err := fmt.Fprint(s, crlf.Replace(text)+"PING\r\n"); err != nil {
		t.Fatal(err)
	}
	for {
		line, err := s.r.ReadString('\n')
		switch {
		case err != nil:
			t.Fatalf("%v after %q", err, s.heard)
		case line == "PONG\r\n":
			return
		case line == "PING\r\n":
			if _, err := fmt.Fprint(s, "PONG\r\n"); err != nil {
				t.Fatal(err)
			}
		case strings.HasPrefix(line, "INFO"), strings.Contains(line, " SYS "):
		default:
			s.heard = append(s.heard, strings.ReplaceAll(line, "\r\n", "|")...)
		}
	}
}

// listen returns what was heard since the last time.
func (s *rawPeer) listen(t *testing.T) string {
	t.Helper()
	s.say(t, "")
	heard := string(s.heard)
	s.heard = s.heard[:0]
	return heard
}
