package jetstream

import (
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// diagnoseSources adds the way to each failing origin to the facts, and returns the diagnoses. Call it on another
// goroutine than the stream's. [I-11]
func diagnoseSources(s *stream.Stream, sources []diagnosis.SourceFacts, asker disclosure.Asker) []api.SourceSummary {
	acc := s.Env.Account
	listDomains := sync.OnceValue(func() []string {
		return slices.DeleteFunc(acc.LinkedDomains(), func(name string) bool { return name == s.Env.Domain })
	})
	for i := range sources {
		f := &sources[i]
		f.HidesSubjects = !asker.SeesContent()
		if f.APIPrefix() == "" || (f.Error == nil && f.Reach == diagnosis.ReachUnknown) {
			continue
		}
		w, request := &f.Way, f.APIPrefix()+".CONSUMER.CREATE."+f.Name
		w.ImportsAPI = slices.ContainsFunc(acc.ServiceImports(), func(im *core.ServiceImport) bool { return subject.Matches(request, im.Local) })
		w.ImportsDeliveries = slices.ContainsFunc(acc.StreamImports(), func(im *core.StreamImport) bool {
			return subject.Overlaps(f.DeliverPrefix()+".>", im.Local)
		})
		w.ShowsLinks = asker.SeesClients()
		if w.ShowsLinks && f.Reach == diagnosis.ReachNoResponders {
			w.HasLeafnodes = len(acc.EstablishedLeafnodes()) > 0
			w.LinkedDomains = listDomains()
			w.HidingRule = acc.DescribeHidingRule(request)
		}
	}
	return diagnosis.DiagnoseSources(s.Name, sources, time.Since(s.Created).Abs())
}
