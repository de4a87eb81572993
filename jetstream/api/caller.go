package api

import (
	"cmp"
	"encoding/json"
)

// Caller describes the client that sent an API request. The client's server puts this information in the request's
// RequestInfoHeader.
type Caller struct {
	Account string // the account that the request is made for
	Cluster string // the cluster that the client is connected to
}

// ReadCaller parses the value of a RequestInfoHeader. Missing fields are left empty, and invalid JSON yields the zero
// Caller.
func ReadCaller(info []byte) Caller {
	var i struct {
		Account string `json:"acc"`
		Service string `json:"svc"`
		Cluster string `json:"cluster"`
	}
	if json.Unmarshal(info, &i) != nil {
		return Caller{}
	}
	return Caller{cmp.Or(i.Service, i.Account), i.Cluster}
}
