package tracing_test

// This file applies the remedies for streams that refuse a message, whatever their own limits are. [I-1]

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
)

// replaceInStreamFiles edits the stored configuration of each stream.
func (s *runningWorld) replaceInStreamFiles(h *host, from, to string) {
	edited := 0
	err := filepath.WalkDir(h.storeDir, func(path string, _ os.DirEntry, err error) error {
		if err != nil || !strings.HasPrefix(filepath.Base(path), "stream.meta") {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		edited++
		return os.WriteFile(path, []byte(strings.ReplaceAll(string(text), from, to)), 0o600)
	})
	if err != nil || edited == 0 {
		s.t.Fatalf("edited %d files: %v", edited, err)
	}
}

func TestRemediesForStreamsWork(t *testing.T) {
	const size = 600
	fill := func(r *remedyRun) { r.arrives() }
	for name, c := range map[string]*remedyCase{
		"account's storage": {
			remedy: "Raise the limit of the account", stream: `"discard":"old"`, accountLimits: "max_memory: «1000→2000»", size: size, spoil: fill,
		},
		"server's storage": {
			remedy: "Raise the server's max_memory_store", stream: `"discard":"old"`, serverLimits: "max_memory_store: «1000→2000»", size: size, spoil: fill,
		},
		"offline": {
			remedy: "restart its server", stream: `"storage":"file"`,
			spoil: func(r *remedyRun) {
				r.to.srv.Shutdown()
				r.replaceInStreamFiles(r.to, "retention", "RETENTION")
				r.startServer(r.to)
			},
			apply: func(r *remedyRun) {
				r.replaceInStreamFiles(r.to, "RETENTION", "retention")
				r.restart(r.to)
			},
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, c.check) })
	}
}

func TestRemedyForSealedStreamWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t)
		s.addServer("hub", "JETSTREAM", "").domain = "hub"
		s.startAll()
		h := s.hosts[0]
		s.request(h, "A", "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["old"],"storage":"memory"}`, new(any))
		s.request(h, "A", "$JS.API.STREAM.UPDATE.S", `{"name":"S","subjects":["old"],"storage":"memory","sealed":true}`, new(any))
		s.request(h, "A", "$JS.API.STREAM.CREATE.T", `{"name":"T","subjects":["new"],"storage":"memory"}`, new(any))
		if a := s.explain(h, "old"); !strings.Contains(a.Remedy, "Publish to a subject of another stream") {
			t.Errorf("%+v", a)
		}
		for subject, want := range map[string]int{"old": 0, "new": 1} {
			var ack struct{ Seq int }
			s.request(h, "A", subject, payload, &ack)
			if ack.Seq != want {
				t.Errorf("%s: sequence %d, want %d", subject, ack.Seq, want)
			}
		}
	})
}
