package server

import (
	"time"

	"github.com/nats-io/jwt/v2"
)

// AccountzOptions are the options of Accountz.
type AccountzOptions struct {
	Account string `json:"account"` // account to describe; if empty, all account names are listed
}

// AccountzEventOptions are the options of an ACCOUNTZ request.
type AccountzEventOptions struct {
	AccountzOptions
	EventFilterOptions
}

// Accountz lists accounts, or describes one.
type Accountz struct {
	ID            string       `json:"server_id"`
	Now           time.Time    `json:"now"`
	SystemAccount string       `json:"system_account,omitempty"`
	Accounts      []string     `json:"accounts,omitempty"`
	Account       *AccountInfo `json:"account_detail,omitempty"`
}

// AccountInfo describes one account.
type AccountInfo struct {
	AccountName string             `json:"account_name"`
	LastUpdate  time.Time          `json:"update_time"`
	IsSystem    bool               `json:"is_system,omitempty"`
	Expired     bool               `json:"expired"`
	Complete    bool               `json:"complete"` // always true; for compatibility with nats-server
	JetStream   bool               `json:"jetstream_enabled"`
	LeafCnt     int                `json:"leafnode_connections"`
	ClientCnt   int                `json:"client_connections"`
	SubCnt      uint32             `json:"subscriptions"`
	Jwt         string             `json:"jwt,omitempty"`
	IssuerKey   string             `json:"issuer_key,omitempty"` // public key that signed the account's JWT
	NameTag     string             `json:"name_tag,omitempty"`   // the account's display name
	Tags        jwt.TagList        `json:"tags,omitempty"`
	Claim       *jwt.AccountClaims `json:"decoded_jwt,omitempty"`   // the decoded Jwt
	Sublist     *SublistStats      `json:"sublist_stats,omitempty"` // statistics of the subscription index
}

// KickClientReq asks a server to close a connection.
type KickClientReq struct {
	CID uint64 `json:"cid"`
}
