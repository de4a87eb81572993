package api

import (
	"cmp"
	"encoding/json"
)

// Caller is what the server of a client says about it in a call's RequestInfoHeader.
type Caller struct {
	Account string // that the call is made for
	Cluster string // that the client is in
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
