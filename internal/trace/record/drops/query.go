package drops

import (
	"time"
)

// FindRequest is the name, after $JS.API., of the request whose body is a Query and whose response is an Answer. [I-23]
const FindRequest = "DROPS.FIND"

// FindResponseType is the "type" of the response to FindRequest.
const FindResponseType = "io.midge.api.v1.drops_find_response"

// Query selects the records that match all of its fields that are set.
type Query struct {
	ID      string    `json:"id,omitempty"` // an id, or its ShortID
	TraceID string    `json:"trace_id,omitempty"`
	Subject string    `json:"subject,omitempty"` // may have wildcards
	Stream  string    `json:"stream,omitempty"`
	Seq     uint64    `json:"seq,omitempty"`
	Since   time.Time `json:"since,omitzero"`
	Until   time.Time `json:"until,omitzero"`
	// FirstSeq widens Seq to the sequences from there on. Reason is the name of a reason; only with it are the records
	// selected that stand for unnamed messages, and those of Retried.
	FirstSeq uint64 `json:"first_seq,omitempty"`
	Reason   string `json:"reason,omitempty"`
	// Limit is the largest number of records to return. The newest are preferred.
	Limit int `json:"limit,omitempty"`
	// Absence asks who had subscribed to Subject before Until, instead of for records. [I-56]
	Absence bool `json:"absence,omitempty"`
	// Narrow asks that Answer.Restricted refer only to the records on Subject, and to those of Stream in Domain.
	// [I-53]
	Narrow bool   `json:"narrow,omitempty"`
	Domain string `json:"domain,omitempty"`
}

// Entry is a record with what its place in a history says about it.
type Entry struct {
	Reason string `json:"reason,omitempty"`
	Record
	Server string `json:"server,omitempty"` // the name of the server that dropped the message
	Domain string `json:"domain,omitempty"` // that server's JetStream domain
}

// Answer is what the histories of several servers know about one account.
type Answer struct {
	// Account is the name of the account on the asker's server. Only the answer to a client has it.
	Account string `json:"account,omitempty"`
	// IsSystemAccount is set if that is the system account.
	IsSystemAccount bool `json:"system_account,omitempty"`
	// HasLeafnode is set if the account has a leafnode connection on that server, unless a tracing domain hides it.
	HasLeafnode bool `json:"has_leafnode,omitempty"`
	// Drops holds the matching records, the newest first.
	Drops []Entry `json:"drops"`
	// NamesDomains is always set in the answer to a client: the records that a stream has made have their Domain. Only
	// the commands of 0.7.0 read it.
	NamesDomains bool `json:"names_domains,omitempty"`
	// Absence answers a query with Absence.
	Absence Absence `json:"absence,omitzero"`
	// More is set if further records match.
	More bool `json:"more,omitempty"`
	// Restricted is set if the asker's permissions hide some subjects or streams. It does not tell whether any record
	// matched there.
	Restricted bool `json:"restricted,omitempty"`
	// Searched lists the servers that have answered, and Missing those that have not.
	Searched []Coverage `json:"searched"`
	Missing  []Gap      `json:"missing,omitempty"`
}

// Coverage says how complete one server's history of an account is.
type Coverage struct {
	Server string `json:"server,omitempty"`
	// Since is when the history begins.
	Since time.Time `json:"since"`
	// IsCut and Restarted are as in Reach.
	IsCut     bool      `json:"cut,omitempty"`
	Restarted time.Time `json:"restarted,omitzero"`
	// LeftOut counts the account's dropped messages that have no record, because of the limits on rate and size. Some
	// may be from before Since.
	LeftOut int64 `json:"left_out,omitempty"`
}

// Combine returns the coverage of several servers together, under the given name.
func Combine(list []Coverage, name string) Coverage {
	all := Coverage{Server: name}
	for _, c := range list {
		all.LeftOut += c.LeftOut
		all.IsCut = all.IsCut || c.IsCut
		if c.Since.After(all.Since) {
			all.Since = c.Since
		}
		if c.Restarted.After(all.Restarted) {
			all.Restarted = c.Restarted
		}
	}
	return all
}

// Gap is a server whose history could not be searched, and with it the servers that are reached only through it.
type Gap struct {
	Server string `json:"server"`
	Why    string `json:"why"`
	// IsLinkDown is set if a server dials this one and has no connection to it, so that no message gets there either.
	// [I-24]
	IsLinkDown bool `json:"link_down,omitempty"`
	// IsGone is set if that is because the other server is gone, and not because one refuses the other. It is not sent.
	IsGone bool `json:"-"`
	// Since is when a server has disconnected, if that is known. It is not sent.
	Since time.Time `json:"-"`
	// Behind is set if that link is beyond a leafnode connection. It names the server at the far end of the last such
	// connection.
	Behind string `json:"behind,omitempty"`
	// IsDescribed is set if Server is no name, but words such as "the cluster east".
	IsDescribed bool `json:"described,omitempty"`
}
