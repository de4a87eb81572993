package meta

import (
	"slices"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
)

// twoClusters returns the servers of two clusters, three in each. The servers differ in disk type and free space. In
// each cluster, server "a" has the most streams and the least free disk space.
func twoClusters() []Server {
	var list []Server
	for _, cluster := range []string{"EAST", "WEST"} {
		for i, zone := range []string{"a", "b", "c"} {
			list = append(list, Server{
				Name: cluster + "-" + zone, Cluster: cluster, Tags: []string{"az:" + zone, []string{"disk:ssd", "disk:SSD", "disk:hdd"}[i]},
				FreeMemory: 100, FreeDisk: 1000 * int64(i+1), Streams: 3 - i,
			})
		}
	}
	return list
}

// [JC-30] [JC-31]
func TestPlace(t *testing.T) {
	for _, row := range []struct {
		name   string
		config api.StreamConfig
		has    []string
		change func(s *Server)
		want   []string
		err    string // the error text that follows "no suitable peers for placement"
	}{
		{name: "the cluster of the client, where there are fewest", want: []string{"WEST-c"}},
		{name: "three replicas", config: api.StreamConfig{Replicas: 3}, want: []string{"WEST-a", "WEST-b", "WEST-c"}},
		{name: "more than any cluster has", config: api.StreamConfig{Replicas: 5}, err: ""},
		{name: "another cluster", config: api.StreamConfig{Placement: &api.Placement{Cluster: "EAST"}}, want: []string{"EAST-c"}},
		{name: "an unknown cluster", config: api.StreamConfig{Placement: &api.Placement{Cluster: "NORTH"}}, err: ""},
		{
			name: "tags in any case", config: api.StreamConfig{Replicas: 2, Placement: &api.Placement{Tags: []string{"DISK:ssd"}}},
			want: []string{"WEST-a", "WEST-b"},
		},
		{name: "without a tag", config: api.StreamConfig{Placement: &api.Placement{Tags: []string{"!disk:hdd"}}}, want: []string{"WEST-b"}},
		{name: "too few have the tags", config: api.StreamConfig{Replicas: 3, Placement: &api.Placement{Tags: []string{"disk:ssd", "!az:b"}}},
			err: ", tags not matched ['disk:ssd'], tags excluded ['az:b']"},
		{name: "each server's first missing tag", config: api.StreamConfig{Placement: &api.Placement{Tags: []string{"disk:ssd", "gpu", "tpu"}}},
			err: ", tags not matched ['disk:ssd', 'gpu']"},
		{name: "all reasons", config: api.StreamConfig{MaxBytes: 2500, Placement: &api.Placement{Tags: []string{"disk:ssd"}}},
			change: func(s *Server) { s.Tags = append(s.Tags, map[string]string{"WEST-a": "!jetstream"}[s.Name]) },
			err:    ", exclude tag set, insufficient storage, tags not matched ['disk:ssd']"},
		{name: "a cluster in another case", config: api.StreamConfig{Placement: &api.Placement{Cluster: "east"}}, err: ""},
		{name: "only one disk is large enough", config: api.StreamConfig{MaxBytes: 2500}, want: []string{"WEST-c"}},
		{name: "no server has enough memory", config: api.StreamConfig{MaxBytes: 2500, Storage: api.MemoryStorage}, err: ", insufficient storage"},
		{
			name: "one in each zone", config: api.StreamConfig{Replicas: 3}, change: func(s *Server) { s.UniqueTagPrefix = "az:" },
			want: []string{"WEST-a", "WEST-b", "WEST-c"},
		},
		{
			name: "not enough kinds of disks", config: api.StreamConfig{Replicas: 3},
			change: func(s *Server) { s.UniqueTagPrefix = "disk:" }, err: ", server tag not unique",
		},
		{
			name: "servers without a unique tag", config: api.StreamConfig{Replicas: 2},
			change: func(s *Server) { s.UniqueTagPrefix = "rack:" }, err: ", server tag not unique",
		},
		{name: "a placement that names the kind overrides it", config: api.StreamConfig{Replicas: 2, Placement: &api.Placement{Tags: []string{"Disk:ssd"}}},
			change: func(s *Server) { s.UniqueTagPrefix = "disk:" }, want: []string{"WEST-a", "WEST-b"}},
		{
			name:   "one that excludes a tag does not",
			config: api.StreamConfig{Replicas: 2, Placement: &api.Placement{Cluster: "WEST", Tags: []string{"!disk:hdd"}}},
			change: func(s *Server) { s.UniqueTagPrefix = "disk:" }, err: ", server tag not unique, tags excluded ['disk:hdd']",
		},
		{name: "servers that want no replicas", change: func(s *Server) { s.Tags = append(s.Tags, "!jetstream") }, err: ", exclude tag set"},
		{name: "they keep what they have", config: api.StreamConfig{Replicas: 2}, has: []string{"EAST-a", "EAST-b"},
			change: func(s *Server) { s.Tags = append(s.Tags, "!jetstream") }, want: []string{"EAST-a", "EAST-b"}},
		{name: "one more replica", config: api.StreamConfig{Replicas: 2}, has: []string{"EAST-a"}, want: []string{"EAST-a", "EAST-c"}},
		{
			name: "while one of three is offline", config: api.StreamConfig{Replicas: 3},
			change: func(s *Server) { s.Offline = s.Name == "WEST-c" }, want: []string{"WEST-a", "WEST-b", "WEST-c"},
		},
		{
			name: "online servers first", config: api.StreamConfig{Replicas: 2},
			change: func(s *Server) { s.Offline = s.Name == "WEST-c" }, want: []string{"WEST-a", "WEST-b"},
		},
		{name: "not without a majority", config: api.StreamConfig{Replicas: 3}, change: func(s *Server) { s.Offline = s.Streams < 3 }, err: ", peer offline"},
		{name: "max_ha_assets", config: api.StreamConfig{Replicas: 3}, change: func(s *Server) { s.TooManyGroups = true }, err: ", miscellaneous issue"},
		{name: "one replica in spite of it", change: func(s *Server) { s.TooManyGroups = true }, want: []string{"WEST-c"}},
		{name: "the client's cluster is offline", change: func(s *Server) { s.Offline = s.Cluster == "WEST" }, want: []string{"EAST-c"}},
	} {
		servers := twoClusters()
		for i := range servers {
			if row.change != nil {
				row.change(&servers[i])
			}
		}
		got, err := Place(servers, &PlacementRequest{Config: &row.config, Cluster: "WEST", CurrentServers: row.has})
		if !slices.Equal(got, row.want) {
			t.Errorf("%s: placed on %v, want %v", row.name, got, row.want)
		}
		if (err != nil && (err.ErrCode != 10005 || err.Description != "no suitable peers for placement"+row.err)) || (err == nil && row.want == nil) {
			t.Errorf("%s: refused with %v, want %q", row.name, err, row.err)
		}
	}
}

// If max_ha_assets prevents scaling up a stream, the error differs from the one for a new stream. [JC-31]
func TestScalingUpBeyondMaxHAAssets(t *testing.T) {
	servers := twoClusters()
	for i := range servers {
		servers[i].TooManyGroups = true
	}
	_, err := Place(servers, &PlacementRequest{Config: &api.StreamConfig{Replicas: 3}, CurrentServers: []string{"WEST-a"}})
	if err != api.ErrInsufficientResources {
		t.Errorf("refused with %v", err)
	}
}

// The placement of a step-down request matches the cluster exactly, and tags in any letter case. [JC-30]
// [JC-41]
func TestMatchesPlacement(t *testing.T) {
	tags := []string{"disk:ssd"}
	if !MatchesPlacement("EAST", tags, &api.Placement{Cluster: "EAST", Tags: []string{"DISK:ssd"}}) {
		t.Error("a tag in another case does not suit")
	}
	if MatchesPlacement("EAST", tags, &api.Placement{Cluster: "east"}) {
		t.Error("a cluster in another case suits")
	}
}
