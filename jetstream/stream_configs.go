package jetstream

import (
	"github.com/midge-nats/midge/jetstream/api"
)

// StreamConfigs returns the configurations of the account's streams that are open on this server. The caller must not
// modify them.
func (e *Engine) StreamConfigs(account string) (list []*api.StreamConfig) {
	acc := e.account(account)
	if acc == nil {
		return nil
	}
	for _, s := range acc.sortedStreams() {
		list = append(list, s.Config())
	}
	return list
}
