package api

// StepDownRequest is the body of a request for a leader to step down.
type StepDownRequest struct {
	Placement struct {
		Placement
		Preferred string `json:"preferred"` // name of the server that should become leader
	} `json:"placement"`
}

// PeerRequest identifies a server by its name or its peer ID.
type PeerRequest struct {
	Peer string `json:"peer"` // the server's name
	ID   string `json:"peer_id"`
}

// MoveRequest asks to move a stream's replica off a server: the named server, or the stream's leader if no server is
// named. The request is sent in the system account. [JC-39]
type MoveRequest struct {
	Server string `json:"server"`
	// Cluster and Domain are the cluster and JetStream domain of the named server.
	Cluster string `json:"cluster"`
	Domain  string `json:"domain"`
	// Tags lists tags that the destination server must have, in addition to the tags in the stream's placement.
	Tags []string `json:"tags"`
}

// AccountPurgeResponse is the response to an account purge. It confirms that the deletion of the account's streams
// has begun. [JC-63]
type AccountPurgeResponse struct {
	Response
	Initiated bool `json:"initiated,omitempty"`
}

// ParsePeerRequest parses a PeerRequest. It returns ErrBadRequest if the request has neither a server name nor a peer
// ID.
func ParsePeerRequest(payload []byte, strict bool) (*PeerRequest, *Error) {
	q, err := ParseServerRequest(payload, strict)
	if err == nil && q.Peer == "" && q.ID == "" {
		return nil, ErrBadRequest
	}
	return q, err
}

// ParseServerRequest is like ParsePeerRequest, but accepts an empty server name. It is used for the SERVER.*
// requests, which treat an empty name as an unknown server. [JC-37]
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

// Copies returns the replica count that the API reports for this consumer, given the configuration of its stream.
// [JC-50]
func (c *ConsumerConfig) Copies(stream *StreamConfig) int {
	switch {
	case c.Replicas > 0:
		return min(c.Replicas, stream.Replicas)
	case c.Durable == "" && stream.Retention == LimitsRetention:
		return 1
	}
	return stream.Replicas
}

// OfConsumer returns the ClusterInfo of a consumer. The receiver is the ClusterInfo of the consumer's stream, and id
// tells the consumer from all others.
func (c *ClusterInfo) OfConsumer(stream *StreamConfig, consumer *ConsumerConfig, id string) *ClusterInfo {
	replicas := consumer.Copies(stream)
	if replicas <= 1 {
		return &ClusterInfo{Name: c.Name, Leader: c.Leader}
	}
	own := *c
	own.Group, own.Replicas = consumer.GroupName(stream, id), c.Replicas[:min(len(c.Replicas), replicas-1)]
	return &own
}

// GroupName returns the group name that is reported for the consumer with this configuration and ID. A consumer is
// replicated by its stream's Raft group, but tools take entries with equal group names for replicas of one consumer.
// [JC-101]
func (c *ConsumerConfig) GroupName(stream *StreamConfig, id string) string {
	kept := StreamConfig{Storage: stream.Storage}
	if c.MemoryStorage {
		kept.Storage = MemoryStorage
	}
	return GroupName("C", &kept, c.Copies(stream), id)
}
