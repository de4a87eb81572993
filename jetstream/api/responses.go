package api

import "time"

// Response is the common part of all responses.
type Response struct {
	Type  string `json:"type"`
	Error *Error `json:"error,omitempty"`
}

// Paged is the common part of paged responses. [jetstream-api.md 3]
type Paged struct {
	Total  int `json:"total"`
	Offset int `json:"offset"`
	Limit  int `json:"limit"`
}

// The maximum number of items per page, for names, for info lists and for subject counts.
const (
	NamesPage    = 1024    // names in a NAMES response
	ListPage     = 256     // infos in a LIST response
	SubjectsPage = 100_000 // subjects in a STREAM.INFO response
)

// Cut selects one page of a list, given the list's length, the page's offset and the page size. It fills in p, and
// returns the page's index range [from, to).
func (p *Paged) Cut(total, offset, limit int) (from, to int) {
	from = min(max(offset, 0), total)
	*p = Paged{Total: total, Offset: from, Limit: limit}
	return from, from + min(limit, total-from)
}

// StreamState is the state of a stream, as the API reports it. [jetstream-api.md 6.1]
type StreamState struct {
	Messages    uint64            `json:"messages"`
	Bytes       uint64            `json:"bytes"`
	FirstSeq    uint64            `json:"first_seq"`
	FirstTime   time.Time         `json:"first_ts"`
	LastSeq     uint64            `json:"last_seq"`
	LastTime    time.Time         `json:"last_ts"`
	NumSubjects int               `json:"num_subjects,omitempty"`
	Subjects    map[string]uint64 `json:"subjects,omitempty"`
	NumDeleted  int               `json:"num_deleted,omitempty"`
	Deleted     []uint64          `json:"deleted,omitempty"`
	Lost        *Lost             `json:"lost,omitempty"`
	Consumers   int               `json:"consumer_count"`
}

// Lost lists the damaged messages of a stream. [J-66]
type Lost struct {
	Msgs  []uint64 `json:"msgs"`
	Bytes uint64   `json:"bytes"`
}

// ClusterInfo names the leader of a stream or consumer, and its other replicas.
type ClusterInfo struct {
	Name   string `json:"name,omitempty"` // cluster name
	Leader string `json:"leader,omitempty"`

	// The remaining fields are set only for a replicated stream. [JC-10]
	Group          string     `json:"raft_group,omitempty"`
	Since          *time.Time `json:"leader_since,omitempty"`   // when the current leader was elected
	SystemAccount  bool       `json:"system_account,omitempty"` // the group's traffic uses the system account
	TrafficAccount string     `json:"traffic_account,omitempty"`
	Replicas       []*Replica `json:"replicas,omitempty"`
	Desired        *Desired   `json:"desired,omitempty"` // the target set of replicas, while the replicas are being changed
}

// Desired describes the target set of replicas while replicas are being added, removed or moved. [JC-14]
type Desired struct {
	Name     string         `json:"name,omitempty"`
	Replicas []Peer         `json:"replicas,omitempty"`
	Origin   *DesiredOrigin `json:"origin,omitempty"` // the state before the change
	Status   DesiredStatus  `json:"status"`
}

// DesiredOrigin is a stream's replica count and placement before the current change of its replicas began.
type DesiredOrigin struct {
	Replicas  int        `json:"replicas"`
	Placement *Placement `json:"placement,omitempty"`
}

// Peer is a server's name and its ID in Raft groups.
type Peer struct {
	Name string `json:"name"`
	Peer string `json:"peer"` // the server's peer ID
}

// DesiredStatus describes what an ongoing change of a stream's replicas is waiting for.
type DesiredStatus struct {
	Type        string `json:"type"`
	Description string `json:"description"`
	// Detail names each server whose state does not match the stream's assignment yet, and gives the reason.
	// A response has it only if the request has an ExtensionsHeader.
	Detail string `json:"detail,omitempty"`
}

// SourceInfo is the progress of a mirror or source.
type SourceInfo struct {
	Name              string             `json:"name"`
	External          *ExternalStream    `json:"external,omitempty"`
	Lag               uint64             `json:"lag"`           // origin messages that are not stored yet
	Seq               uint64             `json:"seq,omitempty"` // sequence in the origin stream of the last message processed; 0 for a mirror
	Active            time.Duration      `json:"active"`        // time since the origin was last heard from, or -1
	Error             *Error             `json:"error,omitempty"`
	FilterSubject     string             `json:"filter_subject,omitempty"`
	SubjectTransforms []SubjectTransform `json:"subject_transforms,omitempty"`
}

// StreamInfo describes a stream.
type StreamInfo struct {
	Config  *StreamConfig `json:"config,omitempty"`
	Created *time.Time    `json:"created,omitempty"`
	State   *StreamState  `json:"state,omitempty"`
	Domain  string        `json:"domain,omitempty"`
	Cluster *ClusterInfo  `json:"cluster,omitempty"`
	Mirror  *SourceInfo   `json:"mirror,omitempty"`
	Sources []*SourceInfo `json:"sources,omitempty"`
	Sync    *SyncInfo     `json:"sync,omitempty"` // only if the request has an ExtensionsHeader
	Time    *time.Time    `json:"ts,omitempty"`

	Alternates []StreamAlternate `json:"alternates,omitempty"`

	// Investigations is set if the stream's server serves the requests of midge explain and midge find. Only the
	// response to a STREAM.INFO with an ExtensionsHeader has it.
	Investigations bool `json:"investigations,omitempty"`
}

// StreamAlternate names a stream from which a client can read the same messages: the stream itself or one of its
// mirrors. [JC-16]
type StreamAlternate struct {
	Name    string `json:"name"`
	Domain  string `json:"domain,omitempty"`
	Cluster string `json:"cluster"`
}

// SyncInfo describes the durability of a file stream's acknowledged messages. nats-server has no equivalent. [J-62]
type SyncInfo struct {
	Level string    `json:"level"` // always, interval or async
	Last  time.Time `json:"last"`  // messages acknowledged before this time are on stable storage
}

// StreamInfoRequest is the body of a stream info request.
type StreamInfoRequest struct {
	Offset         int    `json:"offset"`
	DeletedDetails bool   `json:"deleted_details"`
	SubjectsFilter string `json:"subjects_filter"`
}

// StreamInfoResponse is the response to a StreamInfoRequest.
type StreamInfoResponse struct {
	Response
	Paged
	StreamInfo
}

// StreamCreateResponse is the response to a stream create, update or restore request.
type StreamCreateResponse struct {
	Response
	StreamInfo
	DidCreate bool `json:"did_create,omitempty"`
}

// ListRequest is the body of a request for one page of streams or stream names.
type ListRequest struct {
	Offset  int    `json:"offset"`
	Subject string `json:"subject"` // list only the streams that capture this subject
}

// StreamNamesResponse is one page of stream names. If there are no streams, the list is JSON null.
type StreamNamesResponse struct {
	Response
	Paged
	Streams []string `json:"streams"`
	Stale   bool     `json:"stale,omitempty"` // the names may be outdated; see AllowStaleHeader
}

// StreamListResponse is one page of stream infos. It also names the streams that are missing or offline.
type StreamListResponse struct {
	Response
	Paged
	Streams []*StreamInfo     `json:"streams"`
	Missing []string          `json:"missing,omitempty"` // streams that are offline, or whose servers did not respond
	Offline map[string]string `json:"offline,omitempty"` // why each offline stream is offline, by name
}

// SuccessResponse is the response to a request that has no result other than success, such as a delete.
type SuccessResponse struct {
	Response
	Success bool `json:"success,omitempty"`
}

// PurgeRequest is the body of a stream purge request. [jetstream-api.md 6.3]
type PurgeRequest struct {
	Seq    uint64 `json:"seq"`    // purge only the messages before this sequence
	Filter string `json:"filter"` // purge only the messages on matching subjects
	Keep   uint64 `json:"keep"`   // number of newest messages to keep
}

// PurgeResponse is the response to a PurgeRequest.
type PurgeResponse struct {
	Response
	Success bool   `json:"success,omitempty"`
	Purged  uint64 `json:"purged"`
}

// MsgGetRequest is the body of a request for stored messages. The multi_last and batch fields are valid only in
// direct gets. [jetstream-api.md 6.5, 7]
type MsgGetRequest struct {
	Seq       uint64     `json:"seq"`
	LastFor   string     `json:"last_by_subj"` // get the last message on this subject
	NextFor   string     `json:"next_by_subj"` // get the next message on this subject
	StartTime *time.Time `json:"start_time"`
	Batch     int        `json:"batch"`
	MaxBytes  int        `json:"max_bytes"`
	MultiLast []string   `json:"multi_last"` // get the last message on each of these subjects
	UpToSeq   uint64     `json:"up_to_seq"`
	UpToTime  *time.Time `json:"up_to_time"`
	NoHeaders bool       `json:"no_hdr"`
}

// StoredMsg is the JSON form of a stored message. Header and Data are encoded in base64.
type StoredMsg struct {
	Subject string    `json:"subject"`
	Seq     uint64    `json:"seq"`
	Header  []byte    `json:"hdrs,omitempty"`
	Data    []byte    `json:"data,omitempty"`
	Time    time.Time `json:"time"`
}

// MsgGetResponse is the response to a MsgGetRequest.
type MsgGetResponse struct {
	Response
	Message *StoredMsg `json:"message,omitempty"`
	// IsLastMatch is set if no later message matches MsgGetRequest.NextFor. A response has it only if the request has
	// an ExtensionsHeader.
	IsLastMatch bool `json:"is_last_match,omitempty"`
}

// MsgDeleteRequest is the body of a request to delete one message.
type MsgDeleteRequest struct {
	Seq     uint64 `json:"seq"`
	NoErase bool   `json:"no_erase"` // do not overwrite the message's data
}

// SequenceInfo is a consumer's position, as a pair of consumer sequence and stream sequence.
type SequenceInfo struct {
	Consumer uint64     `json:"consumer_seq"`
	Stream   uint64     `json:"stream_seq"`
	Last     *time.Time `json:"last_active,omitempty"` // time of the last delivery or acknowledgement
}

// PriorityGroupState identifies the pinned client of a priority group.
type PriorityGroupState struct {
	Group    string    `json:"group"`
	PinnedID string    `json:"pinned_client_id,omitempty"`
	PinnedTS time.Time `json:"pinned_ts"`
}

// OriginInfo identifies the origin stream of a mirror or source. The creation time distinguishes the stream from
// earlier streams of the same name.
type OriginInfo struct {
	Created time.Time `json:"created"`
	LastSeq uint64    `json:"last_seq"`
	// FirstSeq and FirstTime are those of its oldest message. They are zero if it has none.
	FirstSeq  uint64    `json:"first_seq,omitempty"`
	FirstTime time.Time `json:"first_ts,omitzero"`
}

// ConsumerInfo describes a consumer. [jetstream-consumers.md 5]
type ConsumerInfo struct {
	Stream         string               `json:"stream_name"`
	Name           string               `json:"name"`
	Created        time.Time            `json:"created"`
	Config         *ConsumerConfig      `json:"config,omitempty"`
	Delivered      SequenceInfo         `json:"delivered"`
	AckFloor       SequenceInfo         `json:"ack_floor"`
	NumAckPending  int                  `json:"num_ack_pending"`
	NumRedelivered int                  `json:"num_redelivered"`
	NumWaiting     int                  `json:"num_waiting"`
	NumPending     uint64               `json:"num_pending"`
	Cluster        *ClusterInfo         `json:"cluster,omitempty"`
	PushBound      bool                 `json:"push_bound,omitempty"`
	Paused         bool                 `json:"paused,omitempty"`
	PauseRemaining time.Duration        `json:"pause_remaining,omitempty"`
	Time           time.Time            `json:"ts"`
	PriorityGroups []PriorityGroupState `json:"priority_groups,omitempty"`
	// Origin describes the consumer's stream, for a mirror or source that reads through this consumer. A response has
	// it only if the request has an ExtensionsHeader.
	Origin *OriginInfo `json:"origin,omitempty"`
}

// ConsumerResponse is the response to a consumer create or info request.
type ConsumerResponse struct {
	Response
	*ConsumerInfo
}

// ConsumerResetResponse is the response to a ResetRequest.
type ConsumerResetResponse struct {
	Response
	*ConsumerInfo
	ResetSeq uint64 `json:"reset_seq"` // stream sequence at which the consumer restarts
}

// ConsumerNamesResponse is one page of consumer names.
type ConsumerNamesResponse struct {
	Response
	Paged
	Consumers []string `json:"consumers"`
}

// ConsumerListResponse lists consumers.
type ConsumerListResponse struct {
	Response
	Paged
	Consumers []*ConsumerInfo   `json:"consumers"`
	Missing   []string          `json:"missing,omitempty"`
	Offline   map[string]string `json:"offline,omitempty"`
}

// PauseRequest is the body of a request to pause a consumer. If Until is zero, the consumer resumes.
type PauseRequest struct {
	Until time.Time `json:"pause_until,omitempty"`
}

// PauseResponse is the response to a PauseRequest.
type PauseResponse struct {
	Response
	Paused    bool          `json:"paused"`
	Until     time.Time     `json:"pause_until"`
	Remaining time.Duration `json:"pause_remaining,omitempty"`
}

// UnpinRequest is the body of a request to unpin the pinned client of a priority group.
type UnpinRequest struct {
	Group string `json:"group"`
}

// ResetRequest is the body of a request to restart a consumer at stream sequence Seq. If Seq is 0, the consumer
// restarts after its ack floor.
type ResetRequest struct {
	Seq uint64 `json:"seq"`
}

// AccountLimits holds the JetStream limits of an account; -1 means unlimited. [jetstream-api.md 12]
type AccountLimits struct {
	MaxMemory            int64 `json:"max_memory"`
	MaxStore             int64 `json:"max_storage"`
	MaxStreams           int   `json:"max_streams"`
	MaxConsumers         int   `json:"max_consumers"`
	MaxAckPending        int   `json:"max_ack_pending"`
	MemoryMaxStreamBytes int64 `json:"memory_max_stream_bytes"`
	StoreMaxStreamBytes  int64 `json:"storage_max_stream_bytes"`
	MaxBytesRequired     bool  `json:"max_bytes_required"`
}

// Bytes returns the byte limit for a storage type, or -1 if it is unlimited.
func (l *AccountLimits) Bytes(s Storage) int64 {
	if s == MemoryStorage {
		return l.MaxMemory
	}
	return l.MaxStore
}

// Unlimited is an AccountLimits with every limit disabled.
var Unlimited = AccountLimits{-1, -1, -1, -1, -1, -1, -1, false}

// Usage is the resource usage of an account, or of one of its tiers, together with the limits that apply.
type Usage struct {
	Memory          uint64        `json:"memory"`  // bytes in memory streams
	Storage         uint64        `json:"storage"` // bytes in file streams
	ReservedMemory  uint64        `json:"reserved_memory"`
	ReservedStorage uint64        `json:"reserved_storage"`
	Streams         int           `json:"streams"`
	Consumers       int           `json:"consumers"`
	Limits          AccountLimits `json:"limits"`
}

// Stats holds the counts of API requests, and the API level.
type Stats struct {
	Level    int    `json:"level"` // the API level that the server supports
	Total    uint64 `json:"total"` // number of API requests
	Errors   uint64 `json:"errors"`
	Inflight uint64 `json:"inflight,omitempty"`
}

// AccountInfoResponse is the response to $JS.API.INFO. [jetstream-api.md 4]
type AccountInfoResponse struct {
	Response
	*AccountInfo
}

// AccountInfo is an account's usage and limits. It is omitted from an error response.
type AccountInfo struct {
	Usage
	Domain string           `json:"domain,omitempty"`
	API    Stats            `json:"api"`
	Tiers  map[string]Usage `json:"tiers,omitempty"`
}

// Head returns the common part of a response.
func (r *Response) Head() *Response { return r }

// Selects reports whether the request has at least one message selector: a sequence, a subject or a start time.
func (q *MsgGetRequest) Selects() bool {
	return q.Seq > 0 || q.LastFor != "" || q.NextFor != "" || q.StartTime != nil || len(q.MultiLast) > 0
}

// Conflicts reports whether the request has selectors that exclude each other. [jetstream-api.md 6.5, 7]
func (q *MsgGetRequest) Conflicts() bool {
	last := q.LastFor != ""
	next := q.NextFor != ""
	multi := len(q.MultiLast) > 0
	switch {
	case q.Seq > 0 && q.StartTime != nil, q.UpToSeq > 0 && q.UpToTime != nil, next && multi:
		return true
	case last:
		hasStart := q.Seq > 0 || q.StartTime != nil
		return hasStart || next || multi || q.Batch > 0
	}
	return false
}

// NoItems sets the list to empty rather than null, as an error response requires. [J-6]
func (r *ConsumerNamesResponse) NoItems() { r.Consumers = []string{} }

// NoItems sets the list to empty rather than null, as an error response requires. [J-6]
func (r *ConsumerListResponse) NoItems() { r.Consumers = []*ConsumerInfo{} }

// NoItems sets the list to empty rather than null, as an error response requires. [J-6]
func (r *StreamListResponse) NoItems() { r.Streams = []*StreamInfo{} }

// SnapshotRequest is the body of a snapshot request. [jetstream-api.md 11]
type SnapshotRequest struct {
	DeliverSubject string `json:"deliver_subject"`
	NoConsumers    bool   `json:"no_consumers"`
	ChunkSize      int    `json:"chunk_size"`
	WindowSize     int    `json:"window_size"` // maximum unacknowledged bytes in flight
	CheckMsgs      bool   `json:"jsck"`        // verify the stored messages first
}

// SnapshotResponse is the response to a SnapshotRequest. It is sent before the snapshot's chunks.
type SnapshotResponse struct {
	Response
	Config *StreamConfig `json:"config,omitempty"`
	State  *StreamState  `json:"state,omitempty"`
}

// RestoreRequest is the body of a restore request.
type RestoreRequest struct {
	Config StreamConfig `json:"config"`
	State  StreamState  `json:"state"`
}

// RestoreResponse is the response to a RestoreRequest. It gives the subject to which the client sends the snapshot's
// chunks.
type RestoreResponse struct {
	Response
	DeliverSubject string `json:"deliver_subject"`
}
