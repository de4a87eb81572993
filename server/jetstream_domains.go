package server

import "github.com/midge-nats/midge/internal/pubsub/subject"

// apiMappings returns the JetStream API mappings that precede an account's configured mappings. They consist of the
// mappings for this server's domain and, if the account has no JetStream on this server, a mapping to the account's
// default_js_domain. [J-122]
func apiMappings(opts *Options, account string, hasJetStream bool) []subject.Mapping {
	list := domainMappings(opts, account)
	domain := opts.JsAccDefaultDomain[account]
	hasRemoteDefault := domain != "" && domain != opts.JetStreamDomain
	isServedHere := opts.JetStream && hasJetStream
	if !hasRemoteDefault || isServedHere || account == opts.SystemAccount {
		return list
	}
	return append(list, subject.Mapping{Source: "$JS.API.>", Dests: []subject.MappingDest{{Subject: "$JS." + domain + ".API.>", Percent: 100}}})
}

// configuredAPIMappings calls apiMappings for an account that is defined in the options rather than by a JWT.
func (s *Server) configuredAPIMappings(opts *Options, account string) []subject.Mapping {
	return apiMappings(opts, account, s.jetStreamLimits(opts, account) != nil)
}
