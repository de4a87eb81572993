package cluster

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// expectMembers waits a few seconds, and checks that all running servers know these members and no others.
func (n *network) expectMembers(want ...string) (leader string) {
	n.t.Helper()
	n.wait(8 * time.Second)
	want = slices.Sorted(slices.Values(want))
	for name, node := range n.nodes {
		if node == nil {
			continue
		}
		st := node.State()
		if !slices.Equal(st.Members, want) || st.Removed == slices.Contains(want, name) {
			n.t.Fatalf("%s knows the members %q, want %q; removed: %t; log: %q", name, st.Members, want, st.Removed, n.logs[name].Lines())
		}
		leader = n.leader(name)
	}
	var voters []string
	_ = n.nodes[leader].Call(func() {
		for _, m := range n.nodes[leader].group.Members() {
			if m.Role&raft.Voter != 0 {
				voters = append(voters, m.Server)
			}
		}
	})
	slices.Sort(voters)
	if !slices.Equal(voters, want) {
		n.t.Fatalf("the voters are %q, want %q", voters, want)
	}
	return leader
}

// startCluster starts the named servers with the given cluster size, and waits until all are members. It returns their
// network and the meta leader. The servers are stopped when the test ends.
func startCluster(t *testing.T, size int, names ...string) (n *network, leader string) {
	t.Helper()
	n = newNetwork(t, size)
	t.Cleanup(n.stopAll)
	n.start(names...)
	return n, n.expectMembers(names...)
}

func (n *network) failOnError(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// A removed server stays removed while it keeps running, after it restarts, and after all servers restart. It also
// stays removed under a leader that received the membership record in a snapshot. [JC-37]
func TestRemovedServerStaysRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := []string{"N1", "N2", "N3", "N4", "N5"}
		n, first := startCluster(t, 5, all...)
		rest := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return name == first })
		second, rest := rest[0], rest[1:]
		n.failOnError(n.nodes[first].RemoveServer(second))
		n.failOnError(n.nodes[first].RemoveServer(first))
		leader := n.expectMembers(rest...)
		if err := n.nodes[leader].RemoveServer(first); !errors.Is(err, ErrNotMember) {
			t.Errorf("the second removal: %v", err)
		}

		n.stop(first)
		n.expectMembers(rest...)
		n.start(first)
		n.expectMembers(rest...)
		n.wait(2 * syncIntervalSeconds * time.Second) // the log is compacted
		n.stopAll()
		n.start(all...)
		n.expectMembers(rest...)

		n.start("N6")
		rest = append(rest, "N6")
		n.failOnError(n.nodes[n.expectMembers(rest...)].TransferLeadership("N6"))
		leader = n.expectMembers(rest...)
		if leader != "N6" {
			t.Fatalf("%s leads", leader)
		}
		n.failOnError(n.assignStream(leader, "S"))
		n.wait(time.Second)
		n.expectStreams(all, "S") // removed servers follow, and no membership record is mistaken for a stream

		n.failOnError(n.nodes[leader].ReadmitServer(first))
		rest = append(rest, first)
		n.expectMembers(rest...)
		n.stop(second)
		delete(n.disks, second)
		n.start(second)
		n.expectMembers(append(rest, second)...)
	})
}

// A removal that would leave the meta group without a majority is refused.
func TestRemovalKeepsAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := startCluster(t, 3, "N1", "N2", "N3")
		n.stop("N3")
		leader := n.expectMembers("N1", "N2", "N3")
		if err := n.nodes[leader].RemoveServer("N2"); !errors.Is(err, ErrNoMajority) {
			t.Errorf("removing one of the two that run: %v", err)
		}
		n.failOnError(n.nodes[leader].RemoveServer("N3"))
		n.failOnError(n.nodes[leader].RemoveServer("N2"))
		n.expectMembers("N1")
		if err := n.nodes["N1"].RemoveServer("N1"); !errors.Is(err, ErrNoMajority) {
			t.Errorf("removing the last one: %v", err)
		}
		n.stop("N2")
		n.start("N2") // it joins a group that has fewer voters than half of the configured servers
		n.expectMembers("N1")
	})
}

// Servers keep their votes under new names, whether they are renamed one at a time, all at once, or back.
func TestRenamedServersStayMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, leader := startCluster(t, 3, "A1", "A2", "A3")
		n.failOnError(n.assignStream(leader, "S"))

		n.kill("A1")
		n.rename("A1", "B1")
		n.start("B1")
		n.expectMembers("B1", "A2", "A3")

		n.stopAll()
		n.rename("B1", "A1")
		n.rename("A2", "C2")
		n.rename("A3", "C3")
		n.start("A1", "C2", "C3")
		leader = n.expectMembers("A1", "C2", "C3")
		n.expectStreams([]string{"A1", "C2", "C3"}, "S")
		got := n.nodes[leader].State().Memberships.CurrentNames([]string{"B1", "A1", "A2", "A3"})
		if !slices.Equal(got, []string{"A1", "C2", "C3"}) {
			t.Errorf("the current names are %q", got)
		}

		n.start("D4")
		n.start("A2") // another server takes a former name
		leader = n.expectMembers("A1", "A2", "C2", "C3", "D4")
		if got := n.nodes[leader].State().Memberships.CurrentName("A2"); got != "A2" {
			t.Errorf("the new A2 is mistaken for %s", got)
		}
	})
}

// A removed server stays removed under a new name, even after a new server has taken its former name. [JC-37]
func TestRemovedServerStaysRemovedWhenRenamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, leader := startCluster(t, 3, "N1", "N2", "N3", "N4")
		n.failOnError(n.nodes[leader].RemoveServer("N4"))
		n.expectMembers("N1", "N2", "N3")
		n.stop("N4")
		n.expectMembers("N1", "N2", "N3")
		n.rename("N4", "X")
		n.start("X")
		n.expectMembers("N1", "N2", "N3")

		n.stop("X")
		n.rename("X", "Y")
		n.start("X")
		n.expectMembers("N1", "N2", "N3", "X")
		n.start("Y")
		n.failOnError(n.nodes[n.expectMembers("N1", "N2", "N3", "X")].ReadmitServer("Y"))
		n.expectMembers("N1", "N2", "N3", "X", "Y")
	})
}

// A renamed server is lost and the other servers restart, so none of them has seen its disk ID under the new name since
// starting. The lost server can still be replaced or removed under the new name. [JC-37]
func TestRenamedServerIsLost(t *testing.T) {
	for _, then := range []string{"replaced", "removed"} {
		t.Run(then, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, _ := startCluster(t, 3, "N1", "N2", "N3")
				n.stop("N3")
				n.rename("N3", "X")
				n.start("X")
				n.expectMembers("N1", "N2", "X")
				n.stopAll()
				delete(n.disks, "X")
				n.start("N1", "N2")
				leader := n.expectMembers("N1", "N2", "X")
				if then == "replaced" {
					n.start("X")
					n.expectMembers("N1", "N2", "X")
				} else {
					n.failOnError(n.nodes[leader].RemoveServer("X"))
					n.expectMembers("N1", "N2")
				}
			})
		})
	}
}

// rename moves the disk of a stopped server to another name.
func (n *network) rename(from, to string) {
	n.disks[to], n.logs[to] = n.disks[from], n.logs[from]
	delete(n.disks, from)
}

// A server is renamed to the name of a member that joined while it was offline, so it cannot detect the conflict at
// startup. It reports the conflict once it has caught up, and no membership record changes.
func TestRenameToAnUnknownMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := startCluster(t, 3, "N1", "N2", "N3")
		n.stop("N3")
		n.start("N4", "N5")
		n.expectMembers("N1", "N2", "N3", "N4", "N5")
		n.stop("N4")
		before := n.nodes["N1"].State().Memberships
		n.rename("N3", "N4")
		n.start("N4")
		n.wait(8 * time.Second)
		if err := n.nodes["N4"].State().NameConflict; err == nil || !strings.Contains(err.Error(), `store of server "N3"`) {
			t.Errorf("NameConflict = %v", err)
		}
		if after := n.nodes["N1"].State().Memberships; !maps.Equal(before, after) {
			t.Errorf("the records were %v, and are %v", before, after)
		}
	})
}

// A server can assign a replica to an offline member even if it has received no announcement from that member since it
// started.
func TestPlacementOnMemberOfflineSinceStartup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := startCluster(t, 3, "N1", "N2", "N3")
		n.stopAll()
		n.start("N1", "N2")
		st := n.nodes[n.expectMembers("N1", "N2", "N3")].State()
		servers, err := new(Placer).ChooseServers(st, meta.Key{Account: "A", Stream: "S"}, &api.StreamConfig{Replicas: 3}, "C")
		if err != nil || len(servers) != 3 || servers[0] == "N3" {
			t.Errorf("the stream is placed on %q: %v", servers, err)
		}
	})
}

// A server that takes long to open its streams has not looked for the others yet, and does not call them lost.
func TestLoadingServerAdvisesNoRescue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := startCluster(t, 3, "N1", "N2", "N3")
		n.stopAll()
		n.start("N1")
		for _, isLoading := range []bool{true, false} {
			n.isLoading.Store(isLoading)
			n.wait(2 * leaderlessTimeoutSeconds * time.Second)
			if log := strings.Join(n.logs["N1"].Lines(), "\n"); strings.Contains(log, "js rescue") == isLoading {
				t.Fatalf("loading: %t, log:\n%s", isLoading, log)
			}
		}
	})
}
