package main

// These workloads run on servers as they are deployed, with TLS, accounts and permissions. Subjects contain ids and
// messages differ in size, so no message is like the one before it.

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"

	"github.com/nats-io/nats.go"
)

var deployedWorkloads = []workload{
	{"deployed-shop", "an application with requests, a stream, workers and a bucket; the count is orders",
		24_000, deployedCluster, withJetStream(measureShop)},
	{"plain-req-1", "one request at a time, by a client library",
		20_000, tlsAndWebSocketServer, libraryRequestWorkload(connectWithoutTLS)},
	{"tls-req-1", "as plain-req-1 over TLS", 20_000, tlsAndWebSocketServer, libraryRequestWorkload(connectOverTLS)},
	{"ids-128", "an id in each subject, 64 to 192 B, one wildcard subscriber", 3_000_000, oneServer, measureSubjectIDs},
	{"deployed-ids", "as ids-128 with permissions, in a JetStream cluster", 3_000_000, deployedCluster, measureSubjectIDs},
}

// deployedAccounts configures the accounts of deployedCluster. A client without credentials is the user "shop".
const deployedAccounts = `
accounts {
  SYS { users: [{user: sys, password: sys}] }
  BILLING { users: [{user: billing, password: billing}], exports: [{service: "billing.>"}] }
  SHOP {
    jetstream: enabled
    imports: [{service: {account: BILLING, subject: "billing.>"}}]
    users: [{user: shop, password: shop, permissions: {
      publish: {
        allow: ["probe.>", "stock.>", "orders.*.*.*", "events.>", "billing.>", "$JS.>", "$KV.>", "_INBOX.>"]
        deny: ["orders.*.*.audit"]
      }
      subscribe: {allow: ["probe.>", "orders.>", "_INBOX.>"], deny: ["orders.*.*.audit"]}
    }}]
  }
}
system_account: SYS
no_auth_user: shop
`

// deployedCluster is a JetStream cluster of three servers with deployedAccounts. Its routes use TLS, and clients may.
func deployedCluster(e *benchEnv) error {
	file := e.certificateFile()
	if err := writeCertificate(file); err != nil {
		return err
	}
	clientTLS := fmt.Sprintf("tls { cert_file: %[1]q, key_file: %[1]q }\nallow_non_tls: true\n", file)
	routeTLS := fmt.Sprintf("tls { cert_file: %[1]q, key_file: %[1]q, ca_file: %[1]q }", file)
	return e.addCluster(func(_ int, name string) string {
		return clientTLS + e.jetStreamConfig(name, syncPeriodically) + deployedAccounts
	}, routeTLS)
}

func connectWithoutTLS(e *benchEnv) (*nats.Conn, error) {
	return e.connect("nats://" + e.entryServer.addr)
}

// echo responds to a request with its payload.
func echo(m *nats.Msg) {
	_ = m.Respond(m.Data) // the requester reports a missing response
}

// libraryRequestWorkload returns a workload in which one nats.go client sends a request at a time to another.
func libraryRequestWorkload(connect func(*benchEnv) (*nats.Conn, error)) workloadFunc {
	return func(e *benchEnv, n int) (metricValues, error) {
		responder, err := connect(e)
		if err != nil {
			return nil, err
		}
		_, err = responder.Subscribe("perf.svc", echo)
		if err := errors.Join(err, responder.FlushTimeout(stallTimeout)); err != nil {
			return nil, err
		}
		requester, err := connect(e)
		if err != nil {
			return nil, err
		}
		return e.measureOperations(1, n, func(_, _ int) error {
			_, err := requester.Request("perf.svc", payload, stallTimeout)
			return err
		})
	}
}

// measureSubjectIDs publishes on far more subjects than a server caches, to a wildcard subscriber on the same server.
func measureSubjectIDs(e *benchEnv, n int) (metricValues, error) {
	const (
		chunks   = 512
		perChunk = 512 // messages
	)
	sub, err := e.dial(e.entryServer, "orders.>")
	if err != nil {
		return nil, err
	}
	pub, err := e.dial(e.entryServer)
	if err != nil {
		return nil, err
	}
	random := rand.New(rand.NewPCG(1, 1))
	writes := max(1, n/perChunk)
	prepared := make([][]byte, min(chunks, writes))
	for id := range len(prepared) * perChunk {
		subject := fmt.Sprintf("orders.r%d.%07d.created", random.IntN(8), id)
		prepared[id/perChunk] = append(prepared[id/perChunk], pubLine(subject, 64+random.IntN(129))...)
	}
	var left atomic.Int64
	for i := range writes {
		left.Add(int64(len(prepared[i%chunks]) + perChunk*len(" 1")))
	}
	return e.measureTasks(writes*perChunk,
		func() error { return sub.discardBytes(&left) },
		func() error { return repeat(writes, func(i int) error { return pub.write(prepared[i%chunks]) }) })
}
