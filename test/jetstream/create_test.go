package jetstream_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The server that bootstraps a new stream's group is lost before another one has a replica. The create was not
// acknowledged, so the stream is withdrawn, and the repeated create succeeds. [JC-30]
func TestBootstrapServerOfANewStreamIsLost(t *testing.T) {
	for _, lost := range []string{"server", "disk"} {
		t.Run(lost, func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				s := startCluster(t, 3, 0)
				s.awaitMetaSize(3)
				obstacle := func(i int) string { return filepath.Dir(s.streamDir(i, "S")) }
				for _, i := range []int{1, 2} { // N1 is the first by name, and creates the stream
					check(t, os.MkdirAll(filepath.Dir(obstacle(i)), 0o700))
					check(t, os.WriteFile(obstacle(i), nil, 0o600))
				}
				check(t, s.conns[1].Publish(api.Prefix+"STREAM.CREATE.S", []byte(`{"name":"S","num_replicas":3}`)))
				for _, i := range []int{1, 2} {
					s.awaitLog(i, "its replica is missing")
				}
				s.stop(0)
				if lost == "disk" {
					s.dirs[0] = t.TempDir()
					s.start(0)
				}
				for _, i := range []int{1, 2} {
					check(t, os.Remove(obstacle(i)))
				}
				retry(t, "the stream is created", func(ctx context.Context) error {
					_, err := s.clients[1].CreateStream(ctx, jetstream.StreamConfig{Name: "S", Replicas: 3})
					return err
				})
				must[*jetstream.PubAck](t)(s.clients[1].Publish(t.Context(), "S", nil))
				if lost == "server" {
					s.start(0)
				}
				s.awaitPeers("S", 3)
				s.expectMessages("S", 1)
				for i := range s.servers {
					s.awaitHealth(i, "", http.StatusOK, "ok")
				}
				if found := must[[]string](t)(filepath.Glob(s.streamDir(0, "S") + ".*")); len(found) > 0 {
					t.Errorf("left are %v", found)
				}
			})
		})
	}
}

// leadMeta makes a server the meta leader.
func (c *cabledCluster) leadMeta(server int) {
	c.t.Helper()
	name := fmt.Sprint("N", server+1)
	sys := harness.Connect(c.t, c.servers[server], nats.UserInfo("sys", "sys"))
	nc := c.connect(coreOnly).Conn()
	retry(c.t, name+" leads the meta group", func(ctx context.Context) error {
		for _, srv := range c.servers[:coreOnly] {
			var jsz struct {
				Meta struct{ Leader string } `json:"meta_cluster"`
			}
			harness.GetJSON(c.t, srv, "/jsz", &jsz)
			if jsz.Meta.Leader != name {
				_, err := sys.RequestWithContext(ctx, api.Prefix+"META.LEADER.STEPDOWN", fmt.Appendf(nil, `{"placement":{"preferred":%q}}`, name))
				return errors.Join(fmt.Errorf("%q leads it", jsz.Meta.Leader), err)
			}
		}
		// A new leader is known before it serves requests, and sendCreate sends only once.
		_, err := nc.RequestWithContext(ctx, api.Prefix+"STREAM.NAMES", nil)
		return err
	})
}

// sendCreate sends the create of a stream S through a server, and returns a function that waits for the response. If
// that server has no JetStream, any of the others may be the proxy.
func (c *cabledCluster) sendCreate(server int, config jetstream.StreamConfig) func() *apiResponse {
	c.t.Helper()
	nc := c.connect(server).Conn()
	responses := harness.Subscribe(c.t, nc, nats.NewInbox())
	check(c.t, nc.PublishRequest(api.Prefix+"STREAM.CREATE.S", responses.Subject, must[[]byte](c.t)(json.Marshal(config))))
	return func() *apiResponse {
		c.t.Helper()
		a := new(apiResponse)
		check(c.t, json.Unmarshal(must[*nats.Msg](c.t)(responses.NextMsg(2*timeout)).Data, a))
		return a
	}
}

// A create is delayed on its way to the chosen server, and its repetition is placed on another. There is one stream,
// and no response names another. The first create's proxy may give it up before the chosen server counts as offline.
// [JC-23] [JC-30]
func TestCreateIsOvertakenByItsRepetition(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := startCabled(t, nil)
		c.leadMeta(outsider)
		c.stallReplication(0) // N1 is the first by name, and is chosen
		config := jetstream.StreamConfig{Name: "S", Placement: onReplicas}
		nc := c.connect(outsider).Conn()
		responses := harness.Subscribe(t, nc, nats.NewInbox())
		check(t, nc.PublishRequest(api.Prefix+"STREAM.CREATE.S", responses.Subject, must[[]byte](t)(json.Marshal(config))))
		server := c.createStream(config).Cluster.Leader
		if server == "N1" {
			t.Fatal("the first create was not delayed")
		}
		c.release()
		// The proxy keeps a client's requests about a stream in order, so the first create has ended when this one has.
		retry(t, "the stream is on "+server, func(ctx context.Context) error {
			var a apiResponse
			m, err := nc.RequestWithContext(ctx, api.Prefix+"STREAM.INFO.S", nil)
			if err != nil || json.Unmarshal(m.Data, &a) != nil || a.Error != nil || a.Cluster.Leader != server {
				return errors.Join(fmt.Errorf("stream info gets %+v on %+v", a.Error, a.Cluster), err)
			}
			return nil
		})
		if m, err := responses.NextMsg(0); err == nil {
			var a apiResponse
			check(t, json.Unmarshal(m.Data, &a))
			if isSameStream := a.Error == nil && a.Cluster.Leader == server; !isSameStream && a.code() != 10008 {
				t.Errorf("the first create gets %s, want the stream on %s", m.Data, server)
			}
		}
		put(t, nc, "S", "stored")
	})
}

// awaitNames waits until the meta leader knows a number of streams.
func (c *cabledCluster) awaitNames(want int) {
	c.t.Helper()
	retry(c.t, fmt.Sprint(want, " streams are assigned"), func(ctx context.Context) error {
		var names struct{ Total int }
		m, err := c.admin.Conn().RequestWithContext(ctx, api.Prefix+"STREAM.NAMES", nil)
		if err != nil || json.Unmarshal(m.Data, &names) != nil || names.Total != want {
			return errors.Join(fmt.Errorf("there are %d", names.Total), err)
		}
		return nil
	})
}

// The server that creates a stream falls silent after the assignment. The client is never told that the stream is
// offline. It is told to try again, unless the stream is withdrawn in time for the proxy to create it elsewhere. Either
// way, the return of the silent server leaves one stream, with all that was acknowledged. [JC-30]
func TestCreateWhoseServerFallsSilent(t *testing.T) {
	for replicas, storage := range map[int]jetstream.StorageType{1: jetstream.MemoryStorage, 3: jetstream.FileStorage} {
		t.Run(fmt.Sprint("R", replicas), func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				c := startCabled(t, nil)
				c.leadMeta(outsider)
				c.cables[[2]int{outsider, 0}].StallOnText(`"body":null`) // N1 is the first by name, and is chosen
				config := jetstream.StreamConfig{Name: "S", Replicas: replicas, Storage: storage, Placement: onReplicas}
				response := c.sendCreate(outsider, config)
				c.awaitNames(1)
				c.stallReplication(0)
				var numStored uint64
				store := func() {
					numStored++
					retry(t, "a message is stored", func(ctx context.Context) error {
						return errOf(c.admin.Publish(ctx, "S", nil, jetstream.WithMsgID(fmt.Sprint(numStored))))
					})
				}
				switch a := response(); {
				case a.code() == 10008:
					c.release()
					c.createStream(config)
				case a.Error != nil, a.Cluster.Leader == "N1":
					t.Fatalf("the create gets %+v on %+v", a.Error, a.Cluster)
				default:
					store()
					c.release()
				}
				harness.AwaitHealthy(t, c.servers[0])
				if replicas > 1 {
					c.roles("S")
				}
				store()
				retry(t, "the stream is described", func(ctx context.Context) error {
					s, err := c.admin.Stream(ctx, "S")
					if err == nil && s.CachedInfo().State.Msgs != numStored {
						t.Errorf("the stream has %d messages, want %d", s.CachedInfo().State.Msgs, numStored)
					}
					return err
				})
			})
		})
	}
}

// The meta leader commits a new stream's assignment, and its response comes too late. The server has given the
// stream up, and withdraws the assignment, so that the name is free. An unreplicated stream is completed
// instead; see TestCreateInDoubtKeepsItsDirectory in test/faults/simulation. [JC-30]
func TestAssignmentOfAFailedCreateIsWithdrawn(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := startCabled(t, nil)
		c.leadMeta(outsider)
		for other := 1; other <= outsider; other++ { // N1 is the first by name, and is chosen
			c.cables[[2]int{other, 0}].StallOnText(`"body":null`, `"strike"`) // stall the empty response, and for now the withdrawal
		}
		config := jetstream.StreamConfig{Name: "S", Replicas: 3, Placement: onReplicas}
		response := c.sendCreate(0, config) // another proxy might take N1 for lost, and create the stream elsewhere
		c.awaitNames(1)
		if a := response(); a.code() != 10008 {
			t.Fatalf("the create gets %+v", a.Error)
		}
		c.release()
		c.awaitNames(0)
		c.createStream(config)
	})
}

// A stream is created while a restore of the same name is in progress, and reaches the account's max_streams. The
// restore is refused because of the name, not because of the limit: clients take the name error as a sign that an
// earlier attempt of theirs succeeded. [J-121]
func TestRestoreIsOvertakenAtTheLimit(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 2, 0)
		for i, srv := range s.servers {
			srv.Reload(t, strings.Replace(s.config(i), "max_file: 2MB,", "max_file: 2MB, max_streams: 1,", 1))
		}
		nc, js := s.client()
		s.create(jetstream.StreamConfig{Name: "S"}, 1)
		about, chunks := backup(t, nc, "S")
		check(t, js.DeleteStream(t.Context(), "S"))
		to := upload(t, nc, about, chunks)
		// A different storage type gives the stream a new placement, on the server that is not restoring.
		s.create(jetstream.StreamConfig{Name: "S", Storage: jetstream.MemoryStorage}, 0)
		if m := must[*nats.Msg](t)(nc.Request(to, nil, timeout)); !strings.Contains(string(m.Data), "10130") {
			t.Errorf("the restore ends with %s", m.Data)
		}
	})
}

// The meta group has committed an update, but the stream's leader fails before the stream's own group commits it. A
// replica that restarts keeps the configuration that the stream's group committed, because otherwise the replicas would
// differ. [J-12]
func TestRestartKeepsTheCommittedConfiguration(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 2, 0)
		config := jetstream.StreamConfig{Name: "S", Replicas: 2, Description: "committed"}
		s.create(config, 1)
		committed := must[[]byte](t)(json.Marshal(s.metaOf(0, "S")))
		config.Description = "only assigned"
		must[jetstream.Stream](t)(s.clients[0].UpdateStream(t.Context(), config))
		for i := range s.servers {
			harness.WaitUntil(t, "the replica has the update", func() bool { return s.metaOf(i, "S").Config.Description == config.Description })
		}
		for i := range s.servers {
			s.stop(i)
			check(t, metafile.Write(vfs.OS{}, s.streamDir(i, "S"), layout.StreamFile, committed))
		}
		clear(s.servers)
		s.start(0)
		s.start(1)
		s.awaitPeers("S", 2)
		if got := must[*jetstream.StreamInfo](t)(s.describe(s.clients[0], "S")).Config.Description; got != "committed" {
			t.Errorf("the description is %q", got)
		}
	})
}

// One of the two servers of a new stream has stopped responding, which is not known yet. The stream is placed on the
// others: by the proxy's next attempt if there is time for it, or else by the client's, after a temporary refusal.
// [JC-30]
func TestCreateIsPlacedOnASilentServer(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := startCabled(t, nil)
		c.leadMeta(outsider)
		c.stallReplication(1) // N1 and N2 are the first by name, and are chosen
		config := jetstream.StreamConfig{Name: "S", Replicas: 2, Placement: onReplicas}
		var a apiResponse
		m, err := c.admin.Conn().Request(api.Prefix+"STREAM.CREATE.S", must[[]byte](t)(json.Marshal(config)), 2*timeout)
		check(t, err)
		check(t, json.Unmarshal(m.Data, &a))
		if a.Error != nil && a.code() != 10008 {
			t.Fatalf("the create gets %+v", a.Error)
		}
		placed := c.createStream(config).Cluster
		if len(placed.Replicas) != 1 || placed.Leader == "N2" || placed.Replicas[0].Name == "N2" {
			t.Errorf("the stream is on %+v, want N1 and N3", placed)
		}
		put(t, c.admin.Conn(), "S", "stored")
	})
}

// A create of an existing stream is delayed on its way to the stream's server, and arrives after the stream's
// deletion. It does not bring the stream back. [JC-30]
func TestRepeatedCreateIsOvertakenByADeletion(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := startCabled(t, nil)
		c.leadMeta(outsider)
		config := jetstream.StreamConfig{Name: "S", Placement: onReplicas}
		if a := c.sendCreate(coreOnly, config)(); a.Error != nil || a.Cluster.Leader != "N1" { // the first by name
			t.Fatalf("the create gets %+v on %+v", a.Error, a.Cluster)
		}
		put(t, c.connect(0).Conn(), "S", "stored")
		c.stallReplication(0)
		repeated := c.sendCreate(coreOnly, config)
		retry(t, "the stream is deleted", func(ctx context.Context) error { return deleteIfExists(ctx, c.admin, "S") })
		c.cables[[2]int{1, 0}].EndStall()
		c.leadMeta(1)
		harness.WaitUntil(t, "N1 has removed the stream", func() bool { return c.lastSeqOn(0, "S") == 0 })
		c.release()
		if a := repeated(); a.code() != 10008 && a.code() != 10118 { // the latter if N1 has counted as offline before the deletion
			t.Errorf("the delayed create gets %+v", a.Error)
		}
		if _, err := c.admin.Stream(t.Context(), "S"); !errors.Is(err, jetstream.ErrStreamNotFound) {
			t.Errorf("stream info gets %v", err)
		}
	})
}

// A stream is deleted while its server is down. The server returns under a new name, so the stream is offline there at
// first. A create with the stream's name is refused as temporarily unavailable until the old files are removed. [JC-37]
// [JC-49]
func TestCreateFollowsADeletionOnARenamedServer(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		config := jetstream.StreamConfig{Name: "S", Placement: &jetstream.Placement{Tags: []string{"first"}}}
		s.stop(0)
		s.servers[0] = harness.StartEmbedded(t, s.configAs(0, "N1")+"server_tags: [first]")
		retry(t, "the stream is created", func(ctx context.Context) error {
			_, err := s.clients[1].CreateStream(ctx, config)
			return err
		})
		s.servers[0].Stop(t)
		retry(t, "the stream is deleted", func(ctx context.Context) error { return deleteIfExists(ctx, s.clients[1], "S") })
		obstructRemoval(t, s.streamDir(0, "S"))
		s.servers[0] = harness.StartEmbedded(t, s.configAs(0, "renamed")+"server_tags: [first]")
		s.awaitLog(0, "rename metadata") // whether or not the server has opened the stream before it learns of the deletion
		var a *apiResponse
		harness.WaitUpTo(t, 2*timeout, "the stream is placed", func() bool {
			a = s.request(s.conns[1], "STREAM.CREATE.S", string(must[[]byte](t)(json.Marshal(config))))
			return a.code() != 10005
		})
		if a.code() != 10008 {
			t.Errorf("the create gets %+v", a.Error)
		}
	})
}

// obstructRemoval makes the first step of the removal of a stream's directory fail, until the returned function is
// called.
func obstructRemoval(t *testing.T, dir string) (end func()) {
	obstacle := filepath.Join(dir, layout.DeletedFile+".meta")
	check(t, os.MkdirAll(filepath.Join(obstacle, "x"), 0o700))
	return func() { check(t, os.RemoveAll(obstacle)) }
}

// The files of an open stream cannot be removed. Its name stays taken until they are, or else a restart would find two
// streams of that name and serve neither. [J-14] [JC-49]
func TestCreateFollowsAFailedRemoval(t *testing.T) {
	for _, replicas := range []int{1, 2} {
		t.Run(fmt.Sprint("R", replicas), func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				s := startCluster(t, 2, 0)
				config := jetstream.StreamConfig{Name: "S", Replicas: replicas}
				s.create(config, 3)
				s.leaderOf("S", replicas) // waits for all replicas
				homes := s.findReplicas(s.clients[0], "S")
				var ends []func()
				for _, i := range homes {
					ends = append(ends, obstructRemoval(t, s.streamDir(i, "S")))
				}
				s.request(s.conns[0], "STREAM.DELETE.S", "") // deletes the assignment, and may report the failure
				a := s.request(s.conns[0], "STREAM.CREATE.S", string(must[[]byte](t)(json.Marshal(config))))
				isElsewhere := a.Error == nil && !slices.Contains(homes, s.findReplicas(s.clients[0], "S")[0])
				if a.code() != 10008 && !isElsewhere {
					t.Errorf("the create gets %+v", a.Error)
				}
				for _, end := range ends {
					end()
				}
				s.await("the stream is created", func() error { _, err := s.clients[0].CreateStream(t.Context(), config); return err })
				put(t, s.conns[0], "S", "new")
				for i := range s.servers {
					s.stop(i)
				}
				clear(s.servers)
				s.start(0)
				s.start(1)
				s.await("the new stream is served", func() error {
					info, err := s.describe(s.clients[0], "S")
					if err == nil && info.State.Msgs != 1 {
						t.Errorf("the stream has %d messages, want 1", info.State.Msgs)
					}
					return err
				})
			})
		})
	}
}

// The files of a standalone server's stream cannot be removed. The stream stays, and the error and the log say so.
// [J-14]
func TestFailedRemovalOnAStandaloneServer(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := &jsCluster{
			t: t, dirs: []string{t.TempDir()}, servers: make([]harness.Server, 1), clients: make([]jetstream.JetStream, 1), conns: make([]*nats.Conn, 1),
		}
		s.attach(0, harness.StartEmbedded(t,
			fmt.Sprintf("jetstream { store_dir: %q }\naccounts { A { jetstream: enabled, users: [{user: a, password: a}] } }", s.dirs[0])))
		js := s.clients[0]
		must[jetstream.Stream](t)(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S"}))
		put(t, s.conns[0], "S", "kept")
		end := obstructRemoval(t, s.streamDir(0, "S"))
		if err := js.DeleteStream(t.Context(), "S"); err == nil || !strings.Contains(err.Error(), "the stream stays") {
			t.Errorf("the delete gets %v", err)
		}
		s.awaitLog(0, "delete: the stream stays")
		harness.WaitUntil(t, "the stream has its message", func() bool {
			stream, err := js.Stream(t.Context(), "S")
			return err == nil && stream.CachedInfo().State.Msgs == 1
		})
		end()
		check(t, js.DeleteStream(t.Context(), "S"))
	})
}

// deleteIfExists deletes a stream, unless an earlier attempt has.
func deleteIfExists(ctx context.Context, js jetstream.JetStream, name string) error {
	if err := js.DeleteStream(ctx, name); !errors.Is(err, jetstream.ErrStreamNotFound) {
		return err
	}
	return nil
}

// The meta group loses its majority during the upload of a restore. The refusal has the code that clients retry.
// [J-121]
func TestRestoreEndsWithoutAMetaLeader(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 2, 0)
		nc := s.conns[0]
		s.create(jetstream.StreamConfig{Name: "S"}, 1)
		about, chunks := backup(t, nc, "S")
		check(t, s.clients[0].DeleteStream(t.Context(), "S"))
		to := upload(t, nc, about, chunks)
		other := 1
		if _, err := os.Stat(s.streamDir(0, "S")); err != nil {
			other = 0
		}
		nc = s.conns[1-other]
		s.stop(other)
		var a apiResponse
		check(t, json.Unmarshal(must[*nats.Msg](t)(nc.Request(to, nil, timeout)).Data, &a))
		if a.code() != 10008 {
			t.Errorf("the restore ends with %+v", a.Error)
		}
	})
}

// upload begins the restore of a stream S and sends the chunks. An empty request to the returned subject ends it.
func upload(t *testing.T, nc *nats.Conn, about restoreRequest, chunks [][]byte) string {
	t.Helper()
	var to struct {
		Subject string `json:"deliver_subject"`
	}
	request := must[[]byte](t)(json.Marshal(about))
	check(t, json.Unmarshal(must[*nats.Msg](t)(nc.Request(api.Prefix+"STREAM.RESTORE.S", request, timeout)).Data, &to))
	for _, chunk := range chunks {
		must[*nats.Msg](t)(nc.Request(to.Subject, chunk, timeout))
	}
	return to.Subject
}

// A stream that is created while one of its three servers is down has two voters. If one of them is lost before
// the third has joined, removing that server lets the stream continue with every message. [JC-37]
func TestSecondVoterIsLostBeforeTheThirdJoins(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.stop(2)
		retry(t, "the stream is created", func(ctx context.Context) error {
			_, err := s.clients[0].CreateStream(ctx, jetstream.StreamConfig{Name: "S", Replicas: 3})
			return err
		})
		for range 3 {
			must[*jetstream.PubAck](t)(s.clients[0].Publish(t.Context(), "S", nil))
		}
		s.stop(1)
		s.start(2)
		s.awaitHealth(2, "?js-meta-only=1", http.StatusOK, "ok")
		s.expectCode(s.connectAsSystem(0), "SERVER.REMOVE", peerRequest(1), 0)
		s.awaitPeers("S", 2, "N2")
		s.awaitMessages("S", 3)
	})
}

// Clients on all servers create R3 streams at the same time. Each server leads some of them and creates replicas for
// the others, without a deadlock.
func TestStreamsAreCreatedAtOnce(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		harness.Parallel(t, 18, 6, func(i int) error {
			name, js := fmt.Sprint("S", i), s.clients[i%3]
			if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name, Replicas: 3}); err != nil {
				return err
			}
			return errOf(js.Publish(t.Context(), name, nil))
		})
	})
}
