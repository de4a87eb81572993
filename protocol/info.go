package protocol

import (
	"bytes"
	"encoding/json"
)

// Info is the JSON argument of INFO, for clients and for all kinds of links. The fields without omitempty are always
// sent, because peers expect them in every INFO, even in one that only carries a gateway command. [client.md 2, P-4]
type Info struct {
	ServerID      string   `json:"server_id"`
	ServerName    string   `json:"server_name"`
	Version       string   `json:"version"`
	Proto         int      `json:"proto"` // 1 for clients; on links, the protocol level (route.md 1)
	GitCommit     string   `json:"git_commit,omitempty"`
	Go            string   `json:"go"`
	Host          string   `json:"host"`
	Port          int      `json:"port"`
	Headers       bool     `json:"headers"`
	AuthRequired  bool     `json:"auth_required,omitempty"`
	TLSRequired   bool     `json:"tls_required,omitempty"`
	TLSVerify     bool     `json:"tls_verify,omitempty"`
	TLSAvailable  bool     `json:"tls_available,omitempty"`
	MaxPayload    int64    `json:"max_payload"` // in bytes; -1 means unlimited
	JetStream     bool     `json:"jetstream,omitempty"`
	IP            string   `json:"ip,omitempty"` // on links, the address for dialing the sender (route.md 3.1)
	ClientID      uint64   `json:"client_id,omitempty"`
	ClientIP      string   `json:"client_ip,omitempty"`
	Nonce         string   `json:"nonce,omitempty"`
	Cluster       string   `json:"cluster,omitempty"`
	Dynamic       bool     `json:"cluster_dynamic,omitempty"` // the cluster name was generated, not configured
	Domain        string   `json:"domain,omitempty"`
	ConnectURLs   []string `json:"connect_urls,omitempty"`
	WSConnectURLs []string `json:"ws_connect_urls,omitempty"`
	LameDuck      bool     `json:"ldm,omitempty"`
	Compression   string   `json:"compression,omitempty"`
	ConnectInfo   bool     `json:"connect_info,omitempty"`   // this INFO is a hub's response to a leafnode's CONNECT
	RemoteAccount string   `json:"remote_account,omitempty"` // the sender's own account for this connection
	IsSystem      bool     `json:"acc_is_sys,omitempty"`     // RemoteAccount is the system account
	APILevel      int      `json:"api_lvl,omitempty"`        // the JetStream API level that the sender supports
	XKey          string   `json:"xkey,omitempty"`           // the sender's public curve key, for encrypted auth callouts

	// MaxControlLine is the sender's max_control_line. Only midge sends it, on links, and only if it differs from the
	// default.
	MaxControlLine int `json:"max_control_line,omitempty"`

	// On routes, Import and Export are the sender's permissions. On leafnode connections, they are the permissions of
	// the leafnode's user.
	Import *SubjectPermission `json:"import,omitempty"`
	Export *SubjectPermission `json:"export,omitempty"`

	// Intents is a midge extension for leafnodes. A hub sets it to show that it is a midge server.
	Intents bool `json:"midge_intents,omitempty"`
	// Envelopes is a midge extension for links. It shows that the sender sends and expects envelopes, if the other
	// server does too. [P-31]
	Envelopes bool `json:"midge_envelopes,omitempty"`
	// PermissionUpdates is a midge extension for leafnodes. It shows that the sender applies the permissions in a later
	// INFO to the subscriptions that it has. [L-41]
	PermissionUpdates bool `json:"midge_permissions,omitempty"`
	// TraceControl is a midge extension for links. It shows that the sender supports watches and tracing domains.
	// [D-22]
	TraceControl bool `json:"midge_tracing,omitempty"`
	// TraceDomain is a midge extension for routes and gateways: the sender's tracing domain. [D-1]
	TraceDomain string `json:"midge_trace_domain,omitempty"`
	// TraceUpdate marks an INFO that only announces a new TraceDomain. Only servers with TraceControl receive one.
	TraceUpdate bool `json:"midge_trace_update,omitempty"`

	// The following fields are used on routes. [route.md 3.1]
	LeafOrigin      bool   `json:"lnoc,omitempty"`  // the sender understands the origin cluster in LS+ and LMSG
	LeafOriginUnsub bool   `json:"lnocu,omitempty"` // the sender understands the origin cluster in LS-
	LeafNoOrigin    bool   `json:"ln,omitempty"`    // the sender understands "_" as the origin of a leafnode without a cluster
	RoutePoolSize   int    `json:"route_pool_size,omitempty"`
	RoutePoolIdx    int    `json:"route_pool_idx,omitempty"`
	RouteAccount    string `json:"route_account,omitempty"` // the account that this route is dedicated to
	// RouteAccReqID is a request ID. It is set when the sender asks to move RouteAccount to a dedicated route.
	RouteAccReqID string `json:"route_acc_add_reqid,omitempty"`
	// GossipMode selects which ends of a new route announce it to the other servers. [route.md 10]
	GossipMode int `json:"gossip_mode,omitempty"`

	// The following fields are used on gateways. [gateway.md 2.1, 3]
	Gateway     string   `json:"gateway,omitempty"`
	GatewayURLs []string `json:"gateway_urls,omitempty"`
	GatewayURL  string   `json:"gateway_url,omitempty"`
	// GatewayCmd is not 0 if this INFO carries a command: 1 for gossip, and 2 and 3 for the start and the end of the
	// list of an account's subscriptions.
	GatewayCmd        int    `json:"gateway_cmd,omitempty"`
	GatewayCmdPayload []byte `json:"gateway_cmd_payload,omitempty"` // the command's account name; base64 in JSON
	GatewayNewReply   bool   `json:"gateway_nrp,omitempty"`         // the sender uses the reply prefix _GR_., not the legacy $GR.
	GatewayIOM        bool   `json:"gateway_iom,omitempty"`         // the sender uses interest-only mode for every account
	GatewayOrigin     bool   `json:"midge_origin,omitempty"`        // midge extension: the sender accepts LMSG [G-41]

	// The following fields are used on leafnode connections. [leafnode.md 2.1]
	LeafURLs      []string `json:"leafnode_urls,omitzero"`
	InfoOnConnect bool     `json:"info_on_connect,omitempty"` // the sender responds to CONNECT with another INFO
}

// SubjectPermission holds the allowed and the denied subjects of a permission in INFO.
type SubjectPermission struct {
	Allow []string `json:"allow,omitempty"`
	Deny  []string `json:"deny,omitempty"`
}

// Marshal returns the whole line, INFO {...} CRLF. As in nats-server, a space precedes the CRLF except on gateway
// links, and the characters "<", ">" and "&" in subjects are escaped. Marshal allocates, which is acceptable because
// INFO is not on the hot path.
func (i *Info) Marshal() []byte { return i.Append(nil) }

// Append appends the INFO line, as Marshal returns it, to dst.
func (i *Info) Append(dst []byte) []byte {
	end := " \r\n"
	if i.Gateway != "" {
		end = "\r\n"
	}
	return appendJSON(dst, "INFO ", i, end)
}

// ParseInfo parses the argument of INFO. Unknown keys are ignored, and missing keys leave their fields zero. It
// returns ErrBadArguments unless the argument is a JSON object whose values have the expected types. [R-5, L-26]
func ParseInfo(arg []byte) (*Info, error) {
	info := new(Info)
	if err := unmarshal(arg, info); err != nil {
		return nil, err
	}
	return info, nil
}

// appendJSON appends a control line: the verb, the JSON encoding of v, and the given line ending. Encoding cannot fail,
// because this package's types contain only strings, numbers and lists of them.
func appendJSON(dst []byte, verb string, v any, end string) []byte {
	w := lineWriter{append(dst, verb...)}
	if err := json.NewEncoder(&w).Encode(v); err != nil {
		// Should encoding ever fail, an empty object keeps the control line well-formed.
		w.line = append(w.line, "{}"...)
	}
	return append(bytes.TrimSuffix(w.line, []byte("\n")), end...)
}

// lineWriter lets an encoder write directly into the line; json.Marshal would return a copy.
type lineWriter struct{ line []byte }

func (w *lineWriter) Write(text []byte) (int, error) {
	w.line = append(w.line, text...)
	return len(text), nil
}

// unmarshal decodes the JSON argument of an operation. It relies on encoding/json being as lenient as the protocol
// requires: keys are case-insensitive, the last of duplicate keys wins, and null leaves the default. encoding/json
// also limits nesting to 10,000 levels. [client.md 3]
func unmarshal(arg []byte, into any) error {
	if err := json.Unmarshal(arg, into); err != nil {
		return ErrBadArguments
	}
	return nil
}
