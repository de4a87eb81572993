package process_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/jetstream/api"
)

// streamInfo is the response to STREAM.INFO.
type streamInfo struct {
	Config  jetstream.StreamConfig
	State   jetstream.StreamState
	Cluster api.ClusterInfo
}

// drawStream completes a new stream and adds it to the model, if it fits.
func (w *world) drawStream(s *stream) step {
	s.memory = w.rng.IntN(4) == 0
	s.placement = placement{pick(w.rng, s.account.domain.clusters...), pick(w.rng, "", "", "", "upper")}
	s.replicas = w.drawReplicas(s)
	if s.replicas == 0 || len(w.streams) >= maxStreams {
		return step{}
	}
	w.addStream(s)
	text := fmt.Sprint("create ", s)
	if s.origin != nil {
		text += " of " + s.origin.name
	}
	return step{text, func() { w.create(s) }}
}

func (w *world) drawCreate() step {
	s := &stream{account: pick(w.rng, w.accounts...), kind: pick(w.rng, plain, plain, plain, plain, bucket, objects)}
	s.name = w.newName(map[string]string{plain: "S", bucket: "KV_B", objects: "OBJ_O"}[s.kind])
	if s.kind == plain {
		s.retention = pick(w.rng, jetstream.LimitsPolicy, jetstream.LimitsPolicy, jetstream.WorkQueuePolicy, jetstream.InterestPolicy)
		s.consumers = []string{"C"}
	}
	return w.drawStream(s)
}

// drawMirror mirrors a stream in its own account, or from the hub to the leaf cluster or back.
func (w *world) drawMirror() step {
	origin := w.pickStream(func(s *stream) bool { return isPlain(s) && !s.memory && s.retention == jetstream.LimitsPolicy })
	if origin == nil {
		return step{}
	}
	acc := pick(w.rng, filter(w.accounts, func(acc *account) bool { return acc.name == origin.account.name })...)
	return w.drawStream(&stream{name: w.newName("M"), kind: mirror, account: acc, origin: origin})
}

// bucketName returns the name that clients have for a bucket or object store.
func (s *stream) bucketName() string {
	_, name, _ := strings.Cut(s.name, "_")
	return name
}

// requestStream sends the request that creates a stream.
func (w *world) requestStream(ctx context.Context, c *client, s *stream) (err error) {
	config := jetstream.StreamConfig{Name: s.name, Retention: s.retention}
	if s.memory {
		config.Storage = jetstream.MemoryStorage
	}
	s.configure(&config)
	switch s.kind {
	case bucket:
		_, err = c.CreateKeyValue(ctx, jetstream.KeyValueConfig{
			Bucket: s.bucketName(), Description: config.Description, Storage: config.Storage, Replicas: s.replicas, Placement: config.Placement,
		})
		return err
	case objects:
		_, err = c.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{
			Bucket: s.bucketName(), Description: config.Description, Storage: config.Storage, Replicas: s.replicas, Placement: config.Placement,
		})
		return err
	case mirror:
		config.Mirror = &jetstream.StreamSource{Name: s.origin.name}
		if d := s.origin.account.domain; d != s.account.domain {
			config.Mirror.External = &jetstream.ExternalStream{APIPrefix: "$JS." + d.name + ".API"}
		}
	}
	return c.request(ctx, "STREAM.CREATE."+s.name, config, nil)
}

// notePlacement records that the servers are about to choose replicas for a stream. If it has fewer than three
// replicas, it may lack a majority: they may choose a server that is away but not yet known to be offline.
func (w *world) notePlacement(s *stream) {
	s.peers, s.minReplicas = nil, min(s.minReplicas, s.replicas)
	if tr := w.trouble; tr != nil && s.replicas <= 2 && s.mayBeOn(tr.server) {
		s.mayLoseQuorum = true
	}
}

// create creates a stream with its consumers and first contents.
func (w *world) create(s *stream) {
	s.minReplicas = s.replicas
	s.mayLoseQuorum = false
	s.wiped = false
	w.notePlacement(s)
	w.mu.Lock()
	s.ledger = newLedger()
	w.mu.Unlock()
	w.retryRequest(s.account, s, "create "+s.name, func(a attempt) error {
		err := w.requestStream(a.ctx, a.client, s)
		if code(err) == 10039 && !s.account.used {
			return errors.Join(errNewAccount, err)
		}
		return err
	})
	s.account.used = true
	var info streamInfo
	w.requestAPI(s, "STREAM.INFO."+s.name, nil, &info)
	s.config = info.Config
	for _, name := range s.consumers {
		w.createConsumer(s, name)
	}
	w.write(s, 3, 1000)
	w.setLoad(s, true)
}

// prepare makes a stream ready for an operation. One that may have been lost with its server's memory is recreated,
// and one that has lost half of its replicas gets them back.
func (w *world) prepare(s *stream) {
	if w.trouble != nil && s.mayLoseQuorum && (w.trouble.lost || s.wiped) {
		w.endTrouble()
	}
	if s.wiped {
		w.note("  %s was only in memory, and is recreated", s.name)
		w.delete(s)
		w.create(s)
	}
}

// stepOn returns a step that does something to a stream.
func (w *world) stepOn(s *stream, verb string, run func()) step {
	return step{fmt.Sprint(verb, " ", s), func() { w.prepare(s); run() }}
}

// update sends the model's settings.
func (w *world) update(s *stream) {
	config := s.config
	s.configure(&config)
	w.sendUpdate(s, config)
}

// sendUpdate updates a stream. Each update of a mirror inherits mirror_direct from the origin again.
func (w *world) sendUpdate(s *stream, config jetstream.StreamConfig) {
	var info streamInfo
	w.requestAPI(s, "STREAM.UPDATE."+s.name, config, &info)
	config.MirrorDirect = info.Config.MirrorDirect
	s.config = config
}

func (w *world) drawUpdate() step {
	s := w.pickStream(anyStream)
	if s == nil {
		return step{}
	}
	s.revision++
	return w.stepOn(s, "update", func() { w.update(s) })
}

func (w *world) drawScale() step {
	s := w.pickStream(anyStream)
	if s == nil {
		return step{}
	}
	from, to := s.replicas, w.drawReplicas(s)
	if to == 0 {
		return step{}
	}
	s.replicas = to
	return w.stepOn(s, fmt.Sprintf("scale from R%d:", from), func() { w.notePlacement(s); w.update(s) })
}

func (w *world) drawMove() step {
	s := w.pickStream(anyStream)
	if s == nil {
		return step{}
	}
	from, to := s.placement, placement{pick(w.rng, s.account.domain.clusters...), pick(w.rng, "", "upper", "lower")}
	if to == from || len(s.account.domain.candidates(to)) < s.replicas {
		return step{}
	}
	s.placement = to
	return w.stepOn(s, fmt.Sprintf("move from %v:", from), func() { w.notePlacement(s); w.update(s) })
}

// drawEvacuate takes a stream off its leader's server.
func (w *world) drawEvacuate() step {
	s := w.pickStream(func(s *stream) bool { return len(s.account.domain.candidates(s.placement)) > s.replicas })
	if s == nil {
		return step{}
	}
	return w.stepOn(s, "evacuate the leader of", func() {
		var info streamInfo
		w.retryRequest(s.account, s, "find the leader of "+s.name, func(a attempt) error {
			info = streamInfo{}
			err := a.request(a.ctx, "STREAM.INFO."+s.name, nil, &info)
			switch {
			case err == nil && info.Cluster.Desired != nil:
				return errChanging
			case err == nil && findServer(s.account.domain.servers, info.Cluster.Leader) == nil:
				return nats.ErrNoResponders
			}
			return err
		})
		w.evacuate(s, info.Cluster.Leader)
	})
}

func (w *world) evacuate(s *stream, server string) {
	w.note("  %s leaves %s", s.name, server)
	w.notePlacement(s)
	w.requestAPI(s, "STREAM.PEER.REMOVE."+s.name, fields{"peer": server}, nil, 10040)
}

func (w *world) drawStepDown() step {
	s := w.pickStream(func(s *stream) bool { return s.replicas >= 3 })
	if s == nil || w.rng.IntN(3) == 0 {
		return step{"step down the meta leader", func() { w.requestSystem(w.hub, "META.LEADER.STEPDOWN", nil) }}
	}
	return w.stepOn(s, "step down the leader of", func() { w.requestAPI(s, "STREAM.LEADER.STEPDOWN."+s.name, nil, nil) })
}

func (w *world) drawDelete() step {
	s := w.pickStream(w.hasNoMirror)
	if s == nil || len(w.streams) < 3 {
		return step{}
	}
	w.dropStreams(func(o *stream) bool { return o == s })
	return step{fmt.Sprint("delete ", s), func() { w.delete(s) }}
}

func (w *world) delete(s *stream) {
	w.setLoad(s, false)
	w.retryRequest(s.account, s, "delete "+s.name, func(a attempt) error {
		a.repeated = a.repeated || s.wiped // losing its memory deletes an interest stream
		return a.ignoreIfAlreadyDone(a.request(a.ctx, "STREAM.DELETE."+s.name, nil, nil), 10059)
	})
}

// backup is a stream as the snapshot API delivers it.
type backup struct {
	Config json.RawMessage `json:"config"`
	State  json.RawMessage `json:"state"`
	chunks [][]byte
}

// drawRestore backs a stream up, deletes it and restores it. The ledger holds as before.
func (w *world) drawRestore() step {
	s := w.pickStream(w.hasNoMirror)
	if s == nil {
		return step{}
	}
	return w.stepOn(s, "back up, delete and restore", func() {
		w.setLoad(s, false)
		var b backup
		w.retryRequest(s.account, s, "back up "+s.name, func(a attempt) error { return b.take(a, s.name) })
		w.delete(s)
		s.mayLoseQuorum, s.minReplicas = false, 1 // it begins with one replica
		w.notePlacement(s)
		w.retryRequest(s.account, s, "restore "+s.name, func(a attempt) error {
			err := b.restore(a, s.name)
			if a.repeated && err != nil && strings.Contains(err.Error(), "10130") { // as the error code, or nested in error 10062
				return errors.Join(errRestoring, err)
			}
			return err
		})
		if s.kind == mirror { // a restore inherits mirror_direct from the origin again
			var info streamInfo
			w.requestAPI(s, "STREAM.INFO."+s.name, nil, &info)
			s.config.MirrorDirect = info.Config.MirrorDirect
		}
		w.setLoad(s, true)
	})
}

func (b *backup) take(a attempt, stream string) error {
	*b = backup{}
	sub, err := a.Conn().SubscribeSync(nats.NewInbox())
	if err != nil {
		return err
	}
	defer sub.Unsubscribe()
	if err := a.request(a.ctx, "STREAM.SNAPSHOT."+stream, fields{"deliver_subject": sub.Subject}, b); err != nil {
		return err
	}
	for {
		m, err := sub.NextMsgWithContext(a.ctx)
		if err != nil {
			return err
		}
		if len(m.Data) == 0 {
			if status := m.Header.Get("Status"); status == "409" && m.Header.Get("Description") == "Leadership Change" {
				return jetstream.ErrConsumerLeadershipChanged
			} else if status != "" && status != "204" {
				return fmt.Errorf("the backup ends with %s %s", status, m.Header.Get("Description"))
			}
			return nil
		}
		b.chunks = append(b.chunks, m.Data)
		if m.Reply != "" {
			m.Respond(nil)
		}
	}
}

func (b *backup) restore(a attempt, stream string) error {
	if a.repeated { // the earlier attempt may have restored all or part of the stream
		if err := a.ignoreIfAlreadyDone(a.request(a.ctx, "STREAM.DELETE."+stream, nil, nil), 10059); err != nil {
			return err
		}
	}
	var to struct {
		Subject string `json:"deliver_subject"`
	}
	if err := a.request(a.ctx, "STREAM.RESTORE."+stream, b, &to); err != nil {
		return err
	}
	for _, chunk := range b.chunks {
		if err := a.exchange(a.ctx, to.Subject, chunk, nil); err != nil {
			return err
		}
	}
	return a.exchange(a.ctx, to.Subject, nil, nil)
}
