package jetstream

import (
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
)

// errConsumerStays is the error for a consumer that cannot leave a server without its stream.
var errConsumerStays = withDetail(api.ErrPeerRemap, "a consumer is on the servers of its stream, so evacuate the stream")

// evacuateConsumer handles CONSUMER.PEER.EVACUATE and CONSUMER.PEER.REMOVE. A consumer with one replica is where its
// stream's leader is, so that leader steps down. No other consumer can move on its own.
// [JC-35] [JC-50]
func evacuateConsumer(r *request, resp *api.SuccessResponse) *api.Error {
	if !r.engine.clustered() {
		return api.ErrClusterRequired
	}
	q, err := api.ParsePeerRequest(r.payload, r.engine.opts.Strict)
	if err != nil {
		return err
	}
	s, err := r.findStream(3)
	if err != nil {
		return err
	}
	config, err := findLedConsumerConfig(s, r.tokens[4])
	if err != nil {
		return err
	}
	info := r.account.clusterInfo(s).OfConsumer(s.Config(), config, consumerID(s, r.tokens[4]))
	servers := []string{info.Leader}
	for _, other := range info.Replicas {
		servers = append(servers, other.Name)
	}
	rep := r.account.replica(s)
	switch {
	case !slices.ContainsFunc(servers, cluster.NewServerMatcher(q)):
		return api.ErrClusterPeerNotMember
	case rep == nil || config.Copies(s.Config()) > 1:
		return errConsumerStays
	}
	err = r.transferLeadershipOnce(rep, new(api.StepDownRequest))
	resp.Success = err == nil
	return err
}
