package server

import (
	"time"

	"github.com/nats-io/jwt/v2"
)

// ServerInfo identifies the server that sent a response in the system account.
type ServerInfo struct {
	Name         string            `json:"name"`
	Host         string            `json:"host"`
	ID           string            `json:"id"`
	Cluster      string            `json:"cluster,omitempty"`
	Domain       string            `json:"domain,omitempty"`
	Version      string            `json:"ver"`
	Tags         jwt.TagList       `json:"tags,omitempty"`
	Metadata     map[string]string `json:"metadata,omitempty"`
	FeatureFlags map[string]bool   `json:"feature_flags,omitempty"`
	JetStream    bool              `json:"jetstream"`
	Flags        uint64            `json:"flags"`
	Seq          uint64            `json:"seq"`
	Time         time.Time         `json:"time"`
}

// ServerAPIAnswer is a response to $SYS.REQ.SERVER.…: the data or an error.
type ServerAPIAnswer[T any] struct {
	Server *ServerInfo `json:"server"`
	Data   *T          `json:"data,omitempty"`
	Error  *ApiError   `json:"error,omitempty"`
}

// The response types of the individual requests.
type (
	// ServerAPIResponse is the response to a request that has no type of its own.
	ServerAPIResponse = ServerAPIAnswer[any]
	// ServerAPIAccountzResponse is the response to ACCOUNTZ.
	ServerAPIAccountzResponse = ServerAPIAnswer[Accountz]
	// ServerAPIVarzResponse is the response to VARZ.
	ServerAPIVarzResponse = ServerAPIAnswer[Varz]
	// ServerAPIConnzResponse is the response to CONNZ.
	ServerAPIConnzResponse = ServerAPIAnswer[Connz]
	// ServerAPISubszResponse is the response to SUBSZ.
	ServerAPISubszResponse = ServerAPIAnswer[Subsz]
	// ServerAPIRoutezResponse is the response to ROUTEZ.
	ServerAPIRoutezResponse = ServerAPIAnswer[Routez]
	// ServerAPIGatewayzResponse is the response to GATEWAYZ.
	ServerAPIGatewayzResponse = ServerAPIAnswer[Gatewayz]
	// ServerAPILeafzResponse is the response to LEAFZ.
	ServerAPILeafzResponse = ServerAPIAnswer[Leafz]
	// ServerAPIJszResponse is the response to JSZ.
	ServerAPIJszResponse = ServerAPIAnswer[JSInfo]
	// ServerAPIHealthzResponse is the response to HEALTHZ.
	ServerAPIHealthzResponse = ServerAPIAnswer[HealthStatus]
)

// EventFilterOptions select the servers that respond, by default all.
type EventFilterOptions struct {
	Name       string   `json:"server_name,omitempty"`
	Cluster    string   `json:"cluster,omitempty"`
	Host       string   `json:"host,omitempty"`
	ExactMatch bool     `json:"exact_match,omitempty"` // if false, a substring of the name matches
	Tags       []string `json:"tags,omitempty"`
	Domain     string   `json:"domain,omitempty"`
}

// VarzEventOptions are the request for VARZ.
type VarzEventOptions struct {
	VarzOptions
	EventFilterOptions
}

// ConnzEventOptions are the request for CONNZ.
type ConnzEventOptions struct {
	ConnzOptions
	EventFilterOptions
}

// SubszEventOptions are the request for SUBSZ.
type SubszEventOptions struct {
	SubszOptions
	EventFilterOptions
}

// RoutezEventOptions are the request for ROUTEZ.
type RoutezEventOptions struct {
	RoutezOptions
	EventFilterOptions
}

// GatewayzEventOptions are the request for GATEWAYZ.
type GatewayzEventOptions struct {
	GatewayzOptions
	EventFilterOptions
}

// LeafzEventOptions are the request for LEAFZ.
type LeafzEventOptions struct {
	LeafzOptions
	EventFilterOptions
}

// JszEventOptions are the request for JSZ.
type JszEventOptions struct {
	JSzOptions
	EventFilterOptions
}

// HealthzEventOptions are the request for HEALTHZ.
type HealthzEventOptions struct {
	HealthzOptions
	EventFilterOptions
}
