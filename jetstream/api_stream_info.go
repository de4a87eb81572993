package jetstream

import (
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
)

// findNames returns the sorted names of the streams that a call asks for, and where its page begins.
func (r *request) findNames() (names []string, offset int, err *api.Error) {
	var q api.ListRequest
	if err := r.decodeOptional(&q); err != nil {
		return nil, 0, err
	}
	r.tenant.eachConfig(func(c *api.StreamConfig) bool {
		if c.Captures(q.Subject) {
			names = append(names, c.Name)
		}
		return true
	})
	slices.Sort(names)
	return names, q.Offset, nil
}

// streamNames answers STREAM.NAMES. [J-6]
func streamNames(r *request, a *api.StreamNamesResponse) *api.Error {
	all, offset, err := r.findNames()
	if err != nil {
		return err
	}
	from, to := a.Cut(len(all), offset, api.NamesPage)
	if from < to { // an empty page is null [J-6]
		a.Streams = all[from:to]
	}
	return nil
}

// streamList answers STREAM.LIST.
func streamList(r *request, a *api.StreamListResponse) *api.Error {
	all, offset, err := r.findNames()
	if err != nil {
		return err
	}
	from, to := a.Cut(len(all), offset, api.ListPage)
	a.Streams = []*api.StreamInfo{}
	list, missing := r.tenant.listAll(all[from:to])
	a.Streams, a.Missing = append(a.Streams, list...), missing
	r.tenant.mu.RLock()
	defer r.tenant.mu.RUnlock()
	for name, why := range r.tenant.offline {
		if a.Offline == nil {
			a.Offline = make(map[string]string)
		}
		a.Offline[name] = why
		a.Missing = append(a.Missing, name)
	}
	slices.Sort(a.Missing)
	return nil
}

// streamInfo answers STREAM.INFO. [J-13]
func streamInfo(r *request, a *api.StreamInfoResponse) *api.Error {
	var q api.StreamInfoRequest
	if err := r.decodeOptional(&q); err != nil {
		return err
	}
	s, err := r.stream(2)
	if err != nil {
		return err
	}
	if err := s.Describe(&a.StreamInfo, &q, &a.Paged); err != nil {
		return err
	}
	s.DescribeOrigins(&a.StreamInfo)
	a.State.Consumers += r.tenant.member(s).NumFollowing()
	a.Sync = s.SyncInfo()
	a.Cluster = r.tenant.clusterInfo(s)
	a.Domain, a.Alternates = r.engine.opts.Domain, r.listAlternates(s.Name)
	return nil
}
