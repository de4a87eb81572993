package process_test

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// trouble is the absence of one server.
type trouble struct {
	server  *server
	removed bool // from the meta group
	lost    bool // with its disk
	end     func()
}

// excuses reports whether the trouble is a valid reason to refuse a request for as long as it lasts.
func (tr *trouble) excuses(r *refusal, s *stream) bool {
	if s == nil || s.account.domain != tr.server.domain {
		return false
	}
	tooFew := tr.removed && len(filter(s.account.domain.candidates(s.placement), func(srv *server) bool { return srv != tr.server })) < s.replicas
	return s.mayLoseQuorum || r.changing || (r.placement && (tooFew || r.code == 10075))
}

// drawVictim returns a server without which its meta group has a majority.
func (w *world) drawVictim() *server {
	return pick(w.rng, filter(w.servers, func(srv *server) bool { return len(srv.domain.servers) > 2 })...)
}

func (w *world) drawTrouble() step {
	srv := w.drawVictim()
	kill := w.rng.IntN(3) > 0
	flag := w.rng.IntN(2) == 0
	kind := w.rng.IntN(10)
	if kind >= 8 && slices.ContainsFunc(w.streams, func(s *stream) bool { return slices.Equal(s.account.domain.candidates(s.placement), []*server{srv}) }) {
		kind = 3 // it has a stream that can go nowhere else, and so must not be lost
	}
	switch kind {
	case 0, 1, 2:
		return step{fmt.Sprintf("trouble: %s is frozen", srv.slot), func() { w.freeze(srv) }}
	case 3, 4:
		return step{fmt.Sprintf("trouble: %s is away (killed %t)", srv.slot, kill), func() { w.takeAway(srv, kill, srv.name) }}
	case 5:
		name := w.newName(srv.slot + "-")
		return step{fmt.Sprintf("trouble: %s is away (killed %t), and returns as %s", srv.slot, kill, name), func() { w.takeAway(srv, kill, name) }}
	case 6:
		return step{fmt.Sprintf("trouble: %s is just returning (killed %t)", srv.slot, kill), func() {
			w.takeAway(srv, kill, srv.name)
			w.awaitOffline(srv)
			w.endTrouble()
		}}
	case 7:
		return step{
			fmt.Sprintf("trouble: %s is removed while it runs (restarted %t), and admitted later", srv.slot, flag), func() { w.removeRunning(srv, flag) },
		}
	case 8:
		return step{
			fmt.Sprintf("trouble: %s is lost, and replaced under its name (removed %t)", srv.slot, flag), func() { w.destroyServer(srv, flag, srv.name) },
		}
	}
	name := w.newName(srv.slot + "-")
	return step{fmt.Sprintf("trouble: %s is lost, removed, and replaced by %s", srv.slot, name), func() { w.destroyServer(srv, true, name) }}
}

func (w *world) beginTrouble(tr *trouble) {
	w.trouble = tr
	for _, s := range w.streams {
		s.mayLoseQuorum = s.minReplicas <= 2 && s.mayBeOn(tr.server)
	}
}

func (w *world) endTrouble() {
	if tr := w.trouble; tr != nil {
		w.note("  the trouble of %s ends", tr.server.slot)
		w.trouble = nil
		tr.end()
	}
}

func (w *world) freeze(srv *server) {
	resume := harness.Pause(w.t, srv.process)
	srv.frozen = true
	w.disconnect(srv)
	w.beginTrouble(&trouble{server: srv, end: func() {
		resume()
		srv.frozen = false
		w.admitClients(srv)
	}})
}

// takeAway stops a server, which returns with its disk under the given name.
func (w *world) takeAway(srv *server, kill bool, name string) {
	w.stopServer(srv, kill)
	w.beginTrouble(&trouble{server: srv, end: func() {
		srv.name = name
		w.startServer(srv)
	}})
}

// awaitOffline waits until the meta leader reports a server as offline.
func (w *world) awaitOffline(gone *server) {
	w.await(time.Now().Add(settleTime), gone.name+" is shown as offline", func() error {
		for _, srv := range filter(gone.domain.servers, func(srv *server) bool { return srv != gone }) {
			page, err := srv.readJsz()
			if err == nil && page.Meta.Leader == srv.name &&
				!slices.ContainsFunc(page.Meta.Replicas, func(r *api.Replica) bool { return r.Name == gone.name && !r.Offline }) {
				return nil
			}
		}
		return fmt.Errorf("no meta leader says so")
	})
}

// removeRunning takes a server out of the meta group, and expects it to stay out until it is admitted.
func (w *world) removeRunning(srv *server, restart bool) {
	w.judge()
	w.disconnect(srv)
	w.requestSystem(srv.domain, "SERVER.REMOVE", fields{"peer": srv.name}, 10044)
	if restart {
		w.stopServer(srv, false)
		w.startServer(srv)
		w.disconnect(srv)
	}
	w.beginTrouble(&trouble{server: srv, removed: true, end: func() {
		w.await(time.Now().Add(settleTime), "the removed server "+srv.name+" stays out", func() error {
			if status, body, err := srv.get("healthz"); status != http.StatusServiceUnavailable {
				return fmt.Errorf("its health is %d %s %v", status, body, err)
			}
			return checkMetaGroup(filter(srv.domain.servers, func(o *server) bool { return o != srv }))
		})
		w.requestSystem(srv.domain, "SERVER.ADMIT", fields{"peer": srv.name}, 10044)
		w.admitClients(srv)
	}})
	w.forgetPeers(srv)
}

// forgetPeers notes that the replicas of a server may move elsewhere.
func (w *world) forgetPeers(srv *server) {
	for _, s := range w.streams {
		if s.mayBeOn(srv) {
			s.peers = nil
		}
	}
}

// destroyServer destroys a server and its disk, after moving away the streams that only it has. An empty server takes
// its place under the given name. A stream that had one of two replicas there is recovered as documented: it is scaled
// down to one replica, and then back up to two.
func (w *world) destroyServer(srv *server, remove bool, name string) {
	w.settle()
	for _, s := range w.streams {
		if s.replicas == 1 && s.mayBeOn(srv) {
			w.evacuate(s, srv.name)
		}
	}
	w.judge()
	halved := filter(w.streams, func(s *stream) bool { return s.replicas == 2 && s.mayBeOn(srv) })
	w.stopServer(srv, true)
	if err := os.RemoveAll(srv.dir); err != nil {
		w.t.Fatal(err)
	}
	w.awaitOffline(srv)
	if remove {
		w.requestSystem(srv.domain, "SERVER.REMOVE", fields{"peer": srv.name}, 10044)
	}
	w.beginTrouble(&trouble{server: srv, removed: remove, lost: true, end: func() {
		halved = filter(halved, func(s *stream) bool { return slices.Contains(w.streams, s) })
		for _, s := range halved {
			w.setReplicas(s, 1)
		}
		srv.name = name
		w.startServer(srv)
		for _, s := range halved {
			w.setReplicas(s, 2)
		}
	}})
	w.forgetPeers(srv)
}

func (w *world) setReplicas(s *stream, n int) {
	w.note("  %s gets %d replicas", s.name, n)
	s.config.Replicas, s.minReplicas = n, 1
	w.sendUpdate(s, s.config)
}

// restart stops and starts a server, also while another one is away.
func (w *world) restart(srv *server, kill bool, name string) {
	if tr := w.trouble; tr != nil && (tr.server == srv || tr.lost || tr.removed) {
		w.endTrouble()
	}
	w.stopServer(srv, kill)
	if name != "" {
		srv.name = name
	}
	w.startServer(srv)
}

func (w *world) drawRestart() step {
	srv, kill := pick(w.rng, w.servers...), w.rng.IntN(2) == 0
	return step{fmt.Sprintf("restart %s (killed %t)", srv.slot, kill), func() { w.restart(srv, kill, "") }}
}

func (w *world) drawRename() step {
	srv := pick(w.rng, w.servers...)
	name := w.newName(srv.slot + "-")
	return step{fmt.Sprintf("rename %s to %s", srv.slot, name), func() { w.restart(srv, false, name) }}
}

func (w *world) drawRestartAll() step {
	kill := w.rng.IntN(2) == 0
	return step{fmt.Sprintf("restart all servers at once (killed %t)", kill), func() {
		if tr := w.trouble; tr != nil && (tr.lost || tr.removed) {
			w.endTrouble()
		}
		up := filter(w.servers, func(srv *server) bool { return srv.process != nil && !srv.frozen })
		for _, srv := range up {
			w.stopServer(srv, kill)
		}
		for _, srv := range up {
			w.startServer(srv)
		}
	}}
}

func (w *world) drawReload() step {
	return step{"reload all servers", func() {
		for _, srv := range w.servers {
			w.reload(srv)
		}
	}}
}
