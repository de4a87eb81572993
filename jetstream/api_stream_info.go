package jetstream

import (
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
)

// findStreamNames returns the sorted names of the streams that match the request's subject filter, and the offset of
// the requested page.
func (r *request) findStreamNames() (names []string, offset int, err *api.Error) {
	var q api.ListRequest
	if err := r.decodeOptional(&q); err != nil {
		return nil, 0, err
	}
	return r.account.catalog.StreamNames(q.Subject), q.Offset, nil
}

// streamNames handles STREAM.NAMES. [J-6]
func streamNames(r *request, resp *api.StreamNamesResponse) *api.Error {
	all, offset, err := r.findStreamNames()
	if err != nil {
		return err
	}
	all = r.addOfflineNames(all)
	from, to := resp.Cut(len(all), offset, api.NamesPage)
	// For an empty page the list stays nil, so that it is encoded as null. [J-6]
	if from < to {
		resp.Streams = all[from:to]
	}
	return nil
}

// streamList handles STREAM.LIST.
func streamList(r *request, resp *api.StreamListResponse) *api.Error {
	all, offset, err := r.findStreamNames()
	if err != nil {
		return err
	}
	from, to := resp.Cut(len(all), offset, api.ListPage)
	resp.Streams = []*api.StreamInfo{}
	list, missing := r.account.streamListEntries(all[from:to])
	resp.Streams, resp.Missing = append(resp.Streams, list...), missing
	for name, why := range r.account.catalog.OfflineStreams() {
		if resp.Offline == nil {
			resp.Offline = make(map[string]string)
		}
		resp.Offline[name] = why.Error()
		resp.Missing = append(resp.Missing, name)
	}
	slices.Sort(resp.Missing)
	resp.Missing = slices.Compact(resp.Missing)
	return nil
}

// streamInfo handles STREAM.INFO. [J-13]
func streamInfo(r *request, resp *api.StreamInfoResponse) *api.Error {
	var q api.StreamInfoRequest
	if err := r.decodeOptional(&q); err != nil {
		return err
	}
	s, err := r.findStream(2)
	if err != nil {
		return err
	}
	if err := s.Describe(&resp.StreamInfo, &q, &resp.Paged); err != nil {
		return err
	}
	s.DescribeSources(&resp.StreamInfo)
	resp.State.Consumers += r.account.replica(s).NumConsumersIfFollower()
	resp.Sync, resp.Investigations = s.SyncInfo(), true
	resp.Cluster = r.account.clusterInfo(s)
	resp.Domain, resp.Alternates = r.engine.opts.Domain, r.listAlternates(s.Name)
	return nil
}
