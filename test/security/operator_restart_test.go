package security_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// streamCluster is three servers with JetStream and full resolvers.
type streamCluster struct {
	*harness.JetStreamCluster
	t       *testing.T
	preload []string // pairs of key and token
	tokens  []string // the directory of each server's resolver
}

// startStreamCluster starts a cluster in which the accounts may store without limits.
func startStreamCluster(t *testing.T, r *realm, accounts ...key) *streamCluster {
	t.Helper()
	c := &streamCluster{t: t, tokens: []string{t.TempDir(), t.TempDir(), t.TempDir()}}
	for _, acc := range accounts {
		c.preload = append(c.preload, acc.public, r.account(t, acc, "APP", func(c *jwt.AccountClaims) {
			c.Limits.JetStreamLimits = jwt.JetStreamLimits{MemoryStorage: -1, DiskStorage: -1, Streams: -1, Consumer: -1}
		}))
	}
	c.JetStreamCluster = harness.StartJetStreamCluster(t, harness.JetStreamOptions{ConfigOf: func(i int) string {
		return r.config(t, fmt.Sprintf("{ type: full, dir: %q, allow_delete: true }", c.tokens[i]), c.preload...)
	}})
	return c
}

// addStream creates a stream with three replicas through the first server, and waits for all of them.
func (c *streamCluster) addStream(acc key, name string) nats.JetStreamContext {
	c.t.Helper()
	as, _ := user(c.t, acc, nil)
	// A client of a deleted account would otherwise try the other servers, which log its failed login.
	js, err := harness.Connect(c.t, c.Servers[0], as, nats.NoReconnect()).JetStream()
	if err != nil {
		c.t.Fatal(err)
	}
	harness.WaitUpTo(c.t, 30*time.Second, name+" has three replicas", func() bool {
		info, err := js.AddStream(&nats.StreamConfig{Name: name, Replicas: 3})
		return err == nil && len(info.Cluster.Replicas) == 2 && info.Cluster.Replicas[0].Current && info.Cluster.Replicas[1].Current
	})
	return js
}

// A server that has a replica opens it at its start, and needs the account's token for that before
// any client has connected.
func TestRestartWithAReplicatedStream(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	c := startStreamCluster(t, r, r.app)
	if _, err := c.addStream(r.app, "ORDERS").Publish("ORDERS", []byte("one")); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		c.Restart(2)
		harness.AwaitHealthy(t, c.Servers[2])
		harness.WaitUntil(t, "the replica has the message", func() bool {
			var page struct{ Messages int }
			harness.GetJSON(t, c.Servers[2], "/jsz", &page)
			return page.Messages == 1
		})
	}
}

// An account is deleted, and its streams are not. A server that restarts becomes healthy, names them, and
// serves other accounts. Purging the account removes its files from all servers.
func TestStreamsOfADeletedAccount(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	gone := newKey(t, nkeys.CreateAccount)
	c := startStreamCluster(t, r, r.app, gone)
	for i := range 3 {
		c.addStream(gone, fmt.Sprint("S", i))
	}
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, c.Servers[0], asSystem)
	order := jwt.NewGenericClaims(r.operator.public)
	order.Data["accounts"] = []string{gone.public}
	request(t, sys, "$SYS.REQ.CLAIMS.DELETE", encode(t, order, r.operator))
	awaitGone := func(name string) {
		t.Helper()
		harness.WaitUpTo(t, 30*time.Second, name+" is gone", func() bool {
			_, err := os.Stat(name)
			return errors.Is(err, fs.ErrNotExist)
		})
	}
	for _, dir := range c.tokens {
		awaitGone(filepath.Join(dir, gone.public+".jwt"))
	}
	c.preload = c.preload[:2]
	c.Restart(2)
	c.addStream(r.app, "ORDERS")
	harness.AwaitHealthy(t, c.Servers[2])
	if _, body := harness.Get(t, c.Servers[2], "/healthz?details=true"); strings.Count(string(body), "its account is unknown") != 3 {
		t.Errorf("health: %s", body)
	}
	// The warning follows the resolver's timeout, which the health check does not wait for.
	remedy := "nats server account purge " + gone.public
	harness.AwaitLog(t, c.Servers[2], remedy)
	readers := filepath.Join(c.Dirs[2], "jetstream", "midge.state", "readers")
	if err := metafile.Write(vfs.OS{}, readers, gone.public, []byte(`[{"stream":"O","name":"reader"}]`)); err != nil {
		t.Fatal(err)
	}
	harness.WaitUntil(t, "the purge is initiated", func() bool {
		m, err := sys.Request("$JS.API.ACCOUNT.PURGE."+gone.public, nil, 5*time.Second)
		return err == nil && strings.Contains(string(m.Data), `"initiated":true`)
	})
	for _, dir := range c.Dirs {
		awaitGone(filepath.Join(dir, "jetstream", gone.public))
	}
	awaitGone(filepath.Join(readers, gone.public+".meta"))
	if log := c.Servers[2].Log(); strings.Count(log, remedy) != 1 || strings.Contains(log, "Account fetch failed") {
		t.Errorf("want one warning, with the remedy:\n%s", log)
	}
}

// What else a volume holds is no account, and no purge removes it.
func TestOtherFilesOnTheVolume(t *testing.T) {
	t.Parallel()
	r, store := newRealm(t), t.TempDir()
	gone := newKey(t, nkeys.CreateAccount)
	files := []string{"junk", "lost+found/#12/msgs/1.seg", "lost+found/#13", "other/S/stream.meta", "other/T/deleted.meta", "other/S.aside-1/notes"}
	for _, name := range files {
		name = filepath.Join(store, "jetstream", name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte("not midge's"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for _, dir := range []string{gone.public + "/S", "lost+found/#14", "other/S.aside-1"} {
		if err := metafile.Write(vfs.OS{}, filepath.Join(store, "jetstream", dir), "stream", []byte("{}")); err != nil {
			t.Fatal(err)
		}
	}
	s := harness.StartEmbedded(t, r.config(t, "MEMORY")+fmt.Sprintf("\njetstream { store_dir: %q }", store))
	harness.AwaitLog(t, s, "nats server account purge "+gone.public)
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, s, asSystem)
	for _, name := range []string{"junk", "lost+found", "other"} {
		if _, err := sys.Request("$JS.API.ACCOUNT.PURGE."+name, nil, 30*time.Second); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range files {
		if _, err := os.Stat(filepath.Join(store, "jetstream", name)); err != nil {
			t.Error(err)
		}
	}
	if log := s.Log(); strings.Count(log, "its streams are offline") != 1 {
		t.Errorf("want a warning for one account:\n%s", log)
	}
}

// A server with a replaced disk says once that it fetches its replicas, and once that it has them. [JC-95]
func TestReplacedDiskShowsProgress(t *testing.T) {
	t.Parallel()
	const begun, ended = "[INF] JetStream cluster: this server is catching up on its replicas", "[INF] JetStream cluster: this server has caught up"
	r := newRealm(t)
	c := startStreamCluster(t, r, r.app)
	c.addStream(r.app, "A")
	c.addStream(r.app, "B")
	c.Servers[2].Stop(t)
	c.Dirs[2] = t.TempDir()
	c.Start(2)
	harness.AwaitLog(t, c.Servers[2], ended)
	if log := c.Servers[2].Log(); strings.Count(log, begun+" (streams: 2)") != 1 || strings.Count(log, ended) != 1 {
		t.Errorf("want one notice of each kind:\n%s", log)
	}
	if log := c.Servers[0].Log(); strings.Contains(log, begun) {
		t.Errorf("a server of a new cluster has nothing to fetch:\n%s", log)
	}
}
