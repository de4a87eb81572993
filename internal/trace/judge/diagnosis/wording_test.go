package diagnosis

import (
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// With max_deliver 1, nobody gets a message twice. [I-15]
func TestTimeoutRepeatsOnlyWithFurtherDeliveries(t *testing.T) {
	for maxDeliver, want := range map[int]bool{-1: true, 1: false, 2: true} {
		n := noteRedelivery(&Facts{Now: now, LastTimeout: ago(time.Second), Config: &api.ConsumerConfig{MaxDeliver: maxDeliver}})
		if n.Kind != api.NoteTimedOut || strings.Contains(n.Text, "twice") != want {
			t.Errorf("with max_deliver %d: %+v", maxDeliver, n)
		}
	}
}

// A list of consumers puts the remedy right after the text.
func TestFilterTextEndsWithPeriod(t *testing.T) {
	for _, nearest := range [][]string{nil, {"b"}} {
		text, _ := describeFilter(&Facts{Config: &api.ConsumerConfig{FilterSubject: "a"}, NearestSubjects: nearest})
		if !strings.HasSuffix(text, ".") || strings.HasSuffix(text, "..") {
			t.Errorf("got %q, want one period at the end", text)
		}
	}
}
