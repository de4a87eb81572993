package jetstream_test

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// anyFileContains reports whether a file of a server, which may be running, has a text.
func anyFileContains(dir, text string) (found bool) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		b, _ := os.ReadFile(path) // it may be a directory, or gone by now
		found = found || bytes.Contains(b, []byte(text))
		return nil
	})
	return found
}

// An erased message is gone from all files of all replicas, and the other messages stay. [J-14]
func TestErasedMessageLeavesAllFiles(t *testing.T) {
	c := startProcesses(t, 3, "")
	ctx, js := open(t, c.Servers[0])
	c.create(func() error {
		_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Replicas: 3})
		return err
	})
	var s jetstream.Stream
	var roles []int
	connect := func(server int) {
		t.Helper()
		ctx, js = open(t, c.Servers[server])
		roles = c.roles(js, "S", 3)
		ctx, js = open(t, c.Servers[roles[0]])
		s = must[jetstream.Stream](t)(js.Stream(ctx, "S"))
	}
	kept := make(map[uint64]string)
	store := func(secret string) (seq uint64) {
		t.Helper()
		seq = must[*jetstream.PubAck](t)(js.Publish(ctx, "s", []byte(secret))).Sequence
		text := string(bytes.Repeat([]byte("kept "), 200)) // so that no compaction is worth it
		kept[must[*jetstream.PubAck](t)(js.Publish(ctx, "s", []byte(text))).Sequence] = text
		for _, dir := range c.Dirs {
			harness.WaitUntil(t, "each replica has the message", func() bool { return anyFileContains(filepath.Join(dir, "jetstream", "$G"), secret) })
		}
		return seq
	}
	awaitGone := func(secret string, servers ...int) {
		t.Helper()
		for _, i := range servers {
			harness.WaitUpTo(t, 45*time.Second, secret+" is in no file", func() bool { return !anyFileContains(c.Dirs[i], secret) })
		}
	}

	connect(0)
	check(t, s.SecureDeleteMsg(ctx, store("secret of running servers")))
	awaitGone("secret of running servers", roles...)

	seq := store("secret of a server that is away")
	c.Servers[roles[2]].Stop(t)
	check(t, s.SecureDeleteMsg(ctx, seq))
	awaitGone("secret of a server that is away", roles[:2]...)
	c.Start(roles[2])
	awaitGone("secret of a server that is away", roles[2])

	for secret, end := range map[string]func(harness.Server){
		"secret of stopped servers": func(srv harness.Server) { srv.Stop(t) },
		"secret of killed servers":  func(srv harness.Server) { harness.Kill(t, srv) },
	} {
		connect(0)
		check(t, s.SecureDeleteMsg(ctx, store(secret)))
		for _, srv := range c.Servers {
			end(srv)
		}
		for i := range c.Servers {
			c.Start(i)
		}
		awaitGone(secret, roles...)
	}

	connect(0)
	for seq, text := range kept {
		if m := must[*jetstream.RawStreamMsg](t)(s.GetMsg(ctx, seq)); string(m.Data) != text {
			t.Errorf("message %d is %q", seq, m.Data)
		}
	}
	check(t, s.SecureDeleteMsg(ctx, store("secret of a deleted stream")))
	check(t, js.DeleteStream(ctx, "S"))
	awaitGone("secret of a deleted stream", roles...)
}

// The newest log entries of a busy stream are never compacted, and erasures follow one another.
func TestErasureOnABusyStream(t *testing.T) {
	c := startProcesses(t, 3, `sync_interval: "1m"`)
	ctx, js := open(t, c.Servers[0])
	c.create(func() error {
		_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Replicas: 3})
		return err
	})
	c.roles(js, "S", 3)
	s := must[jetstream.Stream](t)(js.Stream(ctx, "S"))
	const secret = "the first of many secrets"
	kept := uint64(0)
	erase := func(text string) {
		t.Helper()
		seq := must[*jetstream.PubAck](t)(js.Publish(ctx, "s", []byte(text))).Sequence
		for range 50 {
			must[jetstream.PubAckFuture](t)(js.PublishAsync("s", []byte("kept")))
			kept++
		}
		check(t, s.SecureDeleteMsg(ctx, seq))
	}
	erase(secret)
	harness.WaitUpTo(t, 45*time.Second, "the secret is in no file", func() bool {
		erase("another one")
		return !anyFileContains(c.Dirs[0], secret) && !anyFileContains(c.Dirs[1], secret) && !anyFileContains(c.Dirs[2], secret)
	})
	harness.WaitUntil(t, "all other messages are there", func() bool { return countMessages(ctx, t, js, "S") == kept })
}
