package jetstream_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// A mirror or source whose account lacks one of the imports that it needs says so in its info and in the log. When the
// import is added, the error ends and all messages arrive. [J-152]
func TestStalledSourcingSaysWhy(t *testing.T) {
	const (
		flowControl = `{ service: { account: ORIGIN, subject: "$JS.FC.>" } },`
		deliveries  = `{ stream: { account: ORIGIN, subject: "copy.>" } },`
		messages    = 48
	)
	for _, c := range []struct {
		name, missing, text string
		retention           jetstream.RetentionPolicy
		codes               [2]uint16 // of the mirror and the source
	}{
		{"flow control", flowControl, "stalled on flow control", jetstream.LimitsPolicy, [2]uint16{10228, 10228}},
		{"flow control of an interest stream", flowControl, "stalled on flow control", jetstream.InterestPolicy, [2]uint16{10228, 10228}},
		{"deliveries", deliveries, "nothing arrives on the deliver subject", jetstream.LimitsPolicy, [2]uint16{10029, 10045}},
	} {
		t.Run(c.name, func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				config := fmt.Sprintf("jetstream { store_dir: %q }\n%s", t.TempDir(), streamExportConfig)
				srv := harness.StartEmbedded(t, strings.Replace(config, c.missing, "", 1))
				origin := must[jetstream.JetStream](t)(jetstream.New(harness.Connect(t, srv, nats.UserInfo("origin", "pwd"))))
				far := harness.Connect(t, srv, nats.UserInfo("copy", "pwd"))
				st := must[jetstream.Stream](t)(origin.CreateStream(t.Context(), jetstream.StreamConfig{Name: "O", Retention: c.retention}))
				must[jetstream.Consumer](t)(st.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "KEEP"}))
				for range messages {
					must[*jetstream.PubAck](t)(origin.Publish(t.Context(), "O", make([]byte, 128<<10)))
				}
				const from = `{"name":"O","external":{"api":"ORIGIN.API","deliver":"copy"}}`
				harness.Request(t, far, "$JS.API.STREAM.CREATE.M", `{"name":"M","mirror":`+from+`}`)
				harness.Request(t, far, "$JS.API.STREAM.CREATE.S", `{"name":"S","sources":[`+from+`]}`)
				progress := func(name string) (stored uint64, err *api.Error) {
					var info api.StreamInfo
					harness.RequestJSON(t, far, "$JS.API.STREAM.INFO."+name, "", &info)
					return info.State.Messages, append(info.Sources, info.Mirror)[0].Error
				}
				for i, name := range []string{"M", "S"} {
					harness.WaitUpTo(t, 3*timeout, "the error of "+name, func() bool {
						_, err := progress(name)
						return err != nil && err.ErrCode == c.codes[i] && strings.Contains(err.Description, c.text)
					})
				}
				srv.Reload(t, config)
				for _, name := range []string{"M", "S"} {
					harness.WaitUpTo(t, 3*timeout, "all messages in "+name, func() bool {
						stored, err := progress(name)
						return stored == messages && err == nil
					})
				}
				if n := strings.Count(srv.Log(), c.text); n != 2 {
					t.Errorf("the log has %q %d times, want once for each stream", c.text, n)
				}
			})
		})
	}
}
