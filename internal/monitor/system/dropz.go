package system

import (
	"errors"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/monitor"
)

// maxConcurrentSearches limits the DROPZ requests that may be searching the history at the same time.
const maxConcurrentSearches = 16

// newDropzHandler returns the handler of DROPZ requests. A search may read the disk, so it runs on another goroutine.
func (s *System) newDropzHandler() handler {
	searches := make(chan struct{}, maxConcurrentSearches)
	return func(r *request) (any, error) {
		o, err := decodeOptions[monitor.DropzOptions](r)
		if err != nil {
			return nil, err
		}
		if !o.IsSearch() {
			return s.monitor.Dropz(o)
		}
		select {
		case searches <- struct{}{}:
		default:
			return nil, errors.New("too many searches are in progress; try again in a moment")
		}
		s.broker.Go("search the history", func() {
			defer func() { <-searches }()
			var z *monitor.Dropz
			var err error
			search := func() {
				z, err = s.monitor.Dropz(o)
				if err != nil {
					err = malformedRequestError{err}
				}
			}
			if failed := s.broker.NewPublisher(core.KindSystem).RunWithRecovery("system request", r.subject, search); failed != nil {
				err = failed
			}
			s.jobs.Push(func(p *core.Publisher) { s.sendResponse(p, r, false, func(*request) (any, error) { return z, err }) })
		})
		return nil, errNoResponse
	}
}
