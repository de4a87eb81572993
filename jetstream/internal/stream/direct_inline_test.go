package stream

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A get is served inline only while the disk responds at once, and only by a replica that has the client's writes.
func TestInlineGetLeavesWaitingToWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, &api.StreamConfig{Name: "S", Subjects: []string{"key"}, Storage: api.FileStorage})
		s, response := b.stream, ""
		if _, err := s.Messages.Append([]store.Record{{Subject: []byte("key"), Payload: []byte("value"), Time: 1}}, false); err != nil ||
			s.Messages.Commit(1) != nil || s.FileStore().EndSegment() != nil {
			t.Fatal("the message cannot be stored: ", err)
		}
		b.watch = func(m *core.Msg) { response = string(m.Wire) }
		m := b.client.PushFrame()
		m.Account, m.Reply = b.account, []byte("_INBOX.1")
		m.SetContent(nil, nil)
		expect := func(key, want string) {
			t.Helper()
			response = ""
			if served := s.TryServeLast(b.client, m, []byte(key)); served != (want != "") || !strings.Contains(response, want) {
				t.Errorf("%s: served %v with %q, want %q", key, served, response, want)
			}
		}
		expect("key", "Nats-Subject: key\r\nNats-Sequence: 1\r\nNats-Time-Stamp: 1970-01-01T00:00:00.000000001Z\r\n\r\nvalue")
		expect("other", statusNotFound)
		expect("*", "")

		b.disk.SetHook(func(int, vfs.Op, string) error { <-time.After(10 * time.Millisecond); return nil })
		expect("key", "value")
		expect("key", "")
		b.disk.SetHook(nil)
		<-time.After(time.Second)
		expect("key", "value")

		m.RequireLeader("S")
		expect("key", "")
	})
}
