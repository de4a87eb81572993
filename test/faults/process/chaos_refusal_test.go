package process_test

import (
	"context"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// refusal is a way in which a valid request may fail for a while.
type refusal struct {
	name       string // as the docs have it
	code       int
	errs       []error
	needsCause bool // only while a server is away or returning, or the stream is changing
	placement  bool // too few servers
	changing   bool // an earlier change is not done, which may wait for the server that is away
}

// errChanging stands for cluster.desired in stream info.
var errChanging = errors.New("the stream's replicas are still changing")

// These refusals are valid only in one case each: errNewAccount for the first stream of an account, and errRestoring
// for a repeated restore.
var (
	errNewAccount = errors.New("a server does not know the account yet")
	errRestoring  = errors.New("an earlier attempt still has the name")
)

var refusals = []refusal{
	{name: "timeout", errs: []error{context.DeadlineExceeded, nats.ErrTimeout, jetstream.ErrAsyncPublishTimeout}},
	{name: "no responders", errs: []error{nats.ErrNoResponders, jetstream.ErrNoStreamResponse}},
	{name: "Authorization Violation", errs: []error{errConnect, nats.ErrConnectionClosed}},
	{name: "409 Leadership Change", errs: []error{jetstream.ErrConsumerLeadershipChanged}},
	{name: "10008", code: 10008},
	{name: "10118", code: 10118, needsCause: true},
	{name: "10005", code: 10005, needsCause: true, placement: true},
	{name: "10075", code: 10075, needsCause: true, placement: true},
	{name: "10124", code: 10124, changing: true},
	{name: "10226", code: 10226, changing: true, errs: []error{errChanging}},
	{name: "10202", code: 10202},
	{name: "10039", errs: []error{errNewAccount}},
	{name: "10130", errs: []error{errRestoring}},
}

// findRefusal returns nil for an error that no valid request may get.
func findRefusal(err error) *refusal {
	for i, r := range refusals {
		if (r.code != 0 && r.code == code(err)) || slices.ContainsFunc(r.errs, func(e error) bool { return errors.Is(err, e) }) {
			return &refusals[i]
		}
	}
	return nil
}

// The test accepts exactly the refusals that the docs name.
func TestRefusalsAreDocumented(t *testing.T) {
	_, section, _ := strings.Cut(string(testutil.MustIn[[]byte](t)(os.ReadFile("../../../docs/reference/clustering.md"))), "\n## Temporary refusals\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var documented, accepted []string
	for _, row := range regexp.MustCompile("(?m)^\\| `([^`]+)`").FindAllStringSubmatch(section, -1) {
		documented = append(documented, row[1])
	}
	for _, r := range refusals {
		accepted = append(accepted, r.name)
	}
	if !slices.Equal(documented, accepted) {
		t.Errorf("the docs name %q, the test accepts %q", documented, accepted)
	}
}
