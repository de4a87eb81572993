package jetstream

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A response has the members that midge adds only if the request asks for them. /jsz always has them. [J-151]
func TestExtensionsAreSentOnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		config := map[string]any{"durable_name": "C", "deliver_subject": "out", "ack_policy": "flow_control", "sourcing": true}
		must(t, errors.Join(b.createStream(streamConfig{"name": "S"}), b.createConsumer("S", config)))
		for _, c := range []struct {
			subject, member string
			body            any
		}{
			{"STREAM.INFO.S", `"sync":`, nil},
			{"CONSUMER.CREATE.S.C", `"origin":`, map[string]any{"stream_name": "S", "config": config}},
			{"CONSUMER.INFO.S.C", `"origin":`, nil},
			{"CONSUMER.LIST.S", `"origin":`, nil},
			{"CONSUMER.RESET.S.C", `"origin":`, nil},
		} {
			for header, want := range map[string]bool{
				"":             false,
				withExtensions: true,
				headerBlock(api.ExtensionsHeader, "false"): false,
				headerBlock(api.StreamIdentityHeader, ""):  false,
			} {
				var response json.RawMessage
				must(t, b.requestAPIWithHeader(c.subject, header, c.body, &response))
				if strings.Contains(string(response), c.member) != want {
					t.Errorf("%s with header %q: %s", c.subject, header, response)
				}
			}
		}
		if s := b.engine.Jsz(api.JszOptions{Accounts: true, Streams: true, Consumers: true}).Details[0].Streams[0]; s.Sync == nil ||
			s.Consumers[0].Origin == nil {
			t.Errorf("/jsz has %+v", s)
		}
	})
}

// [J-151]
func TestMessageGetMarksTheLastMatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		for _, storage := range []string{"file", "memory"} {
			must(t, b.createStream(streamConfig{"name": storage, "subjects": []string{storage + ".>"}, "storage": storage}))
			for _, subject := range []string{".a.1", ".b.1", ".a.2", ".b.2"} {
				_, err := b.put(storage+subject, "x")
				must(t, err)
			}
			for _, c := range []struct {
				header    string
				from, seq uint64
				isLast    bool
			}{{withExtensions, 1, 1, false}, {withExtensions, 2, 3, true}, {"", 2, 3, false}} {
				var got api.MsgGetResponse
				must(t, b.requestAPIWithHeader("STREAM.MSG.GET."+storage, c.header, map[string]any{"seq": c.from, "next_by_subj": storage + ".a.*"}, &got))
				if got.Message.Seq != c.seq || got.IsLastMatch != c.isLast {
					t.Errorf("%s, %+v: got %+v, is last: %v", storage, c, got.Message, got.IsLastMatch)
				}
			}
		}
	})
}
