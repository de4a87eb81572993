package stream

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// An id whose message was rolled back and published again is listed once.
func TestRowsListRepublishedIDOnce(t *testing.T) {
	d := msgIDs{window: time.Minute}
	d.add("a", 1, 5)
	d.add("b", 2, 5)
	d.removeAfter(1)
	d.add("b", 2, 5)
	if got, want := d.allRecords(), []msgIDRecord{{"a", 1, 5}, {"b", 2, 5}}; !slices.Equal(got, want) {
		t.Errorf("there are %v, want %v", got, want)
	}
}

// The ids of the servers' own writes are limited in number, and do not displace other ids.
func TestWriteIDsAreLimited(t *testing.T) {
	d := msgIDs{window: time.Minute}
	d.add("user", 1, 5)
	id := func(i int) string { return formatWriteID(uint64(i + 1)) }
	for i := range maxWriteIDs + 1 {
		d.add(id(i), uint64(i+2), 5)
	}
	d.expire(5)
	for name, want := range map[string]bool{"user": true, id(0): false, id(1): true, id(maxWriteIDs): true} {
		if _, got := d.findSeq([]byte(name), 5); got != want {
			t.Errorf("%s is known: %v, want %v", name, got, want)
		}
	}
	d.expire(5 + int64(time.Minute))
	if len(d.ids)+len(d.writes.blocks) != 0 || len(d.writes.chunks) > 1 {
		t.Errorf("%d ids, %d blocks and %d chunks have outlived the window", len(d.ids), len(d.writes.blocks), len(d.writes.chunks))
	}
}

// An id has a number only in the one spelling that a server uses. Otherwise different ids would be duplicates of each
// other.
func TestParseWriteID(t *testing.T) {
	for digits, want := range map[string]uint64{
		"1": 1, "z": 35, "10": 36, "3w5e11264sgsf": math.MaxUint64,
		"": 0, "0": 0, "01": 0, "Z": 0, "+1": 0, "1 ": 0, "3w5e11264sgsg": 0, "3w5e11264sgsh": 0, "zzzzzzzzzzzzzz": 0,
	} {
		id := protocol.WriteIDPrefix + digits
		if got := parseWriteID(id); got != want || (got != 0 && formatWriteID(got) != id) {
			t.Errorf("%q has the number %d, want %d", id, got, want)
		}
	}
	if got := parseWriteID("$MQTX.1"); got != 0 {
		t.Errorf("an id with another prefix has the number %d", got)
	}
}

// Below their limit, the ids of the servers' writes behave like all other ids.
func TestWriteIDsBehaveLikeOtherIDs(t *testing.T) {
	const window, prefix = 500, "user"
	random := rand.New(rand.NewPCG(1, 2))
	writes, others := msgIDs{window: window}, msgIDs{window: window}
	var seq uint64
	for now := range int64(20_000) {
		// Three servers write, and repeat some of their recent writes.
		id := formatWriteID(random.Uint64N(3)<<40 + uint64(now)/2 + 1 + random.Uint64N(400))
		action, back := random.IntN(200), min(seq, random.Uint64N(20))
		seq++
		apply := func(d *msgIDs, id string) (found uint64, isKnown bool) {
			switch {
			case action == 0:
				d.removeAfter(seq - back)
			case action < 20:
				d.remove(id)
			case action < 40:
				d.setSeq(id, seq)
			case action < 70:
				d.expire(now)
			case action < 180:
				d.add(id, seq, now)
			}
			return d.findSeq([]byte(id), now)
		}
		got, isKnown := apply(&writes, id)
		if want, wantKnown := apply(&others, prefix+id); got != want || isKnown != wantKnown {
			t.Fatalf("at %d, %s has the sequence %d (%t), want %d (%t)", now, id, got, isKnown, want, wantKnown)
		}
		if now%50 != 0 {
			continue
		}
		want := others.allRecords()
		for i := range want {
			want[i].ID = strings.TrimPrefix(want[i].ID, prefix)
		}
		if got := writes.allRecords(); !slices.Equal(got, want) || len(writes.ids) > 0 {
			t.Fatalf("at %d there are %v, want %v", now, got, want)
		}
		if got, want := writes.findID(seq-back), strings.TrimPrefix(others.findID(seq-back), prefix); got != want {
			t.Fatalf("at %d, message %d has the id %q, want %q", now, seq-back, got, want)
		}
	}
}

// The ids in the entries that a follower has missed keep their ages.
func TestMissedMsgIDsKeepTheirAges(t *testing.T) {
	const now = int64(time.Hour)
	d, leader := msgIDs{window: time.Minute}, new(leaderClock)
	d.addAll([]msgIDRecord{{"old", 1, now - int64(time.Minute)}}, now, leader)
	d.addAll([]msgIDRecord{{"recent", 2, now - int64(time.Second)}}, now, leader)
	for id, want := range map[string]bool{"old": false, "recent": true} {
		if _, isKnown := d.findSeq([]byte(id), now); isKnown != want {
			t.Errorf("%s is known: %v", id, isKnown)
		}
	}
}
