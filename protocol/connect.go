package protocol

// Connect holds the options of a client's CONNECT. [client.md 3]
type Connect struct {
	Verbose      bool   `json:"verbose"`
	Pedantic     bool   `json:"pedantic"`
	Echo         bool   `json:"echo"`
	TLSRequired  bool   `json:"tls_required"`
	Headers      bool   `json:"headers"`
	NoResponders bool   `json:"no_responders,omitempty"`
	Protocol     int    `json:"protocol,omitempty"` // protocol level: 1 if the client accepts further INFOs, else 0
	Name         string `json:"name,omitempty"`
	Lang         string `json:"lang,omitempty"`
	Version      string `json:"version,omitempty"`

	// The client's credentials. An empty value counts as absent. [client.md 10]
	User     string `json:"user,omitempty"`
	Pass     string `json:"pass,omitempty"`
	Token    string `json:"auth_token,omitempty"`
	NKey     string `json:"nkey,omitempty"`
	Sig      string `json:"sig,omitempty"`
	JWT      string `json:"jwt,omitempty"`
	ProxySig string `json:"proxy_sig,omitempty"` // a trusted proxy's signature of the nonce

	// Account and NewAccount are obsolete. They are parsed only so that the server can reject them; see NamesAccount.
	Account    string `json:"account,omitempty"`
	NewAccount bool   `json:"new_account,omitempty"`
}

// DefaultConnect returns the options that apply before a client's CONNECT, and for keys that CONNECT omits.
// [P-5]
func DefaultConnect() Connect {
	return Connect{Verbose: true, Pedantic: true, Echo: true}
}

// NamesAccount reports whether the client tries to choose its own account, which the server rejects with
// ErrAuthorization. JSON null, an empty account name and "new_account": false do not count as such an attempt. [P-7]
func (c *Connect) NamesAccount() bool { return c.Account != "" || c.NewAccount }

// ParseConnect parses the argument of a client's CONNECT. prev is the client's previous CONNECT, or nil if there was
// none. Omitted keys keep their values from prev, or get their defaults if prev is nil.
//
// Keys are case-insensitive, the last of duplicate keys wins, and unknown keys are ignored. Invalid JSON, a value of
// the wrong type and an empty argument all yield ErrBadArguments. The caller must validate Protocol, NoResponders and
// the account keys. [P-28]
func ParseConnect(arg []byte, prev *Connect) (*Connect, error) {
	c := DefaultConnect()
	if prev != nil {
		c = *prev
	}
	if err := unmarshal(arg, &c); err != nil {
		return nil, err
	}
	return &c, nil
}

// LinkConnect holds the options of the CONNECT that the dialing side of a link sends.
// [route.md 3.2, gateway.md 2.2, leafnode.md 2.2]
type LinkConnect struct {
	Connect

	ServerID string `json:"server_id,omitempty"`
	Cluster  string `json:"cluster,omitempty"`
	Dynamic  bool   `json:"cluster_dynamic,omitempty"` // the cluster name was generated, not configured
	Domain   string `json:"domain,omitempty"`

	// The following fields are sent on routes.
	LeafOrigin      bool `json:"lnoc,omitempty"`  // the sender understands the origin cluster in LS+ and LMSG
	LeafOriginUnsub bool `json:"lnocu,omitempty"` // the sender understands the origin cluster in LS-
	LeafNoOrigin    bool `json:"ln,omitempty"`    // the sender understands "_" as the origin of a leafnode without a cluster

	// Gateway is the gateway name of the dialing server. Ports other than the gateway port refuse a CONNECT that sets
	// it.
	Gateway string `json:"gateway,omitempty"`

	// The following fields are sent by leafnodes.
	IsHub         bool     `json:"is_hub,omitempty"` // the dialing server acts as the hub
	JetStream     bool     `json:"jetstream,omitempty"`
	DenyPub       []string `json:"deny_pub,omitempty"` // subjects that the dialing server does not accept
	Isolate       bool     `json:"isolate,omitempty"`  // the dialing server wants no interest from other leafnodes
	Compression   string   `json:"compress_mode,omitempty"`
	RemoteAccount string   `json:"remote_account,omitempty"` // the connection's account on the dialing server

	// MaxPayload and MaxControlLine are the dialing server's max_payload and max_control_line, in bytes. Only a midge
	// leafnode sends them.
	MaxPayload     int64 `json:"max_payload,omitempty"`
	MaxControlLine int   `json:"max_control_line,omitempty"`
	// Envelopes is a midge extension for links. It shows that the sender sends and expects envelopes, if the other
	// server does too. [P-31]
	Envelopes bool `json:"midge_envelopes,omitempty"`
	// PermissionUpdates is as in [Info].
	PermissionUpdates bool `json:"midge_permissions,omitempty"`
	// TraceControl is a midge extension. It shows that the dialing leafnode supports watches. [D-22]
	TraceControl bool `json:"midge_tracing,omitempty"`
}

// ParseLinkConnect parses the argument of CONNECT on a link. It returns the same errors as ParseConnect, but accepts
// the additional keys of LinkConnect and has other defaults: verbose and pedantic are off unless the peer sets them,
// which leafnodes never do.
func ParseLinkConnect(arg []byte) (*LinkConnect, error) {
	c := LinkConnect{Connect: Connect{Echo: true}}
	if err := unmarshal(arg, &c); err != nil {
		return nil, err
	}
	return &c, nil
}

// Marshal returns the whole line, CONNECT {...} CRLF.
func (c *LinkConnect) Marshal() []byte {
	return appendJSON(nil, "CONNECT ", c, "\r\n")
}
