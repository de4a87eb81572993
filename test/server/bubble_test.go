package server_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/server"
)

// A program can embed a server without a socket, also on fake time. [E-1]
func TestWithoutSocket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns, err := server.NewServer(&server.Options{DontListen: true, JetStream: true, StoreDir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		ns.SetLogger(nil, false, false)
		ns.Start()
		defer ns.Shutdown()
		if ns.Addr() != nil {
			t.Errorf("it listens on %v", ns.Addr())
		}
		nc, err := nats.Connect("", nats.InProcessServer(ns))
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		// Given a context, nats.go does not use its pooled timers.
		ctx, cancel := context.WithTimeout(t.Context(), 24*time.Hour)
		defer cancel()
		js, err := nc.JetStream()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := js.AddStream(&nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, MaxAge: time.Hour}, nats.Context(ctx)); err != nil {
			t.Fatal(err)
		}
		if _, err := js.Publish("orders.1", nil, nats.Context(ctx)); err != nil {
			t.Fatal(err)
		}
		<-time.After(2 * time.Hour)
		if info, err := js.StreamInfo("ORDERS", nats.Context(ctx)); err != nil || info.State.Msgs != 0 {
			t.Errorf("after two hours: %+v, %v", info, err)
		}
	})
}

// A wrong password is refused at once, as over a socket.
func TestWrongPasswordWithoutSocket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns, err := server.NewServer(&server.Options{DontListen: true, Username: "u", Password: "right"})
		if err != nil {
			t.Fatal(err)
		}
		ns.SetLogger(nil, false, false)
		ns.Start()
		defer ns.Shutdown()
		start := time.Now()
		_, err = nats.Connect("", nats.InProcessServer(ns), nats.UserInfo("u", "wrong"))
		if took := time.Since(start); !errors.Is(err, nats.ErrAuthorization) || took > 0 {
			t.Errorf("after %v: %v", took, err)
		}
	})
}
