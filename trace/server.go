package trace

import (
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Server describes the server that publishes trace messages. Set the fields before the first use and do not change
// them afterwards, because their JSON encoding is cached. A configuration reload that changes a field must create a
// new Server. A Server must not be copied. [T-21]
type Server struct {
	Name         string // the configured name, or else the server id
	Host         string // the client listen host, as configured
	ID           string // the public nkey, which starts with N
	Cluster      string
	Domain       string
	Version      string
	Tags         []string
	Metadata     map[string]string
	FeatureFlags map[string]bool
	JetStream    bool

	// Flags is the set of the server's capabilities: bit 0 is JetStream, bit 1 binary stream snapshots, and bit 2
	// account-scoped replication traffic. It is 0 if JetStream is disabled.
	Flags int

	opaque     bool // see Opaque
	once       sync.Once
	jsonPrefix []byte
}

// AppendJSON appends the "server" JSON object that identifies this server in trace messages and in the other messages
// that the server itself publishes. seq is a sequence number shared by all of these messages. [trace.md 4]
func (s *Server) AppendJSON(dst []byte, seq uint64, now time.Time) []byte {
	s.once.Do(s.cacheJSONPrefix)
	dst = append(dst, s.jsonPrefix...)
	if s.opaque {
		seq = 0
	}
	dst = strconv.AppendUint(dst, seq, 10)
	dst = append(dst, `,"time":"`...)
	dst = appendTime(dst, now.UTC(), &lastUTCSecond)
	return append(dst, `"}`...)
}

// cacheJSONPrefix caches the constant prefix of the server's JSON object: everything before the value of "seq".
func (s *Server) cacheJSONPrefix() {
	b := appendString([]byte(`{"name":`), s.Name)
	b = appendString(append(b, `,"host":`...), s.Host)
	b = appendString(append(b, `,"id":`...), s.ID)
	b = appendStringIfSet(b, `,"cluster":`, s.Cluster)
	b = appendStringIfSet(b, `,"domain":`, s.Domain)
	b = appendString(append(b, `,"ver":`...), s.Version)
	if len(s.Tags) > 0 {
		b = appendStrings(append(b, `,"tags":`...), s.Tags)
	}
	if len(s.Metadata) > 0 {
		b = append(b, `,"metadata":{`...)
		for i, k := range slices.Sorted(maps.Keys(s.Metadata)) {
			b = appendKey(b, i, k)
			b = appendString(b, s.Metadata[k])
		}
		b = append(b, '}')
	}
	if len(s.FeatureFlags) > 0 {
		b = append(b, `,"feature_flags":{`...)
		for i, k := range slices.Sorted(maps.Keys(s.FeatureFlags)) {
			b = appendKey(b, i, k)
			b = strconv.AppendBool(b, s.FeatureFlags[k])
		}
		b = append(b, '}')
	}
	if !s.opaque {
		b = strconv.AppendBool(append(b, `,"jetstream":`...), s.JetStream)
		b = strconv.AppendInt(append(b, `,"flags":`...), int64(s.Flags), 10)
	}
	s.jsonPrefix = append(b, `,"seq":`...)
}
