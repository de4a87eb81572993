package watchclient

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/record/watch"
)

// storedEvent begins the events of the message of addStored.
const storedEvent = `"type":"stored","matches":{"consumers":[{"name":"c"}]}`

// addStored adds the result of a message that a stream has stored, and the members of its events.
func addStored(t *testing.T, o *Output, followID string, events ...string) {
	t.Helper()
	lines := []string{fmt.Sprintf(`{"subject":"a","follow_id":%q,"traces":[{"server":{"name":"n"},"events":[
		{"type":"in"},{"type":"js","stream":"S","subject":"a"}]}]}`, followID)}
	for i, members := range events {
		lines = append(lines, fmt.Sprintf(`{"server":{},"js":{%s,"stream":"S","seq":1,"feed":"f","feed_seq":%d,"follow_id":%q}}`,
			members, i+1, followID))
	}
	for _, line := range lines {
		if err := o.add([]byte(line)); err != nil {
			t.Fatal(err)
		}
	}
}

// The banner is green only if all is done, and a closed path says what is not. [D-44]
func TestWatchPageShowsWhatIsNotDone(t *testing.T) {
	acked := []string{storedEvent, `"type":"ack","consumer":"c"`}
	for name, c := range map[string]struct {
		followID   string
		events     []string
		totals     watch.Stats
		class, row string
	}{
		"done":         {"m", acked, watch.Stats{}, "good", ""},
		"left out":     {"m", acked, watch.Stats{Skipped: 1}, "unknown", ""},
		"on their way": {"m", acked, watch.Stats{Pending: 1}, "unknown", ""},
		"not followed": {"", nil, watch.Stats{}, "unknown", "what consumers did with it is unknown"},
		"waiting":      {"m", []string{storedEvent}, watch.Stats{}, "partly", "<bdi>c</bdi></b> has not pulled it"},
		"terminated":   {"m", []string{storedEvent, `"type":"term","consumer":"c"`}, watch.Stats{}, "bad", "<bdi>c</bdi></b> has terminated it"},
	} {
		file := filepath.Join(t.TempDir(), "watch.html")
		o := NewOutput(OutputOptions{Stdout: io.Discard, HTMLFile: file})
		addStored(t, o, c.followID, c.events...)
		if err := o.Finish(&Lease{totals: c.totals}); err != nil {
			t.Fatal(err)
		}
		_, page, _ := strings.Cut(string(testutil.Must(os.ReadFile(file))), "<main>")
		closed, _, _ := strings.Cut(page, "</summary>")
		if !strings.Contains(closed, `class="verdict `+c.class+`"`) || !strings.Contains(closed, c.row) {
			t.Errorf("%s: want the class %s and %q in %s", name, c.class, c.row, closed)
		}
	}
}

// [D-42]
func TestWatchRepeatsNoHeadline(t *testing.T) {
	var b strings.Builder
	o := NewOutput(OutputOptions{Stdout: &b})
	addStored(t, o, "m", storedEvent)
	o.checkFollowed(time.Now().Add(openLineDelay))
	early := b.String()
	o.followed.FinishAll()
	if !strings.Contains(early, "Acknowledged by 0 of 1") || b.String() != early {
		t.Errorf("at first:\n%sat the end:\n%s", early, &b)
	}
}
