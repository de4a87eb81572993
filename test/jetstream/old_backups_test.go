package jetstream_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/test/harness"
)

// A backup that any release has written restores, with the pending messages and the position of its consumer. [J-120]
func TestBackupsOfReleasesAreRestored(t *testing.T) {
	for _, release := range []string{harness.FirstRelease, harness.ReleaseBeforeMQTT, harness.ReleaseBeforeProxies, harness.ReleaseBeforeHandover, harness.LastRelease} {
		t.Run(release, func(t *testing.T) {
			config := func() string { return fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir()) }
			const pull = "$JS.API.CONSUMER.MSG.NEXT.S.C"
			ctx, js := open(t, harness.StartMidgeRelease(t, release, config()))
			s := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S"}))
			for seq := 1; seq <= 6; seq++ {
				must[*jetstream.PubAck](t)(js.Publish(ctx, "S", fmt.Append(nil, seq), jetstream.WithMsgID(fmt.Sprint("id", seq))))
			}
			check(t, s.DeleteMsg(ctx, 5))
			must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C", AckWait: time.Hour}))
			var pendingAcks []string
			for seq := 1; seq <= 4; seq++ {
				m := must[*nats.Msg](t)(js.Conn().Request(pull, nil, timeout))
				if seq%2 == 1 {
					check(t, m.AckSync(nats.AckWait(timeout)))
				} else {
					pendingAcks = append(pendingAcks, m.Reply)
				}
			}
			about, chunks := backup(t, js.Conn(), "S")

			ctx, js = open(t, harness.StartEmbedded(t, config()))
			restore(t, js.Conn(), "S", about, chunks)
			s = must[jetstream.Stream](t)(js.Stream(ctx, "S"))
			if st := s.CachedInfo().State; st.Msgs != 5 || st.LastSeq != 6 {
				t.Errorf("restored the stream as %+v", st)
			}
			c := must[jetstream.Consumer](t)(s.Consumer(ctx, "C")).CachedInfo()
			if c.NumAckPending != 2 || c.NumPending != 1 || c.AckFloor.Stream != 1 || c.Delivered.Consumer != 4 {
				t.Errorf("restored the consumer as %+v", c)
			}
			expectNext := func(seq string) {
				t.Helper()
				if m := must[*nats.Msg](t)(js.Conn().Request(pull, nil, timeout)); string(m.Data) != seq || m.Header.Get(jetstream.MsgIDHeader) != "id"+seq {
					t.Errorf("got %q with %v, want message %s", m.Data, m.Header, seq)
				}
			}
			expectNext("6")
			for i, seq := range []string{"2", "4"} {
				harness.Request(t, js.Conn(), pendingAcks[i], "-NAK")
				expectNext(seq)
			}
		})
	}
}

// The last release has written the plain name of an external source into its messages. The restored stream goes on
// after them. [J-120]
func TestOldBackupKeepsItsExternalSource(t *testing.T) {
	config := func() string {
		return fmt.Sprintf(`jetstream { store_dir: %q }, mappings { "FAR.API.>": "$JS.API.>" }`, t.TempDir())
	}
	expectCopy := func(js jetstream.JetStream, seq uint64) {
		m := eventually(t, "the message is sourced", func() (*jetstream.RawStreamMsg, error) {
			return must[jetstream.Stream](t)(js.Stream(t.Context(), "S")).GetMsg(t.Context(), seq)
		})
		if string(m.Data) != fmt.Sprint(seq) {
			t.Errorf("message %d is a copy of %s", seq, m.Data)
		}
	}
	ctx, js := open(t, harness.StartMidgeRelease(t, harness.LastRelease, config()))
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "FROM"}))
	for seq := 1; seq <= 3; seq++ {
		must[*jetstream.PubAck](t)(js.Publish(ctx, "FROM", fmt.Append(nil, seq)))
	}
	from := &jetstream.StreamSource{Name: "FROM", External: &jetstream.ExternalStream{APIPrefix: "FAR.API"}}
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Sources: []*jetstream.StreamSource{from}}))
	expectCopy(js, 3)
	about, chunks := backup(t, js.Conn(), "S")
	originAbout, originChunks := backup(t, js.Conn(), "FROM")

	ctx, js = open(t, harness.StartEmbedded(t, config()))
	restore(t, js.Conn(), "FROM", originAbout, originChunks)
	must[*jetstream.PubAck](t)(js.Publish(ctx, "FROM", []byte("4")))
	restore(t, js.Conn(), "S", about, chunks)
	expectCopy(js, 4)
}
