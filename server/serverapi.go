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
	Flags        uint64            `json:"flags"` // bit set of JetStream capabilities
	Seq          uint64            `json:"seq"`   // sequence number among the messages that the server itself publishes
	Time         time.Time         `json:"time"`
}

// ServerAPIAnswer is the response to a request on a $SYS.REQ.SERVER subject. It holds either Data or Error.
type ServerAPIAnswer[T any] struct {
	Server *ServerInfo `json:"server"`
	Data   *T          `json:"data,omitempty"`
	Error  *ApiError   `json:"error,omitempty"`
}

// The response types of the individual requests.
type (
	// ServerAPIResponse is the general form of a response, in which Data may have any type.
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

// EventFilterOptions select the servers that respond to a monitoring request. By default, all servers respond.
type EventFilterOptions struct {
	Name       string   `json:"server_name,omitempty"`
	Cluster    string   `json:"cluster,omitempty"`
	Host       string   `json:"host,omitempty"`
	ExactMatch bool     `json:"exact_match,omitempty"` // match Name, Cluster and Host in full, not as substrings
	Tags       []string `json:"tags,omitempty"`
	Domain     string   `json:"domain,omitempty"`
}

// VarzEventOptions is the payload of a VARZ request in the system account.
type VarzEventOptions struct {
	VarzOptions
	EventFilterOptions
}

// ConnzEventOptions is the payload of a CONNZ request in the system account.
type ConnzEventOptions struct {
	ConnzOptions
	EventFilterOptions
}

// SubszEventOptions is the payload of a SUBSZ request in the system account.
type SubszEventOptions struct {
	SubszOptions
	EventFilterOptions
}

// RoutezEventOptions is the payload of a ROUTEZ request in the system account.
type RoutezEventOptions struct {
	RoutezOptions
	EventFilterOptions
}

// GatewayzEventOptions is the payload of a GATEWAYZ request in the system account.
type GatewayzEventOptions struct {
	GatewayzOptions
	EventFilterOptions
}

// LeafzEventOptions is the payload of a LEAFZ request in the system account.
type LeafzEventOptions struct {
	LeafzOptions
	EventFilterOptions
}

// JszEventOptions is the payload of a JSZ request in the system account.
type JszEventOptions struct {
	JSzOptions
	EventFilterOptions
}

// HealthzEventOptions is the payload of a HEALTHZ request in the system account.
type HealthzEventOptions struct {
	HealthzOptions
	EventFilterOptions
}
