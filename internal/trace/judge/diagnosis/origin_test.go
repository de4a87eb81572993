package diagnosis

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
)

// The code of an origin's error chooses the remedy, whatever its description says. [I-11]
func TestOriginErrorIsJudgedByCode(t *testing.T) {
	for _, c := range []struct {
		err    *api.Error
		config *api.StreamSource
		want   string
	}{
		{api.ErrSourceConsumerSetupFailed.With("silence"), &api.StreamSource{}, "Let $JS.S.> come from the origin"},
		{api.ErrSourceConsumerSetupFailed.With("silence"), nil, "Remove the reason for that error, and check"},
		{api.ErrConsumerDeliverCycle, &api.StreamSource{}, "Remove the reason for that error at the origin"},
	} {
		_, _, remedy := describeOriginError(&SourceFacts{SourceInfo: &api.SourceInfo{Error: c.err}, Config: c.config})
		if !strings.HasPrefix(remedy, c.want) {
			t.Errorf("%v: got %q, want %q", c.err, remedy, c.want)
		}
	}
}
