package server

import (
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// withAPIMappings returns an account's own mappings together with those of the JetStream API: the mappings for this
// server's domain and, if the account has no JetStream on this server, those to its default_js_domain. [J-122]
func withAPIMappings(opts *Options, account string, hasJetStream bool, own []subject.Mapping) []subject.Mapping {
	local := domainMappings(opts, account)
	domain := opts.JsAccDefaultDomain[account]
	hasRemoteDefault := domain != "" && domain != opts.JetStreamDomain
	isServedHere := opts.JetStream && hasJetStream
	if !hasRemoteDefault || isServedHere || account == opts.SystemAccount {
		return slices.Concat(local, own)
	}
	toDomain := func(source, rest string) []subject.Mapping {
		return []subject.Mapping{{Source: source, Dests: []subject.MappingDest{{Subject: "$JS." + domain + ".API." + rest, Percent: 100}}}}
	}
	// A client that names no domain writes to a bucket on subjects that no leafnode connection carries. Their mappings
	// are the last, so that an account can send some buckets elsewhere.
	return slices.Concat(local, toDomain("$JS.API.>", ">"), own, toDomain("$KV.>", "$KV.>"), toDomain("$OBJ.>", "$OBJ.>"))
}
