package jetstream

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// stats returns the server's JetStream usage totals and API request counts.
func (e *Engine) stats() api.ServerStats {
	st := api.ServerStats{
		Memory: uint64(max(e.memoryBytes.Load(), 0)), Storage: uint64(max(e.diskBytes.Load(), 0)),
		API: api.Stats{Level: api.Level, Total: e.apiTotal.Load(), Errors: e.apiErrors.Load()},
	}
	st.HAAssets, st.Accounts = e.countGroups(), e.countAccounts()
	st.ReservedMemory = uint64(e.catalogs.ReservedBytes(api.MemoryStorage))
	st.ReservedStorage = uint64(e.catalogs.ReservedBytes(api.FileStorage))
	return st
}

// config returns the server's configuration.
func (e *Engine) config() api.ServerConfig {
	o := &e.opts
	size := func(kind api.Storage) int64 {
		if e.refusesStorage(kind) {
			return 0
		}
		return e.reservationLimit(kind)
	}
	return api.ServerConfig{
		MaxMemory: size(api.MemoryStorage), MaxStore: size(api.FileStorage), StoreDir: e.catalogs.AccountsDir(),
		SyncInterval: o.syncPeriod(), SyncAlways: o.SyncAlways,
		Domain: o.Domain, UniqueTag: o.UniqueTag, CompressOK: true, Strict: o.Strict,
	}
}

// Varz returns the JetStream section of /varz.
func (e *Engine) Varz() api.Varz {
	c, st := e.config(), e.stats()
	return api.Varz{Config: &c, Stats: &st, Limits: e.limits.Load().Shown(), Meta: e.describeMetaGroup()}
}

// Jsz returns the /jsz page. [J-57]
func (e *Engine) Jsz(o api.JszOptions) *api.Jsz {
	p := &api.Jsz{ServerStats: e.stats(), Config: e.config(), Limits: e.limits.Load().Shown(), Meta: e.describeMetaGroup()}
	p.AvailableBytes = e.measureAvailableBytes()
	accounts := e.accountList()
	slices.SortFunc(accounts, func(a, b *account) int { return cmp.Compare(a.name, b.name) })
	led := 0
	for _, acc := range accounts {
		for _, s := range acc.sortedStreams() {
			st := s.Messages.State()
			p.Streams++
			led += s.NumVisibleConsumers()
			p.Consumers += s.NumVisibleConsumers() + acc.replica(s).NumConsumersIfFollower()
			p.Messages += st.Messages
			p.Bytes += st.Bytes
			if at := st.LastSync.UTC(); isOnDisk(s.Config()) && (p.LastSync == nil || at.Before(*p.LastSync)) {
				p.LastSync = &at
			}
		}
	}
	if o.Raft {
		p.StreamsLed, p.ConsumersLed = e.countLedStreams(), led
	}
	if o.Causes {
		p.Causes = e.reportCauses(accounts, o.Problems)
	}
	if o.ExplainConsumer != "" {
		p.Explanation = e.explainForOperator(o)
	}
	p.Total = len(accounts)
	if o.Busiest > 0 {
		addBusiestStreams(p, accounts, o.Busiest)
		return p
	}
	if o.Account != "" {
		accounts = slices.DeleteFunc(accounts, func(acc *account) bool { return acc.name != o.Account })
	} else if !o.Accounts && !o.Streams && !o.Consumers {
		return p
	} else {
		if o.Limit <= 0 {
			o.Limit = 1024
		}
		from := min(max(o.Offset, 0), len(accounts))
		accounts = accounts[from : from+min(o.Limit, len(accounts)-from)] // avoids from+o.Limit, which may overflow
	}
	for _, acc := range accounts {
		p.Details = append(p.Details, acc.jszDetail(o))
	}
	return p
}

// AccountJsz returns an account's entry in /jsz, or nil if the account has no JetStream. Unlike Jsz, it visits no other
// account.
func (e *Engine) AccountJsz(account string, o api.JszOptions) *api.AccountDetail {
	if acc := e.account(account); acc != nil {
		return acc.jszDetail(o)
	}
	return nil
}

// jszDetail returns the account's entry in /jsz. It uses the other servers' last reports, so that it waits for none.
func (acc *account) jszDetail(o api.JszOptions) *api.AccountDetail {
	u := acc.localUsage(0)
	u.Memory += uint64(max(acc.remoteStoredBytes(0, api.MemoryStorage), 0))
	u.Storage += uint64(max(acc.remoteStoredBytes(0, api.FileStorage), 0))
	d := &api.AccountDetail{Name: acc.core.DisplayName(), ID: acc.name, ServerStats: api.ServerStats{
		Memory: u.Memory, Storage: u.Storage, ReservedMemory: u.ReservedMemory, ReservedStorage: u.ReservedStorage,
		API: api.Stats{Level: api.Level, Total: acc.apiTotal.Load(), Errors: acc.apiErrors.Load()},
	}}
	if !o.Streams && !o.Consumers {
		return d
	}
	for _, s := range acc.sortedStreams() {
		if o.StreamLeaderOnly && !acc.isStreamLeader(s) {
			continue
		}
		if sd := acc.streamDetail(s, o); sd != nil {
			d.Streams = append(d.Streams, sd)
		}
	}
	return d
}

// streamDetail returns a stream's entry in /jsz, or nil if the stream was closed.
func (acc *account) streamDetail(s *stream.Stream, o api.JszOptions) *api.StreamDetail {
	var info api.StreamInfo
	if s.Describe(&info, nil, nil) != nil {
		return nil
	}
	s.DescribeSources(&info)
	info.State.Consumers += acc.replica(s).NumConsumersIfFollower()
	d := &api.StreamDetail{
		Name: s.Name, Created: s.Created, State: info.State, Mirror: info.Mirror, Sources: info.Sources,
		Cluster: acc.clusterInfo(s), Sync: s.SyncInfo(),
	}
	if o.Raft && acc.engine.clustered() {
		d.Group = api.GroupName("S", info.Config, info.Config.Replicas, s.ID)
	}
	if o.Config {
		d.Config = info.Config
	}
	if !o.Consumers && !o.DirectConsumers {
		return d
	}
	var consumers []*api.ConsumerInfo
	err := s.Inspect(func() {
		d.Latencies = s.Latencies()
		for _, c := range s.SortedConsumers() {
			consumers = append(consumers, c.Info())
		}
	})
	if err != nil {
		return nil
	}
	if len(consumers) == 0 && acc.replica(s).NumConsumersIfFollower() > 0 {
		consumers = s.ConsumerInfosIfFollower()
	}
	for _, i := range consumers {
		if acc.engine.clustered() {
			id := consumerID(s, i.Name)
			i.Cluster = d.Cluster.OfConsumer(info.Config, i.Config, id)
			if o.Raft && !i.Config.Direct {
				d.ConsumerGroups = append(d.ConsumerGroups, api.ConsumerGroup{Name: i.Name, Group: i.Config.GroupName(info.Config, id)})
			}
		}
		if i.Config.Direct && o.DirectConsumers {
			d.DirectConsumers = append(d.DirectConsumers, i)
		} else if !i.Config.Direct && o.Consumers {
			d.Consumers = append(d.Consumers, i)
		}
		if !o.Config {
			i.Config = nil
		}
	}
	return d
}

// Health returns the health problems of the given account, stream or consumer. If all three names are empty, it
// returns the problems of the whole server. [J-57] [J-66]
func (e *Engine) Health(account, stream, consumer string) []api.HealthProblem {
	return slices.Concat(e.diskHealthProblems(), e.findHealthProblems(account, stream, consumer), e.assignmentHealthProblems(account, stream))
}

// findHealthProblems returns the problems that Health reports for the meta group, the standby role, and the streams
// that are open or offline on this server.
func (e *Engine) findHealthProblems(account, stream, consumer string) []api.HealthProblem {
	if list := append(e.metaHealthProblems(), e.standby.healthProblems(account)...); len(list) > 0 {
		return list
	}
	if account == "" {
		var list []api.HealthProblem
		for _, acc := range e.accountList() {
			list = append(list, acc.healthProblems()...)
		}
		return append(list, e.migration.HealthProblems()...)
	}
	acc := e.account(account)
	if acc == nil {
		return []api.HealthProblem{{Type: "ACCOUNT", Account: account, Text: fmt.Sprintf("JetStream account %q not found", account), Missing: true}}
	}
	if stream == "" {
		return acc.healthProblems()
	}
	s := acc.stream(stream)
	if s == nil {
		if why := acc.offlineReason(stream); why != "" {
			return acc.healthProblems()
		}
		return []api.HealthProblem{{
			Type: "STREAM", Account: account, Stream: stream, Missing: true,
			Text: fmt.Sprintf("JetStream stream %q not found on account %q", stream, account),
		}}
	}
	if list := acc.streamProblems(s); len(list) > 0 || consumer == "" {
		return list
	}
	if !acc.hasConsumer(s, consumer) {
		return []api.HealthProblem{{
			Type: "CONSUMER", Account: account, Stream: stream, Consumer: consumer, Missing: true,
			Text: fmt.Sprintf("JetStream consumer %q not found for stream %q on account %q", consumer, stream, account),
		}}
	}
	return nil
}

// healthProblems returns the health problems of the account's streams.
func (acc *account) healthProblems() []api.HealthProblem {
	var list []api.HealthProblem
	for name := range acc.catalog.OfflineStreams() {
		list = append(list, api.HealthProblem{
			Type: "STREAM", Account: acc.name, Stream: name, Text: fmt.Sprintf("JetStream stream '%s > %s' could not be recovered", acc.name, name),
		})
	}
	for _, why := range acc.catalog.IgnoredDirs() {
		list = append(list, api.HealthProblem{Type: "ACCOUNT", Account: acc.name, Text: why + " and is left alone", Notice: true})
	}
	slices.SortFunc(list, func(a, b api.HealthProblem) int { return cmp.Compare(a.Stream, b.Stream) })
	for _, s := range acc.sortedStreams() {
		list = append(list, acc.streamProblems(s)...)
	}
	return list
}
