package main_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// importConfig is a configuration in which the account EXP exports a stream and a service, and the account IMP imports
// both.
const importConfig = `accounts {
  EXP { users: [ {user: exp, password: p} ], exports: [ {service: "bench.service"}, {stream: "bench.stream"} ] }
  IMP { users: [ {user: imp, password: p} ], imports: [
    {service: {account: EXP, subject: "bench.service"}, to: "my.service"}
    {stream: {account: EXP, subject: "bench.stream"}, to: "my.stream"} ] }
}`

func user(name string) nats.Option { return nats.UserInfo(name, "p") }

// cpuPerOp calls run and reports the server's CPU time per operation. For an embedded server that time includes the
// clients, so compare only results that were measured with the server binary.
func cpuPerOp(b *testing.B, srv harness.Server, run func()) {
	before := harness.CPUTime(b, srv)
	b.ResetTimer()
	run()
	b.StopTimer()
	b.ReportMetric(float64(harness.CPUTime(b, srv)-before)/float64(b.N), "cpu-ns/op")
}

// makeRequests returns a list of requests to the given subject. Each has a different reply subject, as with a real
// client.
func makeRequests(subject string) []*nats.Msg {
	list := make([]*nats.Msg, 1<<16)
	for i := range list {
		list[i] = message(128)
		list[i].Subject, list[i].Reply = subject, fmt.Sprintf("_INBOX.Xk8mXvCkrEVBBVoy0kN2bS.%08x", i)
	}
	return list
}

// BenchmarkServiceImport compares a request through a service import with a request within one account. The goal is
// that the import costs at most 1.6 times as much.
func BenchmarkServiceImport(b *testing.B) {
	for name, c := range map[string]struct{ user, subject string }{"plain": {"exp", "bench.service"}, "import": {"imp", "my.service"}} {
		b.Run(name, func(b *testing.B) {
			srv := harness.Start(b, importConfig)
			harness.Respond(b, harness.Connect(b, srv, user("exp")), "bench.service", func(m *nats.Msg) []byte { return m.Data })
			responses := subscribeCounter(b, harness.Connect(b, srv, user(c.user)), "_INBOX.Xk8mXvCkrEVBBVoy0kN2bS.*", "")
			nc, list := harness.Connect(b, srv, user(c.user)), makeRequests(c.subject)
			cpuPerOp(b, srv, func() { publishEach(b, nc, list, responses, int64(b.N), 1) })
		})
	}
}

// The cost of a message through a stream import compared with a plain one. The goal is
// at most 1.3 times as much.
func BenchmarkStreamImport(b *testing.B) {
	for name, c := range map[string]struct{ user, subject string }{"plain": {"exp", "bench.stream"}, "import": {"imp", "my.stream"}} {
		b.Run(name, func(b *testing.B) {
			srv := harness.Start(b, importConfig)
			got := subscribeCounter(b, harness.Connect(b, srv, user(c.user)), c.subject, "")
			m := message(128)
			m.Subject = "bench.stream"
			nc := harness.Connect(b, srv, user("exp"))
			cpuPerOp(b, srv, func() { publish(b, nc, m, got, int64(b.N), 1) })
		})
	}
}
