package jetstream

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// sendFast sends messages of a fast batch on subject "a", and returns a summary of the responses. A message is written
// as "number.op", with the name of a header after a slash. prefix is "id.flow.gap". It must run in a synctest bubble.
func sendFast(t *testing.T, b *bench, prefix, messages string) string {
	t.Helper()
	headers := map[string][]string{"bad": {"Nats-Expected-Stream", "T"}, "id": {"Nats-Msg-Id", "x"}, "level": {"Nats-Required-Api-Level", "99"}}
	responses := b.listen("fast.>")
	defer responses.close()
	for m := range strings.FieldsSeq(messages) {
		tokens, name, _ := strings.Cut(m, "/")
		b.send("a", "fast."+prefix+"."+tokens+".$FI", headerBlock(headers[name]...), nil)
		synctest.Wait()
	}
	var got []string
	for m, ok := responses.poll(); ok; m, ok = responses.poll() {
		var r struct {
			Type             string
			Seq, Msgs, Count uint64
			LastSeq          uint64 `json:"last_seq"`
			Error            *api.Error
		}
		must(t, json.Unmarshal([]byte(m.payload), &r))
		switch {
		case r.Type == "ack":
			got = append(got, fmt.Sprintf("ack %d+%d", r.Seq, r.Msgs))
		case r.Type == "gap":
			got = append(got, fmt.Sprintf("gap %d>%d", r.LastSeq, r.Seq))
		case r.Type == "err":
			got = append(got, fmt.Sprint("err ", r.Seq))
		case r.Error != nil:
			got = append(got, fmt.Sprint(r.Error.ErrCode))
		default:
			got = append(got, fmt.Sprint("count ", r.Count))
		}
	}
	return strings.Join(got, ", ")
}

// The responses to fast batches are those of nats-server 2.15. [J-102]
func TestFastBatchResponses(t *testing.T) {
	for _, c := range []struct {
		name, prefix, messages, want string
		stored                       uint64
	}{
		{"a gap counts", "10.ok", "1.0 2.1 4.1 5.2", "ack 0+10, gap 3>4, count 5", 4},
		{"a gap before the end marker counts", "10.ok", "1.0 5.3", "ack 0+10, gap 2>5, count 4", 1},
		{"a refusal counts", "10.ok", "1.0/bad 2.1 3.2", "ack 0+10, err 1, count 3", 2},
		{"a refused commit does not count", "10.ok", "1.0 2.2/bad", "ack 0+10, err 2, count 1", 1},
		{"a gap fails", "10.fail", "1.0 3.1 4.2", "ack 0+10, gap 2>3, count 1, 10208", 1},
		{"a number is repeated", "10.ok", "1.0 2.1 2.1 3.2", "ack 0+10, gap 3>2, count 2, 10208", 2},
		{"a commit goes back", "10.fail", "1.0 2.1 3.1 2.2", "ack 0+10, gap 4>2, count 3", 3},
		{"the start is repeated", "10.ok", "1.0 1.0", "ack 0+10, gap 2>1, count 1", 1},
		{"a duplicate is skipped", "10.fail", "1.0/id 2.1/id 3.2", "ack 0+10, count 3", 2},
		{"the ack for a lost message is made up", "2.ok", "1.0 3.1 4.1", "ack 0+2, gap 2>3, ack 2+2, ack 4+2", 3},
		{"a ping repeats the ack", "2.ok", "1.0 2.1 3.1 3.4", "ack 0+2, ack 2+2, ack 2+2", 3},
		{"a ping reveals a gap", "2.ok", "1.0 3.4 4.3", "ack 0+2, gap 2>4, ack 2+2, count 3", 1},
		{"a ping fails at a gap", "2.fail", "1.0 2.4", "ack 0+2, gap 2>3, count 1", 1},
		{"only a start or a commit begins", "10.ok", "1.1 1.3 1.4 1.2", "10206, 10206, 10208, count 1", 1},
		{"the largest number", "10.ok", "1.0 18446744073709551615.1 2.2", "ack 0+10, 10206, count 2", 2},
		{"an API level", "10.ok", "1.0 2.1/level 3.2", "ack 0+10, 10185, 10208", 1},
		{"no flow", "0.ok", "1.0", "ack 0+10", 1},
		{"a flow of 1", "1.ok", "1.0 2.1", "ack 0+1, ack 1+1, ack 2+1", 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := startBench(t, vfs.NewMem(), nil)
				must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "allow_batched": true}))
				if got := sendFast(t, b, "b."+c.prefix, c.messages); got != c.want {
					t.Errorf("got %q, want %q", got, c.want)
				}
				expectStreamState(t, b, "afterwards", c.stored, 1)
			})
		})
	}
}

// A batch that joins others starts with an acknowledgement for each message, and doubles the interval. [J-102]
func TestSecondFastBatchStartsSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "allow_batched": true}))
		sendFast(t, b, "first.3.ok", "1.0")
		if got := sendFast(t, b, "second.3.ok", "1.0 2.1 3.1 4.1 5.1 6.1"); got != "ack 0+1, ack 1+2, ack 3+3, ack 6+3" {
			t.Error(got)
		}
	})
}

// A batch is not acknowledged if a full disk has lost one of its messages. [J-70] [J-102]
func TestFastBatchEndsAtFailedCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faults := &vfs.Faults{FS: vfs.NewMem()}
		b := startBench(t, faults, nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "allow_batched": true}))
		sendFast(t, b, "b.10.fail", "1.0")
		faults.SetHook(func(_ int, op vfs.Op, _ string) error {
			if op == vfs.OpWrite {
				return vfs.ErrNoSpace
			}
			return nil
		})
		sendFast(t, b, "b.10.fail", "2.1")
		faults.SetHook(nil)
		if got := sendFast(t, b, "b.10.fail", "3.2"); got != "10208" {
			t.Error(got)
		}
	})
}
