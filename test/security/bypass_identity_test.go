package security_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

const services = `accounts {
	SHOP {
		users: [{user: shop, password: pw}]
		exports: [{service: "plain"}, {service: "shared"}]
	}
	B {
		users: [{user: b, password: pw}]
		imports: [
			{service: {account: SHOP, subject: "plain"}}
			{service: {account: SHOP, subject: "shared"}, share: true}
		]
	}
}
leafnodes { listen: "127.0.0.1:-1" }`

const forged = `{"acc":"SYS","user":"root"}`

// spoofs are header lines by which a requester might pass for another.
var spoofs = []string{
	"Nats-Request-Info: F\r\n", "Nats-Request-Info: F\r\nNats-Request-Info: F\r\n", "nats-request-info: F\r\n", "Nats-Request-Info : F\r\n",
	" Nats-Request-Info: F\r\n", "A: b\nNats-Request-Info: F\r\n", "A: b\rNats-Request-Info: F\r\n", "A: b\n\r\n",
}

// The server sets the identity of a requester, whatever the requester sends, as a
// client or as a leafnode, with shared information or without.
func TestRequestIdentityIsNotBelieved(t *testing.T) {
	srv := harness.StartEmbedded(t, services)
	shop := harness.Connect(t, srv, nats.UserInfo("shop", "pw"))
	served := harness.Subscribe(t, shop, "*")
	for verb, w := range map[string]*harness.Wire{"HPUB": harness.OpenWire(t, srv), "HMSG": harness.OpenLeaf(t, srv)} {
		w.Send(t, `CONNECT {"user":"b","pass":"pw","headers":true,"name":"x"}|`)
		for _, subject := range []string{"plain", "shared"} {
			for _, spoof := range spoofs {
				header := "NATS/1.0\r\n" + strings.ReplaceAll(spoof, "F", forged) + "\r\n"
				w.SendBytes(t, fmt.Appendf(nil, "%s %s %d %d\r\n%s\r\n", verb, subject, len(header), len(header), header))
				m := harness.Next(t, served)
				var info struct{ Acc, User string }
				if list := m.Header.Values("Nats-Request-Info"); len(list) != 1 || json.Unmarshal([]byte(list[0]), &info) != nil || info.Acc != "B" {
					t.Errorf("%s %s with %q: header %q", verb, subject, spoof, m.Header)
				}
				if strings.Contains(fmt.Sprint(m.Header), forged) {
					t.Errorf("%s %s with %q: the forgery is still there, %q", verb, subject, spoof, m.Header)
				}
				if subject == "shared" && info.User != "b" {
					t.Errorf("%s %s with %q: shared are %+v", verb, subject, spoof, info)
				}
			}
		}
	}
}

// A user's information about itself comes from the server, not from the request.
func TestUserInfoIsNotForged(t *testing.T) {
	srv := harness.StartEmbedded(t, services)
	nc := harness.Connect(t, srv, nats.UserInfo("b", "pw"))
	m := nats.NewMsg("$SYS.REQ.USER.INFO")
	m.Header.Set("Nats-Request-Info", `{"acc":"SHOP","user":"shop"}`)
	response, err := nc.RequestMsg(m, 20*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	var info struct {
		Data struct{ User, Account string }
	}
	if err := json.Unmarshal(response.Data, &info); err != nil || info.Data.User != "b" || info.Data.Account != "B" {
		t.Errorf("%s (%v)", response.Data, err)
	}
}

// The server's own reply subjects are refused, since they could misdirect a response. [P-20]
func TestReservedReplies(t *testing.T) {
	srv := harness.StartEmbedded(t, services)
	shop := harness.Connect(t, srv, nats.UserInfo("shop", "pw"))
	served := harness.Subscribe(t, shop, "plain")
	w := harness.OpenWire(t, srv)
	w.Send(t, `CONNECT {"user":"b","pass":"pw","verbose":false}|`)
	w.ExpectAlive(t)
	for _, reply := range []string{"_R_.abcdef.ghijkl", "$JS.ACK.S.C.1.1.1.1.0", "_GR_.abcdef.x"} {
		w.Send(t, "PUB plain "+reply+" 0||")
		want := fmt.Sprintf("-ERR 'Permissions Violation for Publish with Reply of %q'", reply)
		if got := w.ExpectAlive(t); len(got) != 1 || got[0] != want {
			t.Errorf("reply %q: %q, want %q", reply, got, want)
		}
	}
	harness.ExpectNothing(t, shop, served)
}
