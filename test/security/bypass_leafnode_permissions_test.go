package security_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// interestIn returns the sorted interest updates among lines, without those for loop detection and the system's
// services.
func interestIn(lines []string) (list []string) {
	for _, l := range lines {
		if strings.HasPrefix(l, "LS") && !strings.Contains(l, "$LDS.") && !strings.Contains(l, "$SYS.") {
			list = append(list, l[len("LS"):])
		}
	}
	slices.Sort(list)
	return list
}

// A leafnode learns only of subscriptions that it may publish to, when it connects and later, in either role.
// [leafnode.md 7.2]
func TestLeafnodeLearnsOnlyPermittedSubscriptions(t *testing.T) {
	t.Parallel()
	for permissions, want := range map[string]string{
		`publish: "pub.>"`:                        "+ *.a,+ pub.a,+ pub.no",
		`publish: "pub.>", allow_responses: true`: "+ *.a,+ pub.a,+ pub.no",
		`publish: {deny: ["*.no", "no.>"]}`:       "+ $JS.ACK.S.>,+ *.a,+ _GR_.x,+ _R_.x.>,+ pub.a",
		`publish: {deny: ">"}`:                    "",
		`allow_responses: true`:                   "",
	} {
		for _, isHub := range []bool{false, true} {
			srv := harness.StartEmbedded(t, fmt.Sprintf(`leafnodes { listen: "127.0.0.1:-1" }
				authorization { users: [{user: all, password: pw}, {user: u, password: pw, permissions: {%s}}] }`, permissions))
			open := func() (*harness.Wire, []string) {
				w := harness.OpenLeaf(t, srv)
				w.Send(t, fmt.Sprintf(`CONNECT {"user":"u","pass":"pw","name":"x","is_hub":%v}|`, isHub))
				return w, w.ExpectAlive(t)
			}
			early, _ := open()
			all := harness.Connect(t, srv, nats.UserInfo("all", "pw"))
			for _, s := range []string{"pub.a", "pub.no", "no.a", "no.*", "*.a", "$JS.ACK.S.>", "_R_.x.>", "_GR_.x", "$KV.bucket.>"} {
				harness.Subscribe(t, all, s)
			}
			_, atConnect := open()
			for _, lines := range [][]string{early.ExpectAlive(t), atConnect} {
				if got := strings.Join(interestIn(lines), ","); got != want {
					t.Errorf("%s, is_hub %v: told of %q, want %q", permissions, isHub, got, want)
				}
			}
		}
	}
}

// Acknowledgements and flow control need the permission to publish, like other messages. [leafnode.md 8]
func TestLeafnodeNeedsPermissionToAcknowledge(t *testing.T) {
	t.Parallel()
	for _, subj := range []string{"$JS.ACK.S.C.1.1.1.0.0", "_GR_.aaaaaa.bbbbbb.$JS.ACK.S.C.1.1.1.0.0", "$JS.FC.S.C.x", "$LDS.x"} {
		all, w := leaf(t, `publish: "pub.>"`)
		heard := harness.Subscribe(t, all, ">")
		w.Send(t, "LMSG "+subj+" 0||")
		if got := w.ReadUntilClosed(t); !slices.Contains(got, fmt.Sprintf("-ERR 'Permissions Violation for Publish to %q'", subj)) {
			t.Errorf("%s: %q", subj, got)
		}
		harness.ExpectNothing(t, all, heard)
	}
}

// With allow_responses, a leafnode is told of a reply subject before the request, and until it has responded.
// [leafnode.md 8]
func TestLeafnodeLearnsReplySubjectWithRequest(t *testing.T) {
	t.Parallel()
	all, w := leaf(t, `allow_responses: true`)
	inbox := harness.Subscribe(t, all, "inbox.*")
	w.Send(t, "LS+ service|")
	w.ExpectAlive(t)
	for _, reply := range []string{"inbox.1", "inbox.*", "$LDS.x"} {
		if err := all.PublishRequest("service", reply, nil); err != nil {
			t.Fatal(err)
		}
	}
	harness.Flush(t, all)
	got := slices.DeleteFunc(w.ExpectAlive(t), func(l string) bool { return l == "" })
	if len(got) != 4 || got[0] != "LS+ inbox.1" {
		t.Errorf("with the requests: %q", got)
	}
	w.Send(t, "LMSG inbox.2 0||LMSG inbox.1 0||LMSG inbox.1 0||")
	if got := w.ExpectAlive(t); !slices.Equal(got, []string{"LS- inbox.1"}) {
		t.Errorf("after the response: %q", got)
	}
	if m := harness.Next(t, inbox); m.Subject != "inbox.1" {
		t.Errorf("the requester receives %q", m.Subject)
	}
	harness.ExpectNothing(t, all, inbox)
}

// With allow_responses, a leafnode acknowledges the messages that it was sent, and no others. [leafnode.md 8]
func TestLeafnodeAcknowledgesOnlyItsOwnDeliveries(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, fmt.Sprintf(`jetstream { store_dir: %q }
		leafnodes { listen: "127.0.0.1:-1" }
		authorization { users: [{user: all, password: pw}, {user: u, password: pw, permissions: {allow_responses: true}}] }`, t.TempDir()))
	w := harness.OpenLeaf(t, srv)
	w.Send(t, `CONNECT {"user":"u","pass":"pw","headers":true,"name":"x"}|LS+ deliver|`)
	w.ExpectAlive(t)
	all := harness.Connect(t, srv, nats.UserInfo("all", "pw"))
	harness.Request(t, all, "$JS.API.STREAM.CREATE.S", `{"name":"S","storage":"memory"}`)
	harness.Request(t, all, "$JS.API.CONSUMER.CREATE.S.C",
		`{"stream_name":"S","config":{"durable_name":"C","deliver_subject":"deliver","ack_policy":"explicit"}}`)
	heard := harness.Subscribe(t, all, "$JS.ACK.>")
	harness.Request(t, all, "S", "job")
	var told []string
	harness.WaitUntil(t, "the delivery", func() bool {
		told = append(told, interestIn(w.ExpectAlive(t))...)
		return len(told) > 0
	})
	ack := strings.TrimPrefix(told[0], "+ ")
	w.Send(t, "LMSG $JS.ACK.S.other.1.1.1.0.0 0||LMSG "+ack+" 0||")
	if m := harness.Next(t, heard); m.Subject != ack || strings.Contains(ack, "@") {
		t.Errorf("told of %q, and %q arrives", ack, m.Subject)
	}
}
