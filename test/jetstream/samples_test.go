package jetstream_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/test/reference/samples"
)

// sample is a store or a backup of a nats-server, with what that server says is in it.
type sample struct {
	samples.Sample `json:"-"`
	Key, Cipher    string
	Accounts       map[string][]sampleStream
}

type sampleStream struct {
	Name      string
	Config    json.RawMessage
	Messages  []sampleMessage
	Consumers []sampleConsumer
}

type sampleMessage struct {
	Seq                            uint64
	Subject, Headers, Data, SHA256 string
	Time                           time.Time
}

// sampleConsumer is the part of a consumer's information that a migration keeps.
type sampleConsumer struct {
	Name          string
	Delivered     samplePosition
	AckFloor      samplePosition `json:"ack_floor"`
	NumAckPending int            `json:"num_ack_pending"`
	Pending       uint64         `json:"num_pending"`
}

type samplePosition struct {
	Consumer uint64 `json:"consumer_seq"`
	Stream   uint64 `json:"stream_seq"`
}

// eachSample runs a subtest for each sample of a kind.
func eachSample(t *testing.T, kind samples.Kind, test func(t *testing.T, s *sample)) {
	t.Helper()
	samples.Each(t, func(t *testing.T, unpacked samples.Sample) {
		s := &sample{Sample: unpacked}
		unpacked.DecodeExpectation(t, s)
		test(t, s)
	}, kind)
}

// config returns the configuration of a server that replaces the sample's nats-server.
func (s *sample) config(dir string) string {
	streams := fmt.Sprintf("store_dir: %q", dir)
	if s.Key != "" {
		streams += fmt.Sprintf(", key: %q, cipher: %s", s.Key, s.Cipher)
	}
	accounts := ""
	for name := range s.Accounts {
		if name != "$G" {
			accounts += fmt.Sprintf("%s { jetstream: enabled, users: [{user: %[1]s, password: p}] }\n", name)
		}
	}
	return fmt.Sprintf("jetstream { %s }\naccounts {\n%s}", streams, accounts)
}

// compare checks that a server has everything that the sample's server reported. Extra messages are allowed: some
// releases lose messages that are still in their files.
func (s *sample) compare(t *testing.T, srv harness.Server) {
	t.Helper()
	for account, streams := range s.Accounts {
		var login []nats.Option
		if account != "$G" {
			login = append(login, nats.UserInfo(account, "p"))
		}
		nc := harness.Connect(t, srv, login...)
		for _, want := range streams {
			for _, m := range want.Messages {
				if got := messageOf(t, nc, want.Name, m.Seq, m.SHA256 != ""); got != m {
					t.Errorf("%s: message %d is %+v, want %+v", want.Name, m.Seq, got, m)
				}
			}
			for _, c := range want.Consumers {
				var got sampleConsumer
				harness.RequestJSON(t, nc, "$JS.API.CONSUMER.INFO."+want.Name+"."+c.Name, "", &got)
				if got != c {
					t.Errorf("%s: consumer %+v, want %+v", want.Name, got, c)
				}
			}
		}
	}
}

// messageOf returns a stored message. For a long message, the samples record only a checksum of the payload.
func messageOf(t *testing.T, nc *nats.Conn, stream string, seq uint64, long bool) sampleMessage {
	t.Helper()
	var a struct {
		Message struct {
			Seq        uint64
			Subject    string
			Hdrs, Data []byte
			Time       time.Time
		}
	}
	harness.RequestJSON(t, nc, "$JS.API.STREAM.MSG.GET."+stream, fmt.Sprintf(`{"seq":%d}`, seq), &a)
	m := sampleMessage{Seq: a.Message.Seq, Subject: a.Message.Subject, Headers: string(a.Message.Hdrs), Data: string(a.Message.Data), Time: a.Message.Time}
	if long {
		m.Data, m.SHA256 = "", fmt.Sprintf("%x", sha256.Sum256(a.Message.Data))
	}
	return m
}

// The stores of several nats-server releases are migrated without loss, both when midge starts on them and when "midge
// store import" runs first. The original files stay unchanged. If a nats-server has corrupted the configurations of its
// streams, the operator passes them to the command in a file.
func TestSamplesAreMigrated(t *testing.T) {
	eachSample(t, samples.Store, func(t *testing.T, s *sample) {
		lost := strings.Contains(s.Name, "lostkey")
		for _, command := range []bool{false, true} {
			if lost && !command {
				continue
			}
			dir := t.TempDir()
			check(t, os.CopyFS(filepath.Join(dir, "jetstream"), os.DirFS(filepath.Join(s.Dir, "jetstream"))))
			before := checksums(t, dir)
			if command {
				s.migrate(t, dir, lost)
			}
			srv := harness.StartBinary(t, s.config(dir))
			s.compare(t, srv)
			srv.Stop(t)
			after := checksums(t, dir)
			for name, sum := range before {
				if after[name] != sum {
					t.Errorf("%s is changed or gone", name)
				}
			}
		}
	})
}

// migrate runs midge store import, with the streams' configurations if they are lost.
func (s *sample) migrate(t *testing.T, dir string, lost bool) {
	t.Helper()
	server := filepath.Join(t.TempDir(), "server.conf")
	check(t, os.WriteFile(server, []byte("port: -1\n"+s.config(dir)), 0o600))
	args := []string{"store", "import", dir, "--config", server}
	if lost {
		var configs []json.RawMessage
		for _, stream := range s.Accounts["$G"] {
			configs = append(configs, stream.Config)
		}
		file := filepath.Join(t.TempDir(), "streams.json")
		check(t, os.WriteFile(file, must[[]byte](t)(json.Marshal(configs)), 0o600))
		args = append(args, "--config", file)
	}
	if out, err := exec.CommandContext(t.Context(), harness.Binary(t), args...).CombinedOutput(); err != nil {
		t.Fatalf("store import: %v\n%s", err, out)
	}
}

// Backups of all releases are restored, in both of their formats.
func TestSamplesAreRestored(t *testing.T) {
	eachSample(t, samples.Backup, func(t *testing.T, s *sample) {
		srv := harness.StartBinary(t, withStreams(t))
		nc := harness.Connect(t, srv)
		for _, stream := range s.Accounts["$G"] {
			dir := filepath.Join(s.Dir, "backup", stream.Name)
			var about restoreRequest
			check(t, json.Unmarshal(must[[]byte](t)(os.ReadFile(filepath.Join(dir, "backup.json"))), &about))
			archive := must[[]byte](t)(os.ReadFile(filepath.Join(dir, "stream.tar.s2")))
			restore(t, nc, stream.Name, about, slices.Collect(slices.Chunk(archive, 32<<10)))
		}
		s.compare(t, srv)
	})
}
