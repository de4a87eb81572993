package main_test

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/server"
)

// BenchmarkStartAndStop measures what each test of a user does: it starts an embedded server, connects, and stops it.
func BenchmarkStartAndStop(b *testing.B) {
	for name, hasJetStream := range map[string]bool{"core": false, "jetstream": true} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				opts := &server.Options{Host: "127.0.0.1", Port: -1, NoLog: true, NoSigs: true, JetStream: hasJetStream}
				if hasJetStream {
					opts.StoreDir = b.TempDir()
				}
				srv, err := server.NewServer(opts)
				if err != nil {
					b.Fatal(err)
				}
				srv.Start()
				if !srv.ReadyForConnections(time.Minute) {
					b.Fatal("the server is not ready")
				}
				nc, err := nats.Connect(srv.ClientURL())
				if err != nil {
					b.Fatal(err)
				}
				nc.Close()
				srv.Shutdown()
				srv.WaitForShutdown()
			}
		})
	}
}
