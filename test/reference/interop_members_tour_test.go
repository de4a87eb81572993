package reference_test

// The steps of the tour in interop_members_test.go.

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// publish records the acknowledgement of a message. header alternates names and values.
func (r *tour) publish(name, subject, data string, header ...string) {
	r.t.Helper()
	m := nats.NewMsg(subject)
	m.Data = []byte(data)
	for pair := range slices.Chunk(header, 2) {
		m.Header.Set(pair[0], pair[1])
	}
	ack, err := r.app.RequestMsg(m, tourTimeout)
	if err != nil {
		r.t.Fatalf("%s: %v", name, err)
	}
	if len(ack.Data) > 0 {
		r.add(name, ack.Data)
	}
}

func (r *tour) visitStreams() {
	config := fmt.Sprintf(`{"name":"S","description":"d","subjects":["s.>"],"num_replicas":%d,"max_msg_size":9999,"first_seq":1,
		"placement":{"tags":["all"]},"compression":"s2","subject_transform":{"src":"s.x","dest":"s.y"},
		"republish":{"src":"s.>","dest":"copy.>","headers_only":true},"allow_direct":true,"allow_msg_ttl":true,
		"subject_delete_marker_ttl":60000000000,"allow_atomic":true,"allow_batched":true,"allow_msg_schedules":true,
		"consumer_limits":{"inactive_threshold":3600000000000},"metadata":{"a":"b"}}`, r.replicas)
	r.record(r.app, "stream create", "STREAM.CREATE.S", config)
	r.awaitSettled("STREAM.INFO.S", r.replicas)
	r.record(r.app, "stream update", "STREAM.UPDATE.S", config)
	r.record(r.app, "memory stream create", "STREAM.CREATE.COUNT", `{"name":"COUNT","storage":"memory","allow_msg_counter":true}`)
	for range 6 {
		r.publish("publish", "s.a", "x", "Kind", "plain")
	}
	r.publish("publish", "s.b", "x", "Nats-Msg-Id", "1")
	r.publish("duplicate publish", "s.b", "x", "Nats-Msg-Id", "1")
	r.publish("refused publish", "s.b", "x", "Nats-Expected-Last-Sequence", "99")
	r.publish("counter publish", "COUNT", "", "Nats-Incr", "+1")
	r.publish("batch", "s.c", "x", "Nats-Batch-Id", "whole", "Nats-Batch-Sequence", "1", "Nats-Batch-Commit", "1")
	r.publish("batch", "s.c", "x", "Nats-Batch-Id", "gap", "Nats-Batch-Sequence", "1")
	r.publish("batch with a gap", "s.c", "x", "Nats-Batch-Id", "gap", "Nats-Batch-Sequence", "3")
	r.record(r.app, "message get", "STREAM.MSG.GET.S", `{"seq":1}`)
	r.record(r.app, "message delete", "STREAM.MSG.DELETE.S", `{"seq":2}`)
	r.record(r.app, "stream info", "STREAM.INFO.S", "")
	r.record(r.app, "detailed stream info", "STREAM.INFO.S", `{"deleted_details":true,"subjects_filter":">"}`)
	r.record(r.app, "memory stream info", "STREAM.INFO.COUNT", "")
	r.record(r.app, "stream names", "STREAM.NAMES", "")
	r.record(r.app, "stream list", "STREAM.LIST", "")
	r.record(r.app, "stream purge", "STREAM.PURGE.COUNT", "")
	r.record(r.app, "stream delete", "STREAM.DELETE.COUNT", "")
	r.record(r.app, "account info", "INFO", "")
	r.awaitAdvisories("api_audit", "stream_action", "stream_batch_abandoned")
}

func (r *tour) createConsumer(name, endpoint, config string) {
	r.t.Helper()
	r.record(r.app, name, endpoint, `{"stream_name":"S","config":{`+config+`}}`)
}

func (r *tour) visitConsumers() {
	r.createConsumer("pull consumer create", "CONSUMER.CREATE.S.C.s.a", `"durable_name":"C","description":"d","filter_subject":"s.a",
		"ack_policy":"explicit","max_deliver":1,"sample_freq":"100%","max_batch":9,"max_expires":60000000000,"max_bytes":9999`)
	r.createConsumer("pinning consumer create", "CONSUMER.CREATE.S.PIN", `"durable_name":"PIN","ack_policy":"explicit",
		"priority_groups":["g"],"priority_policy":"pinned_client","filter_subjects":["s.a","s.b"],"backoff":[60000000000]`)
	r.createConsumer("push consumer create", "CONSUMER.DURABLE.CREATE.S.PUSH", `"durable_name":"PUSH","deliver_subject":"push","ack_policy":"all",
		"flow_control":true,"idle_heartbeat":1000000000,"headers_only":true,"rate_limit_bps":99999,"mem_storage":true,
		"deliver_policy":"by_start_sequence","opt_start_seq":3`)
	r.createConsumer("ephemeral consumer create", "CONSUMER.CREATE.S", `"ack_policy":"none"`)
	r.createConsumer("direct consumer create", "CONSUMER.CREATE.S", `"ack_policy":"none","deliver_subject":"direct","direct":true`)
	for _, name := range []string{"C", "PIN", "PUSH"} {
		r.awaitSettled("CONSUMER.INFO.S."+name, r.replicas)
	}
	for _, ack := range []string{"+ACK", "+TERM it is bad", "-NAK"} {
		m := harness.Request(r.t, r.app, "$JS.API.CONSUMER.MSG.NEXT.S.C", "1")
		harness.Request(r.t, r.app, m.Reply, ack)
	}
	harness.Request(r.t, r.app, "$JS.API.CONSUMER.MSG.NEXT.S.C", "1")
	harness.Request(r.t, r.app, "$JS.API.CONSUMER.MSG.NEXT.S.PIN", `{"batch":1,"group":"g"}`)
	r.awaitAdvisories("consumer_action", "consumer_ack", "terminated", "nak", "max_deliver", "consumer_group_pinned")
	r.record(r.app, "consumer info", "CONSUMER.INFO.S.C", "")
	r.record(r.app, "pinned consumer info", "CONSUMER.INFO.S.PIN", "")
	r.record(r.app, "consumer unpin", "CONSUMER.UNPIN.S.PIN", `{"group":"g"}`)
	r.record(r.app, "consumer pause", "CONSUMER.PAUSE.S.PIN", fmt.Sprintf(`{"pause_until":%q}`, time.Now().Add(time.Hour).Format(time.RFC3339)))
	r.awaitAdvisories("consumer_group_unpinned", "consumer_pause")
	r.record(r.app, "paused consumer info", "CONSUMER.INFO.S.PIN", "")
	r.record(r.app, "consumer names", "CONSUMER.NAMES.S", "")
	r.record(r.app, "consumer list", "CONSUMER.LIST.S", "")
	r.record(r.app, "consumer reset", "CONSUMER.RESET.S.C", `{"seq":1}`)
	r.record(r.app, "consumer resume", "CONSUMER.PAUSE.S.PIN", "")
	r.record(r.app, "consumer delete", "CONSUMER.DELETE.S.PUSH", "")
}

func (r *tour) visitSources() {
	r.requestUntil(r.app, "STREAM.CREATE.QUEUE", `{"name":"QUEUE","retention":"workqueue"}`, succeeded)
	r.publish("publish", "QUEUE", "x")
	r.record(r.app, "mirror create", "STREAM.CREATE.MIRROR", `{"name":"MIRROR","mirror":{"name":"S","filter_subject":"s.a"}}`)
	r.record(r.app, "source create", "STREAM.CREATE.SOURCE",
		`{"name":"SOURCE","sources":[{"name":"QUEUE","subject_transforms":[{"src":"QUEUE","dest":"q"}]}]}`)
	r.add("mirror info", r.requestUntil(r.app, "STREAM.INFO.MIRROR", "", func(a *tourResponse) bool {
		return a.Mirror.Active > 0 && a.hasMessages(5) // all of s.a, with the gap of the deleted one
	}).data)
	r.add("source info", r.requestUntil(r.app, "STREAM.INFO.SOURCE", "", func(a *tourResponse) bool { return a.hasMessages(1) }).data)
	r.record(r.app, "origin info", "STREAM.INFO.S", "")
	r.record(r.app, "sourcing consumer list", "CONSUMER.LIST.QUEUE", "")
	for _, name := range []string{"MIRROR", "SOURCE", "QUEUE"} {
		r.requestUntil(r.app, "STREAM.DELETE."+name, "", succeeded)
	}
}

func (r *tour) visitBackups() {
	r.requestUntil(r.app, "STREAM.CREATE.SAVED", `{"name":"SAVED"}`, succeeded)
	r.publish("publish", "SAVED", "x")
	chunks := harness.Subscribe(r.t, r.app, "chunks")
	snapshot := r.record(r.app, "snapshot", "STREAM.SNAPSHOT.SAVED", `{"deliver_subject":"chunks"}`)
	var archive []byte
	for m := harness.Next(r.t, chunks); len(m.Data) > 0; m = harness.Next(r.t, chunks) {
		archive = append(archive, m.Data...)
		m.Respond(nil)
	}
	r.awaitAdvisories("snapshot_create", "snapshot_complete")
	r.requestUntil(r.app, "STREAM.DELETE.SAVED", "", succeeded)
	restore := r.record(r.app, "restore", "STREAM.RESTORE.SAVED", fmt.Sprintf(`{"config":%s,"state":%s}`, snapshot.Config, snapshot.State))
	harness.Request(r.t, r.app, restore.DeliverSubject, string(archive))
	r.publish("end of restore", restore.DeliverSubject, "")
	r.awaitAdvisories("restore_create", "restore_complete")
}

func (r *tour) visitErrors() {
	for _, endpoint := range []string{
		"STREAM.CREATE.NONE", "STREAM.UPDATE.NONE", "STREAM.INFO.NONE", "STREAM.DELETE.NONE", "STREAM.PURGE.NONE", "STREAM.NAMES",
		"STREAM.LIST", "STREAM.MSG.GET.S", "STREAM.MSG.DELETE.S", "STREAM.SNAPSHOT.S", "STREAM.RESTORE.NONE", "CONSUMER.CREATE.S",
		"CONSUMER.NAMES.S", "CONSUMER.LIST.S", "CONSUMER.INFO.S.NONE", "CONSUMER.DELETE.S.NONE", "CONSUMER.PAUSE.S.C",
		"CONSUMER.UNPIN.S.C", "STREAM.LEADER.STEPDOWN.S", "CONSUMER.LEADER.STEPDOWN.S.C", "STREAM.PEER.REMOVE.S",
		"STREAM.PEER.EVACUATE.S", "STREAM.CANCEL_MOVE.S", "CONSUMER.PEER.REMOVE.S.C",
	} {
		r.add("error of "+endpoint, r.requestUntil(r.app, endpoint, `{"broken"}`, func(a *tourResponse) bool { return !succeeded(a) }).data)
	}
	r.add("error of INFO", r.requestUntil(r.system, "INFO", "", func(a *tourResponse) bool { return !succeeded(a) }).data)
}

func (r *tour) visitLeaders() {
	r.record(r.app, "stream step-down", "STREAM.LEADER.STEPDOWN.S", "")
	r.awaitSettled("STREAM.INFO.S", r.replicas)
	r.record(r.app, "consumer step-down", "CONSUMER.LEADER.STEPDOWN.S.C", "")
	r.awaitSettled("CONSUMER.INFO.S.C", r.replicas)
	r.record(r.system, "meta step-down", "META.LEADER.STEPDOWN", "")
	r.awaitAdvisories("stream_leader_elected", "consumer_leader_elected", "system stream_leader_elected",
		"system consumer_leader_elected", "system domain_leader_elected")
}

// visitMoves replaces replicas, and cancels a move that cannot finish because its destination is paused.
func (r *tour) visitMoves() {
	for _, operation := range []string{"REMOVE", "EVACUATE"} {
		var leaving string
		harness.WaitUpTo(r.t, tourTimeout, "a successful PEER."+operation, func() bool { // a retry needs another peer
			leaving = r.awaitSettled("STREAM.INFO.S", r.replicas).Cluster.Replicas[0].Name
			a := r.requestUntil(r.app, "STREAM.PEER."+operation+".S", fmt.Sprintf(`{"peer":%q}`, leaving), func(*tourResponse) bool { return true })
			if succeeded(a) {
				r.add("peer "+operation, a.data)
			}
			return succeeded(a)
		})
		r.requestUntil(r.app, "STREAM.INFO.S", "", func(a *tourResponse) bool { return succeeded(a) && !a.hasReplicaOn(leaving) })
	}
	r.awaitSettled("STREAM.INFO.S", r.replicas)

	const moved = `{"name":"MOVED","num_replicas":3,"placement":{"tags":[%q]}}`
	r.requestUntil(r.app, "STREAM.CREATE.MOVED", fmt.Sprintf(moved, "from"), succeeded)
	r.requestUntil(r.app, "CONSUMER.CREATE.MOVED.C", `{"stream_name":"MOVED","config":{"durable_name":"C"}}`, succeeded)
	r.awaitSettled("CONSUMER.INFO.MOVED.C", 3)
	r.moveMetaLeaderToFirstServer()
	resume := harness.Pause(r.t, r.servers[1])
	r.record(r.app, "move by update", "STREAM.UPDATE.MOVED", fmt.Sprintf(moved, "to"))
	r.add("info during a move", r.requestUntil(r.app, "STREAM.INFO.MOVED", "", (*tourResponse).isMoving).data)
	r.record(r.app, "consumer info during a move", "CONSUMER.INFO.MOVED.C", "")
	r.record(r.app, "cancel move", "STREAM.CANCEL_MOVE.MOVED", "")
	resume()
	r.awaitSettled("STREAM.INFO.MOVED", 3)

	r.requestUntil(r.app, "STREAM.UPDATE.MOVED", `{"name":"MOVED","num_replicas":3}`, succeeded)
	r.awaitSettled("STREAM.INFO.MOVED", 3)
	r.awaitReady()
	resume = harness.Pause(r.t, r.servers[1])
	r.record(r.system, "account stream move", "ACCOUNT.STREAM.MOVE.APP.MOVED", `{"server":"N3"}`)
	r.requestUntil(r.app, "STREAM.INFO.MOVED", "", (*tourResponse).isMoving)
	r.record(r.system, "account stream cancel move", "ACCOUNT.STREAM.CANCEL_MOVE.APP.MOVED", "")
	resume()
	r.awaitSettled("STREAM.INFO.MOVED", 3)
	r.requestUntil(r.app, "STREAM.DELETE.MOVED", "", succeeded)
}

func (r *tour) moveMetaLeaderToFirstServer() {
	r.requestUntil(r.system, "META.LEADER.STEPDOWN", `{"placement":{"preferred":"N0"}}`, isAlreadyLeader)
}

func isAlreadyLeader(a *tourResponse) bool { return bytes.Contains(a.Error, []byte("already leader")) }

func (r *tour) visitServers() {
	r.record(r.system, "server evacuate", "SERVER.EVACUATE", `{"peer":"N3"}`)
	r.requestUntil(r.app, "STREAM.INFO.S", "", func(a *tourResponse) bool { return succeeded(a) && !a.hasReplicaOn("N3") })
	r.awaitSettled("STREAM.INFO.S", r.replicas)
	r.awaitSettled("CONSUMER.INFO.S.C", r.replicas)
	r.record(r.system, "server remove", "SERVER.REMOVE", `{"peer":"N3"}`)
}

// loseQuorum leaves the first server alone with its replicas.
func (r *tour) loseQuorum() {
	r.requestUntil(r.app, "STREAM.CREATE.LAST", `{"name":"LAST","num_replicas":3}`, succeeded)
	// A follower counts as current before it has applied the consumer's creation, so the survivor must be the leader.
	r.requestUntil(r.app, "STREAM.LEADER.STEPDOWN.LAST", `{"placement":{"preferred":"N0"}}`, isAlreadyLeader)
	r.requestUntil(r.app, "CONSUMER.CREATE.LAST.C", `{"stream_name":"LAST","config":{"durable_name":"C"}}`, succeeded)
	r.awaitSettled("STREAM.INFO.LAST", 3)
	r.awaitSettled("CONSUMER.INFO.LAST.C", 3)
	harness.Kill(r.t, r.servers[1])
	harness.Kill(r.t, r.servers[2])
	r.awaitAdvisories("stream_quorum_lost", "consumer_quorum_lost", "system stream_quorum_lost", "system consumer_quorum_lost")
}
