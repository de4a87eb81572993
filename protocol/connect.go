package protocol

// Connect holds the options of a client's CONNECT. [client.md 3]
type Connect struct {
	Verbose      bool   `json:"verbose"`
	Pedantic     bool   `json:"pedantic"`
	Echo         bool   `json:"echo"`
	TLSRequired  bool   `json:"tls_required"`
	Headers      bool   `json:"headers"`
	NoResponders bool   `json:"no_responders,omitempty"`
	Protocol     int    `json:"protocol,omitempty"`
	Name         string `json:"name,omitempty"`
	Lang         string `json:"lang,omitempty"`
	Version      string `json:"version,omitempty"`

	// Credentials. An empty one counts as absent. [client.md 10]
	User     string `json:"user,omitempty"`
	Pass     string `json:"pass,omitempty"`
	Token    string `json:"auth_token,omitempty"`
	NKey     string `json:"nkey,omitempty"`
	Sig      string `json:"sig,omitempty"`
	JWT      string `json:"jwt,omitempty"`
	ProxySig string `json:"proxy_sig,omitempty"`

	// Account and NewAccount are relics; see NamesAccount.
	Account    string `json:"account,omitempty"`
	NewAccount bool   `json:"new_account,omitempty"`
}

// DefaultConnect returns the options that apply before a client's CONNECT, and for keys that CONNECT omits.
// [P-5]
func DefaultConnect() Connect {
	return Connect{Verbose: true, Pedantic: true, Echo: true}
}

// NamesAccount reports whether the client tries to choose its account, which is refused with ErrAuthorization.
// Null, an empty name and false do not count. [P-7]
func (c *Connect) NamesAccount() bool { return c.Account != "" || c.NewAccount }

// ParseConnect reads the argument of a client's CONNECT on top of an earlier one, nil for none: omitted keys
// keep their values. Keys match in any case, the last one wins, unknown ones are ignored. Invalid JSON, a
// value of the wrong type and an empty argument are ErrBadArguments. The values of Protocol, NoResponders and
// the account keys are left for the caller to check. [P-28]
func ParseConnect(arg []byte, earlier *Connect) (*Connect, error) {
	c := DefaultConnect()
	if earlier != nil {
		c = *earlier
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
	Dynamic  bool   `json:"cluster_dynamic,omitempty"`
	Domain   string `json:"domain,omitempty"`

	// Routes: what the dialer can do with leafnode origins.
	LeafOrigin      bool `json:"lnoc,omitempty"`
	LeafOriginUnsub bool `json:"lnocu,omitempty"`
	LeafNoOrigin    bool `json:"ln,omitempty"`

	// Gateway is the dialer's gateway name; on other ports a reason to refuse.
	Gateway string `json:"gateway,omitempty"`

	// Leafnodes.
	IsHub         bool     `json:"is_hub,omitempty"`
	JetStream     bool     `json:"jetstream,omitempty"`
	DenyPub       []string `json:"deny_pub,omitempty"`
	Isolate       bool     `json:"isolate,omitempty"`
	Compression   string   `json:"compress_mode,omitempty"`
	RemoteAccount string   `json:"remote_account,omitempty"` // the dialer's own account

	// The limits of a leafnode of midge, in bytes; see Info.
	MaxPayload     int64 `json:"max_payload,omitempty"`
	MaxControlLine int   `json:"max_control_line,omitempty"`
	// Intents is Info.Intents of a leafnode.
	Intents bool `json:"midge_intents,omitempty"`
}

// ParseLinkConnect reads the argument of CONNECT on a link. It differs from ParseConnect in the keys it knows
// and in the defaults: a link is never verbose or pedantic unless it says so, which leafnodes never do. The
// errors are the same.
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
