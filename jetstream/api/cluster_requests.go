package api

// StepDownRequest is the body of a call that has another server lead.
type StepDownRequest struct {
	Placement struct {
		Placement
		Preferred string `json:"preferred"`
	} `json:"placement"`
}

// PeerRequest names a server, by its name or as groups have it.
type PeerRequest struct {
	Peer string `json:"peer"`
	ID   string `json:"peer_id"`
}

// MoveRequest has the system account move a copy of a stream off a server: the named one, or else the
// leader. [JC-39]
type MoveRequest struct {
	Server string `json:"server"`
	// Cluster and Domain are those of that server.
	Cluster string `json:"cluster"`
	Domain  string `json:"domain"`
	// Tags are what a server needs for getting a copy, beside those of the stream's placement.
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

// ParseServerRequest is ParsePeerRequest for the SERVER calls, where an empty name is one that no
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

// Copies returns how many copies a consumer of a stream is shown with. [JC-50]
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
	copies := consumer.Copies(stream)
	if copies <= 1 {
		return &ClusterInfo{Name: c.Name, Leader: c.Leader}
	}
	own, kept := *c, *stream
	if consumer.MemoryStorage {
		kept.Storage = MemoryStorage
	}
	own.Group, own.Replicas = GroupName("C", &kept, copies, id), c.Replicas[:min(len(c.Replicas), copies-1)]
	return &own
}
