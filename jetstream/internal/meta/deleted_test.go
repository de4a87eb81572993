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
		if created := as.ChooseCreationTime(Key{"A", "NEW"}, "n1", now); as.WasAccountPurgedSince("A", created) {
			t.Errorf("a later stream with the creation time %v counts as purged", created)
		}
		if created := as.ChooseCreationTime(Key{"B", "NEW"}, "n1", now); created.After(now) || now.Sub(created) >= time.Microsecond {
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
	if created := as.ChooseCreationTime(k, "n1", now); !created.After(future) {
		t.Errorf("a stream of %v follows one of %v", created, future)
	}
	g.must(leader.RecordAccountPurge("A"))
	as.Apply(Key{"A", purgeName}, leader.records[Key{"A", purgeName}])
	if !as.WasAccountPurgedSince("A", future) {
		t.Error("an earlier stream does not count as purged")
	}
	expectNewStreamAfterPurge(as)
}

// Two servers that create a stream at once would otherwise give both streams one ID, and bootstrap its group twice.
func TestServersChooseDifferentCreationTimes(t *testing.T) {
	now, k := time.Now().UTC(), Key{"A", "S"}
	for _, previous := range []time.Time{now.Add(-time.Hour), now.Add(time.Hour)} {
		as := new(Assignments)
		as.Apply(k, &Record{ID: "old", Created: previous, Deleted: previous})
		chosenBy := make(map[time.Time]string)
		for _, server := range []string{"n1", "n2", "n3", "n4", "n5", "nats-0", "nats-1", "nats-2"} {
			created := as.ChooseCreationTime(k, server, now)
			if other := chosenBy[created]; other != "" {
				t.Errorf("%s and %s both choose %v", other, server, created)
			}
			chosenBy[created] = server
		}
	}
}
