package stream

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/search"
	"github.com/midge-nats/midge/jetstream/store"
)

// countConsumerVisits returns how many consumers the lookups by subject have returned so far.
func countConsumerVisits(s *Stream) float64 {
	st := s.consumersByFilter.Stats()
	return st.AvgFanout * float64(st.Matches)
}

func gridSubject(i int) string { return fmt.Sprintf("s.%d.%d", i%3, i%1000) }

func addCrowd(t *testing.T, b *bench, n int) {
	for i := range n {
		b.addPushConsumer(t, api.ConsumerConfig{Durable: fmt.Sprint("crowd", i), FilterSubject: "s.0.*"}, 1)
	}
}

// addProbes adds consumers with various filters, positions and unacknowledged messages.
func addProbes(t *testing.T, b *bench) (probes []*consumer.Consumer) {
	var manyFilters []string
	for i := range 20 {
		manyFilters = append(manyFilters, fmt.Sprint("s.*.", i))
	}
	sets := map[string][]string{
		"all": nil, "broad": {"s.0.*"}, "other": {"s.1.*"}, "literal": {"s.0.3"}, "none": {"s.x"}, "disjoint": {"s.0.*", "s.2.5"},
		"inexact_overlapping": {"s.0.*", "s.*.6"}, "inexact_many": manyFilters,
	}
	add := func(cfg api.ConsumerConfig, maxPending int) {
		probes = append(probes, b.addPushConsumer(t, cfg, maxPending))
	}
	for name, filters := range sets {
		for _, start := range []uint64{1, 1500, 5999, 6000, 14000, 20000} {
			add(api.ConsumerConfig{Durable: fmt.Sprint(name, start), FilterSubjects: filters, DeliverPolicy: api.DeliverByStartSequence, OptStartSeq: start}, 5)
		}
		add(api.ConsumerConfig{Durable: name + "_busy", FilterSubjects: filters}, 4200)
		if filters != nil {
			add(api.ConsumerConfig{Durable: name + "_last", FilterSubjects: filters, DeliverPolicy: api.DeliverLastPerSubject}, 5)
		}
	}
	// This one waits for messages that its filter no longer matches.
	add(api.ConsumerConfig{Durable: "changed", FilterSubject: "s.0.*"}, 5)
	c := probes[len(probes)-1]
	next := *c.Config()
	next.FilterSubject = "s.1.*"
	if err := b.stream.UpdateConsumer(c, &next); err != nil {
		t.Fatal(err)
	}
	return probes
}

// benchSearched is a searchedStream without a goroutine.
type benchSearched struct{ searchedStream }

func (s benchSearched) AskLeader(ask func(search.Leader)) (bool, error) {
	ask(s)
	return true, nil
}

// searchState returns what a search says about a message and the first consumer whose name has the prefix
// name[:len(name)-1].
func searchState(t *testing.T, s *Stream, seq uint64, name string) api.ConsumerMessageState {
	t.Helper()
	target := s.SearchTarget()
	target.Stream = benchSearched{searchedStream{s}}
	var resp api.FindResponse
	limits := search.Limits{Asker: disclosure.Operator(), MaxBytes: 1 << 10}
	step, err := search.NewStep(target, &api.FindRequest{Seq: seq, ConsumersAfter: name[:len(name)-1]}, limits, &resp)
	if err == nil {
		err = step.Run()
	}
	if err != nil || len(resp.Messages) != 1 || resp.Messages[0].Consumers[0].Name != name {
		t.Fatalf("the search for %s gives %+v, %v", name, resp, err)
	}
	return resp.Messages[0].Consumers[0]
}

// A purge does not visit each of many consumers for each message, nor make them count again. It leaves each consumer as
// it would on a stream with few consumers. [J-36] [J-42] [I-11] [I-15] [I-21]
func TestPurgeAmongManyMatchingConsumers(t *testing.T) {
	const numMessages, crowd = 15000, 200
	type outcome struct {
		Delivered, AckFloor store.SeqPair
		Unacked             []uint64
		NumPending          uint64
	}
	for name, purge := range map[string]store.Purge{
		"sequence": {Seq: 6000}, "keep": {Keep: 500}, "filter": {Filter: "s.0.*"}, "filter in one step": {Filter: "s.0.*", Seq: 4000},
	} {
		t.Run(name, func(t *testing.T) {
			outcomes, losses := make(map[string]outcome), make(map[string]uint64)
			for _, numOthers := range []int{0, crowd} {
				onBothStores(t, api.StreamConfig{}, func(t *testing.T, b *bench) {
					s := b.stream
					b.fill(numMessages-2000, "", gridSubject)
					probes := addProbes(t, b)
					addCrowd(t, b, numOthers)
					b.fill(2000, "", gridSubject)
					for _, c := range probes {
						c.Backlog()
					}
					counter := &countingStore{TimedStream: s.Messages}
					s.consumerEnv.Messages = counter
					before := countConsumerVisits(s)
					purgeAsAlice(purge)(t, b)
					if n := countConsumerVisits(s) - before; n > numMessages {
						t.Errorf("the purge has visited %.0f consumers", n)
					}
					b.deliver()
					for _, c := range probes {
						key, mayBeInexact := fmt.Sprint(s.FileStore() != nil, c.Name()), c.Name()[0] == 'i'
						counter.numCalls = 0
						got := outcome{Delivered: c.State().Delivered, AckFloor: c.State().AckFloor, NumPending: c.Info().NumPending}
						if purge.Filter != "" && !mayBeInexact && counter.numCalls > 0 {
							t.Errorf("%s has counted its messages again", c.Name())
						}
						for p := range c.State().EachPending {
							got.Unacked = append(got.Unacked, p.StreamSeq)
						}
						var lost, possible uint64
						for _, l := range c.Facts(disclosure.Operator()).Losses {
							lost, possible = lost+l.Count, possible+l.Possible
						}
						if numOthers == 0 {
							outcomes[key], losses[key] = got, lost
							continue
						}
						if !reflect.DeepEqual(got, outcomes[key]) {
							t.Errorf("%s is %.200v, want %.200v", c.Name(), fmt.Sprint(got), fmt.Sprint(outcomes[key]))
						}
						if want := losses[key]; purge.Filter != "" && (lost > want || lost+possible < want || (possible > 0 && !mayBeInexact)) {
							t.Errorf("%s has lost %d messages and possibly %d more, want %d", c.Name(), lost, possible, want)
						}
					}

					// Message 3004 is on s.0.3, and was waiting for these consumers.
					removal := s.RemovalOf(3004)
					if removal.RemovedBy != api.RemovedByPurge || removal.RequestedBy != alice {
						t.Errorf("the removal is %+v", removal)
					}
					for _, name := range []string{"all1", "broad1500", "disjoint1", "inexact_overlapping1"} {
						if state := searchState(t, s, 3004, name); state.State != api.StateWaiting || !state.Missed {
							t.Errorf("the message's state is %+v", state)
						}
					}
				})
			}
		})
	}
}

// The record of a purge still names consumers if the purge is small, or if its messages match few of them. [I-33]
func TestCheapPurgeNamesConsumers(t *testing.T) {
	onBothStores(t, api.StreamConfig{}, func(t *testing.T, b *bench) {
		b.fill(9000, "", gridSubject)
		addCrowd(t, b, 200)
		b.addPushConsumer(t, api.ConsumerConfig{Durable: "C", FilterSubject: "s.1.*"}, 1)
		purgeAsAlice(store.Purge{Filter: "s.0.*", Seq: 300})(t, b)
		if got := b.stream.RemovalOf(4); len(got.Unhandled) != maxUnhandledPerSet {
			t.Errorf("after a small purge, the removal is %+v", got)
		}
		purgeAsAlice(store.Purge{Filter: "s.1.*"})(t, b)
		want := []api.UnhandledConsumer{{Name: "C", State: api.UnhandledWaiting}}
		if got := b.stream.RemovalOf(5); !slices.Equal(got.Unhandled, want) || got.UnhandledIncomplete {
			t.Errorf("with one matching consumer, the removal is %+v", got)
		}
	})
}

// The limits and rollups do not visit each of many consumers for each message either. The consumers end up as among
// few, and the same number of messages counts as dropped. [J-36] [J-42] [I-15] [I-33]
func TestLimitsAmongManyMatchingConsumers(t *testing.T) {
	const numMessages, crowd = 6000, 200
	for name, c := range map[string]struct {
		header string
		remove func(*testing.T, *bench)
		drops  bool
	}{
		"max_msgs":             {"", lowerTo(func(c *api.StreamConfig) { c.MaxMsgs = 5000 }), true},
		"max_msgs_per_subject": {"", lowerTo(func(c *api.StreamConfig) { c.MaxMsgsPerSubject = 1 }), true},
		"max_age": {"", func(t *testing.T, b *bench) {
			b.changeConfig(t, func(c *api.StreamConfig) { c.MaxAge, c.Duplicates = 50*time.Second, time.Second })
			passOneMinute(t, b)
		}, true},
		"ttl":    {"NATS/1.0\r\nNats-TTL: 50s\r\n\r\n", passOneMinute, true},
		"rollup": {"", publishOne("s.0.same", "NATS/1.0\r\nNats-Rollup: sub\r\n\r\n", ""), false},
	} {
		t.Run(name, func(t *testing.T) {
			outcomes := make(map[bool]string)
			for _, numOthers := range []int{1, crowd} {
				onBothStores(t, api.StreamConfig{AllowMsgTTL: true, AllowRollup: true}, func(t *testing.T, b *bench) {
					s := b.stream
					b.fill(numMessages, c.header, func(i int) string {
						if name == "rollup" {
							return []string{"s.0.same", "s.1.1"}[i%2]
						}
						return gridSubject(i)
					})
					var probes []*consumer.Consumer
					add := func(name, filter string, start uint64, maxPending int) {
						cfg := api.ConsumerConfig{
							Durable: name, FilterSubject: filter, DeliverPolicy: api.DeliverByStartSequence, OptStartSeq: start, AckWait: time.Hour,
						}
						probes = append(probes, b.addPushConsumer(t, cfg, maxPending))
					}
					// Nobody needs s.2.*, or what is before these sequences.
					add("ahead", "s.0.*", 5500, 5)
					add("unacked", "s.1.*", 700, 5000)
					probes = append(probes,
						b.addPushConsumer(t,
							api.ConsumerConfig{Durable: "last", FilterSubject: "s.2.5", DeliverPolicy: api.DeliverLastPerSubject, AckWait: time.Hour}, 1))
					for i := range numOthers {
						add(fmt.Sprint("crowd", i), "s.0.*", 300, 1)
					}
					before := countConsumerVisits(s)
					c.remove(t, b)
					b.callAndFinish(func() {})
					if n := countConsumerVisits(s) - before; n > numMessages {
						t.Errorf("the removal has visited %.0f consumers", n)
					}
					b.deliver()
					got := fmt.Sprintln(s.Messages.State().Messages, b.countDrops())
					for _, p := range probes[:4] {
						var lost, possible uint64
						for _, l := range p.Facts(disclosure.Operator()).Losses {
							lost, possible = lost+l.Count, possible+l.Possible
						}
						got += fmt.Sprintln(p.Name(), p.Info().NumPending, p.State().NumPending(), p.State().AckFloor.Stream, lost, possible)
					}
					var handled []uint64 // the removed messages that no consumer had yet to handle
					for seq := uint64(900); seq < 1000; seq++ {
						if r := s.RemovalOf(seq); len(r.Unhandled) == 0 && !r.UnhandledIncomplete {
							handled = append(handled, seq)
						}
					}
					got += fmt.Sprintln(handled)
					if isFile := s.FileStore() != nil; numOthers == 1 {
						outcomes[isFile] = got
					} else if got != outcomes[isFile] {
						t.Errorf("among many consumers:\n%swant\n%s", got, outcomes[isFile])
					}
					if hasDrops := len(b.countDrops()) > 0; hasDrops != c.drops {
						t.Errorf("the drops are %v", b.countDrops())
					}
				})
			}
		})
	}
}

// The steps of a removal in bulk share the groups of consumers, which still follow each change of the consumers. [J-42]
func TestFilterGroupsFollowConsumers(t *testing.T) {
	b := newRemovalBench(t, api.StreamConfig{})
	b.fill(6000, "", gridSubject)
	addCrowd(t, b, 200)
	s, changed := b.stream, b.stream.Consumer("crowd0")
	removeDownTo := func(n int64) { b.changeConfig(t, func(c *api.StreamConfig) { c.MaxMsgs = n }) }
	removeDownTo(5001)
	groups := s.remover.filterGroups
	removeDownTo(4002)
	if groups == nil || s.remover.filterGroups != groups {
		t.Error("the groups were built again")
	}

	added := b.addPushConsumer(t, api.ConsumerConfig{Durable: "added", FilterSubject: "s.2.*"}, 1)
	added.Backlog()
	removeDownTo(3000)
	if n := added.Backlog(); n != 1000 {
		t.Errorf("the new consumer has a backlog of %d, want 1000", n)
	}

	next := *changed.Config()
	next.FilterSubject = "s.1.2" // matches only the message at 5003
	if err := s.UpdateConsumer(changed, &next); err != nil {
		t.Fatal(err)
	}
	changed.Backlog()
	removeDownTo(2001)
	if n := changed.Backlog(); n != 1 {
		t.Errorf("the changed consumer has a backlog of %d, want 1", n)
	}
}
