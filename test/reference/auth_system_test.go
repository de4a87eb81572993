package reference_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// systemImports has the ordinary accounts A and B, M that imports monitoring of all, and N that imports its own.
const systemImports = `system_account: SYS
accounts {
	A { jetstream: on, users: [{user: a, password: pw}, {user: leaf, password: pw}] }
	B { jetstream: on, users: [{user: b, password: pw}] }
	M {
		users: [{user: m, password: pw}]
		imports: [
			{service: {account: SYS, subject: "$SYS.REQ.ACCOUNT.M.*"}, to: "own.*"}
			{service: {account: SYS, subject: "$SYS.REQ.SERVER.PING.*"}, to: "ping.*"}
		]
	}
	N { users: [{user: n, password: pw}], imports: [{service: {account: SYS, subject: "$SYS.REQ.ACCOUNT.N.*"}, to: "own.*"}] }
	SYS {
		users: [{user: sys, password: pw}]
		exports: [
			{service: "$SYS.REQ.ACCOUNT.*.*", account_token_position: 4, response_type: stream}
			{service: "$SYS.REQ.SERVER.PING.*", accounts: [M], response_type: stream}
		]
	}
}
`

// systemScenarios compare what accounts learn about others from the system, by themselves and through imports.
func systemScenarios() []scenario {
	return []scenario{{name: "system/requests", play: playSystemRequests}}
}

func playSystemRequests(r *run) {
	hub := r.start("hub", systemImports+hubBlock("")+jetStream)
	edge := r.start("edge", "no_sys_acc: true\n"+remoteBlock(leafLogin, ""))
	b := hub.connect(as("b"), nats.Name("b-name"))
	harness.Subscribe(r.t, b, "b-subject")
	r.callAPI(b, "$JS.API.STREAM.CREATE.b-stream", streamConfig("b-stream", "stored"))
	hub.connect(as("sys"), nats.Name("sys-name"))
	askers := map[string]*nats.Conn{
		"ordinary": hub.connect(as("a")), "monitor": hub.connect(as("m")), "own only": hub.connect(as("n")), "behind leafnode": edge.connect(),
	}
	r.pathOf(askers["behind leafnode"], askers["ordinary"]).awaitInterest()
	bodies := map[string]string{
		"empty":   "",
		"details": `{"auth":true,"subscriptions":true,"state":2,"streams":true,"accounts":true,"include_unused":true}`,
		"B":       `{"acc":"B","account":"B","auth":true,"subscriptions":true,"streams":true}`,
		"list":    `{"accounts":["B","SYS"],"include_unused":true}`,
		"cid":     fmt.Sprintf(`{"cid":%d,"auth":true,"subscriptions":true}`, testutil.Must(b.GetClientID())),
		"user":    `{"user":"b","auth":true}`,
		"subject": `{"filter_subject":"b-subject","test":"b-subject","subscriptions":true}`,
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	ask := func(row string, c *nats.Conn, subject, body string, header nats.Header) {
		request := &nats.Msg{Subject: strings.Replace(subject, ".ID.", "."+b.ConnectedServerId()+".", 1), Header: header, Data: []byte(body)}
		wg.Go(func() {
			outcome := describeResponse(c.RequestMsg(request, waitTimeout))
			mu.Lock()
			defer mu.Unlock()
			r.note(row, subject, outcome)
		})
	}
	for name, c := range askers {
		for _, subject := range systemSubjects() {
			for what, body := range bodies {
				ask(name+", "+what, c, subject, body, nil)
			}
			ask(name+", claims to be B", c, subject, "", nats.Header{"Nats-Request-Info": {`{"acc":"B","user":"b"}`}})
		}
	}
	wg.Wait()
	r.note("b", "connection", stateOf(b))
}

func systemSubjects() []string {
	subjects := []string{
		"$SYS.REQ.USER.INFO", "$SYS.REQ.USER.B.INFO", "$SYS.REQ.SERVER.PING", "$SYS.REQ.SERVER.ID.KICK", "$SYS.REQ.SERVER.ID.CONNZ",
		"$SYS.REQ.ACCOUNT.NSUBS", "$SYS.DEBUG.SUBSCRIBERS", "$JS.API.STREAM.NAMES",
	}
	for _, page := range []string{"CONNZ", "STATZ", "SUBSZ", "INFO", "JSZ", "LEAFZ"} {
		for _, prefix := range []string{"$SYS.REQ.ACCOUNT.PING.", "$SYS.REQ.SERVER.PING.", "$SYS.REQ.ACCOUNT.B.", "$SYS.REQ.ACCOUNT.A.", "own.", "ping."} {
			subjects = append(subjects, prefix+page)
		}
	}
	return subjects
}

// describeResponse returns a text that says whether a response has data, and which names of others it shows.
func describeResponse(m *nats.Msg, err error) string {
	switch {
	case errors.Is(err, nats.ErrNoResponders):
		return "no responders"
	case err != nil:
		return silence
	case strings.Contains(string(m.Data), `"error"`):
		return "error"
	}
	outcome := "data"
	for _, name := range []string{"b-name", "b-subject", "b-stream", `"B"`, "sys-name"} {
		if strings.Contains(string(m.Data), name) {
			outcome += " " + name
		}
	}
	return outcome
}
