package meta

import (
	"testing"
	"time"
)

// Creation times tell whether a stream came before or after a purge of its account, whichever clock was ahead. [J-171]
func TestPurgeIsOrderedWithCreatesDespiteClocks(t *testing.T) {
	now, k := time.Now().UTC(), Key{"A", "S"}
	future := now.Add(time.Hour)
	expectNewStreamAfterPurge := func(as *Assignments) {
		t.Helper()
		if created := as.ChooseCreationTime(Key{"A", "NEW"}, now); as.WasAccountPurgedSince("A", created) {
			t.Errorf("a later stream with the creation time %v counts as purged", created)
		}
		if created := as.ChooseCreationTime(Key{"B", "NEW"}, now); !created.Equal(now) {
			t.Errorf("a stream of another account has the creation time %v, want %v", created, now)
		}
	}

	// The meta leader's clock was ahead.
	as := new(Assignments)
	as.Apply(Key{"A", purgeName}, &Record{ID: purgeName, Deleted: future})
	expectNewStreamAfterPurge(as)

	// The clock of a stream's server was ahead.
	g := newTestGroup(t, 1)
	leader := g.servers[0]
	leader.leads = true
	g.must(leader.Put(k, &Record{ID: "old", Created: future}))
	g.must(leader.Delete(k))
	as = new(Assignments)
	as.Apply(k, leader.records[k])
	if created := as.ChooseCreationTime(k, now); !created.After(future) {
		t.Errorf("a stream of %v follows one of %v", created, future)
	}
	g.must(leader.RecordAccountPurge("A"))
	as.Apply(Key{"A", purgeName}, leader.records[Key{"A", purgeName}])
	if !as.WasAccountPurgedSince("A", future) {
		t.Error("an earlier stream does not count as purged")
	}
	expectNewStreamAfterPurge(as)
}
