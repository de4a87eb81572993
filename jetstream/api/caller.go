package api

import (
	"cmp"
	"encoding/json"
)

// Caller is what a client's server says about the client in a request's RequestInfoHeader.
type Caller struct {
	Account string // the account that the request is made for
	Cluster string // the cluster that the client is connected to
}

// ReadCaller reads the value of that header. What is missing or cannot be read is "".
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
