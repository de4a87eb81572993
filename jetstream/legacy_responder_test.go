package jetstream

import (
	"reflect"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catalog"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/replica"
)

// Each row is the view that server A has of a request. [JC-20] [JC-21] [JC-23] [JC-47] [JC-49]
func TestChooseAction(t *testing.T) {
	assigned := func(group string, members ...string) *meta.Assignment {
		return &meta.Assignment{Record: &meta.Record{ID: "1", Group: group, Members: members}, StreamConfig: new(api.StreamConfig)}
	}
	var (
		local, remote    = assigned("", "A"), assigned("", "B")
		member, outsider = assigned("G", "A", "B"), assigned("G", "B", "C")
		inMemory         = &meta.Assignment{Record: local.Record, StreamConfig: &api.StreamConfig{Storage: api.MemoryStorage}}
		deleted          = &meta.Assignment{Record: &meta.Record{ID: "1", Group: "G"}}

		leader     = &replica.Leadership{Leader: "A", Leads: true}
		follower   = &replica.Leadership{Leader: "B"}
		leaderless = new(replica.Leadership)

		unavailable = api.ErrClusterNotAvail
		lost        = api.ErrStreamOfflineReason.With("it is not on the disk of the server that has it")
	)
	forming := assigned("G", "A", "B")
	forming.Forming = true
	type view = requestRoutingFacts
	standIn := func(v view) view {
		v.respondsForLeader, v.hasReply = true, true
		return v
	}
	metaLeader := func(v view) view {
		v.hasMetaLeader, v.isMetaLeader = true, true
		return v
	}
	for _, tt := range []struct {
		name   string
		view   view
		action responderAction
		err    *api.Error
	}{
		{"no stream, meta leader", metaLeader(view{}), actionRespond, nil},
		{"no stream, meta follower", view{hasMetaLeader: true, fromLocalClient: true}, actionIgnore, nil},
		{"no meta leader, own client", view{fromLocalClient: true}, actionHoldForMeta, unavailable},
		{"no meta leader, other client", view{}, actionIgnore, nil},
		{"meta group not usable", view{isMetaLeader: true}, actionIgnore, nil},

		{"unassigned, open", view{openStreamID: "1"}, actionRespond, nil},
		{"unassigned, offline", view{offline: true}, actionRespond, nil},
		{"unassigned, leader", view{openStreamID: "1", leadership: leader}, actionRespond, nil},
		{"unassigned, follower", metaLeader(view{openStreamID: "1", leadership: follower}), actionIgnore, nil},
		{"unassigned, leaderless", view{openStreamID: "1", leadership: leaderless}, actionIgnore, nil},
		{"unassigned, leaderless, meta leader", metaLeader(view{openStreamID: "1", leadership: leaderless}), actionRespond, nil},
		{"migrating, meta leader", metaLeader(view{migrationWaitReason: "why"}), actionRespond, api.ErrStreamOfflineReason.With("why")},
		{"migrating, no meta leader", view{migrationWaitReason: "why", fromLocalClient: true}, actionIgnore, nil},
		{"deleted, still open", view{assignment: deleted, openStreamID: "1"}, actionIgnore, nil},
		{"deleted, successor open", view{assignment: deleted, openStreamID: "2"}, actionRespond, nil},
		{"deleted, meta leader", metaLeader(view{assignment: deleted}), actionRespond, nil},

		{"local, open", view{assignment: local, openStreamID: "1"}, actionRespond, nil},
		{"local, offline", view{assignment: local, offline: true}, actionRespond, nil},
		{"local, lost", view{assignment: local}, actionRespond, lost},
		{"local, starting", view{assignment: local, openStreamID: "1", starting: true}, actionHoldForStart, api.ErrStreamOffline},
		{"local, not open yet", view{assignment: local, mayOpenLater: true}, actionRespond, api.ErrStreamOffline},
		{"local, not recreated yet", view{assignment: inMemory}, actionRespond, api.ErrStreamOffline},
		{"local, lost, delete", view{assignment: local, endpoint: "stream_delete"}, actionRespond, nil},

		{"remote, online", metaLeader(view{assignment: remote, ownerOnline: true}), actionIgnore, nil},
		{"remote, offline, meta follower", view{assignment: remote, hasMetaLeader: true}, actionIgnore, nil},
		{"remote, offline", metaLeader(view{assignment: remote, hasReply: true}), actionHoldForServer, api.ErrStreamOffline},
		{"remote, offline, no reply subject", metaLeader(view{assignment: remote}), actionIgnore, nil},
		{"remote, offline, consumer", metaLeader(view{assignment: remote, endpoint: "consumer_info", hasReply: true}), actionHoldForServer, api.ErrConsumerOffline},
		{"remote, offline, delete", metaLeader(view{assignment: remote, endpoint: "stream_delete"}), actionRespond, nil},

		{"leader", view{assignment: member, leadership: leader}, actionRespond, nil},
		{"follower", standIn(view{assignment: member, leadership: follower}), actionIgnore, nil},
		{"leaderless, another stands in", view{assignment: member, leadership: leaderless, hasReply: true}, actionIgnore, nil},
		{"leaderless, no reply subject", view{assignment: member, leadership: leaderless, respondsForLeader: true}, actionIgnore, nil},
		{"leaderless", standIn(view{assignment: member, leadership: leaderless}), actionHoldForLeader, unavailable},
		{"leaderless, info", standIn(view{assignment: member, leadership: leaderless, endpoint: "stream_info"}), actionHoldForLeader, nil},
		{"placeholder, info", standIn(view{assignment: member, leadership: leaderless, isPlaceholder: true, endpoint: "stream_info"}), actionHoldForLeader, api.ErrStreamOffline},
		{"forming, info", standIn(view{assignment: forming, leadership: leaderless, endpoint: "stream_info"}), actionHoldForLeader, unavailable},
		{"leaderless, scale down", standIn(view{assignment: member, leadership: leaderless, scalesDownToRemainingReplica: true}), actionHoldForLeader, nil},
		{"replica not open yet", standIn(view{assignment: member, endpoint: "stream_info"}), actionHoldForLeader, api.ErrStreamOffline},
		{"all replicas offline", standIn(view{assignment: outsider}), actionHoldForServer, api.ErrStreamOffline},
		{"all replicas offline, delete", standIn(view{assignment: outsider, endpoint: "stream_delete"}), actionRespond, nil},
		{"delete without a meta leader", standIn(view{assignment: member, endpoint: "stream_delete", metaLeaderLost: true}), actionHoldForLeader, unavailable},
	} {
		tt.view.server = "A"
		if action, err := chooseResponderAction(&tt.view); action != tt.action || !reflect.DeepEqual(err, tt.err) {
			t.Errorf("%s: got action %d and error %v, want %d and %v", tt.name, action, err, tt.action, tt.err)
		}
	}
}

// A request that was delayed for one stream is dropped if a new stream of the same name has replaced that stream. This
// applies even on the server that would otherwise respond. [JC-23]
func TestHeldRequestIsForOneStream(t *testing.T) {
	e, ce := new(Engine), new(clusterEngine)
	e.cluster.Store(ce)
	for id, want := range map[string]bool{"held": true, "successor": false} {
		ce.assignments.Apply(meta.Key{Account: "A", Stream: "S"}, &meta.Record{ID: id, Config: []byte(`{"name":"S"}`)})
		r := &request{
			engine: e, account: &account{name: "A", catalog: new(catalog.Catalog)}, endpoint: findEndpoint("STREAM.DELETE.S"), tokens: []string{"STREAM", "DELETE", "S"},
			broadcastState: broadcastState{forwardingInfo: forwardingInfo{MustRespond: true, StreamName: "S", HeldForStreamID: "held"}},
		}
		if ours, _ := r.shouldRespondLocally(ce); ours != want {
			t.Errorf("stream %q has the name: the request is claimed: %t", id, ours)
		}
	}
}
