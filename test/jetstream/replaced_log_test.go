package jetstream_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A nats-server acknowledges a message once it is in the Raft logs of the replicas, and writes the stream's blocks
// later. Here all three servers are killed during such a write. The midge servers that replace them have the same
// messages under the same sequences, and nothing that was removed or refused.
func TestReplacedClusterHasWhatWasOnlyLogged(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, start harness.Starter) {
		c := newReplacedCluster(t)
		c.start(start, 0, 1, 2)
		js := c.client()
		c.fillLogs(js)
		want := inventory(t, js.Conn())
		for i := range c.Servers {
			c.kill(i)
		}
		for _, dir := range c.Dirs {
			cutBlocks(t, dir)
		}

		c.start(harness.StartBinary, 0, 1, 2)
		js = c.client()
		for name := range want {
			c.awaitCurrent(js, name)
		}
		got := inventory(t, js.Conn())
		for name, w := range want {
			if g := got[name]; g.last != w.last || !maps.Equal(g.messages, w.messages) {
				t.Errorf("%s has %v up to %d, want %v up to %d, or their contents differ", name,
					slices.Sorted(maps.Keys(g.messages)), g.last, slices.Sorted(maps.Keys(w.messages)), w.last)
			}
		}
	})
}

// fillLogs has the cluster log each kind of change that its release knows.
func (c *replacedCluster) fillLogs(js jetstream.JetStream) {
	t, nc := c.t, js.Conn()
	t.Helper()
	ask := func(subject, body string, header ...string) string {
		t.Helper()
		m := &nats.Msg{Subject: subject, Data: []byte(body), Header: nats.Header{}}
		for i := 0; i < len(header); i += 2 {
			m.Header.Set(header[i], header[i+1])
		}
		// A nats-server may report a leader whose subscriptions have yet to arrive. The request has then had no effect.
		var response *nats.Msg
		var err error
		harness.WaitUpTo(t, time.Minute, "a responder for "+subject, func() bool {
			response, err = nc.RequestMsg(m, time.Minute)
			return !errors.Is(err, nats.ErrNoResponders)
		})
		return string(must[*nats.Msg](t)(response, err).Data)
	}
	create := func(name, settings string) {
		t.Helper()
		config := fmt.Appendf(nil, `{"name":%q,"num_replicas":3,%s}`, name, settings)
		harness.WaitUpTo(t, time.Minute, "the cluster makes "+name, func() bool {
			response, err := nc.Request("$JS.API.STREAM.CREATE."+name, config, time.Second)
			return err == nil && !bytes.Contains(response.Data, []byte(`"error"`))
		})
		c.awaitCurrent(js, name) // a replica that has to catch up would have the log shortened
		ask(name+".first", "first")
	}

	create("MIXED", `"subjects":["MIXED.>"],"allow_rollup_hdrs":true,"allow_atomic":true`)
	for range 2 { // the second time they are refused
		ask("MIXED.a", "with an id", "Nats-Msg-Id", "x")
		ask("MIXED.b", "the third", "Nats-Expected-Last-Sequence", "2")
		ask("MIXED.key", "created", "Nats-Expected-Last-Subject-Sequence", "0")
	}
	ask("MIXED.c", "behind the key", "Nats-Expected-Last-Subject-Sequence", "4", "Nats-Expected-Last-Subject-Sequence-Subject", "MIXED.key")
	ask("MIXED.large", strings.Repeat("compressed in the log ", 2000))
	ask("MIXED.a", "sum", "Nats-Rollup", "sub")
	ask("$JS.API.STREAM.MSG.DELETE.MIXED", `{"seq":3,"no_erase":true}`)
	for range 3 {
		ask("MIXED.d", "purged but for one")
	}
	ask("$JS.API.STREAM.PURGE.MIXED", `{"filter":"MIXED.d","keep":1}`)
	ask("MIXED.e", "of a batch", "Nats-Batch-Id", "B", "Nats-Batch-Sequence", "1")
	ask("MIXED.e", "of a batch", "Nats-Batch-Id", "B", "Nats-Batch-Sequence", "2", "Nats-Batch-Commit", "1")
	ask("MIXED.f", "last")

	create("FULL", `"subjects":["FULL.>"],"max_msgs":3,"discard":"new"`)
	for range 4 {
		ask("FULL.a", "while there is space")
	}
}

// cutBlocks truncates each stream in a server's directory to the first message and part of the second, and removes the
// index.
func cutBlocks(t *testing.T, dir string) {
	t.Helper()
	for _, name := range must[[]string](t)(filepath.Glob(filepath.Join(dir, "jetstream", "$G", "streams", "*", "msgs", "*"))) {
		if filepath.Base(name) != "1.blk" {
			check(t, os.Remove(name))
		} else if b := must[[]byte](t)(os.ReadFile(name)); len(b) >= 4 {
			first := int(binary.LittleEndian.Uint32(b))
			check(t, os.Truncate(name, int64(min(first+25, len(b)))))
		}
	}
}

// A stream is not bootstrapped from a replica with a damaged message if another replica is sound. If all are damaged,
// those that were not chosen are kept: they have what the chosen one lacks.
func TestReplacedClusterAvoidsDamagedReplicas(t *testing.T) {
	t.Parallel()
	harness.NATSServerBinary(t, harness.CurrentNATS) // skips the test where there is none
	c := newReplacedCluster(t)
	c.start(startCurrent, 0, 1, 2)
	js := c.client()
	for _, name := range []string{"ONE_SOUND", "NONE_SOUND"} {
		c.create(js, name)
		c.awaitCurrent(js, name)
		for n := range 5 {
			harness.WaitUpTo(t, time.Minute, "the leader's subscription has crossed the routes", func() bool {
				_, err := js.Publish(t.Context(), name, fmt.Append(nil, "message ", n))
				if errors.Is(err, jetstream.ErrNoStreamResponse) {
					return false
				}
				check(t, err)
				return true
			})
		}
	}
	block := func(server int, name string) string {
		return filepath.Join(c.Dirs[server], "jetstream", "$G", "streams", name, "msgs", "1.blk")
	}
	for i := range c.Servers {
		for _, name := range []string{"ONE_SOUND", "NONE_SOUND"} {
			harness.WaitUpTo(t, time.Minute, "each server has written the messages", func() bool {
				b, err := os.ReadFile(block(i, name))
				return err == nil && bytes.Contains(b, []byte("message 4"))
			})
		}
	}
	for i := range c.Servers {
		c.kill(i)
	}
	damage := func(server int, name string) {
		b := must[[]byte](t)(os.ReadFile(block(server, name)))
		check(t, os.WriteFile(block(server, name), bytes.Replace(b, fmt.Append(nil, "message ", server+1), []byte("damaged 0"), 1), 0o600))
	}
	damage(0, "ONE_SOUND")
	damage(1, "ONE_SOUND")
	for i := range c.Servers {
		damage(i, "NONE_SOUND")
	}

	c.start(harness.StartBinary, 0, 1, 2)
	js = c.client()
	for name, want := range map[string]uint64{"ONE_SOUND": 5, "NONE_SOUND": 4} {
		c.awaitCurrent(js, name)
		if st := must[jetstream.Stream](t)(js.Stream(t.Context(), name)).CachedInfo().State; st.Msgs != want || st.LastSeq != 5 {
			t.Errorf("%s has %d messages up to %d, want %d up to 5", name, st.Msgs, st.LastSeq, want)
		}
	}
	harness.WaitUpTo(t, time.Minute, "two servers name the replica that they keep", func() bool {
		logs := c.Servers[0].Log() + c.Servers[1].Log() + c.Servers[2].Log()
		return strings.Count(logs, "lost by the replica from which the stream was bootstrapped") == 2
	})
}
