package process_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

// settleTime is how long after the end of trouble the servers may differ from the model.
const settleTime = 20 * time.Second

// settle ends the load and the trouble, and waits until the servers agree with the model.
func (w *world) settle() {
	w.stopLoad()
	w.endTrouble()
	for _, s := range w.streams {
		w.prepare(s)
	}
	deadline := time.Now().Add(settleTime)
	w.await(deadline, fmt.Sprintf("not settled %v after the trouble", settleTime), w.checkSettled)
	w.note("  settled")
	for _, s := range w.streams {
		s.minReplicas, s.mayLoseQuorum = s.replicas, false
		s.lostCopy = false
	}
}

// judge settles the servers, reads all that they have acknowledged, and starts the load again.
func (w *world) judge() {
	w.settle()
	for _, s := range w.streams {
		w.judgeContents(s)
	}
	w.judgeDevices()
	for _, srv := range w.servers {
		if text := srv.findPanic(); text != "" {
			w.fail("%s has panicked: %s", srv.name, text)
		}
	}
	w.startLoad()
}

// checkSettled returns the first difference between the servers and the model.
func (w *world) checkSettled() error {
	pages := map[*server]*api.Jsz{}
	for _, d := range []*domain{w.hub, w.edge} {
		if err := w.checkHealth(d); err != nil {
			return err
		}
	}
	infos := map[*stream]*streamInfo{}
	for _, s := range w.streams {
		infos[s] = new(streamInfo)
		if err := w.checkReplicas(s, infos[s]); err != nil {
			return fmt.Errorf("%v: %w", s, err)
		}
	}
	for _, srv := range w.servers {
		var err error
		pages[srv], err = srv.readJsz()
		if err != nil {
			return err
		}
		if err := errors.Join(w.checkServer(srv, pages[srv], infos), w.checkFiles(srv), w.checkTokens(srv)); err != nil {
			return fmt.Errorf("%s: %w", srv.name, err)
		}
		for _, acc := range w.accountsOf(srv.domain) {
			if err := w.checkUsage(srv, acc, infos); err != nil {
				return err
			}
		}
	}
	for _, s := range w.streams {
		if s.origin == nil {
			continue
		}
		if seqs := s.origin.ledger.present(); len(seqs) > 0 && infos[s].State.LastSeq < seqs[len(seqs)-1] {
			return fmt.Errorf("%v is at %d, its origin at %d", s, infos[s].State.LastSeq, seqs[len(seqs)-1])
		}
	}
	return w.checkDeviceStreams()
}

// checkTokens expects that a full resolver has fetched the account JWTs that were pushed while its server was away.
func (w *world) checkTokens(srv *server) error {
	if w.setup.accounts != fullResolver || srv.domain != w.hub {
		return nil
	}
	for _, acc := range w.accountsToConfigure(w.hub) {
		if token, err := os.ReadFile(filepath.Join(srv.dir, "jwt", acc.id+".jwt")); err != nil || string(token) != acc.token {
			return errors.Join(fmt.Errorf("it lacks the latest JWT of %s", acc.name), err)
		}
	}
	return nil
}

// checkHealth expects that all servers of a domain are green, and are its meta group.
func (w *world) checkHealth(d *domain) error {
	if d == nil {
		return nil
	}
	for _, srv := range d.servers {
		if status, body, err := srv.get("healthz"); status != http.StatusOK {
			return fmt.Errorf("%s is not healthy: %d %s %v", srv.name, status, strings.Join(strings.Fields(string(body)), " "), err)
		}
	}
	return checkMetaGroup(d.servers)
}

func checkMetaGroup(members []*server) error {
	for _, srv := range members {
		page, err := srv.readJsz()
		if err != nil {
			return err
		}
		if page.Meta.Size != len(members) || findServer(members, page.Meta.Leader) == nil {
			return fmt.Errorf("%s sees a meta group of %d led by %q, want %d servers", srv.name, page.Meta.Size, page.Meta.Leader, len(members))
		}
	}
	return nil
}

func findServer(servers []*server, name string) *server {
	if i := slices.IndexFunc(servers, func(srv *server) bool { return srv.name == name }); i >= 0 {
		return servers[i]
	}
	return nil
}

// checkReplicas expects that a stream has its current replicas where they belong, and notes their servers.
func (w *world) checkReplicas(s *stream, info *streamInfo) error {
	c, err := w.connect(s.account)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(w.t.Context(), requestTimeout)
	defer cancel()
	if err := c.request(ctx, "STREAM.INFO."+s.name, nil, info); err != nil {
		return err
	}
	if d := info.Cluster.Desired; d != nil {
		return fmt.Errorf("it is still changing: %+v", d.Status)
	}
	names := []string{info.Cluster.Leader}
	for _, r := range info.Cluster.Replicas {
		if !r.Current || r.Offline {
			return fmt.Errorf("its replica on %s is not current", r.Name)
		}
		names = append(names, r.Name)
	}
	s.peers = filter(s.account.domain.candidates(s.placement), func(srv *server) bool { return slices.Contains(names, srv.name) })
	if len(names) != s.replicas || len(s.peers) != s.replicas || info.Config.Replicas != s.replicas {
		return fmt.Errorf("it is on %q with num_replicas %d", names, info.Config.Replicas)
	}
	return nil
}

// checkServer expects that a server has exactly its replicas, each with the leader's state and the model's settings.
func (w *world) checkServer(srv *server, page *api.Jsz, infos map[*stream]*streamInfo) error {
	has := map[string]*api.StreamDetail{}
	var bytes uint64
	for _, acc := range page.Details {
		if acc.ID == w.devices.account.id {
			for _, detail := range acc.Streams { // the account's own figure is that of all servers
				bytes += detail.State.Bytes
			}
			continue
		}
		for _, detail := range acc.Streams {
			has[detail.Name] = detail
		}
	}
	for _, s := range filter(w.streams, func(s *stream) bool { return s.mayBeOn(srv) }) {
		got, want := has[s.name], infos[s].State
		if got == nil || got.State == nil || got.Config == nil {
			return fmt.Errorf("it lacks %v", s)
		}
		if st := got.State; st.Messages != want.Msgs || st.Bytes != want.Bytes || st.LastSeq != want.LastSeq || st.Consumers != want.Consumers {
			return fmt.Errorf("its replica of %v has %+v, the leader's %+v", s, *st, want)
		}
		if c := got.Config; c.Description != s.config.Description || c.AllowDirect != s.config.AllowDirect || c.Replicas != s.replicas {
			return fmt.Errorf("its replica of %v has outdated settings: %q, allow_direct %t, R%d", s, c.Description, c.AllowDirect, c.Replicas)
		}
		if err := w.checkDirect(srv, s); err != nil {
			return err
		}
		bytes += want.Bytes
		delete(has, s.name)
	}
	for name := range has {
		return fmt.Errorf("it still has %s", name)
	}
	if used := page.Memory + page.Storage; used != bytes {
		return fmt.Errorf("its usage is %d bytes, its replicas have %d", used, bytes)
	}
	return nil
}

// checkDirect expects a response to a direct get exactly if the stream allows them. A mirror that was created
// while it did keeps mirror_direct, and may respond in its place. [J-94]
func (w *world) checkDirect(srv *server, s *stream) error {
	respondsFor := func(m *stream) bool { return m.origin == s && m.config.MirrorDirect }
	if !s.config.AllowDirect && slices.ContainsFunc(w.streams, respondsFor) {
		return nil
	}
	c, err := w.connectTo(srv, s.account)
	if err != nil {
		return err
	}
	_, err = c.Conn().Request("$JS.API.DIRECT.GET."+s.name, []byte(`{"seq":1}`), time.Second)
	if (err == nil) != s.config.AllowDirect {
		return fmt.Errorf("%v has allow_direct %t, and the error of a direct get is %v", s, s.config.AllowDirect, err)
	}
	return nil
}

// outlivedText follows a stream's name in the log when the stream is quarantined after its deletion.
const outlivedText = "' was deleted while this server was away, and has stored messages since"

// checkFiles expects a directory only for the replicas that a server has. One that was quarantined may stay as long as
// its stream exists, or if the log says that it has messages from after the deletion. A directory has a number after
// its stream's name if that was in use, as by an abandoned restore.
func (w *world) checkFiles(srv *server) error {
	root := filepath.Join(srv.storeDir(), "jetstream")
	seen := map[string]bool{} // the streams with a directory that is not quarantined
	for _, path := range testutil.MustIn[[]string](w.t)(filepath.Glob(filepath.Join(root, "*", "*"))) {
		id, name := filepath.Base(filepath.Dir(path)), filepath.Base(path)
		if id == "midge.state" {
			continue
		}
		name, _, quarantined := strings.Cut(name, ".aside-")
		name, _, _ = strings.Cut(name, ".")
		if !quarantined && seen[id+"/"+name] {
			return fmt.Errorf("%s is a second directory of its stream", strings.TrimPrefix(path, root))
		}
		seen[id+"/"+name] = seen[id+"/"+name] || !quarantined
		if quarantined && strings.Contains(string(testutil.MustIn[[]byte](w.t)(os.ReadFile(srv.logFile()))), "> "+name+outlivedText) {
			continue
		}
		if id != w.devices.account.id &&
			!slices.ContainsFunc(w.streams, func(s *stream) bool { return s.account.id == id && s.name == name && (quarantined || s.mayBeOn(srv)) }) {
			return fmt.Errorf("files are left in %s", strings.TrimPrefix(path, root))
		}
	}
	return nil
}

// readAccount returns account info from a server, by tier, if that has the account's present limits.
// An account without tiers has the tier 0.
func (w *world) readAccount(srv *server, acc *account) (map[int]jetstream.Tier, error) {
	c, err := w.connectTo(srv, acc)
	if err != nil {
		return nil, fmt.Errorf("account %s: %w", acc.name, err)
	}
	ctx, cancel := context.WithTimeout(w.t.Context(), requestTimeout)
	defer cancel()
	info, err := c.AccountInfo(ctx)
	if err != nil {
		return nil, fmt.Errorf("account info of %s on %s: %w", acc.name, srv.name, err)
	}
	tiers := map[int]jetstream.Tier{}
	if acc.tiers == nil {
		tiers[0] = info.Tier
	}
	for _, n := range acc.tiers {
		tiers[n] = info.Tiers[fmt.Sprint("R", n)]
	}
	for _, tier := range tiers {
		if got := max(tier.Limits.MaxStreams, 0); got != acc.maxStreams || (got > 0 && tier.Limits.MaxStore != acc.maxBytes) {
			if w.setup.accounts == cacheResolver || w.setup.accounts == urlResolver {
				w.pushTo(srv, acc) // these resolvers do not fetch an update that they have missed
			}
			return nil, fmt.Errorf("%s has outdated limits on %s: %+v", acc.name, srv.name, tier.Limits)
		}
	}
	return tiers, nil
}

// checkUsage expects that a server counts for an account exactly what its streams have.
func (w *world) checkUsage(srv *server, acc *account, infos map[*stream]*streamInfo) error {
	tiers, err := w.readAccount(srv, acc)
	type usage struct {
		memory, file       uint64
		streams, consumers int
	}
	for n, tier := range tiers {
		var want usage
		for _, s := range w.streamsOf(acc, n) {
			state := infos[s].State
			bytes := state.Bytes * uint64(s.replicas)
			if s.memory {
				want.memory += bytes
			} else {
				want.file += bytes
			}
			want.streams++
			want.consumers += state.Consumers
		}
		if got := (usage{tier.Memory, tier.Store, tier.Streams, tier.Consumers}); got != want {
			return fmt.Errorf("the usage of %s (tier %d) on %s is %+v, want %+v", acc.name, n, srv.name, got, want)
		}
	}
	return err
}
