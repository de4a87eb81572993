package diagnosis

import (
	"fmt"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

const (
	// originPatience is how long an origin may be silent. It sends a heartbeat every second.
	originPatience = 10 * time.Second
	// setupTime is how long a new stream may take to reach its origins.
	setupTime = 2 * time.Second
)

// DiagnoseSources returns the diagnoses of a stream's mirror or sources. age is the time since the stream was created. [I-11]
func DiagnoseSources(stream string, info *api.StreamInfo, age time.Duration) (list []api.SourceSummary) {
	if info.Mirror != nil {
		list = append(list, diagnoseSource(stream, "mirror", info.Mirror, age))
	}
	for _, i := range info.Sources {
		if i != nil {
			list = append(list, diagnoseSource(stream, "source", i, age))
		}
	}
	return list
}

func diagnoseSource(stream, kind string, i *api.SourceInfo, age time.Duration) api.SourceSummary {
	s := api.SourceSummary{Stream: stream, Origin: i.Name, Kind: kind, Lag: i.Lag}
	s.Also = []api.Cause{}
	s.Remedy = "Check that the origin exists and has a leader, and that imports, permissions and links carry its API, $JS.FC.> and the deliver subject."
	switch {
	case i.Error != nil:
		s.Cause, s.Text = api.CauseDeliveryLost, fmt.Sprintf("it gets no messages from its origin: %.200q.", i.Error.Description)
		if i.Error.ErrCode == api.ErrSourceConsumerFlowControlStalled.ErrCode {
			s.Cause = api.CauseFlowControl
		}
	case i.Active > originPatience:
		s.Cause, s.Text = api.CauseNoLeader, fmt.Sprintf("its origin has been silent for %s.", formatDuration(i.Active))
	case i.Active < 0 && age > setupTime:
		s.Cause, s.Text = api.CauseNoLeader, "its origin has not answered."
	case i.Active < 0:
		s.Cause, s.Text, s.Remedy = api.CauseHealthy, "it is being set up.", ""
	case i.Lag > 0:
		s.Cause, s.Text, s.Remedy = api.CauseHealthy, fmt.Sprintf("it is %s behind its origin.", countMessages(i.Lag)), ""
	default:
		s.Cause, s.Text, s.Remedy = api.CauseHealthy, "it has all messages of its origin.", ""
	}
	return s
}
