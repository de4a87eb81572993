package api

// StepDownRequest is the body of a request for a leader to step down.
type StepDownRequest struct {
	Placement struct {
		Placement
		Preferred string `json:"preferred"`
	} `json:"placement"`
}

// PeerRequest identifies a server by its name or its peer ID.
type PeerRequest struct {
	Peer string `json:"peer"`
	ID   string `json:"peer_id"`
}

// MoveRequest, sent in the system account, moves a stream's replica off a server: the named one, or else
// the leader. [JC-39]
type MoveRequest struct {
	Server string `json:"server"`
	// Cluster and Domain are those of that server.
	Cluster string `json:"cluster"`
	Domain  string `json:"domain"`
	// Tags are required of the server that gets the replica, in addition to those of the stream's
	// placement.
	Tags []string `json:"tags"`
}

// AccountPurgeResponse says that the streams of an account are being deleted. [JC-63]
type AccountPurgeResponse struct {
	Response
	Initiated bool `json:"initiated,omitempty"`
}

// ParsePeerRequest reads a request that has to name a server.
func ParsePeerRequest(payload []byte, strict bool) (*PeerRequest, *Error) {
	q, err := ParseServerRequest(payload, strict)
	if err == nil && q.Peer == "" && q.ID == "" {
		return nil, ErrBadRequest
	}
	return q, err
}

// ParseServerRequest is ParsePeerRequest for the SERVER requests, where an empty name is one that no
// server has. [JC-37]
func ParseServerRequest(payload []byte, strict bool) (*PeerRequest, *Error) {
	if Empty(payload) {
		return nil, ErrBadRequest
	}
	q := new(PeerRequest)
	if err := Decode(payload, q, strict); err != nil {
		return nil, err
	}
	return q, nil
}

// Copies returns the number of replicas that is reported for a consumer of a stream. [JC-50]
func (c *ConsumerConfig) Copies(stream *StreamConfig) int {
	switch {
	case c.Replicas > 0:
		return min(c.Replicas, stream.Replicas)
	case c.Durable == "" && stream.Retention == LimitsRetention:
		return 1
	}
	return stream.Replicas
}

// OfConsumer returns the cluster object of a consumer, given that of its stream. id is the stream's.
func (c *ClusterInfo) OfConsumer(stream *StreamConfig, consumer *ConsumerConfig, id string) *ClusterInfo {
	replicas := consumer.Copies(stream)
	if replicas <= 1 {
		return &ClusterInfo{Name: c.Name, Leader: c.Leader}
	}
	own, kept := *c, *stream
	if consumer.MemoryStorage {
		kept.Storage = MemoryStorage
	}
	own.Group, own.Replicas = GroupName("C", &kept, replicas, id), c.Replicas[:min(len(c.Replicas), replicas-1)]
	return &own
}
