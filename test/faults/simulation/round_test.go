package simulation

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/kvmodel"
)

// round is the clients' work on one set of streams. Each round has new names, which keeps the histories short.
type round struct {
	*world
	number  int
	plan    *roundPlan
	names   [streamKinds]string
	streams [bucket]*history // a bucket has a history for each key instead
	keys    map[string]*history
	seen    revisions // the latest that any client has seen
}

// firstToken is the token of the streams that a round begins with.
const firstToken = "first"

func newRound(w *world, i int) *round {
	r := &round{world: w, number: i + 1, plan: &w.plan.rounds[i], keys: make(map[string]*history)}
	for kind, prefix := range [streamKinds]string{shortLived: "LIFE", withConsumer: "CONSUMERS", messageLog: "LOG", bucket: "KV_B"} {
		r.names[kind] = fmt.Sprint(prefix, r.number)
	}
	for _, kind := range []streamKind{shortLived, withConsumer} {
		r.streams[kind] = &history{story: w.story, object: r.names[kind], model: newLifeModel(life{stream: firstToken}), prepare: appendEnd}
	}
	r.streams[messageLog] = &history{story: w.story, object: r.names[messageLog], model: logModel, prepare: resolvePublishes}
	for _, key := range bucketKeys {
		r.keys[key] = &history{story: w.story, object: r.names[bucket] + "." + key, model: kvmodel.Model.ToModel()}
	}
	return r
}

func (r *round) listHistories() []*history {
	all := r.streams[:]
	for _, key := range bucketKeys {
		all = append(all, r.keys[key])
	}
	return all
}

// mustSend sends a request that is safe to repeat until it succeeds, or fails with the given code.
func (r *round) mustSend(m *nats.Msg, acceptedCode int) (resp response) {
	r.retry(func() error {
		resp = r.send(r.machines[0].process.Load().app.Load(), m)
		if resp.certainty != definite || (resp.Error.Code != 0 && resp.Error.Code != acceptedCode) {
			return fmt.Errorf("%s: %s", m.Subject, resp.problem)
		}
		return nil
	})
	return resp
}

func (r *round) createStreams() {
	for kind := range streamKinds {
		r.mustSend(r.newRequest(step{stream: kind, action: createStream, token: firstToken}), 0)
	}
}

func (r *round) deleteStreams() {
	for kind := range streamKinds {
		r.mustSend(r.newRequest(step{stream: kind, action: deleteStream}), streamNotFound)
	}
}

// newRequest returns the request of a step that is about a stream or its consumer.
func (r *round) newRequest(s step) *nats.Msg {
	name := r.names[s.stream]
	switch s.action {
	case createStream:
		// The token makes each configuration differ, so that creating an existing stream is refused.
		config := object{"name": name, "description": s.token, "num_replicas": r.plan.replicas[s.stream], "duplicate_window": time.Hour}
		if r.plan.inMemory[s.stream] {
			config["storage"] = "memory"
		}
		if s.stream == bucket {
			config["subjects"] = []string{r.keySubject(">")}
			config["max_msgs_per_subject"] = 3
			config["allow_direct"] = true
		}
		if s.stream == withConsumer && len(r.plan.locks) > 0 {
			config["allow_msg_ttl"] = true
		}
		return apiRequest("STREAM.CREATE."+name, config)
	case deleteStream:
		return apiRequest("STREAM.DELETE."+name, nil)
	case streamInfo:
		return apiRequest("STREAM.INFO."+name, nil)
	case createConsumer:
		config := object{"durable_name": "C", "description": s.token, "ack_policy": "explicit"}
		if len(r.plan.clocks) > 0 {
			config["inactive_threshold"] = inactiveThreshold
		}
		return apiRequest("CONSUMER.CREATE."+name+".C", object{"stream_name": name, "action": "create", "config": config})
	case deleteConsumer:
		return apiRequest("CONSUMER.DELETE."+name+".C", nil)
	case consumerInfo:
		return apiRequest("CONSUMER.INFO."+name+".C", nil)
	}
	m := newMessage(name, s)
	if s.action == publishWithID {
		m.Header.Set(nats.MsgIdHdr, s.token)
	}
	return m
}

// perform carries out a step and records it.
func (r *round) perform(s step) certainty {
	p := r.machines[s.server].process.Load()
	if s.stream == bucket {
		return r.useBucket(p, s)
	}
	isChange := s.action != streamInfo && s.action != consumerInfo
	return r.streams[s.stream].record(p.name, request{s.action, s.token}, isChange, func() (any, certainty, string) {
		sent := time.Now()
		resp := r.send(p.app.Load(), r.newRequest(s))
		isDuringFault := !r.faults.wasCalmSince(sent)
		if !isChange && isDuringFault {
			// Info is no linearizable read: a leader that has been cut off serves it, and so does a follower without a
			// leader.
			return nil, noEffect, "not checked: " + resp.problem + resp.Config.Description
		}
		if resp.certainty != definite {
			return result{isUnknown: true, isDuringFault: isDuringFault}, resp.certainty, resp.problem
		}
		out := result{code: resp.Error.Code, token: resp.Config.Description, seq: cmp.Or(resp.Seq, resp.State.LastSeq), isDuplicate: resp.Duplicate}
		out.isDuringFault = isDuringFault
		if s.action == createStream {
			out.seq = 0 // the response describes the stream some time after its creation
		}
		return out, definite, cmp.Or(resp.problem, out.String())
	})
}

// allowGapsAfter lets the streams with one replica skip sequences once, if f is a power failure. A torn write cannot be
// told from an acknowledged one that was damaged later, so its sequences are not used again. [J-67]
func (r *round) allowGapsAfter(f fault) {
	for kind, h := range r.streams {
		if f.kind == powerFailure && r.plan.replicas[kind] == 1 {
			h.allow(request{action: skipSequences}, result{isUnknown: true})
		}
	}
}

// moveLeaders requests step-downs. Whether they succeed does not matter.
func (r *round) moveLeaders(m move) {
	via, to := r.machines[m.via].process.Load(), r.machines[m.to].name
	stepDown := func(nc *nats.Conn, subject string) {
		r.background.Go(func() {
			r.story.note("%s at %s, to %s", subject, via.name, to)
			r.send(nc, apiRequest(subject, object{"placement": object{"preferred": to}}))
		})
	}
	for _, kind := range m.streams {
		stepDown(via.app.Load(), "STREAM.LEADER.STEPDOWN."+r.names[kind])
	}
	if m.metaLeader {
		stepDown(via.admin.Load(), "META.LEADER.STEPDOWN")
	}
}

// readBack ends each history with reads of all that its object holds. It first checks that the log takes messages
// again.
func (r *round) readBack() {
	r.streams[messageLog].openChanges = 0 // makes room for the publish; all other operations have ended
	reads := []step{
		{stream: messageLog, action: publishWithID, token: "last"},
		{stream: shortLived, action: streamInfo}, {stream: shortLived, action: consumerInfo}, {stream: withConsumer, action: consumerInfo},
	}
	for _, key := range bucketKeys {
		reads = append(reads, step{stream: bucket, action: getKey, key: key})
	}
	for i, s := range reads {
		s.server = i % len(r.machines)
		r.retry(func() error {
			if r.perform(s) != definite {
				return errors.New(string(s.action) + " of " + r.names[s.stream] + " fails")
			}
			return nil
		})
	}
	r.streams[messageLog].record(r.machines[0].name, request{action: readAll}, false, func() (any, certainty, string) {
		var out result
		last := r.mustSend(r.newRequest(step{stream: messageLog, action: streamInfo}), 0).State.LastSeq
		for seq := range last {
			m := r.mustSend(apiRequest("STREAM.MSG.GET."+r.names[messageLog], object{"seq": seq + 1}), messageNotFound).Message
			out.messages += cmp.Or(tokenOf(m.Data), gapToken) + " "
		}
		return out, definite, out.messages
	})
}
